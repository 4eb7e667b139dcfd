//! The table of limits and policies that `apply` reads. They are changed through the log, so that all nodes have the same; a node's
//! configuration file only proposes them.
//!
//! A setting is one entry. Its field, digest, bytes and configuration key follow from it:
//!
//! ```text
//! /// The text that users read in `quartet settings` and docs/configuration.md.
//! NUMBER key: TYPE = OLD VALUE => DEFAULT OF NEW CLUSTERS, KIND, since CLUSTER VERSION;
//! ```
//!
//! A new setting takes the next number and the cluster version of the next release. The old value is what clusters did before they had the
//! setting. It is never stored or hashed, so a new entry changes no bytes and no digest. For the same reason a number and an old value
//! never change. Another default goes behind `=>`, which is left out where both are the same.

mod forms;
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
    /// Whether QoS 0 messages are queued for a session whose client is away.
    // Such messages go through the log: one absent client that subscribes to `#` makes all QoS 0 of the cluster take it.
    4 queue_qos0_messages: bool = false, Flag, since 1;
    /// Longest Session Expiry Interval. Without it, or with `never`, sessions may last for ever.
    5 maximum_session_expiry: u32 = u32::MAX, Expiry, since 1;
    /// How long a session of MQTT 3.1 or 3.1.1 without Clean Session lasts after its connection. Without it, or with `never`, for ever.
    // Such a client cannot say, and 3.1.1 requires for ever unless an administrator decides otherwise.
    6 session_expiry_before_v5: u32 = u32::MAX, Expiry, since 1;
    /// Most sessions in the cluster. Every node keeps all of them in memory.
    7 maximum_sessions: u32 = 1_000_000, CountAboveZero, since 1;
    /// Maximum sessions of one user. Limits for users do not apply to anonymous clients.
    // Half of the maximum, so that others have room.
    8 maximum_user_sessions: u32 = 500_000, CountAboveZero, since 1;
    /// Maximum connections of one user in the whole cluster. Without it the limits of the nodes count.
    9 maximum_user_connections: u32 = 10_000 => u32::MAX, CountAboveZero, since 1;
    /// Maximum messages queued for all sessions of one user. Beyond it, the user's longest queue drops messages.
    10 maximum_user_queued_messages: u32 = 10_000_000 => u32::MAX, CountAboveZero, since 1;
    /// Maximum bytes queued for all sessions of one user.
    11 maximum_user_queued_bytes: u64 = 16 << 30 => u64::MAX, BytesAboveZero, since 1;
    /// Maximum subscriptions of one session.
    12 maximum_subscriptions: u32 = 100_000, CountAboveZero, since 1;
    /// Maximum bytes of the topic filters of one session. Each level of a filter counts as 128 bytes more.
    // A filter may have 64 KiB or 128 levels, and every node keeps them in memory as a tree.
    13 maximum_subscription_bytes: u64 = 64 << 20, BytesAboveZero, since 1;
    /// Maximum shared subscriptions of one session.
    // Each change of a session's window updates all its groups.
    14 maximum_shared_subscriptions: u32 = 256, CountAboveZero, since 1;
    /// Maximum retained messages in the cluster. Every node keeps all of them. Beyond it, no message of a new topic is retained.
    15 maximum_retained_messages: u32 = 1_000_000, Count, since 1;
    /// Maximum bytes of topics, properties and payloads of all retained messages.
    16 maximum_retained_bytes: u64 = 1 << 30, Bytes, since 1;
    /// Maximum retained messages that one user has published.
    17 maximum_user_retained_messages: u32 = 500_000, Count, since 1;
    /// Maximum bytes of topics, properties and payloads of the retained messages that one user has published.
    18 maximum_user_retained_bytes: u64 = 512 << 20, Bytes, since 1;
    /// Units of deferred work, such as the end of a large session, that one log entry may do. More would delay the entries behind it.
    19 work_per_entry: u32 = 256, CountAboveZero, since 1;
    /// How many ended sessions are remembered, to refuse a CONNECT that was sent before the end and arrives late.
    20 remembered_ends: u32 = 65_536, CountAboveZero, since 1;
    /// Whether the cluster recognises a QoS 2 message that a client publishes again with DUP after its PUBREL, and does not publish it
    /// again. `paho.mqtt.golang` does so when a connection is lost.
    21 recognise_repetitions: bool = true, Flag, since 3;
    /// Whether a client whose subscriptions overlap gets one copy of a message for each subscription that has an identifier. Otherwise one
    /// copy has all identifiers, which Node-RED does not read.
    22 copy_for_each_identifier: bool = false => true, Flag, since 3;
    /// What the queue of a session or a shared subscription does at a limit: `drop-newest` (or `drop`) and `drop-oldest` discard messages
    /// and count them, `keep` refuses publishers for as long as it takes, `refuse` does so until its client has taken nothing for a minute.
    23 when_queue_full: WhenQueueFull = WhenQueueFull::Drop, Choice(WhenQueueFull::NAMES), since 3;
    /// What happens when a client before MQTT 5.0 publishes what the ACL denies: `acknowledge` acknowledges and drops the message,
    /// `close` closes the connection.
    24 when_publish_denied: WhenPublishDenied = WhenPublishDenied::Close => WhenPublishDenied::Acknowledge,
        Choice(WhenPublishDenied::NAMES), since 3;
    /// Whether user properties, content type and response topic may contain control characters, such as line feeds, and non-characters.
    /// Clients on libmosquitto close their connection at each such message.
    25 control_characters_in_properties: bool = true => false, Flag, since 3;
    /// Whether the cluster publishes a message under `$events/` when a client connects, disconnects, subscribes, unsubscribes or is
    /// refused, and when a session ends.
    26 events: bool = false, Flag, since 3;
    /// Whether a repeated QoS 2 message is also recognised without DUP, as paho for Python sends it after a failed reconnect. Use it only
    /// if payloads never repeat: a program that restarts can lose a message that equals one of its last.
    27 recognise_repetitions_without_dup: bool = false, Flag, since 4;
    /// How long a member of a shared subscription may stay away before its unacknowledged QoS 1 messages go to the other members.
    // A lost node is noticed within ten seconds, and its clients need some more to reconnect.
    28 return_shared_messages_after: u32 = u32::MAX => 30, Expiry, since 4;
    /// What happens when a client connects with a will that it may not publish: `refuse` refuses the client, `drop` lets it in and drops
    /// the will if it is still denied when it is due, as Mosquitto does.
    29 when_will_denied: WhenWillDenied = WhenWillDenied::Refuse, Choice(WhenWillDenied::NAMES), since 4;
    /// What happens when the ACL denies a subscription: `refuse` says so in SUBACK, `filter` grants it and delivers only what the
    /// list allows, as Mosquitto does.
    30 when_subscription_denied: WhenSubscriptionDenied = WhenSubscriptionDenied::Refuse,
        Choice(WhenSubscriptionDenied::NAMES), since 4;
    /// Whether a client with Clean Start may take the client id of another user's session, as in Mosquitto. That session ends, and its
    /// queue is lost. Otherwise the client is refused.
    31 clean_start_across_users: bool = false, Flag, since 4;
    /// Maximum queued messages that stay in memory, for all queues together; one queue has an eighth of it. Further ones wait on disk. Queues
    /// that are being read may have as many again, and some windows each.
    32 queued_in_memory: u32 = 65_536, Count, since 4;
    /// Maximum bytes that all queues may use together. A message for several queues counts once.
    33 backlog_budget: u64 = u64::MAX, BytesAboveZero, since 4;
    /// The limit of all queues in percent of the room that the smallest node had above its disk reserve; 0 turns it off. The budget is the
    /// lower of this and `backlog_budget`.
    /// It rises when all disks have more room, and never falls by itself.
    // The rest is for messages that are read and not deleted yet, and for a snapshot that a node receives.
    34 backlog_disk_percent: u16 = 0 => 50, Count, since 4;
    /// How long a message may wait in a queue. It holds for messages that are queued after it was set.
    35 maximum_queued_age: u32 = u32::MAX, Expiry, since 4;
    /// What the queue of a link does at a limit; `same` is as `when_queue_full`.
    36 when_link_queue_full: WhenLinkQueueFull = WhenLinkQueueFull::Same => WhenLinkQueueFull::Keep,
        Choice(WhenLinkQueueFull::NAMES), since 4;
    /// Maximum users of the cluster (`quartet user`). Every node keeps all of them in memory.
    37 maximum_users: u32 = 2_000_000, Count, since 4;
    /// Whether a node closes the connections whose certificate is revoked, or whose user is gone from its password file.
    38 close_revoked_connections: bool = false => true, Flag, since 4;
    /// Whether the limits of a node for connections and CONNECTs follow from its open files, memory and cores, where its configuration
    /// has none.
    39 limits_follow_machine: bool = false => true, Flag, since 4;

    /// Whether the cluster is Sparkplug Aware: it retains each NBIRTH and DBIRTH under `$sparkplug/certificates/`, and nobody else may
    /// publish under `$sparkplug/`.
    40 sparkplug_aware: bool = false, Flag, since 5;
    /// Whether a connection gets only as many QoS 2 messages at once as it has just shown that it handles, and at least 20. A program that
    /// restarts loses what its library held in memory. It holds for new connections.
    41 window_follows_reader: bool = false => true, Flag, since 6;
    /// Whether an MQTT 5.0 publisher that repeats the PUBREL of an accepted message gets success. Otherwise it gets 0x92, as for a refused
    /// message, and paho cannot tell the two apart.
    42 confirm_repeated_pubrel: bool = false => true, Flag, since 6;
    /// Whether MQTT clients have idempotency keys: the user property `idempotency-key`, and `$once/KEY/TOPIC`. Publishing over HTTP always
    /// has them.
    43 idempotency_keys: bool = false => true, Flag, since 6;
    /// The memory for idempotency keys on each node, at 46 bytes a key. With 0 it is an eighth of the lowest memory mark of the nodes, and
    /// at least 100 MB.
    44 idempotency_key_memory: u64 = 0, Bytes, since 6;
}

choice! {
    /// What happens to a message for a session whose queue is full.
    WhenQueueFull {
        /// The message is not queued for that session, and counted. The publisher gets success.
        0 Drop "drop" "drop-newest",
        /// The publisher is refused, and the message is queued for nobody, until the queue's client has taken nothing for a minute.
        1 Refuse "refuse",
        /// The oldest messages of the queue make room, and are counted. Since cluster version 4.
        2 DropOldest "drop-oldest",
        /// The publisher is refused for as long as it takes. Since cluster version 4.
        3 Keep "keep",
    }
}

choice! {
    /// What happens to a message for a link whose queue is full.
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
    /// What happens when a client before 5.0 publishes to a topic that is denied. Closing is the only refusal that it understands.
    WhenPublishDenied {
        /// The message is acknowledged, dropped and counted.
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
        /// The client is accepted, and the will is judged when it is due.
        1 Drop "drop",
    }
}

choice! {
    /// What happens when the ACL denies a subscription.
    WhenSubscriptionDenied {
        /// SUBACK refuses the filter.
        0 Refuse "refuse",
        /// The subscription is granted, and each message is judged.
        1 Filter "filter",
    }
}

impl WhenQueueFull {
    /// The value that is stored as this number.
    #[must_use]
    pub fn of_number(number: u64) -> Option<Self> {
        Self::from_number(number)
    }
}

impl Settings {
    /// The Session Expiry Interval in force, in seconds, if a CONNECT of this version asks for `asked`. Clean Session is 0.
    pub(crate) fn session_expiry(&self, version: Version, asked: u32) -> u32 {
        let granted = match version {
            Version::V5 => asked,
            Version::V3_1_1 | Version::V3_1 => asked.min(self.session_expiry_before_v5.max(1)),
        };
        granted.min(self.maximum_session_expiry)
    }

    /// The window towards a client: the lower limit of both sides, and at least 1, so that messages can be sent at all.
    pub(crate) fn window(&self, receive_maximum: u16) -> u16 {
        receive_maximum.min(self.maximum_inflight).max(1)
    }
}
