//! Tests the order and the bounds of a mailbox.

use quartet_broker::{CloseReason, Message, MessageHandle};
use quartet_packet::{PacketId, PublishProperties, QoS, ReasonCode, Topic};

use super::*;
use crate::qos0::run::Run;

impl MailboxItem {
    fn message(&self) -> Option<&Arc<Message>> {
        if let Self::Packet { message, .. } = self { message.as_ref() } else { None }
    }
}

fn qos0(size: usize) -> MailboxItem {
    let message = Message {
        topic: Topic::try_from("t").expect("a topic"),
        qos: QoS::AtMostOnce,
        retain: false,
        message_expiry: None,
        properties: PublishProperties::default(),
        payload: vec![0; size].into(),
        published_by: None,
        id: None,
    };
    let packet = ServerPacket::Publish {
        size: 0,
        label: quartet_broker::Label::None,
        handle: MessageHandle(0),
        packet_id: None,
        qos: QoS::AtMostOnce,
        dup: false,
        retain: false,
        message_expiry: None,
        subscription_identifiers: Vec::new(),
        is_replayed: false,
    };
    MailboxItem::Packet { packet, message: Some(Arc::new(message)) }
}

fn answer(id: u16) -> MailboxItem {
    let id = PacketId::new(id).expect("not 0");
    MailboxItem::Packet { packet: ServerPacket::PubAck(id, ReasonCode::Success), message: None }
}

fn push(mailbox: &Mailbox, item: MailboxItem) -> PushOutcome {
    mailbox.push(item, &Qos0Backlog::new(64 << 20), &mut MessageReservation::default())
}

#[test]
fn mailbox_holds_a_bounded_burst_of_qos0_and_still_accepts_other_items() {
    let (mailbox, backlog) = (Mailbox::new(&Config::default()), Qos0Backlog::new(1 << 30));
    let mut kept = 0;
    while mailbox.push(qos0(8), &backlog, &mut MessageReservation::default()) == PushOutcome::Kept {
        kept += 1;
    }
    assert!((100_000..200_000).contains(&kept), "{kept} small messages");
    assert_eq!(push(&mailbox, answer(1)), PushOutcome::Kept);
    assert_eq!(push(&mailbox, MailboxItem::Close(CloseReason::SessionTakenOver)), PushOutcome::Kept);
    let (mut items, mut taken) = (VecDeque::new(), 0);
    while taken < kept + 2 {
        mailbox.take(&mut items);
        assert!((1..1000).contains(&items.len()), "{} at once", items.len());
        taken += items.drain(..).count();
    }
    assert!(backlog.admits(1, 1 << 20) && mailbox.items.lock().qos0_bytes == 0, "all is given back");
}

#[test]
fn stalled_clients_of_some_tenants_leave_qos0_room_for_another() {
    for (stalled, size, quota) in
        [(1, 1 << 20, None), (5, 1000, None), (20, 100_000, None), (3, 100_000, Some(1 << 20))]
    {
        let backlog = Qos0Backlog::new(8 << 20);
        let tenants = Vec::from_iter((0..=stalled).map(|_| Arc::<TenantBacklog>::default()));
        let mailbox = |tenant: &Arc<TenantBacklog>| {
            let mailbox = Mailbox::new(&Config::default());
            tenant.set_quota(quota);
            mailbox.set_tenant(Arc::clone(tenant));
            mailbox
        };
        let takes = |mailbox: &Mailbox, size| {
            mailbox.push(qos0(size), &backlog, &mut MessageReservation::default()) == PushOutcome::Kept
        };
        let full = Vec::from_iter(tenants[1..].iter().cycle().take(400).map(mailbox));
        while full.iter().filter(|mailbox| takes(mailbox, size)).count() > 0 {}
        assert!(
            takes(&mailbox(&tenants[0]), 200_000) && takes(&Mailbox::new(&Config::default()), 200_000),
            "{stalled}"
        );
        assert!(
            tenants.iter().map(|tenant| tenant.bytes() as u64).sum::<u64>()
                <= quota.map_or(16 << 20, |quota| stalled * (quota + size as u64))
        );
        drop(full);
        assert!(tenants.iter().all(|tenant| tenant.bytes() == 0));
    }
}

#[test]
fn stalled_clients_leave_room_in_the_quota_for_their_tenant_and_never_hold_much_more() {
    const QUOTA: usize = 1 << 20;
    for (stalled, size, leaves_room) in [
        (1, 10_000, true),
        (20, 10_000, true),
        (1, 3 * QUOTA, true),
        (400, 30_000, false),
        (20, 3 * QUOTA, false),
    ] {
        let backlog = Qos0Backlog::new(1 << 30);
        let tenant = Arc::new(TenantBacklog::default());
        tenant.set_quota(Some(QUOTA as u64));
        let mailbox = || {
            let mailbox = Mailbox::new(&Config::default());
            mailbox.set_tenant(Arc::clone(&tenant));
            mailbox
        };
        let takes = |mailbox: &&Mailbox| {
            mailbox.push(qos0(size), &backlog, &mut MessageReservation::default()) == PushOutcome::Kept
        };
        let full = Vec::from_iter((0..stalled).map(|_| mailbox()));
        while full.iter().filter(takes).count() > 0 {}
        assert!(
            tenant.dropped() > 0 && tenant.bytes() <= QUOTA + 2 * size,
            "{stalled} hold {}",
            tenant.bytes()
        );

        let takes_small = || mailbox().push(qos0(50_000), &backlog, &mut MessageReservation::default());
        assert!(
            size < QUOTA || takes_small() == PushOutcome::Kept,
            "large messages leave room for small ones"
        );

        // One picture for several clients that keep up. It is larger than the quota.
        let MailboxItem::Packet { packet, message } = qos0(2 * QUOTA) else { panic!("a packet") };
        let mut reservation = MessageReservation::default();
        let screens = [(); 3].map(|()| mailbox());
        for screen in &screens {
            let item = MailboxItem::Packet { packet: packet.clone(), message: message.clone() };
            let is_kept = screen.push(item, &backlog, &mut reservation) == PushOutcome::Kept;
            assert_eq!(is_kept, leaves_room, "beside {stalled} with {size} bytes");
        }
        drop((full, screens, reservation));
        assert!(tenant.bytes() == 0 && tenant.admits(1, QUOTA - 1) && !tenant.admits(1, QUOTA));
    }
}

#[test]
fn qos0_message_in_many_mailboxes_is_charged_once() {
    let backlog = Qos0Backlog::new(3 << 20);
    let (mailboxes, mut reservation) =
        ([(); 10].map(|()| Mailbox::new(&Config::default())), MessageReservation::default());
    let MailboxItem::Packet { packet, message } = qos0(1 << 20) else { panic!("a packet") };
    for mailbox in &mailboxes {
        let item = MailboxItem::Packet { packet: packet.clone(), message: message.clone() };
        assert_eq!(mailbox.push(item, &backlog, &mut reservation), PushOutcome::Kept);
    }
    drop(reservation);
    assert!(backlog.admits(1, 1 << 20));
    let mut items = VecDeque::new();
    mailboxes.iter().for_each(|mailbox| mailbox.take(&mut items));
    assert!(backlog.admits(1, (3 << 20) - 1), "the last that takes it gives its part back");
}

#[test]
fn qos1_and_qos2_messages_stay_in_memory_only_if_small_and_within_the_limit() {
    for (size, expected) in [(LARGE, 0), (1023, KEPT / 1024)] {
        let mailbox = Mailbox::new(&Config::default());
        let push_one = |id| {
            let mut item = qos0(size);
            if let MailboxItem::Packet { packet: ServerPacket::Publish { packet_id, .. }, .. } = &mut item {
                *packet_id = PacketId::new(id);
            }
            let message = Arc::downgrade(item.message().expect("a message"));
            assert_eq!(push(&mailbox, item), PushOutcome::Kept);
            message
        };
        assert_eq!((1..1000).map(push_one).filter(|message| message.strong_count() > 0).count(), expected);
    }
}

fn awaits_retained(awaits: bool) -> MailboxItem {
    MailboxItem::Packet { packet: ServerPacket::AwaitsRetained(awaits), message: None }
}

fn retained(size: usize) -> MailboxItem {
    let mut item = qos0(size);
    if let MailboxItem::Packet { packet: ServerPacket::Publish { is_replayed, .. }, .. } = &mut item {
        *is_replayed = true;
    }
    item
}

fn payload_sizes(mailbox: &Mailbox) -> Vec<usize> {
    let mut items = VecDeque::new();
    while !mailbox.items.lock().queue.is_empty() {
        mailbox.take(&mut items);
    }
    items.iter().filter_map(MailboxItem::message).map(|message| message.payload.len()).collect()
}

#[test]
fn live_qos0_waits_in_order_behind_retained_messages() {
    let mailbox = Mailbox::new(&Config::default());
    for item in [qos0(1), awaits_retained(true), qos0(4), retained(2), awaits_retained(true), qos0(5)] {
        push(&mailbox, item);
    }
    assert_eq!(payload_sizes(&mailbox), [1, 2]);
    for item in [retained(3), awaits_retained(false), qos0(6)] {
        push(&mailbox, item);
    }
    assert_eq!(payload_sizes(&mailbox), [3, 4, 5, 6]);
}

#[test]
fn held_messages_are_bounded_and_leave_room_for_the_retained_ones() {
    let (mailbox, backlog) = (Mailbox::new(&Config::default()), Qos0Backlog::new(1 << 20));
    let push = |item| mailbox.push(item, &backlog, &mut MessageReservation::default());
    push(awaits_retained(true));
    let held = (0..100_000).take_while(|_| push(qos0(1000)) == PushOutcome::Kept).count();
    let passed = (0..100_000).take_while(|_| push(retained(1001)) == PushOutcome::Kept).count();
    assert!((100..2000).contains(&held) && (1000..2100).contains(&passed), "{held}, {passed}");
    mailbox.release_held();
    assert_eq!(payload_sizes(&mailbox), [vec![1001; passed], vec![1000; held]].concat());
}

#[test]
fn oversized_qos0_message_fits_an_empty_mailbox_and_the_next_is_dropped() {
    let mailbox = Mailbox::new(&Config::default());
    assert_eq!(push(&mailbox, qos0(80 << 20)), PushOutcome::Kept, "one always fits");
    assert_eq!(push(&mailbox, qos0(1)), PushOutcome::Full);
}

#[tokio::test]
async fn task_is_woken_again_if_items_remain_after_a_take() {
    let mailbox = Mailbox::new(&Config::default());
    for _ in 0..3 {
        push(&mailbox, qos0(TAKEN));
    }
    for _ in 0..3 {
        mailbox.arrived().await;
        let mut items = VecDeque::new();
        mailbox.take(&mut items);
        assert_eq!(items.len(), 1);
    }
}

#[test]
fn routed_confirmations_and_close_requests_can_be_taken_ahead_of_packets() {
    let (mailbox, mut items) = (Mailbox::new(&Config::default()), VecDeque::new());
    let routed = || MailboxItem::Packet { packet: ServerPacket::Routed, message: None };
    push(&mailbox, MailboxItem::Stop(StopReason::NotServing));
    mailbox.take(&mut items);
    for item in [answer(1), routed(), routed()] {
        push(&mailbox, item);
    }
    assert_eq!(mailbox.take_urgent(), (2, false), "an end that was taken counts no more");
    push(&mailbox, MailboxItem::Close(CloseReason::SessionTakenOver));
    assert_eq!(mailbox.take_urgent(), (0, true));
    assert!(matches!(mailbox.take_end(), Some(MailboxItem::Close(_))));
    assert_eq!((mailbox.take_urgent(), mailbox.items.lock().queue.len()), ((0, false), 1));
}

#[test]
fn exceeding_the_mailbox_capacity_ends_the_connection() {
    let mailbox = Mailbox::new(&Config::default());
    let mut kept = 0;
    while push(&mailbox, answer(1)) == PushOutcome::Kept {
        kept += 1;
    }
    assert_eq!(kept, mailbox.capacity);
    let mut items = VecDeque::new();
    mailbox.take(&mut items);
    assert!(matches!(items.make_contiguous(), [MailboxItem::Stop(StopReason::SlowPeer)]));
    assert_eq!(push(&mailbox, answer(1)), PushOutcome::Overflowed);
}

#[test]
fn messages_that_come_back_can_be_taken_ahead_of_packets_and_in_order() {
    use quartet_broker::{Boot, ConnectionId, NodeId, Publish, PublishVerdict, SessionSlot};

    let held = |id| {
        let publish = Publish {
            connection: ConnectionId { node: NodeId(1), boot: Boot(1), serial: 1 },
            session: SessionSlot(0),
            packet_id: PacketId::new(id),
            message: Message::lost(),
            verdict: PublishVerdict::Admit,
            dup: false,
            key: None,
            marks: Default::default(),
        };
        MailboxItem::Packet { packet: ServerPacket::Held(Box::new(publish)), message: None }
    };
    let mailbox = Mailbox::new(&Config::default());
    for item in [answer(1), held(2), answer(3), held(4)] {
        push(&mailbox, item);
    }
    let mut returned = Vec::new();
    mailbox.take_returned(&mut returned);
    assert_eq!(format!("{returned:?}"), format!("{:?}", [held(2), held(4)]));
    let mut rest = VecDeque::new();
    mailbox.take(&mut rest);
    assert_eq!(format!("{rest:?}"), format!("{:?}", [answer(1), answer(3)]));
}

#[test]
fn run_is_kept_or_dropped_as_a_whole_and_counts_as_its_messages() {
    let one = qos0(8);
    let messages = vec![Message::clone(one.message().expect("a message")); 20];
    let run =
        || MailboxItem::Run { run: Arc::new(Run::copy_of(&messages)), subscription_identifiers: Vec::new() };
    let (mailbox, backlog) = (Mailbox::new(&Config::default()), Qos0Backlog::new(1 << 20));
    let mut kept = 0;
    while mailbox.push(run(), &backlog, &mut MessageReservation::default()) == PushOutcome::Kept {
        kept += 1;
    }
    assert!((100..500).contains(&kept), "{kept} runs");
    let counts = || {
        let items = mailbox.items.lock();
        (items.len() + items.joined, items.dropped)
    };
    assert_eq!(counts(), (20 * kept, 20));
    let mut items = VecDeque::new();
    while items.len() < kept {
        mailbox.take(&mut items);
    }
    assert!(
        items.iter().all(|item| matches!(item, MailboxItem::Run { run, .. } if run.messages() == messages))
    );
    assert_eq!(counts(), (0, 20));
    assert!(backlog.admits(1, 1 << 18) && mailbox.items.lock().qos0_bytes == 0, "all is given back");
}

#[test]
fn run_does_not_keep_the_buffer_that_it_was_read_into() {
    let buffer = bytes::Bytes::copy_from_slice(b"a/b/payload");
    let read = |topic, payload| Message {
        topic: Topic::from_bytes(buffer.slice(topic)).expect("a topic"),
        payload: buffer.slice(payload),
        ..Message::lost()
    };
    let run = Run::copy_of(&[read(0..3, 4..7), read(0..3, 7..7), read(0..1, 7..11)]);
    assert!(buffer.is_unique());
    assert_eq!(run.messages(), [read(0..3, 4..7), read(0..3, 7..7), read(0..1, 7..11)]);
}
