//! A *mutant* is a planted bug: it disables one safeguard in a pure crate. The tests must detect every mutant, which shows that they really
//! check that safeguard.
//!
//! Without the cargo feature `mutants`, no mutant can be enabled and the compiler removes the checks for them. No log entry can enable a
//! mutant. Only `sim` and tests use the feature; [`HAS_MUTANTS`](crate::HAS_MUTANTS) says whether a build has it.
//!
//! In the list below, a *boot* is one run of a node. A *fork* is a cluster that continues from an older copy of the state, after a restore
//! or the promotion of a standby site. A *backlog* is the on-disk part of a queue.

/// Marks a deliberate bug that tests can enable, to prove that they detect it. In production `mutant!(set, Name)` is false, and
/// `mutant!(set, Name, right = A, wrong = B)` is `A`.
#[macro_export]
macro_rules! mutant {
    ($set:expr, $name:ident $(,)?) => {
        $set.has($crate::Mutant::$name)
    };
    ($set:expr, $name:ident, right = $right:expr, wrong = $wrong:expr $(,)?) => {
        if $crate::mutant!($set, $name) { $wrong } else { $right }
    };
}

/// Defines `Mutant` and `Mutant::ALL`. The mutants are grouped by component, and each has the number of the invariant that it breaks.
macro_rules! mutants {
    ($($home:ident { $($(#[$doc:meta])* $invariant:literal $name:ident,)* })*) => {
        /// A planted bug that tests can enable. Each variant describes the wrong behaviour.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Mutant { $($($(#[$doc])* $name,)*)* }

        impl Mutant {
            /// All mutants, each with its crate and the number of the invariant in crates/INVARIANTS.md that it breaks.
            pub const ALL: &[(Self, &str, u8)] = &[$($((Self::$name, stringify!($home), $invariant),)*)*];
        }
    };
}

mutants! {
    broker {
        /// Bug: after a recovery or a failover to a standby site, a new QoS 2 PUBLISH is dropped as a duplicate because its packet
        /// identifier still awaits PUBREL in the outdated state.
        35 ForkKeepsHeldIds,
        /// Bug: after a restore or a failover to a standby site, the broker reuses QoS 2 packet identifiers that a subscriber may still
        /// hold, so the subscriber drops new messages as duplicates.
        35 ForkReusesIds,
        /// Bug: after a restore from a backup, the broker sends no PUBRELs to clear the packet identifiers that a subscriber may still
        /// hold, and reuses them for new messages.
        35 RestoreReusesIds,
        /// Bug: after a restore or a site failover, the broker sends PUBRELs to clear packet identifiers that a client may still hold, and
        /// waits for ever if the client ignores them.
        35 FreeingNeverEnds,
        /// Bug: a standby site that has taken over but served no client shuts out the main site, although the main site has kept working.
        34 UnusedPromotionStays,
        /// Bug: a standby site that took over and then stepped down in favour of another site still accepts clients.
        34 UsedAfterYielding,
        /// Bug: a message that was recovered from a lost site is republished without its original id and date.
        34 SavedPassesForNew,
        /// Bug: a resumed session does not resend its in-flight messages.
        3 InflightNotResent,
        /// Bug: a retransmitted PUBLISH can be rejected although its QoS 2 handshake is already open.
        5 RefusalBreaksHandshake,
        /// Bug: a command that a node resends is applied a second time.
        6 RepeatsAccepted,
        /// Bug: a node's command is applied although commands with lower numbers are missing, so the missing commands are skipped.
        6 GapsAccepted,
        /// Bug: commands from a node incarnation that is unknown or was declared down are accepted, as if the node had just started.
        7 BootsIgnored,
        /// Bug: the cluster forgets a node incarnation that it has declared down, and so accepts its late commands as if it had just
        /// started.
        7 BootsForgotten,
        /// Bug: a delayed start announcement (`NodeUp`) revives a node incarnation that was declared down.
        7 BootsReopened,
        /// Bug: when a restarted node announces itself, the client connections from before its restart are not treated as lost.
        7 EarlierBootsKept,
        /// Bug: commands from a connection that no longer owns a session are still applied.
        8 NoFencing,
        /// Bug: a delayed CONNECT is accepted although a newer CONNECT with the same client id has overtaken it.
        8 NoReadAt,
        /// Bug: a normal DISCONNECT does not discard the will.
        8 WillKeptAfterDisconnect,
        /// Bug: a checkpoint does not delete the rows of sessions that have ended.
        17 EndedSessionsStayStored,
        /// Bug: a message is accepted while an earlier one from the same publisher still waits for space in a full queue, which reorders
        /// the two.
        18 DeferredOvertaken,
        /// Bug: a `Refill` (queue items read back from disk) is applied without checking its position, so items can be queued twice.
        21 RefillRepeated,
        /// Bug: messages that are evicted to free space for other messages are not counted as dropped.
        20 EvictionUncounted,
        /// Bug: a bridge does not record that it has already moved an in-flight message to its dead-letter queue.
        22 DeadLetterUnmarked,
        /// Bug: a retransmitted QoS 2 PUBLISH is routed again while its packet identifier still awaits PUBREL.
        20 HeldIdentifierRouted,
        /// Bug: a QoS 2 PUBLISH that equals an already released message is dropped as a resend, without checking that the client assigns
        /// its packet identifiers in sequence. It may be a new message.
        20 RepeatsByDoubt,
        /// Bug: the broker assumes that a publisher has read a PUBCOMP, although its later packets do not prove that. If the client resends
        /// that QoS 2 message, it is taken for a new one.
        20 FreeWithoutOrder,
        /// A test aid, not a bug: all messages get the same content hash, so resent QoS 2 messages must be recognised without comparing
        /// content. Clients must not be able to notice this.
        20 AlikeContents,
        /// Bug: a CONNECT is not checked against users and bans again when its log entry is applied.
        23 ConnectNotRechecked,
        /// Bug: a connection stays open after a change to users or bans has revoked its access.
        23 RevokedConnectionKept,
        /// Bug: a connection whose access was revoked keeps working until the gradual scan of all connections reaches and closes it.
        23 SweepAwaited,
        /// Bug: a stale or duplicate change to the registry (users, bans and tokens) is applied.
        23 ChangeRepeated,
        /// Bug: a delayed batch of stream history from disk is applied, so a reader gets messages that it has already received.
        24 HistoryRepeated,
        /// Bug: a stream reader is not notified that messages were deleted before it read them.
        24 MissedUnreported,
        /// Bug: a stream reader that subscribes again is reset to its start position.
        24 ReadingRestarted,
        /// Bug: a work queue runs jobs with the same ordering key concurrently instead of one after another.
        25 KeyIgnored,
        /// Bug: an in-flight QoS 2 job is reassigned to another worker when its worker disconnects.
        25 OpenJobMoved,
        /// Bug: a worker that reconnects is sent a job again that has since been reassigned to another worker.
        25 LostJobSentAgain,
        /// Bug: a delayed message is published immediately.
        26 DelayIgnored,
        /// Bug: a late duplicate of the command that publishes a due `$delayed/` message publishes it again.
        26 DelayedRepeated,
        /// Bug: the disk budget of the queues shrinks when a node reports less disk space.
        27 DiskLowersBudget,
        /// Bug: jobs that wait for an earlier job with the same ordering key do not count towards any limit of their work queue.
        27 KeyQueuesUncounted,
        /// Bug: the queue of an ended session counts towards the disk limit until its gradual clean-up has finished.
        27 EndedQueuesCounted,
        /// Bug: unacknowledged messages that a shared subscription takes back from its members do not count towards its queue limits.
        27 ReturnedUnowned,
        /// Bug: delayed messages do not count towards the limits of their user.
        27 DelayedUnowned,
        /// Bug: messages are evicted from a stream although the queue of a session is larger.
        27 SmallerStreamEvicted,
        /// Bug: a worker is admitted to a work queue even if the ACL allows it only one of the queue's topics.
        28 WorkerRightsPartial,
        /// Bug: a delayed message is published without checking its publisher's user and permissions again.
        28 DelayedNotRechecked,
        /// Bug: the timeout of a job keeps running while its worker is still acknowledging earlier jobs.
        29 TimeoutWhileAnswering,
        /// Bug: an acknowledgement that arrives after the job's timeout is ignored.
        29 LateAnswerIgnored,
        /// Bug: a job stays on the list of failed jobs although its worker acknowledges it after the last attempt.
        29 DoneJobStaysFailed,
        /// Bug: a timed-out job of one work queue also counts towards the worker's limits of unacknowledged jobs in other work queues.
        29 TimeoutsOfOtherQueues,
        /// Bug: a worker stays connected although it has reached its limit of unacknowledged jobs and all of them have timed out.
        29 StuckWorkerKept,
        /// Bug: an attempt counts as failed when the ACL denies the job to the chosen worker.
        29 DeniedJobFails,
        /// Bug: the jobs of one work queue can use up a worker's whole in-flight limit, so that it gets no jobs from its other queues.
        29 SecondQueueStarves,
        /// Bug: a failed job is dropped instead of kept if no subscriber takes it on the dead-letter topic.
        29 FailedJobDropped,
        /// Bug: an expired job is retried instead of being dead-lettered.
        29 JobExpiryUnseen,
        /// Bug: a job that keeps failing stays ahead of all younger ones, so enough bad jobs keep every good one from running.
        29 BadJobKeepsItsTurn,
        /// Bug: a worker gets several jobs at once that have timed out before. Only the first of them loses an attempt.
        29 SuspectsRunTogether,
        /// Bug: a work queue does not take over the members of the shared subscription with the same name.
        29 ShareBesideQueue,
        /// Bug: a stream reader whose queue is full loses messages, instead of catching up from the stream later.
        30 ReaderQueueDrops,
        /// Bug: a restored stream reuses positions that the original cluster had already assigned.
        30 PositionsReused,
        /// Bug: the id of a message changes when the message moves to disk.
        30 IdFollowsHandle,
        /// Bug: a restored cluster reuses message ids that the original cluster had already assigned.
        30 IdsReused,
        /// Bug: a rejected message consumes its idempotency key, so a retry is dropped as a duplicate.
        27 RefusalUsesKey,
        /// Bug: a message that moves between the queues of a link counts as new, and can be dropped or evict others.
        38 MoveJudgedAnew,
        /// Bug: a message that moves gets the age limit of its new queue, counted from the move.
        38 MoveAgesAnew,
        /// Bug: a message that a link is sent at once gets no age limit, so it never expires in a side queue.
        38 SentMessageNeverAges,
        /// Bug: a retry queues dead letters beyond the limit of their link.
        38 RetryOverfills,
        /// Bug: a link that drops at its limit takes in messages without end while they move on to a side queue.
        38 SideQueueUnbounded,
        /// Bug: a tenant's quota drops messages although their link has room.
        38 QuotaDropsBesideRoom,
        /// Bug: a link's runner goes on with what it knew before a removed tenant got a successor.
        38 SuccessorUnnoticed,
        /// Bug: the dead letters of a removed tenant count towards the quota of its successor.
        38 SuccessorCharged,
        /// Bug: the plan of a retry does not count the dead letters that the link's definition leaves out.
        38 RetryUnplanned,
        /// Bug: a plan counts a message twice while its link has yet to acknowledge its move.
        38 MovedCountedTwice,
        /// Bug: an idempotency key is recognised only on the connection that first used it.
        36 KeyOfConnection,
        /// Bug: publishers that wait are called only for room that an acknowledgement has made.
        39 WaitersNotRechecked,
        /// Bug: publishers that wait are checked again and again, although nothing changes.
        39 WaitersAlwaysRechecked,
        /// Bug: clients that wait for each other's queues wait for ever.
        39 CircleUnnoticed,
    }
    connection {
        /// Bug: PUBREC is sent as soon as the PUBLISH is proposed, before it is committed.
        1 PubRecBeforeCommit,
        /// Bug: PUBREL is sent as soon as the subscriber's PUBREC is proposed, before it is committed.
        2 PubRelBeforeCommit,
        /// Bug: when an in-flight QoS 2 message is denied after a reconnect, the broker drops it without a PUBREL. The client may then
        /// still hold the packet identifier, and take the next message with it for a duplicate.
        3 WithheldAtOnce,
        /// Bug: a waiting CONNECT whose client has already closed the socket is stamped with the current log index instead of the index at
        /// its arrival. It then looks fresh, and can displace the client's newer connection.
        8 PeerCloseIgnored,
        /// Bug: a CONNECT that lost against a newer one with the same client id is retried even if that is unsafe: when more packets
        /// followed it, or when its Clean Start would discard a session.
        8 AlwaysTriedAgain,
    }
    member {
        /// Bug: after reconnecting to the leader, a node does not resend the unapplied commands that it had sent on the previous
        /// connection.
        6 SentCommandsForgotten,
        /// Bug: commands that stay unapplied for a long time are not resent.
        6 StallIgnored,
        /// Bug: a node that rejoins as a new incarnation keeps the pending commands and sequence numbers of the old one.
        7 OldCommandsKept,
        /// Bug: a node uses a new incarnation number before storing it on disk, so it could use the same number again after a crash.
        7 BootNotDurable,
        /// Bug: a running node that the cluster has declared down does not rejoin with a new incarnation number.
        7 BootNotRenewed,
        /// Bug: if the proposal with which a node announces its start (`NodeUp`) is lost, it is not sent again.
        7 NodeUpSentOnce,
        /// Bug: a node keeps its client connections after the cluster has declared it down.
        7 ConnectionsOutliveBoot,
        /// Bug: a session takeover does not wait for the pending commands of the client's previous connection on another node.
        8 TakeoverDrainSkipped,
        /// Bug: when a client reconnects to another node, its previous node lets the takeover proceed before the old connection's last
        /// commands are applied.
        8 LastCommandsNotAwaited,
        /// Bug: a connection stays open after one of its commands made `apply` panic.
        14 PoisonedClientKept,
        /// Bug: a node keeps its connections after it installed a snapshot.
        16 SnapshotKeepsConnections,
        /// Bug: the log is purged up to a checkpoint that is not yet synced to disk.
        17 PurgeBeforeCheckpoint,
        /// Bug: a checkpoint omits messages that it refers to, if the live state frees them while the checkpoint is being written.
        17 ReleasedMessagesNotKept,
        /// Bug: a message is evicted from memory before a checkpoint has written it.
        17 EvictedBeforeWritten,
        /// Bug: if a proposed `Refill` (queue items read back from disk) is lost, the items are not read again.
        21 RefillSentOnce,
        /// Bug: queue items and messages that move to disk are freed from memory when their checkpoint begins, before it has written them.
        21 BacklogFreedBeforeWritten,
        /// Bug: the disk's garbage collection deletes a message although an in-memory queue or an in-flight delivery still refers to it.
        21 SweepIgnoresMemory,
        /// Bug: the disk's garbage collection deletes a whole chunk of queue items as soon as the chunk's first item has been consumed.
        21 SweepTakesBegunPieces,
        /// Bug: the limit on the work in one log entry ignores how many subscribers a message fans out to.
        12 StepsUncounted,
        /// Bug: a connection's next command overtakes an earlier command that is held back because of its large fan-out.
        18 TurnOvertaken,
        /// Bug: the cluster's date follows the leader's clock alone, instead of a majority of the clocks.
        32 LocalClockTrusted,
        /// Bug: two clusters that were restored or failed over from the same original treat each other as unrelated, so both keep running.
        34 SiblingsUnrelated,
        /// Bug: a standby site that has taken over steps down again without first committing that decision to its Raft log.
        34 YieldNotCommitted,
        /// Bug: a node that rejoins after a site failover moves its old data aside before it has received the new cluster's state.
        34 RetiredBeforeCopied,
        /// Bug: a failover to a standby site compares only the Raft logs within that site, and so misses a newer log elsewhere.
        34 NewerLogPassedOver,
        /// Bug: if the Raft voters were spread over several sites before a failover, failing back makes voters of only the site that the
        /// operator names.
        34 LayoutForgotten,
        /// Bug: a node that rejoins after several site failovers rescues lost messages only from the last cluster that it belonged to, and
        /// not from earlier ones.
        34 EarlierLogsNotSaved,
    }
    link {
        /// Bug: a bridge ignores the progress stored in its target system, and writes records again that the target already has.
        19 PositionIgnored,
        /// Bug: a bridge dead-letters a failing message before any later message has succeeded, although the target system may be at fault.
        22 BlamedAtFirstFailure,
        /// Bug: a bridge advances the progress stored in its target system past a rejected message before the message is committed to the
        /// dead-letter queue. A crash in between loses the message.
        22 PassedBeforeDeadLetter,
    }
}

impl Mutant {
    /// Deliberate bugs that break these invariants of crates/INVARIANTS.md must be caught by the model-based tests
    /// (`tests/broker/reference.rs`). The cluster simulation catches the others.
    pub const OF_REFERENCE_MODEL: [u8; 5] = [27, 28, 29, 30, 38];
}

/// The deliberate bugs that a test has enabled, to check that they are detected. The set is empty by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Mutants(#[cfg(feature = "mutants")] u128);

#[cfg(feature = "mutants")]
#[expect(clippy::as_conversions, reason = "the number of a variant")]
impl Mutants {
    /// Whether `mutant` is enabled.
    #[must_use]
    pub fn has(self, mutant: Mutant) -> bool {
        self.0 >> mutant as u8 & 1 == 1
    }

    /// Returns the set with `mutant` enabled.
    #[must_use]
    pub fn with(self, mutant: Mutant) -> Self {
        Self(self.0 | 1 << mutant as u8)
    }
}

#[cfg(not(feature = "mutants"))]
impl Mutants {
    /// Always false, because a build without the feature `mutants` has no planted bugs.
    #[must_use]
    pub fn has(self, _: Mutant) -> bool {
        false
    }

    /// Returns the set unchanged, because a build without the feature `mutants` cannot enable a planted bug.
    #[must_use]
    pub fn with(self, _: Mutant) -> Self {
        self
    }
}
