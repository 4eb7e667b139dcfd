//! A *mutant* is a planted bug: it removes one guard of a pure crate. The tests must notice each, which proves that they check something.
//!
//! Without the cargo feature `mutants` the set is always empty, and the compiler drops every question to it. Nothing in the log can change
//! it. Only `sim` and its tests use the feature; [`HAS_MUTANTS`](crate::HAS_MUTANTS) says whether a build has it.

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

/// Defines the enum, and the list of all its values with the invariant that each breaks.
macro_rules! mutants {
    ($($home:ident { $($(#[$doc:meta])* $invariant:literal $name:ident,)* })*) => {
        /// One removed guard.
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
        /// After a fork, a PUBLISH under an identifier that was held counts as a repetition.
        35 ForkKeepsHeldIds,
        /// After a fork, identifiers are used that a subscriber may still hold.
        35 ForkReusesIds,
        /// A restore frees no identifiers.
        35 RestoreReusesIds,
        /// A client that does not answer the PUBRELs after a fork waits for ever.
        35 FreeingNeverEnds,
        /// A promoted cluster that nobody has used fences a main site that has gone on.
        34 UnusedPromotionStays,
        /// A cluster accepts clients after it has yielded.
        34 UsedAfterYielding,
        /// A saved message loses its id and its date.
        34 SavedPassesForNew,
        /// A resumed session does not send its open messages again.
        3 InflightNotResent,
        /// A refusal also meets the PUBLISH of an open handshake.
        5 RefusalBreaksHandshake,
        /// Numbers up to the cursor are applied again.
        6 RepeatsAccepted,
        /// Numbers beyond the next are applied, and the cursor jumps.
        6 GapsAccepted,
        /// An unknown or ended boot counts as a new one.
        7 BootsIgnored,
        /// A boot that ends is forgotten, and an unknown one counts as a new one.
        7 BootsForgotten,
        /// A NodeUp of an ended boot makes it alive again.
        7 BootsReopened,
        /// A NodeUp does not end the boot before it.
        7 EarlierBootsKept,
        /// Commands of a connection that owns no session any more are applied.
        8 NoFencing,
        /// A delayed CONNECT is accepted.
        8 NoReadAt,
        /// A normal DISCONNECT does not discard the will.
        8 WillKeptAfterDisconnect,
        /// A checkpoint does not delete the rows of sessions that have ended.
        17 EndedSessionsStayStored,
        /// A message is accepted while an earlier one of its publisher is deferred.
        18 DeferredOvertaken,
        /// A refill counts whatever place it names.
        21 RefillRepeated,
        /// Messages that give way for others are not counted.
        20 GivingWayUncounted,
        /// A message in flight does not remember that it was dead-lettered.
        22 DeadLetterUnmarked,
        /// A PUBLISH under a held identifier is published again.
        20 HeldIdentifierRouted,
        /// A PUBLISH counts as repeated if its identifier is in doubt, however its client chooses identifiers.
        20 RepeatsByDoubt,
        /// For repetitions, an identifier counts as known to be free as soon as it is free, whatever the client has read.
        20 FreeWithoutOrder,
        /// For repetitions, all messages count as having the same content. No client may notice that.
        20 AlikeContents,
        /// A CONNECT is not judged again by the registry when it is applied.
        23 ConnectNotJudged,
        /// A change of the registry closes no connection.
        23 WithdrawnConnectionKept,
        /// A withdrawn connection counts until the sweep reaches it.
        23 SweepAwaited,
        /// A late or repeated change of the registry is applied.
        23 ChangeRepeated,
        /// Messages that a reader has got are taken again from a late `History`.
        24 HistoryRepeated,
        /// A reader is not told that messages were deleted before it got them.
        24 MissedUntold,
        /// A reader that subscribes again begins at its start again.
        24 ReadingRestarted,
        /// Jobs with one key do not wait for each other.
        25 KeyIgnored,
        /// A job at QoS 2 goes to another worker when a connection ends.
        25 OpenJobMoved,
        /// A worker that returns gets a job again that has gone to another.
        25 LostJobSentAgain,
        /// A delayed message is due at once.
        26 DelayIgnored,
        /// A late `PublishDue` publishes a delayed message again.
        26 DelayedRepeated,
        /// The budget follows the last report of the smallest disk.
        27 DiskLowersBudget,
        /// Jobs in the key queues of their keys count towards no limit.
        27 KeyQueuesUncounted,
        /// The queue of a session that has ended takes room until it is released.
        27 EndedQueuesCounted,
        /// The messages that consumers return to their group have no owner.
        27 ReturnedUnowned,
        /// Delayed messages count towards no user's limit.
        27 DelayedUnowned,
        /// A stream gives way although a session is larger.
        27 SmallerStreamGivesWay,
        /// A worker needs the right to only one topic of its queue.
        28 WorkerRightsPartial,
        /// A delayed message is published whatever has become of its user and its rights.
        28 DelayedUnjudged,
        /// The time-out of a job runs while its worker answers earlier ones.
        29 TimeoutWhileAnswering,
        /// An acknowledgement after the time-out does not count.
        29 LateAnswerIgnored,
        /// An acknowledgement after the last attempt leaves the job among the failed ones.
        29 DoneJobStaysFailed,
        /// A job that has timed out takes a place in its worker's window for other queues too.
        29 TimeoutsOfOtherQueues,
        /// A worker whose window is full of timed-out jobs stays connected.
        29 StuckWorkerKept,
        /// A job that its worker may not get has failed.
        29 DeniedJobFails,
        /// The jobs of one queue fill a worker's window for all queues.
        29 SecondQueueStarves,
        /// A failed job is dropped if nobody takes its dead letter.
        29 FailedJobDropped,
        /// An expired job has no dead letter, and is tried again.
        29 JobExpiryUnseen,
        /// A shared subscription and the work queue of its name know nothing of each other.
        29 ShareBesideQueue,
        /// A reader's full queue drops messages that its stream has.
        30 ReaderQueueDrops,
        /// A restored stream uses positions again that its lost cluster has used.
        30 PositionsReused,
        /// A message gets another id when it moves to disk.
        30 IdFollowsHandle,
        /// A restored cluster gives ids again that its lost cluster has given.
        30 IdsReused,
        /// A message that was refused has used up its idempotency key.
        27 RefusalUsesKey,
        /// An idempotency key counts only for the connection that has used it.
        36 KeyOfConnection,
    }
    connection {
        /// PUBREC is sent when the PUBLISH is proposed.
        1 PubRecBeforeCommit,
        /// PUBREL is sent when the subscriber's PUBREC is proposed.
        2 PubRelBeforeCommit,
        /// A QoS 2 message is complete at once when its client reconnects and may not receive it any more, although the client may hold it.
        3 WithheldAtOnce,
        /// The CONNECT of a client that has closed carries the present index, and not that of the client's arrival.
        8 PeerCloseIgnored,
        /// A CONNECT that another one overtook is always tried again, even if its client sent more behind it or it ends a session.
        8 AlwaysTriedAgain,
    }
    member {
        /// A new stream to the leader does not send again what the last one had sent.
        6 SentCommandsForgotten,
        /// Commands that are not applied for long are not sent again.
        6 StallIgnored,
        /// The window keeps commands and numbers of a boot that has ended.
        7 OldCommandsKept,
        /// A node uses its next boot before that is on disk.
        7 BootNotDurable,
        /// A node takes no new boot after the log has ended its own.
        7 BootNotRenewed,
        /// NodeUp is not proposed again.
        7 NodeUpSentOnce,
        /// A node keeps its connections after the log has ended their boot.
        7 ConnectionsOutliveBoot,
        /// A CONNECT does not wait for the node of its client's last connection.
        8 TakeoverDrainSkipped,
        /// The node of the client's last connection answers before the connection's commands are applied.
        8 LastCommandsNotAwaited,
        /// The connection of a poisoned command stays open.
        14 PoisonedClientKept,
        /// A node keeps its connections after it installed a snapshot.
        16 SnapshotKeepsConnections,
        /// The log is purged behind a checkpoint that is not synced.
        17 PurgeBeforeCheckpoint,
        /// A checkpoint lacks the messages that are released while it is taken.
        17 ReleasedMessagesNotKept,
        /// A message leaves the memory before a checkpoint has written it.
        17 EvictedBeforeWritten,
        /// A refill that was lost is not read again.
        21 RefillSentOnce,
        /// Items and messages of backlogs leave the memory when their checkpoint begins.
        21 BacklogFreedBeforeWritten,
        /// The sweep takes messages for dead that are back in a head or a window.
        21 SweepIgnoresMemory,
        /// The sweep takes a piece for dead when its first item has left the backlog.
        21 SweepTakesBegunPieces,
        /// Receivers do not count as steps of an entry.
        12 StepsUncounted,
        /// A connection's next command passes the one that waits for its turn.
        18 TurnOvertaken,
        /// A node that is slow or cut off keeps its clients.
        31 SlowNodeStays,
        /// A node that is short of disk stays, although the others can spare it.
        31 ShortNodeStays,
        /// A leader never hands over.
        31 SickLeaderStays,
        /// The date follows the clock of the leader.
        32 OwnClockTrusted,
        /// Two clusters that were forked from the same one take each other for strangers.
        34 SiblingsUnrelated,
        /// A promoted cluster yields without its log.
        34 YieldNotCommitted,
        /// A node sets its data aside before it has the new state.
        34 RetiredBeforeCopied,
        /// A promotion compares only the logs of its own site.
        34 NewerLogPassedOver,
        /// A switch back gives votes only to the named site.
        34 LayoutForgotten,
        /// A node that rejoins saves only from its last cluster.
        34 EarlierLogsNotSaved,
    }
    link {
        /// A runner writes records again that its target has.
        19 PositionIgnored,
        /// A message that fails is dead-lettered, although no later one has succeeded.
        22 BlamedWithoutWitness,
        /// The target's position passes a refused message before the log has it.
        22 PassedBeforeDeadLetter,
    }
}

impl Mutant {
    /// The reference model (`tests/reference`) has to find the faults of these invariants. The simulation finds the others.
    pub const OF_REFERENCE_MODEL: core::ops::RangeInclusive<u8> = 27..=30;
}

/// The removed guards. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Mutants(#[cfg(feature = "mutants")] u128);

#[cfg(feature = "mutants")]
#[expect(clippy::as_conversions, reason = "the number of a variant")]
impl Mutants {
    /// Whether this guard is removed.
    #[must_use]
    pub fn has(self, mutant: Mutant) -> bool {
        self.0 >> mutant as u8 & 1 == 1
    }

    /// Returns the set with `mutant` added, which removes one more guard.
    #[must_use]
    pub fn with(self, mutant: Mutant) -> Self {
        Self(self.0 | 1 << mutant as u8)
    }
}

#[cfg(not(feature = "mutants"))]
impl Mutants {
    /// Whether this guard is removed: never in this build.
    #[must_use]
    pub fn has(self, _: Mutant) -> bool {
        false
    }

    /// Returns the set unchanged: this build cannot remove a guard.
    #[must_use]
    pub fn with(self, _: Mutant) -> Self {
        self
    }
}
