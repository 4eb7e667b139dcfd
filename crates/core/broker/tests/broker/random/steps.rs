//! Generates random test steps. They use few names and identifiers, so that steps often affect each other.

use proptest::prelude::*;

use crate::random::registry::{Change, change};

/// One random action of a client, node or operator. Most become a command once the harness fills in values such as connection ids.
///
/// A `peer` field selects one of the recent connections, which may already be closed.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    NodeUp {
        node: u64,
        boot: u64,
    },
    NodeDown {
        node: u64,
        boot: u64,
    },
    Connect {
        node: u64,
        client: usize,
        clean: bool,
        expiry: u32,
        receive_maximum: u16,
        late: u64,
        /// An index into `USERS`. 0 is the anonymous user.
        user: usize,
        /// The will's topic index, QoS, delay and message expiry (both in seconds).
        will: Option<(usize, u8, u32, Option<u32>)>,
    },
    /// Ends a connection. `will_due` says whether its will is to be published.
    Disconnect {
        peer: usize,
        expiry: Option<u32>,
        will_due: bool,
    },
    Publish {
        peer: usize,
        topic: usize,
        qos: u8,
        id: u16,
        expiry: Option<u32>,
        refuse: bool,
        retain: bool,
        empty: bool,
    },
    /// Sends up to `limit` of the acknowledgements that a correct client would send next. With `refuse`, they reject the messages.
    Answer {
        peer: usize,
        limit: usize,
        refuse: bool,
    },
    /// Sends an arbitrary acknowledgement, which need not match any packet.
    Acknowledge {
        peer: usize,
        kind: u8,
        id: u16,
    },
    Subscribe {
        peer: usize,
        filters: Vec<(usize, u8, bool, u8)>,
        identifier: u32,
    },
    Unsubscribe {
        peer: usize,
        filter: usize,
    },
    Wait {
        milliseconds: u64,
    },
    Configure {
        queue: u32,
        inflight: u16,
        queue_qos0: bool,
        in_memory: u32,
        budget: u64,
    },
    /// The leader loads queued messages from disk into memory. With `again`, it repeats an earlier such command, which must do no harm.
    Refill {
        again: Option<usize>,
    },
    Vote {
        node: u64,
        back: u64,
        digest: u64,
    },
    /// A node reports its traffic counters for `$SYS`. The report may be outdated, or come from before the node's restart.
    Report {
        node: u64,
        boot: u64,
        since: u64,
        number: u64,
    },
    /// A node reports whether it is short of disk space.
    Disk {
        node: u64,
        boot: u64,
        short: bool,
    },
    /// A leader triggers an update of the `$SYS` topics.
    System {
        leader: u64,
        term: u64,
        interval: u32,
    },
    /// An operator loads a new ACL. With `late`, the command claims to replace an ACL version that is not the current one.
    Load {
        list: usize,
        late: bool,
    },
    /// An operator ends a session. With `late`, the command is stale: the client has connected again since the operator saw the session.
    EndSession {
        client: usize,
        late: bool,
    },
    /// An operator withdraws `count` of a client's waiting messages, after the first `skip`.
    Withdraw {
        client: usize,
        skip: usize,
        count: u64,
    },
    /// An operator subscribes a client, connected or not. Without a QoS, the subscription is removed.
    ChangeSubscription {
        client: usize,
        filter: usize,
        qos: Option<u8>,
    },
    /// An operator removes a retained message. With `late`, the command names an older message, and must remove nothing.
    RemoveRetained {
        topic: usize,
        late: bool,
    },
    /// An operator retries or clears up to three dead letters, after the first `skip`.
    Letters {
        skip: usize,
        clear: bool,
    },
    /// An operator changes users, bans or tokens. Request numbers come from a small range, so some requests look like duplicates.
    Registry {
        request: u64,
        change: Change,
    },
    Poisoned {
        peer: usize,
    },
    /// Takes a snapshot of one of the two replicas under test, and replaces that replica with the state loaded from it.
    Thaw,
    /// Starts or continues a checkpoint, and writes up to `limit` sessions. A finished checkpoint must equal the state at its start.
    Rows {
        limit: usize,
    },
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let expiry = prop_oneof![Just(0_u32), Just(1), Just(5), Just(u32::MAX)];
    let message_expiry = prop_oneof![4 => Just(None), 1 => Just(Some(0_u32)), 2 => Just(Some(2))];
    let delay = prop_oneof![Just(0_u32), Just(1), Just(3), Just(u32::MAX)];
    let will = prop::option::of((0_usize..4, 0_u8..3, delay, message_expiry.clone()));
    let late = prop_oneof![9 => Just(0_u64), 1 => 1_u64..12];
    let filters = prop::collection::vec((0_usize..10, 0_u8..3, any::<bool>(), 0_u8..3), 1..4);
    let peer = 0_usize..64;
    let user = prop_oneof![6 => Just(0_usize), 1 => 1_usize..3];
    prop_oneof![
        2 => (1_u64..4, 1_u64..5).prop_map(|(node, boot)| Step::NodeUp { node, boot }),
        1 => (1_u64..4, 1_u64..5, prop::bool::weighted(0.2))
            .prop_map(|(node, boot, short)| Step::Disk { node, boot, short }),
        1 => (1_u64..4, 1_u64..5).prop_map(|(node, boot)| Step::NodeDown { node, boot }),
        6 => (1_u64..4, 0_usize..4, prop::bool::weighted(0.2), expiry.clone(), 1_u16..5, late, user, will)
            .prop_map(|(node, client, clean, expiry, receive_maximum, late, user, will)| Step::Connect {
                node, client, clean, expiry, receive_maximum, late, user, will,
            }),
        2 => (peer.clone(), prop::option::of(expiry), any::<bool>())
            .prop_map(|(peer, expiry, will_due)| Step::Disconnect { peer, expiry, will_due }),
        10 => (peer.clone(), 0_usize..4, 0_u8..3, 1_u16..4, message_expiry, prop::bool::weighted(0.1), any::<bool>(),
            prop::bool::weighted(0.2))
            .prop_map(|(peer, topic, qos, id, expiry, refuse, retain, empty)| Step::Publish {
                peer, topic, qos, id, expiry, refuse, retain, empty,
            }),
        10 => (peer.clone(), 1_usize..4, prop::bool::weighted(0.1))
            .prop_map(|(peer, limit, refuse)| Step::Answer { peer, limit, refuse }),
        3 => (peer.clone(), 0_u8..7, 1_u16..8).prop_map(|(peer, kind, id)| Step::Acknowledge { peer, kind, id }),
        5 => (peer.clone(), filters, 0_u32..3)
            .prop_map(|(peer, filters, identifier)| Step::Subscribe { peer, filters, identifier }),
        1 => (peer.clone(), 0_usize..10).prop_map(|(peer, filter)| Step::Unsubscribe { peer, filter }),
        3 => (0_u64..3_000).prop_map(|milliseconds| Step::Wait { milliseconds }),
        2 => (0_u32..12, 0_u16..4, any::<bool>(), 0_u32..24, 20_u64..200).prop_map(|(queue, inflight, queue_qos0, in_memory, budget)| {
            Step::Configure { queue, inflight, queue_qos0, in_memory, budget }
        }),
        5 => prop::option::weighted(0.2, 0_usize..64).prop_map(|again| Step::Refill { again }),
        1 => (1_u64..4, 0_u64..40, 0_u64..2).prop_map(|(node, back, digest)| Step::Vote { node, back, digest }),
        2 => (1_u64..4, 1_u64..3, 1_u64..3, 1_u64..9)
            .prop_map(|(node, boot, since, number)| Step::Report { node, boot, since, number }),
        1 => (1_u64..4, 1_u64..4, prop_oneof![5 => Just(1_000_u32), 1 => Just(0)])
            .prop_map(|(leader, term, interval)| Step::System { leader, term, interval }),
        1 => (0_usize..5, prop::bool::weighted(0.1)).prop_map(|(list, late)| Step::Load { list, late }),
        1 => (0_usize..4, prop::bool::weighted(0.2)).prop_map(|(client, late)| Step::EndSession { client, late }),
        1 => (0_usize..4, prop::bool::weighted(0.2)).prop_map(|(topic, late)| Step::RemoveRetained { topic, late }),
        2 => (0_usize..3, prop::bool::weighted(0.2)).prop_map(|(skip, clear)| Step::Letters { skip, clear }),
        2 => (0_usize..4, 0_usize..4, 1_u64..6).prop_map(|(client, skip, count)| Step::Withdraw { client, skip, count }),
        2 => (0_usize..4, 0_usize..10, prop::option::of(0_u8..3))
            .prop_map(|(client, filter, qos)| Step::ChangeSubscription { client, filter, qos }),
        1 => peer.prop_map(|peer| Step::Poisoned { peer }),
        4 => (0_u64..40, change()).prop_map(|(request, change)| Step::Registry { request, change }),
        1 => Just(Step::Thaw),
        3 => (0_usize..3).prop_map(|limit| Step::Rows { limit }),
    ]
}
