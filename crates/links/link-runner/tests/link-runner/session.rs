//! An in-memory `LinkSession` for tests. Once all its messages are acknowledged it returns `LinkLost`, which stops the runner.

use std::num::NonZeroU32;
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::future::{BoxFuture, pending, ready};
use quartet_broker::{
    Ack, Broker, Capability, IdMask, Link, LinkNote, LinkView, LogIndex, MessageHandle, RelayStep, Relayed,
    SessionSlot, TenantId, Timestamp,
};
use quartet_link::error::ForbiddenMessage;
use quartet_link::message_json::request;
use quartet_link::mqtt::{BridgeCommand, HeldAccount};
use quartet_link::sparkplug::Scope;
use quartet_link::{DeadLetter, Record, SessionEvent};
use quartet_link_runner::{LinkLost, LinkSession};
use quartet_packet::{PacketId, PublishProperties, Topic};
use serde_json::json;

#[derive(Default)]
pub(crate) struct Session {
    unacknowledged: Vec<Record>,
    has_sent: bool,
    pub(crate) dead_letters: Vec<DeadLetter>,
}

impl Session {
    pub(crate) fn with(payloads: &[&str]) -> Result<Self> {
        let mut session = Self::default();
        for (position, payload) in (1_u16..).zip(payloads) {
            let (_, message) = request::read(&json!({ "topic": "t", "payload": payload }).to_string())?;
            let mut record = Record::outside(position.into(), Timestamp(0), message);
            record.delivery.packet_id = PacketId::new(position).context("an identifier")?;
            session.unacknowledged.push(record);
        }
        Ok(session)
    }
}

impl LinkSession for Session {
    fn view(&self) -> Result<LinkView, LinkLost> {
        let (first, last) = self.unacknowledged.first().zip(self.unacknowledged.last()).ok_or(LinkLost)?;
        let at = LogIndex(1);
        Ok(LinkView {
            first_name: Default::default(),
            name: Default::default(),
            link: Link {
                definition: "".into(),
                paused: false,
                added_at: at,
                changed_at: at,
                marks: Arc::default(),
                tenants: Default::default(),
            },
            slot: SessionSlot(0),
            runner: None,
            taken_at: at,
            last_position: last.position(),
            first_open: first.position(),
            inflight: self.unacknowledged.len() as u64,
            queued: 0,
            waiting_bytes: 0,
            overflowed: 0,
            added_in: 0,
            unread: 0,
            missed: 0,
            dropped_unsent: 0,
            expired: 0,
            dead_letters: self.dead_letters.len() as u64,
            free_packet_id: PacketId::new(u16::MAX).expect("not 0"),
        })
    }

    fn retained_to_send(&self, _: &Topic) -> Option<MessageHandle> {
        None
    }

    fn has_brought_retained(&self, _: &Topic) -> bool {
        false
    }

    fn retained_topics(&self, _: &str, _: usize) -> Vec<String> {
        Vec::new()
    }

    fn retry_seal(&self) -> IdMask {
        Broker::new(0, Default::default()).id_mask(TenantId(NonZeroU32::MAX))
    }

    fn has(&self, _: Capability) -> bool {
        true
    }

    fn held_account(&self) -> Arc<HeldAccount> {
        Arc::new(HeldAccount::new(64 << 20))
    }

    fn take(&mut self, _: u16) -> BoxFuture<'_, Result<Vec<PacketId>, LinkLost>> {
        self.has_sent = false;
        Box::pin(ready(Ok(Vec::new())))
    }

    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<SessionEvent>, LinkLost>> {
        Box::pin(async {
            self.view()?;
            if std::mem::replace(&mut self.has_sent, true) {
                return pending().await;
            }
            Ok(self.unacknowledged.iter().cloned().map(SessionEvent::Record).collect())
        })
    }

    fn receive_answers(&mut self) -> BoxFuture<'_, Result<Vec<SessionEvent>, LinkLost>> {
        Box::pin(pending())
    }

    fn look_ahead(&mut self, _: u64, _: u16) -> BoxFuture<'_, Vec<Record>> {
        Box::pin(async { Vec::new() })
    }

    fn may_reach(&self, _: &Topic) -> bool {
        true
    }

    fn check(&self, _: &Topic, _: &PublishProperties) -> Result<(), ForbiddenMessage> {
        Ok(())
    }

    fn is_for_removed_tenant(&self, _: &Topic, _: Timestamp) -> bool {
        false
    }

    fn decoded(&mut self, _: &[Record]) {}

    fn notes(&self, _: &str, _: usize) -> Vec<LinkNote> {
        Vec::new()
    }

    fn side_queues(&self) -> Vec<(String, u64)> {
        Vec::new()
    }

    fn date(&self) -> Timestamp {
        Timestamp(0)
    }

    fn scope(&self, _: Option<&str>) -> Scope {
        Scope::default()
    }

    fn certificate(&self, _: &str) -> Option<MessageHandle> {
        None
    }

    fn payload(&self, _: MessageHandle) -> BoxFuture<'static, Option<Bytes>> {
        Box::pin(ready(None))
    }

    fn relay(&mut self, steps: Vec<RelayStep>) -> BoxFuture<'_, Result<Relayed, LinkLost>> {
        self.dead_letters.extend(steps.iter().flat_map(|step| &step.messages).filter_map(DeadLetter::read));
        Box::pin(ready(Ok(Relayed {
            steps: steps.len().try_into().expect("a few steps"),
            limit: None,
            can_wait: None,
        })))
    }

    fn acknowledge(&mut self, acks: Vec<Ack>) {
        self.unacknowledged
            .retain(|record| acks.iter().all(|ack| ack.packet_id != record.delivery.packet_id));
    }

    fn propose(&mut self, commands: Vec<BridgeCommand>) -> BoxFuture<'_, ()> {
        panic!("only a link to a broker proposes {commands:?}")
    }
}
