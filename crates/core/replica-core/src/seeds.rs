//! Finds seeds that could found a second cluster beside their own.
//!
//! The first seed founds a cluster when all seeds are empty and no member calls (`own_disk.rs`). Members may be down or cut off just then.
//! That is harmless only if the loss of all the seeds' disks is the end of the cluster anyway.

use alloc::vec::Vec;

/// Maximum number of seeds. More than a handful of Raft voters only slow down each commit.
pub const MAXIMUM_SEEDS: usize = 9;

/// Returns the names that the seeds of the node `own` should be, if it is the first of `seeds` and they are too few: a single member among
/// several, or no majority of the voters. `members` has each name, and whether that member votes.
#[must_use]
pub fn safer_seeds<'a>(own: &str, seeds: &[&str], members: &[(&'a str, bool)]) -> Option<Vec<&'a str>> {
    let (inside, outside): (Vec<_>, Vec<_>) = members.iter().partition(|(name, _)| seeds.contains(name));
    let votes = |part: &[&(&str, bool)]| part.iter().filter(|(_, votes)| *votes).count();
    let are_enough = outside.is_empty() || inside.len() > 1 && votes(&inside) > votes(&outside);
    if seeds.first() != Some(&own) || are_enough {
        return None;
    }
    let mut safer = members.to_vec();
    safer.sort_by_key(|(name, votes)| (*name != own, !votes));
    Some(safer.into_iter().map(|(name, _)| name).take(MAXIMUM_SEEDS).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members in lower case are learners.
    fn safer(seeds: &str, members: &str) -> Option<String> {
        let members = Vec::from_iter(members.split(' ').map(|name| (name, name == name.to_uppercase())));
        safer_seeds("A", &Vec::from_iter(seeds.split(' ')), &members).map(|names| names.join(" "))
    }

    #[test]
    fn first_seed_needs_a_majority_of_the_voters_and_a_second_member() {
        for (seeds, members) in [("A", "A"), ("A B C", "A B C D E"), ("A B", "A B C d e"), ("B", "A B C")] {
            assert_eq!(safer(seeds, members), None, "{seeds} of {members}");
        }
        for (seeds, members, advice) in [
            ("A", "B C A", "A B C"),
            ("A", "A b", "A b"),
            ("A B", "A B C D", "A B C D"),
            ("A", "A b c d e f g h i J K", "A J K b c d e f g"),
        ] {
            assert_eq!(safer(seeds, members).as_deref(), Some(advice));
            assert_eq!(safer(advice, members), None, "the advice ends the warning");
        }
    }
}
