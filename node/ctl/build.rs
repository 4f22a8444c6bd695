//! Provides the commit for `--version`.

fn main() {
    // The simulated lab uses only the library, and must not be built again for each commit.
    if std::env::var_os("CARGO_FEATURE_PROGRAM").is_some() {
        build_commit::provide();
    } else {
        println!("cargo::rerun-if-changed=build.rs");
    }
}
