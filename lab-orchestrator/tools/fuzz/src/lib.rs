//! Fuzz targets for the parsers of bytes from outside, in the member and the lab.
//!
//! Each module has `seeds`, from which a fuzzer derives inputs, and `check`. `cargo test` gives each
//! target its seeds. `run.sh` gives them to libFuzzer, with the programs in `programs`.

pub mod calls;
pub mod certificates;
pub mod gateway;
pub mod http2;
pub mod rescue;
pub mod streams;
pub mod tokens;

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks each seed, and the first half of it.
    fn try_all(seeds: &[Vec<u8>], check: fn(&[u8])) {
        assert!(!seeds.is_empty());
        for seed in seeds {
            check(seed);
            check(&seed[..seed.len() / 2]);
        }
    }

    #[test]
    fn the_seeds_break_no_rule() {
        try_all(&calls::seeds(), calls::check);
        try_all(&certificates::seeds(), certificates::check);
        try_all(&gateway::seeds(), gateway::check);
        try_all(&http2::seeds(), http2::check);
        try_all(&rescue::seeds(), rescue::check);
        try_all(&streams::seeds(), streams::check);
        try_all(&tokens::seeds(), tokens::check);
    }
}
