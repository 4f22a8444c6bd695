//! Shared code of the programs in `bin`. `../run.sh` builds and runs them.

use std::{env, fs, path::PathBuf};

/// Adds valid inputs to the corpus, from which the fuzzer derives others. The corpus is the last
/// argument of the program, if that is a directory.
pub fn seed(inputs: Vec<Vec<u8>>) {
    let last = env::args_os().next_back().map(PathBuf::from);
    let Some(corpus) = last.filter(|path| path.is_dir()) else { return };
    for (number, input) in inputs.into_iter().enumerate() {
        fs::write(corpus.join(format!("seed-{number}")), input).expect("write to the corpus");
    }
}
