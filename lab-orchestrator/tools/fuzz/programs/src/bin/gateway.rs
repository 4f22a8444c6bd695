//! Gives generated inputs to [`fuzz_targets::gateway`].

#![no_main]

use fuzz_targets::gateway::{check, seeds};

libfuzzer_sys::fuzz_target!(init: fuzz_programs::seed(seeds()), |input: &[u8]| check(input));
