//! Gives generated inputs to [`fuzz_targets::http2`].

#![no_main]

use fuzz_targets::http2::{check, seeds};

libfuzzer_sys::fuzz_target!(init: fuzz_programs::seed(seeds()), |input: &[u8]| check(input));
