//! Checks whether the voters after a change of the members can still commit.

use std::collections::BTreeSet;

/// The number of voters, and of those that answered recently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Quorum {
    voters: usize,
    answering: usize,
}

impl Quorum {
    /// `answers` tells whether a voter answered recently.
    pub(super) fn of(voters: &BTreeSet<u64>, answers: impl Fn(u64) -> bool) -> Self {
        Self { voters: voters.len(), answering: voters.iter().filter(|voter| answers(**voter)).count() }
    }

    fn majority(&self) -> usize {
        self.voters / 2 + 1
    }

    /// Whether enough voters answer to commit.
    pub(super) fn holds(&self) -> bool {
        self.answering >= self.majority()
    }

    /// Explains, for the operator, that too few voters would answer to commit.
    pub(super) fn lack(&self) -> String {
        let (answering, voters, majority) = (self.answering, self.voters, self.majority());
        format!(
            "{answering} of {voters} voters would answer, and {majority} are needed to acknowledge anything"
        )
    }

    /// Warnings for the operator about this number of voters.
    pub(super) fn warnings(&self) -> Vec<String> {
        let (voters, lost) = (self.voters, self.voters - self.majority());
        match voters {
            1 => vec!["one voter tolerates the loss of none".to_owned()],
            _ if voters % 2 == 0 => {
                let plural = if lost == 1 { "" } else { "s" };
                let lost = if lost == 0 { "none".to_owned() } else { format!("{lost} node{plural}") };
                vec![format!(
                    "{voters} voters tolerate the loss of {lost}, as {} would, and each commit waits for more of them; an \
                     odd number is better",
                    voters - 1
                )]
            }
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quorum(voters: impl IntoIterator<Item = u64>, answering: &[u64]) -> Quorum {
        Quorum::of(&voters.into_iter().collect(), |voter| answering.contains(&voter))
    }

    #[test]
    fn quorum_holds_only_if_a_majority_of_voters_answers() {
        assert!(quorum([1], &[1]).holds());
        assert!(quorum([1, 2], &[1, 2]).holds());
        assert!(!quorum([1, 2], &[1]).holds());
        assert!(quorum([1, 2, 3], &[1, 3, 9]).holds());
        assert!(!quorum([1, 2, 3, 4], &[1, 2]).holds());
        assert_eq!(
            quorum([1, 3], &[1]).lack(),
            "1 of 2 voters would answer, and 2 are needed to acknowledge anything"
        );
    }

    #[test]
    fn single_voter_or_even_number_of_voters_gives_a_warning() {
        assert_eq!(quorum([1, 2, 3], &[]).warnings(), Vec::<String>::new());
        assert!(quorum([1], &[]).warnings()[0].contains("none"));
        assert!(
            quorum([1, 2], &[]).warnings()[0].starts_with("2 voters tolerate the loss of none, as 1 would")
        );
        assert!(
            quorum([1, 2, 3, 4], &[]).warnings()[0].starts_with("4 voters tolerate the loss of 1 node, as 3")
        );
    }
}
