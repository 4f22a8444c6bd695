//! Random choices of a scenario. They depend only on the run's seed and the action's position in
//! the file, not on earlier choices or on which members exist.
//!
//! So the same scenario with the same seed gives the same commands, although a cluster never
//! behaves exactly the same.

use std::collections::BTreeSet;

use lab_protocol::MemberNo;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Position of an action: step, list in the step, index in the list, and repetition.
pub(crate) type ActionPosition = [u32; 4];

/// The random choices of one action.
#[derive(Clone, Debug)]
pub(crate) struct Draws(ChaCha8Rng);

impl Draws {
    /// Returns the choices of the action at this position.
    pub(crate) fn at(seed: u64, position: ActionPosition) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        for (part, number) in bytes[8..24].as_chunks_mut().0.iter_mut().zip(position) {
            *part = number.to_le_bytes();
        }
        Self(ChaCha8Rng::from_seed(bytes))
    }

    /// Returns a random sort key for each member number. It does not depend on which members exist.
    fn sort_keys(&mut self) -> [u64; MEMBER_NUMBERS] {
        std::array::from_fn(|_| self.0.random())
    }

    /// Chooses `count` of these members, or all if there are fewer.
    pub(crate) fn members(
        &mut self,
        from: &BTreeSet<MemberNo>,
        count: usize,
    ) -> BTreeSet<MemberNo> {
        self.shuffled(from).into_iter().take(count).collect()
    }

    /// Returns these members in random order.
    pub(crate) fn shuffled(&mut self, from: &BTreeSet<MemberNo>) -> Vec<MemberNo> {
        let sort_keys = self.sort_keys();
        let mut from: Vec<_> = from.iter().copied().collect();
        from.sort_by_key(|member| sort_keys.get(usize::from(member.0)).copied());
        from
    }

    /// Returns a random number below `count`; 0 if `count` is 0.
    pub(crate) fn below(&mut self, count: usize) -> usize {
        self.0.random_range(0..count.max(1))
    }

    /// Returns a random factor between 0.5 and 1.5.
    pub(crate) fn factor(&mut self) -> f64 {
        self.0.random_range(0.5..1.5)
    }
}

/// Maximum number of members of a lab, plus one for the unused number 0.
const MEMBER_NUMBERS: usize = 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choices_do_not_depend_on_the_other_members() {
        let members =
            |numbers: &[u8]| numbers.iter().copied().map(MemberNo).collect::<BTreeSet<_>>();
        let mut seen = BTreeSet::new();
        for seed in 0..50 {
            let all = Draws::at(seed, [1, 0, 0, 0]).shuffled(&members(&[1, 2, 3, 4, 5]));
            let some = Draws::at(seed, [1, 0, 0, 0]).shuffled(&members(&[2, 3, 5]));
            let rest: Vec<_> = all.iter().filter(|member| some.contains(member)).collect();
            assert_eq!(rest, some.iter().collect::<Vec<_>>());
            let drawn = Draws::at(seed, [1, 0, 0, 0]).members(&members(&[1, 2, 3, 4, 5]), 2);
            assert!(drawn.len() == 2 && drawn.contains(&all[0]));
            seen.insert(drawn);
        }
        assert!(seen.len() >= 8, "{seen:?}");
        assert_ne!(
            Draws::at(1, [1, 0, 0, 0]).below(1_000_000),
            Draws::at(1, [1, 0, 1, 0]).below(1_000_000)
        );
    }
}
