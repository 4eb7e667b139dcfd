//! What older clusters and logs need. To read today's rules, take every `has(Capability::…)` and `is_in` as true.
//!
//! A new command, a new effect of `apply`, the fix of a released bug, or a new field of a command or row is a [`Capability`]. It is used only when its cluster version
//! is in force, because all nodes must apply an entry in the same way. Code that only older cluster versions run is in modules named
//! `compat`.

/// Defines the enum, and the cluster version that has brought each value.
macro_rules! capabilities {
    ($($(#[$doc:meta])* $cluster_version:literal $name:ident,)*) => {
        /// Something that the first cluster version lacks.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Capability {
            $($(#[$doc])* $name,)*
        }

        impl Capability {
            /// The first cluster version with this capability.
            #[must_use]
            #[inline]
            pub const fn since(self) -> u16 {
                match self {
                    $(Self::$name => $cluster_version,)*
                }
            }
        }
    };
}

capabilities! {
    /// Operators can remove a session and a retained message.
    2 Removals,
    /// The six settings for policies take effect.
    3 Policies,
    /// UNSUBSCRIBE with an invalid filter gets 0x8F. Before, it gets the code of a missing subscription.
    3 InvalidFilterCode,
    /// An expired message leaves its queue at once. Before, it is dropped when its turn comes.
    3 EarlyExpiry,
    /// There are links, events, and publishing with an idempotency key.
    3 Links,
    /// Queues continue on disk, within a budget, and single queues have their own rules.
    4 Backlogs,
    /// Settings are stored as number and value.
    4 NumberedSettings,
    /// There are streams, work queues and delayed messages.
    4 Collectors,
    /// Links move messages inside the cluster, and a message names its publisher.
    4 Relay,
    /// Each copy of a message is counted. The counts begin with the messages that wait at the upgrade.
    4 Accounts,
    /// The cluster has users, bans, tokens and an audit trail.
    4 Registry,
    /// `%u` and `%c` count anywhere in a pattern of Mosquitto's ACL.
    4 NamesAsText,
    /// QoS 2 duplicates are found by the rules of `receivers/session/deduplication.rs`. Before, those of `receivers/session/inbound/compat/repetitions.rs` apply.
    4 Deduplication,
    /// A member of a shared subscription passes on the messages that it cannot take.
    4 PassingOn,
    /// Large log entries may lie in files, since no node goes back to a release that cannot read them.
    4 PayloadFiles,
    /// The basis of the budget is stored. Before, it is the smallest of the nodes' last reports.
    5 BudgetBasis,
    /// Every kind of receiver has the same gates and the same ledger.
    5 CommonGates,
    /// When the disk budget is used up, the largest receiver loses messages. Before, streams lose theirs first.
    5 EvictionBySize,
    /// Jobs in the per-key queues of a work queue count towards its limits.
    5 KeyQueuesCharged,
    /// Messages that consumers return to a shared subscription count towards its limits.
    5 ReturnedCharged,
    /// The queue of an ended session stops using the disk budget at once. Before, it uses the budget until it is released.
    5 EndedQueuesFree,
    /// Delayed messages count towards the limits of their user.
    5 DelayedCharged,
    /// The rights of its publisher are checked again when a delayed message is due.
    5 DelayedRechecked,
    /// A work queue serves the members of the shared subscription with the same name and filter.
    5 QueueReplacesShare,
    /// A job that the ACL denies to its worker loses no attempt.
    5 DeniedJobsKept,
    /// The timeout of a job starts again when its worker acknowledges an earlier job.
    5 TimeoutFollowsAnswers,
    /// An acknowledgement that comes after the timeout still completes its job.
    5 LateAnswers,
    /// A work queue keeps a failed job if no receiver takes its dead letter.
    5 FailedJobsKept,
    /// A worker of several work queues has a separate window in each.
    5 WindowPerQueue,
    /// A worker whose window is full of timed-out jobs is disconnected.
    5 StuckWorkersClosed,
    /// An expired job gets a dead letter, and is not tried again.
    5 JobExpiry,
    /// A reader of a stream whose queue is full gets the missed messages from the stream later.
    5 ReaderCatchesUp,
    /// A restored stream skips the positions that its lost cluster may have used.
    5 PositionGaps,
    /// Left-over work takes turns, and one step of a search passes many retained topics.
    5 Turns,
    /// The cluster has a date. Before, the date is replicated time.
    5 Calendar,
    /// Users publish over HTTP, and not only operators.
    5 UsersPublish,
    /// A token can be limited to groups, a removed user leaves no will, and a reassigned client id is free.
    5 Scopes,
    /// `apply` asks whether a worker may receive all topics of its queue. Before, only the worker's node asks for all.
    5 WorkerRights,
    /// Earlier ACLs are kept.
    5 AccessHistory,
    /// A link keeps notes in the state, and may widen its window to find a good message.
    5 LinkNotes,
    /// There are sites, fences and forks.
    5 Sites,
    /// `apply` knows what a connection's token allows, and a member of a shared subscription needs the right to the births behind its
    /// Sparkplug certificates. Before, only the member's node judges both, and a denied QoS 2 message that may have been sent is dropped.
    6 Grants,
    /// A handshake whose PUBREC came on an earlier connection is counted, takes no place in our windows, and leaves its job in doubt.
    6 ResumedHandshakes,
    /// Each stored message has an id, and a stream that is added again goes on behind its earlier positions.
    6 LastingIds,
    /// MQTT and HTTP share one table of idempotency keys. Before, only HTTP has keys, by the rules of `stores/publish_keys/compat.rs`.
    6 KeyTable,
    /// What many offline subscribers of one filter miss at QoS 0 is counted once, and added to each session when that returns or ends.
    6 Crowds,
    /// A search of retained messages uses the index of last levels, and so ends in fewer entries.
    6 RetainedEndings,
    /// Backlogs note which of their bytes others hold too, and at the budget only drops that free room are made.
    6 SharedBytes,
    /// Each message charges its copies to its entry. Commands with many messages end when that has enough.
    6 ChargedCopies,
    /// A value that finds no room among the retained ones removes the old one. Delayed messages are judged by what they will do.
    6 NoStaleRetained,
    /// An idle leader makes few entries, and all nodes expect that. An update of `$SYS` is published before the other commands of its entry.
    6 QuietLog,
    /// A failed job stays until a receiver has acknowledged or keeps its dead letter, and dead letters go in no circle.
    6 AwaitedLetters,
    /// A job loses an attempt only if its worker can have begun it, and only jobs count towards the window of a queue.
    6 FairAttempts,
    /// A new queue takes over what its members have in flight, and jobs keep their order when the key changes.
    6 QueueChanges,
    /// A link's notes have its earlier definitions, and where its queue has dropped messages.
    6 LinkHistory,
    /// A client that does not answer the PUBRELs after a fork is served without them.
    6 GuessedIds,
    /// The delayed will of a withdrawn client is dropped at once. Before, it is judged when it is due.
    6 WillsEndWithUser,
    /// The age limit of a reader takes nothing of its stream away.
    6 AgelessReading,
    /// Forks have a rank and may yield, saved messages keep what they were, and the layout and the lag of standbys are remembered.
    6 RankedForks,
    /// One command carries many messages of a request over HTTP.
    6 PublishBatches,
    /// The registry has annotations and used names, removes many users at once, and limits a token to a prefix.
    6 Annotations,
    /// The role of a person who has signed in at a provider is a group in the ACL.
    6 RoleGroups,
    /// There are tenants.
    6 Tenants,
}

impl Capability {
    /// Whether a cluster with this cluster version has the capability.
    #[must_use]
    #[inline]
    pub const fn is_in(self, cluster_version: u16) -> bool {
        cluster_version >= self.since()
    }
}
