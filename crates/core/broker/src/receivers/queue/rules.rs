//! Queue limits. The cluster's limits apply, unless an operator has set a *rule* with other limits for a user, a session or a link.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use quartet_packet::Utf8String;

use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::receiver::RuleHolder;
use crate::values::settings::WhenQueueFull;
use crate::values::timestamp::LogIndex;

/// The maximum number of users, sessions and links with their own queue limits. It is bounded because each change hashes and stores all
/// these rules. Only the upgrade to cluster version 9 can pass it, by one rule for each link and work queue.
pub const MAX_QUEUE_RULES: usize = 10_000;

/// Queue limits that override the cluster's limits. For a field that is `None`, the cluster's limit applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct QueueRule {
    /// The maximum number of queued messages.
    pub messages: Option<u64>,
    /// The maximum number of queued bytes.
    pub bytes: Option<u64>,
    /// How long a new message may stay queued, in seconds. `u32::MAX` means no limit.
    pub age: Option<u32>,
    /// What happens when the queue reaches a limit.
    pub when_full: Option<WhenQueueFull>,
    /// How many messages each connection may publish in a second, in place of its node's rate. `u32::MAX` means no limit.
    pub rate: Option<u32>,
}

/// The effective limits of one queue. The maximum value of a field's type means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct QueueLimits {
    /// The maximum number of queued messages.
    pub messages: u64,
    /// The maximum number of queued bytes.
    pub bytes: u64,
    /// How long a new message may stay queued, in seconds.
    pub age: u32,
    /// What happens when the queue reaches a limit.
    pub when_full: WhenQueueFull,
}

/// The queue limits that operators have set for single users and sessions. Cloning is cheap, because clones share the map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueRules {
    /// The index of the log entry that last changed the rules.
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
        for (holder, QueueRule { messages, bytes, age, when_full, rate }) in &by_holder {
            let (RuleHolder::User(name) | RuleHolder::Session(name)) = holder;
            hasher = hasher.flag(matches!(holder, RuleHolder::User(_))).bytes(name.as_bytes());
            let values = [*messages, *bytes, age.map(u64::from), when_full.map(u64::from)];
            hasher = values.into_iter().fold(hasher, DigestHasher::optional);
            // Only if it is set, so that older releases get the same digest.
            hasher = rate.map(u64::from).into_iter().fold(hasher, DigestHasher::word);
        }
        Self { changed_at, by_holder: Arc::new(by_holder), digest: hasher.finish() }
    }

    /// Returns the rules after these changes. The default rule removes its holder.
    pub(crate) fn with(
        &self,
        changed_at: LogIndex,
        changes: impl IntoIterator<Item = (RuleHolder, QueueRule)>,
    ) -> Self {
        let mut all = BTreeMap::clone(&self.by_holder);
        all.extend(changes);
        Self::new(changed_at, all.into_iter().filter(|(_, rule)| *rule != QueueRule::default()))
    }

    /// All rules: first the rules of users, then the rules of sessions, each sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&RuleHolder, &QueueRule)> {
        self.by_holder.iter()
    }

    /// The rule that is set for a user or a session, if any.
    #[must_use]
    pub fn get(&self, holder: &RuleHolder) -> Option<QueueRule> {
        self.by_holder.get(holder).copied()
    }

    /// The rate of a client: that of its session, or else that of its user.
    #[must_use]
    pub fn rate_of(&self, user: &Utf8String, client_id: &Utf8String) -> Option<u32> {
        self.of(RuleHolder::Session, client_id).rate.or_else(|| self.of(RuleHolder::User, user).rate)
    }

    /// The first session that has a rule and whose client id starts with `prefix`.
    pub(crate) fn first_with_prefix(&self, prefix: &str) -> Option<&RuleHolder> {
        let (holder, _) = self.by_holder.range(RuleHolder::Session(prefix.try_into().ok()?)..).next()?;
        matches!(holder, RuleHolder::Session(id) if id.starts_with(prefix)).then_some(holder)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_holder.is_empty()
    }

    /// The hash of the rules. It is 0 until the first change, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// The rule for the user or session with this name. If there is none, returns a rule that overrides nothing.
    pub(crate) fn of(&self, holder: fn(Utf8String) -> RuleHolder, name: &Utf8String) -> QueueRule {
        let found = (!self.is_empty() && !name.is_empty()).then(|| self.get(&holder(name.clone())));
        found.flatten().unwrap_or_default()
    }
}
