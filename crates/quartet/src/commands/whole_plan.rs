//! [`WholePlan`]: the one plan of a change that takes several requests.
//!
//! ```text
//!   a dry run of each page ─► WholePlan ─► PlanFlags::accept ─► each page is made, and Progress counts it
//! ```
//!
//! The command adds the plans up, so no node keeps anything between requests.

use quartet_admin::plan::{Outcome, Plan, PlannedLoss};
use quartet_units::words;

/// What the sentence of a loss counts.
const NOUNS: [&str; 3] = ["message", "subscription", "connected publisher"];

/// What stands before a count that is not exact.
const BOUNDS: [&str; 2] = ["up to ", "at least "];

/// The sum of the plans of pages.
#[derive(Default)]
pub(super) struct WholePlan {
    differences: Vec<String>,
    sums: Vec<Sum>,
    warnings: Vec<String>,
}

/// The losses of one cause.
struct Sum {
    loss: PlannedLoss,
    /// The sentence of the page with the largest count. `None` if the text has no count, and so stands alone.
    sentence: Option<Sentence>,
    count: u64,
    has_other_losers: bool,
}

/// The text of a loss: "the change denies ", "up to ", 5, "message", " of the session …".
struct Sentence {
    start: String,
    bound: &'static str,
    count: u64,
    noun: &'static str,
    rest: String,
}

impl WholePlan {
    /// The plan of all pages. `dry_run` gets the start of a page, and `next_of` finds that of the following one in its answer.
    pub(super) async fn of_pages<A>(
        dry_run: impl AsyncFn(String) -> anyhow::Result<Outcome<A>>,
        next_of: fn(A) -> Option<String>,
    ) -> anyhow::Result<Plan> {
        let mut whole = Self::default();
        let mut next = Some(String::new());
        while let Some(from) = next {
            let outcome = dry_run(from).await?;
            whole.add_page(outcome.plan);
            next = outcome.answer.and_then(next_of);
        }
        Ok(whole.into_plan())
    }

    pub(super) fn add_page(&mut self, Plan { differences, losses, warnings }: Plan) {
        self.differences.extend(differences);
        for loss in losses {
            self.add_loss(loss);
        }
        for warning in warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
    }

    pub(super) fn add_loss(&mut self, loss: PlannedLoss) {
        let sentence = Sentence::parse(&loss.text);
        let is_alike = |sum: &&mut Sum| match (&sum.sentence, &sentence) {
            (Some(one), Some(other)) => sum.loss.cause == loss.cause && one.start == other.start,
            _ => sum.loss == loss,
        };
        let Some(sum) = self.sums.iter_mut().find(is_alike) else {
            let count = sentence.as_ref().map_or(0, |sentence| sentence.count);
            self.sums.push(Sum { loss, sentence, count, has_other_losers: false });
            return;
        };
        let (Some(largest), Some(mut added)) = (&mut sum.sentence, sentence) else { return };
        sum.loss.messages += loss.messages;
        sum.loss.exact &= loss.exact;
        sum.loss.needs_force |= loss.needs_force;
        sum.count += added.count;
        sum.has_other_losers |= added.rest != largest.rest;
        if added.count > largest.count {
            std::mem::swap(largest, &mut added);
        }
        if largest.bound.is_empty() {
            largest.bound = added.bound;
        }
    }

    pub(super) fn into_plan(self) -> Plan {
        let losses = self.sums.into_iter().map(Sum::into_loss).collect();
        Plan { differences: self.differences, losses, warnings: self.warnings }
    }
}

impl Sum {
    fn into_loss(self) -> PlannedLoss {
        let Some(Sentence { start, bound, count, noun, rest }) = self.sentence else { return self.loss };
        let mut all = words::count(self.count, noun);
        if self.has_other_losers && rest.starts_with(" of ") {
            all = format!("{all}, among them {count}");
        }
        PlannedLoss { text: format!("{start}{bound}{all}{rest}"), ..self.loss }
    }
}

impl Sentence {
    /// Splits a text at its first count.
    fn parse(text: &str) -> Option<Self> {
        text.match_indices(' ').find_map(|(at, _)| {
            let (start, from_count) = text.split_at(at + 1);
            let count = from_count.split(' ').next()?.parse().ok()?;
            let (noun, rest) = NOUNS
                .into_iter()
                .find_map(|noun| Some((noun, from_count.strip_prefix(&words::count(count, noun))?)))?;
            let bound = BOUNDS.into_iter().find(|bound| start.ends_with(bound)).unwrap_or_default();
            let start = start.strip_suffix(bound)?.to_owned();
            Some(Self { start, bound, count, noun, rest: rest.to_owned() })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loss(cause: &str, messages: u64, text: &str) -> PlannedLoss {
        PlannedLoss {
            cause: cause.to_owned(),
            messages,
            exact: !text.contains("up to"),
            can_be_saved: false,
            needs_force: false,
            text: text.to_owned(),
        }
    }

    fn sum<const N: usize>(losses: [PlannedLoss; N]) -> Vec<PlannedLoss> {
        let mut whole = WholePlan::default();
        losses.into_iter().for_each(|loss| whole.add_loss(loss));
        whole.into_plan().losses
    }

    #[test]
    fn pages_of_one_loser_give_one_sentence_with_their_sum() {
        let pages = [
            loss("deleted", 1, "the change deletes 1 message of the retained ones; for good"),
            loss("deleted", 1000, "the change deletes 1000 messages of the retained ones; for good"),
        ];
        assert_eq!(
            sum(pages),
            [loss("deleted", 1001, "the change deletes 1001 messages of the retained ones; for good")]
        );
    }

    #[test]
    fn sum_names_the_losers_of_its_largest_page_and_keeps_the_bound_and_the_force_of_any() {
        let small = loss("downgraded", 2, "the change lowers to QoS 0 up to 2 messages of the link a");
        let large = loss("downgraded", 7, "the change lowers to QoS 0 7 messages of the link 9 messages");
        let whole = loss(
            "downgraded",
            9,
            "the change lowers to QoS 0 up to 9 messages, among them 7 of the link 9 messages",
        );
        assert_eq!(
            sum([large, PlannedLoss { needs_force: true, ..small }]),
            [PlannedLoss { needs_force: true, ..whole }]
        );
    }

    #[test]
    fn subscriptions_add_up_and_other_causes_and_texts_stay_apart() {
        let no_room = loss("over-budget", 0, "acme stores 5 MiB, so the quota leaves no room");
        let denied = loss("denied", 1, "the change denies 1 message of a");
        let delayed = loss("publisher-denied", 1, "the change denies 1 message of b");
        let pages = [
            loss("subscriptions-denied", 0, "the change denies 1 subscription, such as a"),
            no_room.clone(),
            denied.clone(),
            loss("subscriptions-denied", 0, "the change denies at least 3 subscriptions, such as b"),
            delayed.clone(),
            no_room.clone(),
        ];
        let subscriptions =
            loss("subscriptions-denied", 0, "the change denies at least 4 subscriptions, such as b");
        assert_eq!(sum(pages), [subscriptions, no_room, denied, delayed]);
    }
}
