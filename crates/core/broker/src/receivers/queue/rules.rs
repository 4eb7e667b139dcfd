//! The limits of a queue: those of the cluster, unless an operator has set others for its user, its session or its link.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use quartet_packet::Utf8String;

use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::receiver::RuleHolder;
use crate::values::settings::WhenQueueFull;
use crate::values::timestamp::LogIndex;

/// Most rules. Each change hashes and stores all of them.
pub const MAXIMUM_QUEUE_RULES: usize = 10_000;

/// Limits that replace those of the cluster. What is `None` stays as it is there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct QueueRule {
    /// Most messages.
    pub messages: Option<u64>,
    /// Most bytes.
    pub bytes: Option<u64>,
    /// Most seconds that a new message waits; `u32::MAX`: for ever.
    pub age: Option<u32>,
    /// What happens at a limit.
    pub when_full: Option<WhenQueueFull>,
}

/// The limits in force for one queue. The highest value of a type is no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct QueueLimits {
    /// Most messages.
    pub messages: u64,
    /// Most bytes.
    pub bytes: u64,
    /// Most seconds that a new message waits.
    pub age: u32,
    /// What happens at a limit.
    pub when_full: WhenQueueFull,
}

/// All rules. A copy shares them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueRules {
    /// The entry of the last change.
    pub changed_at: LogIndex,
    by_holder: Arc<BTreeMap<RuleHolder, QueueRule>>,
    digest: u64,
}

impl QueueRules {
    /// Creates the rules as they were set by the log entry `changed_at`.
    pub fn new(changed_at: LogIndex, rules: impl IntoIterator<Item = (RuleHolder, QueueRule)>) -> Self {
        let by_holder: BTreeMap<_, _> = rules.into_iter().collect();
        let mut hasher =
            DigestHasher::new(DigestKind::QueueRules).word(changed_at.0).word(length(by_holder.len()));
        for (holder, QueueRule { messages, bytes, age, when_full }) in &by_holder {
            let (RuleHolder::User(name) | RuleHolder::Session(name)) = holder;
            hasher = hasher.flag(matches!(holder, RuleHolder::User(_))).bytes(name.as_bytes());
            let values = [*messages, *bytes, age.map(u64::from), when_full.map(u64::from)];
            hasher = values.into_iter().fold(hasher, DigestHasher::optional);
        }
        Self { changed_at, by_holder: Arc::new(by_holder), digest: hasher.finish() }
    }

    /// The rules of users, then those of sessions, by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&RuleHolder, &QueueRule)> {
        self.by_holder.iter()
    }

    /// The rule of one holder.
    #[must_use]
    pub fn get(&self, holder: &RuleHolder) -> Option<QueueRule> {
        self.by_holder.get(holder).copied()
    }

    /// The first session with a rule whose client id has this prefix.
    pub(crate) fn first_with_prefix(&self, prefix: &str) -> Option<&RuleHolder> {
        let (holder, _) = self.by_holder.range(RuleHolder::Session(prefix.try_into().ok()?)..).next()?;
        matches!(holder, RuleHolder::Session(id) if id.starts_with(prefix)).then_some(holder)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_holder.is_empty()
    }

    /// 0 until the first change, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn of(&self, holder: fn(Utf8String) -> RuleHolder, name: &Utf8String) -> QueueRule {
        let found = (!self.is_empty() && !name.is_empty()).then(|| self.get(&holder(name.clone())));
        found.flatten().unwrap_or_default()
    }
}
