//! The core of Quartet: every session, subscription and open handshake of the whole cluster as one value.
//!
//! [`Broker`] is the replicated state machine (Raft §8): only committed commands change it, in the same order on every node. Applying a
//! command returns [`Effect`]s, which describe the I/O that the node must perform. The crate itself never sends, waits, reads a clock,
//! draws a random number or touches a file; `no_std` makes the compiler reject most ways to do so.
//!
//! Each run of a node (a [`Boot`]) numbers the commands that it proposes, so that a resent command is applied only once. One log entry is
//! applied in four calls:
//!
//! ```text
//! begin_entry(index, time)        advances replicated time, which never goes back
//!   admit(origin, number)         checks a command's number: next, duplicate, after a gap, or from a boot that is not alive
//!   apply(command, &mut effects)  applies the command, if it was admitted
//! end_entry(&mut effects)         does a bounded amount of background work (cleanup after failed nodes, expiry, …)
//! ```
//!
//! ```
//! use quartet_broker::{AdvanceTime, Admission, Boot, Broker, ClusterCommand, CommandNumber, Effects, LogIndex};
//! use quartet_broker::{NodeId, NodeUp, Origin, Settings, Timestamp};
//!
//! let mut broker = Broker::new(42, Settings::default());
//! let mut effects = Effects::all();
//! let origin = Origin { node: NodeId(1), boot: Boot(1) };
//!
//! broker.begin_entry(LogIndex(1), Timestamp(1_000));
//! broker.apply(ClusterCommand::NodeUp(NodeUp { origin }), &mut effects); // has no command number, so needs no `admit`
//! broker.end_entry(&mut effects);
//!
//! broker.begin_entry(LogIndex(2), Timestamp(2_000));
//! assert_eq!(broker.admit(origin, CommandNumber(2)), Admission::Gap); // number 1 is missing: apply nothing
//! assert_eq!(broker.admit(origin, CommandNumber(1)), Admission::Next); // … then broker.apply(the command, …)
//! broker.apply(ClusterCommand::AdvanceTime(AdvanceTime), &mut effects);
//! broker.end_entry(&mut effects);
//!
//! assert_eq!(broker.digest(), broker.recompute_digest());
//! ```
//!
//! The modules form layers. Each uses only the layers that are listed before it:
//!
//! | layer | what it holds |
//! | --- | --- |
//! | `values/` | names, messages, settings and effects |
//! | `stores/` | tables that belong to no receiver: retained and delayed messages, users, the ACL |
//! | `receivers/` | sessions, shared subscriptions, links, streams and work queues, with their queues and limits |
//! | `broker.rs`, `inspect/` | the whole state, and read-only queries for operators |
//! | `gate/` | the checks that every message passes, and its fan-out to the receivers |
//! | `commands/` | what each command does, and the background work at the end of each entry |
//! | `stored/`, [`invariants`] | the state as rows for checkpoints; what must hold in every state |
//!
//! The golden scripts in `scripts/` show the rules of MQTT as examples.
//!
//! The *front end*, the code that serves client connections on each node, is outside this crate. It handles topic aliases and packet sizes,
//! and passes the results of its own checks in with each command. The bytes of messages are outside too: each node keeps them in a message
//! store, which it updates from the effects.

#![no_std]
#![deny(clippy::wildcard_enum_match_arm, clippy::iter_over_hash_type, clippy::as_conversions)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod broker;
mod commands;
mod forecast;
mod gate;
mod inspect;
pub mod invariants;
mod receivers;
mod stored;
mod stores;
mod values;

pub use broker::Broker;
pub use commands::acknowledge::Acknowledge;
pub use commands::budget::{RaiseBudget, ReportRoom, SetQueueRule};
pub use commands::cluster::{
    AdvanceTime, Configure, EndSession, LoadAccess, NodeDown, NodeUp, PublishSystem, RemoveRetained,
    ReportDisk, ReportNode, ReportRefusal, Upgrade, VoteDigest,
};
pub use commands::connect::{Connect, Will};
pub use commands::delayed::CancelDelayed;
pub use commands::disconnect::Disconnect;
pub use commands::history::History;
pub use commands::link::{ChangeLink, LinkChange, TakeLink};
pub use commands::publish_batch::PublishBatch;
pub use commands::publish_due::PublishDue;
pub use commands::publish_once::{KeyScope, PublishOnce};
pub use commands::publish_saved::{PublishSaved, SavedMessage};
pub use commands::publish_superseded::PublishSuperseded;
pub use commands::refill::{Refill, RefillPart};
pub use commands::registry::purge::{MAX_PURGED, Purge};
pub use commands::registry::session::SessionChange;
pub use commands::registry::switch::Switch;
pub use commands::registry::tenants::TenantEdit;
pub use commands::registry::{ChangeRegistry, MAX_EDITS, RegistryChange};
pub use commands::relay::{Relay, RelaySink, RelaySource, RelayStep};
pub use commands::retry_letters::{ClearLetters, RetryLetters};
pub use commands::set_grants::SetGrants;
pub use commands::sites::NoteSite;
pub use commands::subscribe::{FilterRequest, Subscribe};
pub use commands::unsubscribe::Unsubscribe;
pub use commands::waiting::AwaitRoom;
pub use commands::{ClusterCommand, Command, ConnectionCommand};
pub use forecast::closings::{ClosedClients, Closing};
pub use forecast::intent::Intent;
pub use forecast::loss::{Cause, Loser, MessageLoss};
pub use forecast::source::{ForecastSource, Unread};
pub use forecast::subscriptions::DeniedSubscriptions;
pub use gate::idempotency::IDEMPOTENCY_KEY;
pub use gate::inbound::MAX_COPIES_PER_ENTRY;
pub use gate::outbound::{Cleared, DeniedBy};
pub use inspect::absence::Absence;
pub use inspect::device::{Device, UsedSecret};
pub use inspect::full_queues::FullQueueSearch;
pub use inspect::links::LinkView;
pub use inspect::listing::search::{SessionOrder, SessionQuery, SessionSearch};
pub use inspect::listing::subscriptions::SubscriptionSummary;
pub use inspect::listing::{Page, SessionSummary};
pub use inspect::look_ahead::QueuedAhead;
pub use inspect::queue::QueuePage;
pub use inspect::reader_rights::ReaderRights;
pub use inspect::shared_limits::SharedLimitCounts;
pub use inspect::statistics::Statistics;
pub use inspect::tenant_usage::TenantUse;
pub use inspect::tenants::filter_for_all_tenants;
pub use inspect::view::{GroupView, SessionView};
pub use inspect::waiting::{LineSearch, WaitingLine, WaitingPublisher};
pub use inspect::work_queues::scan::{JobSearch, WorkScan};
pub use inspect::work_queues::warnings::{ChangedQueues, QueueWarning};
pub use inspect::work_queues::{JobView, Stall, WorkView};
pub use receivers::broadcasts::{Broadcast, Broadcasts};
pub use receivers::collectors::{Collector, CollectorKind, CollectorRules};
pub use receivers::disk_reads::due::{Due, DueMessage};
pub use receivers::disk_reads::history::HistoryRequest;
pub use receivers::disk_reads::refills::RefillRequest;
pub use receivers::groups::group::GroupSource;
pub use receivers::jobs::operator::{JobAction, JobChange};
pub use receivers::ledger::limits::LEFT_FOR_OTHERS;
pub use receivers::ledger::listing::{Holding, Owner};
pub use receivers::link::epoch::LinkEpoch;
pub use receivers::link::isolation::{Direction, Isolation};
pub use receivers::link::notes::LinkNote;
pub use receivers::link::notes::kinds::{
    ADDED_NOTE, DEFINED_NOTE, DROP_NOTES, ISOLATION_NOTE, NoteKey, NoteValue, RESERVED_NOTE, RESTORED_NOTE,
    SLOW_NOTE, VERSION_NOTE,
};
pub use receivers::link::restored::Restored;
pub use receivers::link::spans::{DropNote, Spans};
pub use receivers::link::{
    LINK_WINDOW_BYTES, Link, LinkMarks, MAX_LINKS, MAX_PARTITIONS, Partition, SEARCH_WINDOW,
};
pub use receivers::queue::QueueItem;
pub use receivers::queue::full::FullQueue;
pub use receivers::queue::rules::{MAX_QUEUE_RULES, QueueLimits, QueueRule, QueueRules};
pub use receivers::reading::{HistoryItem, Reading, is_notice};
pub use receivers::routes::{MessageCopy, Routes};
pub use receivers::session::cursors::{Cursor, Loss};
pub use receivers::session::deduplication::id_count::{IdCount, RecentIds};
pub use receivers::session::deduplication::{Deduplication, DeduplicationTimes, KnownMessage};
pub use receivers::session::inbound::compat::repetitions::packet_id_run::PacketIdRun;
pub use receivers::session::inbound::compat::repetitions::{RememberedMessage, Repetitions};
pub use receivers::session::inbound::content_hash;
pub use receivers::session::inbound::outcomes::Outcomes;
pub use receivers::session::inflight::{Inflight, InflightMessage};
pub use receivers::session::outbound::freeing::FreeingAnswers;
pub use receivers::session::outbound::window::{
    ClosedTo, SMALLEST_READER_WINDOW, SMALLEST_WINDOW_BYTES, WindowLimits,
};
pub use receivers::session::replays::Replay;
pub use receivers::session::will::SessionWill;
pub use receivers::stream::purged::PurgedPositions;
pub use receivers::stream::used_positions::UsedPositions;
pub use receivers::stream::{MessageStream, StreamRules};
pub use receivers::waiters::WaiterSweep;
pub use receivers::work_queue::key_queue::{Handling, KeyQueue, OpenJob, Stage, Turn};
pub use receivers::work_queue::rules::{JobKey, WorkRules};
pub use receivers::work_queue::{AwaitedLetters, Barrier, FailedJob, JobList, WorkProgress, WorkQueue};
pub use stored::builder::BrokerBuilder;
pub use stored::changes::Changes;
pub use stored::error::Error;
pub use stored::fork::ForkKind;
pub use stored::import::{ImportedDelivery, ImportedLink, ImportedSession, ImportedState, ImportedTraffic};
pub use stored::parts::{BrokerParts, GroupPart, RetainedPart, SessionPart, StateHeader};
pub use stored::rows::{Row, RowChange, RowKey, Rows};
pub use stores::acl::AccessState;
pub use stores::acl::client_rights::{ClientRights, queue_named_by};
pub use stores::acl::history::{AccessHistory, EarlierAccess};
pub use stores::acl::stored_rights::{StoredRights, subject_of};
pub use stores::at_quotas::AtQuotas;
pub use stores::budget::basis::BudgetBasis;
pub use stores::budget::{BacklogMeasure, BudgetState, NodeCapacity, SearchPause};
pub use stores::cluster::command_stream::{Admission, CommandStream};
pub use stores::cluster::sites::{ForkDecision, SiteState, StandbyGap, Standing};
pub use stores::cluster::value_dates::ValueDates;
pub use stores::cluster::votes::DigestVerdict;
pub use stores::counts::{Accounts, EventCounters, NewerCounters};
pub use stores::dead_letters::letter::{DeadLetter, DeadReason, LetterClient};
pub use stores::dead_letters::{DeadLetterCounts, DeadLetters, LetterSummary};
pub use stores::delayed::{DelayedBy, DelayedMessage};
pub use stores::flapping::{FlappingClients, RecentWills};
pub use stores::publish_keys::batch::{KeyBatch, KeyBatchId};
pub use stores::publish_keys::table::UNKEYED_FOR;
pub use stores::publish_keys::{KeyCounts, UsedKey};
pub use stores::registry::admission::Login;
pub use stores::registry::annotation::{AnnotationKey, AnnotationKind};
pub use stores::registry::answer::{Answer, Changed, NameUse, RejectReason, Unchanged};
pub use stores::registry::audit::{AUDIT_RECORDS, AuditAction, AuditRecord};
pub use stores::registry::ban::{Ban, BanTarget, MAX_BANS};
pub use stores::registry::network::{Network, NetworkError};
pub use stores::registry::rows::{RegistryKey, RegistryRow};
pub use stores::registry::stage::{Bar, StagedUser};
pub use stores::registry::tenants::MAX_TENANTS;
pub use stores::registry::token::{ApiToken, CookieId, MAX_TOKENS, TokenDigest, TokenRole};
pub use stores::registry::used_names::UsedName;
pub use stores::registry::user::{SecretHash, SecretId, User, UserDetails, UserGroups};
pub use stores::registry::user_edit::{Expects, SecretEdit, UserEdit};
pub use stores::registry::{Registry, RegistryHead, Sweep};
pub use stores::retained::RetainedMessage;
pub use stores::system::load::LoadAverages;
pub use stores::system::{NodeCounts, NodeGauges, NodeReport, SysState};
pub use values::ack::{Ack, AckKind};
pub use values::amount::ITEM_BYTES;
pub use values::backlog::{Backlog, BacklogId, BacklogRun, Sample};
pub use values::calendar::{Calendar, SetDate};
pub use values::capability::Capability;
pub use values::cluster_version::{FLOOR_CLUSTER_VERSION, NEWEST_CLUSTER_VERSION, release_with};
pub use values::collections::paged_map::PagedMap;
pub use values::connection_id::{Boot, CommandNumber, ConnectionId, NodeId, Origin};
pub use values::delay::Delay;
pub use values::delivery::{Delivery, ExtraLifetime, LinkDelivery};
pub use values::digest::text_digest;
pub use values::effect::effects::Effects;
pub use values::effect::{CloseReason, Effect, RouteChange, ServerPacket};
pub use values::faults::{FaultKind, Faults};
pub use values::habits::Habits;
pub use values::limit::{Limit, LimitCounts};
pub use values::mark::{JobFailure, Label, Mark};
pub use values::message::id::{Era, MESSAGE_ID, MessageId};
pub use values::message::key::PublishKey;
pub use values::message::stored::StoredMessage;
pub use values::message::{Message, MessageHandle, PublishedBy};
pub use values::mutants::{Mutant, Mutants};
pub use values::old_rule::OldRule;
pub use values::principal::{Principal, Revocation};
pub use values::publish::{
    KeyRefusal, Publish, PublishMarks, PublishOutcome, PublishVerdict, Relayed, RetryOutcome, SavedOutcome,
};
pub use values::receiver::{
    GroupId, QUEUE_PREFIX, QueueName, Receiver, ReceiverKind, RuleHolder, SessionSlot,
    dead_letter_queue_name, link_client_id, link_name_from_client_id, side_queue_name,
};
pub use values::settings::table::{Setting, SettingKind};
pub use values::settings::{
    SETTINGS, Settings, WhenLinkQueueFull, WhenPublishDenied, WhenQueueFull, WhenSubscriptionDenied,
    WhenWillDenied,
};
pub use values::stream_request::{
    SHARED_STREAM_PREFIX, STARTS, STREAM_PREFIX, Start, StreamRequest, matches_in_stream,
    respelt_stream_filter,
};
pub use values::subscription::Subscription;
pub use values::tenant::id_mask::IdMask;
pub use values::tenant::link_tenants::LinkTenants;
pub use values::tenant::namespace::{Namespace, TENANT_NAMES};
pub use values::tenant::{Quota, Tenant, TenantId, TenantState};
pub use values::timestamp::{LogIndex, Timestamp};
pub use values::topic_signature::{SignatureFilter, TopicSignature};
pub use values::undelivered::{Undelivered, UndeliveredCounts};
pub use values::visit::{CertificateSerial, Departure, Visit};
pub use values::waiting::{Credit, Leeway, LineTurn, MessageOutline, Obstacle, Wait, WaitStep};
pub use values::withdrawal::{MAX_WITHDRAWN, Withdrawal};

/// Whether this build has the cargo feature `mutants`, which lets tests enable planted bugs. A node does not compile with that feature.
pub const HAS_MUTANTS: bool = cfg!(feature = "mutants");
