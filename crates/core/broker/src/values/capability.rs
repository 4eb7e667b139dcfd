//! The features that each cluster version adds. To read today's rules, take every `has(Capability::…)` and `is_in` as true.
//!
//! Each new command, new effect of `apply`, fix of a released bug, and new field of a command or row is a [`Capability`]. A capability is
//! used only once the cluster has reached its version, because all nodes must apply an entry in the same way. Code that runs only at older
//! cluster versions is in modules named `compat`.

/// Defines `Capability`. The number before each variant is the cluster version that introduced it.
macro_rules! capabilities {
    ($($(#[$doc:meta])* $cluster_version:literal $name:ident,)*) => {
        /// A feature or change of behaviour that applies only from a certain cluster version on.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Capability {
            $($(#[$doc])* $name,)*
        }

        impl Capability {
            /// The first cluster version with this capability.
            #[must_use]
            #[inline]
            pub const fn first_version(self) -> u16 {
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
    /// The six policy settings (numbers 21 to 26, such as `when_queue_full`) take effect.
    3 Policies,
    /// UNSUBSCRIBE with an invalid filter is answered with 0x8F. Older versions answer "No subscription existed".
    3 InvalidFilterCode,
    /// An expired message is removed from its queue at once. Older versions drop it when it reaches the front.
    3 EarlyExpiry,
    /// Adds links to other systems, `$events/` messages, and publishing with an idempotency key.
    3 Links,
    /// Queues overflow to disk, within a disk budget, and operators can set limits for individual queues.
    4 Backlogs,
    /// Settings are stored as pairs of number and value, instead of in a fixed layout.
    4 NumberedSettings,
    /// Adds streams, work queues and delayed messages.
    4 Collectors,
    /// A link (a bridge) can also republish messages within the cluster, and a message records its publisher.
    4 Relay,
    /// The cluster counts how many messages were routed, delivered and dropped, once per receiver. The counters start with the messages
    /// that are queued at the upgrade.
    4 Accounts,
    /// The cluster has users, bans, tokens and an audit trail.
    4 Registry,
    /// `%u` and `%c` are substituted anywhere in a pattern of a Mosquitto ACL. Older versions substitute only whole topic levels.
    4 NamesAsText,
    /// A newer algorithm recognises QoS 2 messages that a client resends after its PUBREL (`receivers/session/deduplication.rs`). Older
    /// versions use `receivers/session/inbound/compat/repetitions.rs`.
    4 Deduplication,
    /// A message that one member of a shared subscription cannot receive is passed on to another member.
    4 PassingOn,
    /// Large log entries may be stored in separate files, because no node can be downgraded to a release that cannot read them.
    4 PayloadFiles,
    /// The disk limit of all queues is computed from a stored disk size, so it does not shrink when a disk fills up. Older versions use the
    /// smallest size that the nodes last reported.
    5 BudgetBasis,
    /// The same access checks and storage accounting apply to every kind of receiver, including streams and work queues.
    5 CommonGates,
    /// When the disk space for queues is used up, messages are evicted from the largest queue or stream. Older versions evict from streams
    /// first.
    5 EvictionBySize,
    /// Jobs that wait for an earlier job with the same ordering key count towards the limits of their work queue.
    5 KeyQueuesCharged,
    /// Unacknowledged messages that a shared subscription takes back from its members count towards its queue limits.
    5 ReturnedCharged,
    /// The queue of an ended session stops counting towards the disk limit at once. Older versions count it until it has been cleaned up.
    5 EndedQueuesFree,
    /// Delayed messages count towards the limits of their user.
    5 DelayedCharged,
    /// When a delayed message is due, its publisher's permissions are checked again.
    5 DelayedRechecked,
    /// Clients that subscribe to `$share/NAME/FILTER` become workers of the work queue with that name and filter, if there is one.
    5 QueueReplacesShare,
    /// A job does not use up an attempt when the ACL denies it to the chosen worker.
    5 DeniedJobsKept,
    /// The timeout of a job starts again when its worker acknowledges an earlier job.
    5 TimeoutFollowsAnswers,
    /// An acknowledgement that comes after the timeout still completes its job.
    5 LateAnswers,
    /// A work queue keeps a failed job if no subscriber takes it on the dead-letter topic.
    5 FailedJobsKept,
    /// A client that takes jobs from several work queues has a separate limit of unacknowledged jobs for each.
    5 WindowPerQueue,
    /// A worker is disconnected if it has reached its limit of unacknowledged jobs and all of them have timed out.
    5 StuckWorkersClosed,
    /// An expired job is dead-lettered and not retried.
    5 JobExpiry,
    /// A stream reader whose queue was full catches up on the missed messages from the stream.
    5 ReaderCatchesUp,
    /// A restored stream skips the positions that the original cluster may have assigned after the backup.
    5 PositionGaps,
    /// Each kind of deferred work, such as expiry or clean-up, gets its own share of every log entry, so that none starves the others.
    /// Large fan-outs are spread over several entries, and one step of a search for retained messages covers many topics.
    5 Turns,
    /// The cluster keeps a wall-clock date that can be corrected. Older versions use the timestamps of log entries, which never go back.
    5 Calendar,
    /// Users can publish over HTTP. Older versions allow only operators to do so.
    5 UsersPublish,
    /// An API token can be limited to user groups. Removing a user discards the wills of its clients. A client id that is assigned to a new
    /// user is no longer blocked by the previous user's session.
    5 Scopes,
    /// `apply` checks that a worker may receive all topics of its work queue. In older versions only the worker's node checks them all.
    5 WorkerRights,
    /// The state keeps previous versions of the ACL.
    5 AccessHistory,
    /// A bridge can keep key-value data across a failover. While its target rejects messages, it may also take more messages in flight, to
    /// find one that the target accepts.
    5 LinkNotes,
    /// Adds standby sites that can take over after a disaster. The site that they replace is then stopped from serving.
    5 Sites,
    /// The state machine enforces the topic rules of a client's token. It also checks that a member of a shared subscription may read the
    /// original topic of a republished Sparkplug birth message. In older versions only the client's node checks both, and a denied QoS 2
    /// message that may have been sent is dropped.
    6 Grants,
    /// If a subscriber reconnects between PUBREC and PUBCOMP, that is counted, and the delivery no longer counts towards the broker's
    /// in-flight limits. If the message is a job of a work queue, it is listed as possibly not done.
    6 ResumedHandshakes,
    /// Each stored message has a stable id. A stream that is removed and added again continues after its earlier positions.
    6 LastingIds,
    /// MQTT and HTTP share one table of idempotency keys. In older versions only HTTP has keys (`stores/publish_keys/compat.rs`).
    6 KeyTable,
    /// When a filter has many offline subscribers, a QoS 0 message that they miss updates one counter for the filter instead of every
    /// session. Each session's drop count catches up when it resumes or ends.
    6 Crowds,
    /// A search for retained messages uses an index of the topics' last levels, and so finishes in fewer log entries.
    6 RetainedEndings,
    /// On-disk queues track the bytes that they share with other queues, so that eviction drops messages only where that frees space.
    6 SharedBytes,
    /// The fan-out of one log entry is limited. A command that publishes many messages stops at that limit, and leaves the rest to a later
    /// entry.
    6 ChargedCopies,
    /// If a limit prevents retaining a new message, the topic's old retained message is removed, because it is stale. Limits treat a
    /// `$delayed/` publish by what it will do: a cancellation, for example, needs no space.
    6 NoStaleRetained,
    /// An idle leader appends few log entries, and all nodes expect that. It may postpone `$SYS` updates until a client subscribes, so an
    /// update is published before the other commands of its entry.
    6 QuietLog,
    /// A work queue keeps a failed job until a subscriber of the dead-letter topic has acknowledged or stored it. Dead letters cannot loop
    /// between queues.
    6 AwaitedLetters,
    /// A job uses up an attempt only if its worker may have started it. A worker's ordinary messages do not count towards its limit of
    /// unacknowledged jobs.
    6 FairAttempts,
    /// A new work queue takes over the in-flight messages of the shared subscription that it replaces. Jobs keep their order when the
    /// queue's ordering key is changed.
    6 QueueChanges,
    /// A bridge to another system records its earlier configurations, and where in its queue messages were dropped.
    6 LinkHistory,
    /// After a restore or a site failover, the broker sends PUBRELs to clear packet identifiers that a client may still hold. If the client
    /// never answers, the broker gives up and delivers with identifiers that are probably free.
    6 GuessedIds,
    /// The delayed will of a client whose access is revoked is dropped at once. Older versions check the will when it is due.
    6 WillsEndWithUser,
    /// A subscriber of a stream gets its messages even if they have waited longer than `maximum_queued_age`.
    6 AgelessReading,
    /// If a restore or a site failover leaves two copies of a cluster running, a priority decides which steps down. Messages recovered from
    /// a lost site keep their id and date. The sites' earlier voting roles and the lag of standby nodes are stored.
    6 RankedForks,
    /// One command can carry many messages of an HTTP request.
    6 PublishBatches,
    /// Extends user management: the cluster records who created a resource and which names were used recently, can remove many users at
    /// once, and can limit an API token to a name prefix.
    6 Annotations,
    /// The role of a person who signed in through an identity provider acts as a group in the ACL.
    6 RoleGroups,
    /// Adds tenants, each with a separate namespace and quotas.
    6 Tenants,
    /// A retained message records its date and its publisher.
    6 RetainedOrigin,
    /// No guess about a restarted program applies to a client that keeps to the standard. Older versions can take random packet
    /// identifiers for a restart, and publish a resent QoS 2 message twice. They also let a resend wait for a full queue.
    7 StandardFirst,
    /// A node that stops closes the send windows of its connections, and learns when their open deliveries are complete.
    7 WindDown,
    /// A session remembers the batch size of its reader, and that its publisher resends with old topic aliases. Such a resend gets an
    /// answer; in older versions it closes the connection.
    7 Habits,
    /// One command can change the ACL, groups, settings, limits and links together. The cluster records who declares a resource, and a link
    /// can be renamed.
    7 Switches,
    /// A job that keeps failing goes to the back of its queue. A link's dead letters have the link's exemptions from limits. A link can
    /// reserve positions, and expire the messages in its window.
    7 Progress,
    /// A message remembers the hash of its idempotency key for links. A link checks the keys of the messages that another broker resends.
    7 KeysAcrossLinks,
    /// A payload counts once for a tenant's sessions, and nothing is evicted for a message that cannot fit. Tenants have further quotas and
    /// more streams and work queues. A tenant's messages can wait in a side queue of a link.
    7 TenantIsolation,
    /// A payload that is published over HTTP with a key keeps its line ends. Older nodes turn them into `\n`, and would take a retry for
    /// another message.
    7 LineEnds,
    /// The send window shrinks for a client whose own messages wait for answers that stand behind its deliveries.
    8 AnswerWindow,
    /// A copy at QoS 0 stays within the limit of a queue with `keep`, and refuses no delayed message.
    8 Qos0AtFullQueue,
    /// A connection is told to hold live QoS 0 messages back while it gets retained ones. At QoS 0 those need not wait for its queue,
    /// and one that is replaced meanwhile is still sent.
    8 RetainedFirst,
    /// The QoS 0 messages of a clean session are published although its CONNECT is superseded.
    8 SupersededPublishes,
    /// A message that moves between the queues of a link is never dropped for that, and keeps its expiry. Links learn at once that a
    /// removed tenant has a successor.
    8 Moves,
    /// A queue with the rule `keep` drops no acknowledged message, not even one that its own MQTT 3.x client has published, or that
    /// another member of a shared subscription passes on.
    8 KeepDropsNothing,
    /// A will that becomes a job after the ordering key has changed counts as a new job, even if earlier jobs were purged or dropped.
    8 WillsBehindBarriers,
    /// Nothing drops unless a rule says so: streams and the retained store always make publishers wait, links and work queues do unless
    /// they have a rule of their own, and `refuse` is `keep`. The upgrade migrates the settings and rules (`commands/migration.rs`).
    9 KeepsByDefault,
    /// A publisher of any MQTT version waits in line for room, and is called when there is some. Wills and other stored messages pass the
    /// limits. No user takes the last of the budget, and room is kept for streams. A clean session that stops others is closed.
    9 WaitingLine,
    /// No default destroys a message or opens a topic. What is acknowledged and cannot be delivered becomes a dead letter, no user ends
    /// another's session, and a client without a tenant needs a right to reach the tenants.
    9 SafeDefaults,
    /// A node refuses a peer's call that does not say which node it is meant for.
    9 NamedCallees,
}

impl Capability {
    /// Whether a cluster with this cluster version has the capability.
    #[must_use]
    #[inline]
    pub const fn is_in(self, cluster_version: u16) -> bool {
        cluster_version >= self.first_version()
    }
}
