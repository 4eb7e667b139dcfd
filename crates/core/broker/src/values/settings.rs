//! The table of limits and policies that `apply` reads. Settings are changed through the log, so that all nodes have the same values. A
//! node's configuration file only proposes values.
//!
//! Each setting is one entry of the table. Its struct field, hash, encoding and configuration key are generated from that entry:
//!
//! ```text
//! /// The text that users read in `quartet settings` and docs/configuration.md.
//! NUMBER key: TYPE = OLD VALUE => DEFAULT OF NEW CLUSTERS, KIND, since CLUSTER VERSION;
//! ```
//!
//! A new setting takes the next number and the cluster version of the next release. The *old value* describes how clusters behaved before
//! the setting existed. The old value is never stored or hashed, so adding a setting changes neither stored bytes nor the digest. For the
//! same reason, a setting's number and old value must never change. If new clusters need a different default, write it after `=>`.
//! For the same reason, a setting that users can no longer choose stays in the table (`settings/retired.rs`).

mod forms;
mod retired;
mod strict;
pub(crate) mod table;

use quartet_packet::Version;

use crate::values::settings::table::{Setting, SettingKind, SettingValue, choice, settings};

settings! {
    /// Maximum QoS 1 and 2 messages in flight to one client, even if the client accepts more.
    // Bounds the mailbox of a connection and the work of resuming a session.
    1 maximum_inflight: u16 = 1024, CountAboveZero, since 1;
    /// Maximum messages queued for one session, and for one shared subscription. Beyond it, `when_queue_full` decides.
    2 maximum_queued_messages: u32 = 100_000 => u32::MAX, CountAboveZero, since 1;
    /// Maximum bytes of topics, properties and payloads queued for one session, and for one shared subscription.
    3 maximum_queued_bytes: u64 = 256 << 20 => u64::MAX, BytesAboveZero, since 1;
    /// Whether QoS 0 messages are queued for a session whose client is offline.
    // Queued messages go through the log, so one offline subscriber of `#` would force all QoS 0 traffic through the log.
    4 queue_qos0_messages: bool = false, Flag, since 1;
    /// Longest Session Expiry Interval. Without it, or with `never`, sessions may last for ever.
    5 maximum_session_expiry: u32 = u32::MAX, Expiry, since 1;
    /// How long an MQTT 3.1 or 3.1.1 session without Clean Session is kept after its client disconnects. If unset or `never`, it is kept
    /// for ever.
    // These clients cannot request an expiry, and MQTT 3.1.1 requires keeping the session unless an administrator decides otherwise.
    6 session_expiry_before_v5: u32 = u32::MAX, Expiry, since 1;
    /// Most sessions in the cluster. Every node keeps all of them in memory.
    7 maximum_sessions: u32 = 1_000_000, CountAboveZero, since 1;
    /// Maximum sessions of one user. Limits for users do not apply to anonymous clients.
    // The default is half of `maximum_sessions`, so that one user cannot use up all sessions.
    8 maximum_user_sessions: u32 = 500_000, CountAboveZero, since 1;
    /// Maximum connections of one user in the whole cluster. If unset, only the limits of each node apply.
    9 maximum_user_connections: u32 = 10_000 => u32::MAX, CountAboveZero, since 1;
    /// Maximum messages queued for all sessions of one user. Beyond it, `when_queue_full` decides.
    10 maximum_user_queued_messages: u32 = 10_000_000 => u32::MAX, CountAboveZero, since 1;
    /// Maximum bytes queued for all sessions of one user.
    11 maximum_user_queued_bytes: u64 = 16 << 30 => u64::MAX, BytesAboveZero, since 1;
    /// Maximum subscriptions of one session.
    12 maximum_subscriptions: u32 = 100_000, CountAboveZero, since 1;
    /// Maximum bytes of the topic filters of one session. Each level of a filter counts as 128 extra bytes.
    // A single filter may have 64 KiB or 128 levels, and every node keeps all filters in memory as a tree.
    13 maximum_subscription_bytes: u64 = 64 << 20, BytesAboveZero, since 1;
    /// Maximum shared subscriptions of one session.
    // Bounded because each change to a session's in-flight window updates all of its shared subscriptions.
    14 maximum_shared_subscriptions: u32 = 256, CountAboveZero, since 1;
    /// Maximum retained messages in the cluster. Every node keeps all of them. At the limit, publishers on new topics wait.
    15 maximum_retained_messages: u32 = 1_000_000, Count, since 1;
    /// Maximum bytes of topics, properties and payloads of all retained messages.
    16 maximum_retained_bytes: u64 = 1 << 30, Bytes, since 1;
    /// Maximum retained messages that one user has published.
    17 maximum_user_retained_messages: u32 = 500_000, Count, since 1;
    /// Maximum bytes of topics, properties and payloads of the retained messages that one user has published.
    18 maximum_user_retained_bytes: u64 = 512 << 20, Bytes, since 1;
    /// Maximum units of background work, such as removing a large session, per log entry. A higher value delays the following entries.
    19 work_per_entry: u32 = 256, CountAboveZero, since 1;
    /// How many ended sessions are remembered, in order to refuse a late CONNECT that was sent before its session ended.
    20 remembered_ends: u32 = 65_536, CountAboveZero, since 1;
    /// Whether the cluster recognises a QoS 2 message that an MQTT 3.x client publishes again with DUP after its PUBREL, and makes it a dead
    /// letter instead of publishing it again. `paho.mqtt.golang` resends messages in this way when a connection is lost. The detection works
    /// only for clients whose packet identifiers increase with few gaps.
    21 recognise_repetitions: bool = true, Flag, since 3;
    /// Whether a client whose subscriptions overlap gets one copy of a message for each subscription that has an identifier. Otherwise the
    /// client gets a single copy with all the identifiers, which Node-RED cannot handle.
    22 copy_for_each_identifier: bool = false => true, Flag, since 3;
    /// What the queue of a session or a shared subscription does at a limit. `keep` makes publishers wait for as long as the queue is
    /// full. `drop-newest` (or `drop`) and `drop-oldest` discard acknowledged messages and count them.
    23 when_queue_full: WhenQueueFull = WhenQueueFull::Drop => WhenQueueFull::Keep, Choice(WhenQueueFull::NAMES), since 3;
    /// What happens when an MQTT 3.x client publishes a message that the ACL denies: `acknowledge` acknowledges the message and keeps
    /// it as a dead letter, `close` closes the connection.
    24 when_publish_denied: WhenPublishDenied = WhenPublishDenied::Close => WhenPublishDenied::Acknowledge,
        Choice(WhenPublishDenied::NAMES), since 3;
    /// Whether user properties, content type and response topic may contain control characters, such as line feeds, and non-characters.
    /// Clients that use libmosquitto disconnect whenever they receive such a message.
    25 control_characters_in_properties: bool = true => false, Flag, since 3;
    /// Whether the cluster publishes a message under `$events/` when a client connects, disconnects, subscribes, unsubscribes or is
    /// refused, and when a session ends.
    26 events: bool = false, Flag, since 3;
    /// Whether a repeated QoS 2 message is also recognised without DUP, as paho for Python sends it after a failed reconnect. Use it only
    /// if payloads never repeat: after a publisher restarts, a new message that equals one of its last messages can become
    /// a dead letter.
    27 recognise_repetitions_without_dup: bool = false, Flag, since 4;
    /// How long a member of a shared subscription may be offline before its unacknowledged QoS 1 messages go to the other members.
    // The default allows ten seconds to detect a failed node, plus time for its clients to reconnect.
    28 return_shared_messages_after: u32 = u32::MAX => 30, Expiry, since 4;
    /// What happens when a client connects with a will that it may not publish: `refuse` refuses the client, `drop` admits the client, as
    /// Mosquitto does, and does not publish the will if it is still denied when it is due.
    29 when_will_denied: WhenWillDenied = WhenWillDenied::Refuse, Choice(WhenWillDenied::NAMES), since 4;
    /// What happens when the ACL denies a subscription: `refuse` returns an error in SUBACK, `filter` grants the subscription and delivers
    /// only the messages that the ACL allows, as Mosquitto does.
    30 when_subscription_denied: WhenSubscriptionDenied = WhenSubscriptionDenied::Refuse,
        Choice(WhenSubscriptionDenied::NAMES), since 4;
    /// Retired: whether a Clean Start may end the session of another user. From cluster version 9 on it is always false.
    31 clean_start_across_users: bool = false, Flag, since 4;
    /// Maximum queued messages that stay in memory, for all queues together. One queue may use an eighth of this number. Further messages
    /// wait on disk. While clients are reading from queues, those queues may together keep twice this number in memory, plus a few
    /// in-flight windows for each queue.
    32 queued_in_memory: u32 = 65_536, Count, since 4;
    /// Maximum bytes that all queues may use together. A message for several queues counts once.
    33 backlog_budget: u64 = u64::MAX, BytesAboveZero, since 4;
    /// How much disk space all queues may use together, in percent; 0 turns this limit off. The percentage refers to the node with the
    /// least disk space, not counting its `storage.disk_reserve`. The limit rises when all disks have more space, and never falls by
    /// itself. The cluster's disk budget is the lower of this limit and `backlog_budget`.
    // The remaining disk space is for consumed messages that are not yet deleted, and for an incoming snapshot.
    34 backlog_disk_percent: u16 = 0 => 50, Count, since 4;
    /// How long a message may wait in a queue. A change applies only to messages that are queued afterwards.
    35 maximum_queued_age: u32 = u32::MAX, Expiry, since 4;
    /// Retired: what the queue of a link or a work queue does at a limit. From cluster version 9 on it is always `Keep`.
    36 when_link_queue_full: WhenLinkQueueFull = WhenLinkQueueFull::Same => WhenLinkQueueFull::Keep,
        Choice(WhenLinkQueueFull::NAMES), since 4;
    /// Maximum users of the cluster (`quartet user`). Every node keeps all of them in memory.
    37 maximum_users: u32 = 2_000_000, Count, since 4;
    /// Retired: whether a node closes the connections whose credentials are revoked. Only nodes of 0.8.0 read it.
    38 close_revoked_connections: bool = false => true, Flag, since 4;
    /// Retired: whether a node derives its limits for connections from its machine. Only nodes of 0.8.0 read it.
    39 limits_follow_machine: bool = false => true, Flag, since 4;

    /// Whether the cluster is Sparkplug Aware: it retains each NBIRTH and DBIRTH under `$sparkplug/certificates/`, and nobody else may
    /// publish under `$sparkplug/`.
    40 sparkplug_aware: bool = false, Flag, since 5;
    /// Retired: whether the messages in flight to a client adapt to how many it has recently handled. From cluster version 9 on it is
    /// always true.
    41 window_follows_reader: bool = false => true, Flag, since 6;
    /// Retired: whether an MQTT 5.0 publisher that repeats the PUBREL of an accepted message gets success. From cluster version 9 on it is
    /// always true. Otherwise it gets 0x92, as for a refused message.
    42 confirm_repeated_pubrel: bool = false => true, Flag, since 6;
    /// Retired: whether MQTT clients can use idempotency keys. From cluster version 9 on it is always true. Otherwise `$once/KEY/TOPIC` is
    /// an ordinary topic.
    43 idempotency_keys: bool = false => true, Flag, since 6;
    /// The memory for idempotency keys on each node, at 46 bytes per key. 0 means an eighth of the lowest memory high watermark
    /// (`limits.memory_mark`) among the nodes, but at least 100 MB.
    44 idempotency_key_memory: u64 = 0, Bytes, since 6;
    /// Retired: whether the cluster gathers the messages of many publishers into shared log entries. Only nodes of 0.8.0 read it.
    45 group_commit: bool = false => true, Flag, since 7;
    /// Retired: whether a change that would delete stored messages needs `--force`. Only nodes of 0.8.0 read it.
    46 losses_need_force: bool = false => true, Flag, since 7;
    /// Retired: whether the HTTP API hides a payload that an ACL rule denies to the operator. Only nodes of 0.8.0 read it.
    47 hide_denied_payloads: bool = false => true, Flag, since 7;
    /// Whether clients are refused until the first ACL is loaded. The nodes still report that they are ready, so that `quartet apply` can
    /// load the ACL.
    48 wait_for_first_acl: bool = false, Flag, since 7;
    /// Retired: whether the status shows only a notice when a tenant's own quota drops or refuses messages. Only nodes of 0.8.0 read it.
    49 tenant_quotas_are_notices: bool = false => true, Flag, since 7;
    /// Retired: whether all MQTT 5.0 clients are offered topic aliases. Only nodes of 0.8.0 read it.
    50 offer_topic_aliases: bool = true => false, Flag, since 8;
    /// Retired: whether the ACL also applies to operators. Only nodes of 0.8.0 read it.
    51 acl_binds_operators: bool = false => true, Flag, since 8;
    /// Retired: whether publishers wait when a stream or the store of retained messages has no room. From cluster version 9 on it is
    /// always true. Otherwise a stream deletes its oldest messages at the disk budget or a tenant's quota, and a retained message from an
    /// MQTT 3.x client is delivered but not retained.
    52 wait_for_room: bool = false => true, Flag, since 8;
    /// Whether clients without a tenant, and links, reach the topics of all tenants without having been given that right. The upgrade of a
    /// cluster that has tenants turns it on, and an alarm names those that depend on it.
    53 open_tenants: bool = false, Flag, since 9;
}

choice! {
    /// What happens to a message for a session whose queue is full.
    WhenQueueFull {
        /// The new message is dropped for this session, and the drop is counted. The publisher gets success.
        0 Drop "drop-newest" "drop",
        /// Only before cluster version 9: the message is rejected and queued for no subscriber, until the queue's client has consumed
        /// nothing for a minute. Then it is dropped.
        1 Refuse "refuse",
        /// The oldest queued messages are dropped, and the drops are counted. Available since cluster version 4.
        2 DropOldest "drop-oldest",
        /// Publishers wait for as long as the queue is full. Available since cluster version 4.
        3 Keep "keep",
    }
}

choice! {
    /// What happens to a message for a link whose queue is full. Only cluster versions before 9 have this choice.
    WhenLinkQueueFull {
        /// Links follow the policy for sessions.
        0 Same "same",
        /// See [`WhenQueueFull::Keep`].
        1 Keep "keep",
        /// See [`WhenQueueFull::Drop`].
        2 DropNewest "drop-newest",
        /// See [`WhenQueueFull::DropOldest`].
        3 DropOldest "drop-oldest",
    }
}

choice! {
    /// What happens when an MQTT 3.x client publishes to a denied topic. MQTT 3.x can signal a rejection only by closing the connection.
    WhenPublishDenied {
        /// The message is acknowledged, and kept as a dead letter.
        1 Acknowledge "acknowledge",
        /// The connection is closed.
        0 Close "close",
    }
}

choice! {
    /// What happens when a client connects with a will that it may not publish.
    WhenWillDenied {
        /// The client is refused.
        0 Refuse "refuse",
        /// The client is accepted. The will is checked when it is due, and dropped if it is still denied.
        1 Drop "drop",
    }
}

choice! {
    /// What happens when the ACL denies a subscription.
    WhenSubscriptionDenied {
        /// SUBACK refuses the filter.
        0 Refuse "refuse",
        /// The subscription is granted, and each message is checked against the ACL before delivery.
        1 Filter "filter",
    }
}

impl WhenQueueFull {
    /// Decodes the policy from its stored number. Returns `None` for an unknown number.
    #[must_use]
    pub fn of_number(number: u64) -> Option<Self> {
        Self::from_number(number)
    }

    /// The name that users see.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, number)| *number == u64::from(self)).map_or("", |(name, _)| name)
    }
}

impl Settings {
    /// Returns the Session Expiry Interval to grant to a client that requests `asked` seconds. For MQTT 3.x with Clean Session, pass 0.
    pub(crate) fn session_expiry(&self, version: Version, asked: u32) -> u32 {
        let granted = match version {
            Version::V5 => asked,
            Version::V3_1_1 | Version::V3_1 => asked.min(self.session_expiry_before_v5.max(1)),
        };
        granted.min(self.maximum_session_expiry)
    }

    /// Returns how many messages may be in flight to a client: the lower of the client's and the broker's limit, but at least 1.
    pub(crate) fn window(&self, receive_maximum: u16) -> u16 {
        receive_maximum.min(self.maximum_inflight).max(1)
    }
}
