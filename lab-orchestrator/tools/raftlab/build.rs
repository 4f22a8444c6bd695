//! Provides the commit for `--version`.

fn main() {
    build_commit::provide();
}
