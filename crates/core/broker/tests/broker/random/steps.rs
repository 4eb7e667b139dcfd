//! Random steps, with so few names and identifiers that they meet often.

use proptest::prelude::*;

use crate::random::registry::{Change, change};

/// One command, without the values that depend on the state.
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
        /// 0 is anonymous.
        user: usize,
        /// Topic, QoS, delay, expiry.
        will: Option<(usize, u8, u32, Option<u32>)>,
    },
    /// `whose` selects a recent connection, which may be dead.
    Disconnect {
        whose: usize,
        expiry: Option<u32>,
        will_due: bool,
    },
    Publish {
        whose: usize,
        topic: usize,
        qos: u8,
        id: u16,
        expiry: Option<u32>,
        refuse: bool,
        retain: bool,
        empty: bool,
    },
    /// The next answers of a correct client, at most so many; each may be a refusal.
    Answer {
        whose: usize,
        most: usize,
        refuse: bool,
    },
    /// Any acknowledgement.
    Acknowledge {
        whose: usize,
        kind: u8,
        id: u16,
    },
    Subscribe {
        whose: usize,
        filters: Vec<(usize, u8, bool, u8)>,
        identifier: u32,
    },
    Unsubscribe {
        whose: usize,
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
    /// The leader proposes the refills that are due, or an earlier one again.
    Refill {
        again: Option<usize>,
    },
    Vote {
        node: u64,
        back: u64,
        digest: u64,
    },
    /// A node's report; it may be late or from an ended boot.
    Report {
        node: u64,
        boot: u64,
        since: u64,
        number: u64,
    },
    /// A node's report about its disk.
    Disk {
        node: u64,
        boot: u64,
        short: bool,
    },
    /// Updates `$SYS`.
    System {
        leader: u64,
        term: u64,
        interval: u32,
    },
    /// A new ACL; with `late` it replaces an outdated one.
    Load {
        list: usize,
        late: bool,
    },
    /// An operator ends a session; with `late` as it was before its last CONNECT.
    EndSession {
        client: usize,
        late: bool,
    },
    /// An operator removes a retained message; with `late` the one before it.
    RemoveRetained {
        topic: usize,
        late: bool,
    },
    /// An operator changes users, bans or tokens. With few numbers of requests some come twice.
    Registry {
        request: u64,
        change: Change,
    },
    Poisoned {
        whose: usize,
    },
    /// Replaces one copy by its frozen and loaded one.
    Thaw,
    /// Begins a checkpoint, or collects up to `most` further sessions. A complete one must equal the state at its beginning.
    Rows {
        most: usize,
    },
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let expiry = prop_oneof![Just(0_u32), Just(1), Just(5), Just(u32::MAX)];
    let message_expiry = prop_oneof![4 => Just(None), 1 => Just(Some(0_u32)), 2 => Just(Some(2))];
    let delay = prop_oneof![Just(0_u32), Just(1), Just(3), Just(u32::MAX)];
    let will = prop::option::of((0_usize..4, 0_u8..3, delay, message_expiry.clone()));
    let late = prop_oneof![9 => Just(0_u64), 1 => 1_u64..12];
    let filters = prop::collection::vec((0_usize..10, 0_u8..3, any::<bool>(), 0_u8..3), 1..4);
    let whose = 0_usize..64;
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
        2 => (whose.clone(), prop::option::of(expiry), any::<bool>())
            .prop_map(|(whose, expiry, will_due)| Step::Disconnect { whose, expiry, will_due }),
        10 => (whose.clone(), 0_usize..4, 0_u8..3, 1_u16..4, message_expiry, prop::bool::weighted(0.1), any::<bool>(),
            prop::bool::weighted(0.2))
            .prop_map(|(whose, topic, qos, id, expiry, refuse, retain, empty)| Step::Publish {
                whose, topic, qos, id, expiry, refuse, retain, empty,
            }),
        10 => (whose.clone(), 1_usize..4, prop::bool::weighted(0.1))
            .prop_map(|(whose, most, refuse)| Step::Answer { whose, most, refuse }),
        3 => (whose.clone(), 0_u8..7, 1_u16..8).prop_map(|(whose, kind, id)| Step::Acknowledge { whose, kind, id }),
        5 => (whose.clone(), filters, 0_u32..3)
            .prop_map(|(whose, filters, identifier)| Step::Subscribe { whose, filters, identifier }),
        1 => (whose.clone(), 0_usize..10).prop_map(|(whose, filter)| Step::Unsubscribe { whose, filter }),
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
        1 => whose.prop_map(|whose| Step::Poisoned { whose }),
        4 => (0_u64..40, change()).prop_map(|(request, change)| Step::Registry { request, change }),
        1 => Just(Step::Thaw),
        3 => (0_usize..3).prop_map(|most| Step::Rows { most }),
    ]
}
