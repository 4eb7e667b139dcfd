//! A *mutant* is a planted bug: it disables one safeguard in a pure crate. The tests must detect every mutant, which shows that they really
//! check that safeguard.
//!
//! Without the cargo feature `mutants`, no mutant can be enabled and the compiler removes the checks for them. No log entry can enable a
//! mutant. Only `sim` and tests use the feature; [`HAS_MUTANTS`](crate::HAS_MUTANTS) says whether a build has it.
//!
//! In the list below, a *boot* is one run of a node. A *fork* is a cluster that continues from an older copy of the state, after a restore
//! or the promotion of a standby site. A *backlog* is the on-disk part of a queue.

/// Marks a planted bug. In the product `mutant!(set, Name)` is false, and `mutant!(set, Name, right = A, wrong = B)` is `A`.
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
            /// All mutants, each with its crate and the number of the invariant in docs/invariants.md that it breaks.
            pub const ALL: &[(Self, &str, u8)] = &[$($((Self::$name, stringify!($home), $invariant),)*)*];
        }
    };
}

mutants! {
    broker {
        /// Bug: after a fork (a restore or a promotion), a new PUBLISH is dropped as a duplicate if the old state held its identifier.
        35 ForkKeepsHeldIds,
        /// Bug: after a fork (a restore or a promotion), the broker reuses packet identifiers that a subscriber may still hold.
        35 ForkReusesIds,
        /// Bug: after a restore, the broker reuses packet identifiers without first freeing them at the subscriber with PUBREL.
        35 RestoreReusesIds,
        /// Bug: delivery stalls for ever if a client ignores the PUBRELs that free its packet identifiers after a restore or a promotion.
        35 FreeingNeverEnds,
        /// Bug: a promoted standby site that no client has used fences the main site, although the main site has kept working.
        34 UnusedPromotionStays,
        /// Bug: a promoted cluster still accepts clients after it has yielded (stepped down in favour of another site).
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
        /// Bug: commands from an unknown or ended boot (run of a node) are accepted as if the boot were new.
        7 BootsIgnored,
        /// Bug: an ended boot (run of a node) is forgotten, so its late commands are accepted as if the boot were new.
        7 BootsForgotten,
        /// Bug: a late `NodeUp` revives a boot (run of a node) that has ended.
        7 BootsReopened,
        /// Bug: the `NodeUp` of a restarted node does not end the node's previous boot.
        7 EarlierBootsKept,
        /// Bug: commands from a connection that no longer owns a session are still applied.
        8 NoFencing,
        /// Bug: a delayed CONNECT is accepted although a newer CONNECT with the same client id has overtaken it.
        8 NoReadAt,
        /// Bug: a normal DISCONNECT does not discard the will.
        8 WillKeptAfterDisconnect,
        /// Bug: a checkpoint does not delete the rows of sessions that have ended.
        17 EndedSessionsStayStored,
        /// Bug: a message is accepted while an earlier message from the same publisher is deferred, which reorders the two.
        18 DeferredOvertaken,
        /// Bug: a `Refill` (queue items read back from disk) is applied without checking its position, so items can be queued twice.
        21 RefillRepeated,
        /// Bug: messages that are evicted to free space for other messages are not counted as dropped.
        20 EvictionUncounted,
        /// Bug: a link does not record that an in-flight message has already been dead-lettered.
        22 DeadLetterUnmarked,
        /// Bug: a retransmitted QoS 2 PUBLISH is routed again while its packet identifier still awaits PUBREL.
        20 HeldIdentifierRouted,
        /// Bug: QoS 2 deduplication treats a PUBLISH as a duplicate without checking that the client assigns its identifiers in sequence.
        20 RepeatsByDoubt,
        /// Bug: QoS 2 deduplication assumes that a client has read a PUBCOMP, without proof from the order of the client's later packets.
        20 FreeWithoutOrder,
        /// Bug: QoS 2 deduplication treats all messages as having the same content. Clients must not be able to notice this mutant.
        20 AlikeContents,
        /// Bug: a CONNECT is not checked against users and bans again when its log entry is applied.
        23 ConnectNotRechecked,
        /// Bug: a connection stays open after a change to users or bans has revoked its access.
        23 RevokedConnectionKept,
        /// Bug: a connection whose access was revoked keeps working until the background sweep closes it.
        23 SweepAwaited,
        /// Bug: a stale or duplicate change to the registry (users, bans and tokens) is applied.
        23 ChangeRepeated,
        /// Bug: a late `History` command gives a stream reader messages that the reader has already received.
        24 HistoryRepeated,
        /// Bug: a stream reader is not notified that messages were deleted before it read them.
        24 MissedUnreported,
        /// Bug: a stream reader that subscribes again is reset to its start position.
        24 ReadingRestarted,
        /// Bug: jobs with the same key run concurrently instead of one after another.
        25 KeyIgnored,
        /// Bug: an in-flight QoS 2 job is reassigned to another worker when its worker disconnects.
        25 OpenJobMoved,
        /// Bug: a worker that reconnects is sent a job again that has since been reassigned to another worker.
        25 LostJobSentAgain,
        /// Bug: a delayed message is published immediately.
        26 DelayIgnored,
        /// Bug: a late `PublishDue` publishes a delayed message again.
        26 DelayedRepeated,
        /// Bug: the disk budget of the queues shrinks when a node reports less disk space.
        27 DiskLowersBudget,
        /// Bug: jobs that wait in the per-key queues of a work queue do not count towards any limit.
        27 KeyQueuesUncounted,
        /// Bug: the queue of an ended session keeps using the disk budget until background work has released its messages.
        27 EndedQueuesCounted,
        /// Bug: messages that members return to their shared subscription do not count towards its limits.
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
        /// Bug: a timed-out job also occupies a slot in the worker's windows for other work queues.
        29 TimeoutsOfOtherQueues,
        /// Bug: a worker whose window is full of timed-out jobs stays connected.
        29 StuckWorkerKept,
        /// Bug: an attempt counts as failed when the ACL denies the job to the chosen worker.
        29 DeniedJobFails,
        /// Bug: the jobs of one work queue can fill a worker's whole window, which starves the worker's other queues.
        29 SecondQueueStarves,
        /// Bug: a failed job is dropped if no receiver takes its dead letter.
        29 FailedJobDropped,
        /// Bug: an expired job is retried instead of being dead-lettered.
        29 JobExpiryUnseen,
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
        /// Bug: an idempotency key is recognised only on the connection that first used it.
        36 KeyOfConnection,
    }
    connection {
        /// Bug: PUBREC is sent as soon as the PUBLISH is proposed, before it is committed.
        1 PubRecBeforeCommit,
        /// Bug: PUBREL is sent as soon as the subscriber's PUBREC is proposed, before it is committed.
        2 PubRelBeforeCommit,
        /// Bug: if a client reconnects and may no longer receive an in-flight QoS 2 message, the handshake ends without PUBREL, although
        /// the client may still hold the packet identifier.
        3 WithheldAtOnce,
        /// Bug: the CONNECT of a client that has already closed its socket carries the current log index instead of the index at its
        /// arrival, so the CONNECT does not look stale.
        8 PeerCloseIgnored,
        /// Bug: a CONNECT that a newer CONNECT overtook is always retried, even if more packets followed it or it would end a session.
        8 AlwaysTriedAgain,
    }
    member {
        /// Bug: after reconnecting to the leader, a node does not resend the commands that it had sent on the previous stream.
        6 SentCommandsForgotten,
        /// Bug: commands that stay unapplied for a long time are not resent.
        6 StallIgnored,
        /// Bug: a node keeps the pending commands and command numbers of its previous boot.
        7 OldCommandsKept,
        /// Bug: a node uses its next boot number before that number is stored on disk.
        7 BootNotDurable,
        /// Bug: a node does not begin a new boot after the cluster has declared it down.
        7 BootNotRenewed,
        /// Bug: a lost `NodeUp` is not proposed again.
        7 NodeUpSentOnce,
        /// Bug: a node keeps its client connections after the cluster has declared it down.
        7 ConnectionsOutliveBoot,
        /// Bug: a session takeover does not wait for the pending commands of the client's previous connection on another node.
        8 TakeoverDrainSkipped,
        /// Bug: in a session takeover, the previous node reports the old connection as drained before its commands are applied.
        8 LastCommandsNotAwaited,
        /// Bug: a connection stays open after one of its commands made `apply` panic.
        14 PoisonedClientKept,
        /// Bug: a node keeps its connections after it installed a snapshot.
        16 SnapshotKeepsConnections,
        /// Bug: the log is purged up to a checkpoint that is not yet synced to disk.
        17 PurgeBeforeCheckpoint,
        /// Bug: a checkpoint omits messages that are released while the checkpoint is being written.
        17 ReleasedMessagesNotKept,
        /// Bug: a message is evicted from memory before a checkpoint has written it.
        17 EvictedBeforeWritten,
        /// Bug: if a proposed `Refill` (queue items read back from disk) is lost, the items are not read again.
        21 RefillSentOnce,
        /// Bug: queue items and messages that move to disk are freed from memory when their checkpoint begins, before it has written them.
        21 BacklogFreedBeforeWritten,
        /// Bug: the disk sweep treats a message as garbage although an in-memory queue or an in-flight delivery still refers to it.
        21 SweepIgnoresMemory,
        /// Bug: the disk sweep treats a stored chunk of queue items as garbage as soon as the chunk's first item has been consumed.
        21 SweepTakesBegunPieces,
        /// Bug: the number of a message's receivers does not count towards the work limit of a log entry.
        12 StepsUncounted,
        /// Bug: a connection's next command overtakes an earlier command that is held back because of its large fan-out.
        18 TurnOvertaken,
        /// Bug: a node that is slow or cut off keeps its clients.
        31 SlowNodeStays,
        /// Bug: a node that is short of disk space stays in service, although the other nodes could do without it.
        31 ShortNodeStays,
        /// Bug: an unhealthy leader never transfers its leadership.
        31 SickLeaderStays,
        /// Bug: the cluster's date follows the leader's clock alone, instead of a majority of the clocks.
        32 LocalClockTrusted,
        /// Bug: two clusters that were forked from the same cluster treat each other as unrelated.
        34 SiblingsUnrelated,
        /// Bug: a promoted cluster yields to another site without first committing that decision to its log.
        34 YieldNotCommitted,
        /// Bug: a rejoining node moves its old data aside before it has received the new state.
        34 RetiredBeforeCopied,
        /// Bug: a promotion compares only the logs within the promoted site, and so misses a newer log elsewhere.
        34 NewerLogPassedOver,
        /// Bug: switching back to a main cluster that spanned several sites restores the votes of only the named site.
        34 LayoutForgotten,
        /// Bug: a rejoining node recovers messages only from the last cluster that it belonged to, and not from earlier clusters.
        34 EarlierLogsNotSaved,
    }
    link {
        /// Bug: a link writes records again that its target has already stored.
        19 PositionIgnored,
        /// Bug: a failing message is dead-lettered although no later message has succeeded, so the target itself may be at fault.
        22 BlamedAtFirstFailure,
        /// Bug: the position stored at a link's target moves past a rejected message before its dead letter is committed.
        22 PassedBeforeDeadLetter,
    }
}

impl Mutant {
    /// The numbers of the invariants whose mutants the reference model (`tests/broker/reference.rs`) must detect. The simulation detects
    /// the other mutants.
    pub const OF_REFERENCE_MODEL: core::ops::RangeInclusive<u8> = 27..=30;
}

/// The set of enabled mutants. It is empty by default.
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
