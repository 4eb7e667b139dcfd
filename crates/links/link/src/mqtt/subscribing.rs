//! The link's SUBSCRIBEs and UNSUBSCRIBEs on one connection. One is open at a time. A refused filter stops nothing else, and is tried again.
//!
//! A *lookup* subscribes to single topics for their retained messages, and unsubscribes at once. It overlaps the link's own subscriptions,
//! so a live message may come twice. Subscription Identifiers tell which copy is the extra one [MQTT-3.3.4-3].

use std::collections::VecDeque;

use quartet_packet::{
    Packet, PacketId, PacketType, Publish, QoS, RetainHandling, SubAck, Subscribe, SubscriptionOptions,
    SubscriptionRequest, TopicFilter, UnsubAck, Unsubscribe,
};

use super::MqttPlan;
use super::terms::Terms;
use super::verdict::{Reply, Verdict};
use crate::plan::BRIDGED;

/// Maximum number of filters in one SUBSCRIBE or UNSUBSCRIBE. This is the limit of AWS IoT.
const FILTERS_AT_ONCE: usize = 8;

/// The Subscription Identifiers of a two-way link's own subscriptions, and of its lookups.
const OWN: u32 = 1;
const LOOKUP: u32 = 2;

#[derive(Debug)]
pub(super) struct Subscribing {
    wanted: VecDeque<TopicFilter>,
    retired: VecDeque<TopicFilter>,
    /// The filters of the packet that awaits its answer.
    open: Vec<TopicFilter>,
    refused: Vec<(TopicFilter, String)>,
    lookups: VecDeque<TopicFilter>,
    /// Whether `open` is a lookup.
    is_looking_up: bool,
    /// Why a subscription of an earlier definition goes on.
    pub(super) not_ended: Option<String>,
}

impl Subscribing {
    pub(super) fn new(plan: &MqttPlan) -> Self {
        Self {
            wanted: plan.subscriptions.clone().into(),
            retired: plan.retired.clone().into(),
            open: Vec::new(),
            refused: Vec::new(),
            lookups: VecDeque::new(),
            is_looking_up: false,
            not_ended: None,
        }
    }

    /// The first filter of the packet that awaits its answer.
    pub(super) fn awaited(&self) -> Option<&TopicFilter> {
        self.open.first()
    }

    /// Says which filter the broker has refused.
    pub(super) fn refusal(&self) -> Option<String> {
        let (filter, why) = self.refused.first()?;
        Some(format!("the other broker refuses the filter {:?}: {why}", filter.as_str()))
    }

    pub(super) fn try_refused_again(&mut self) {
        self.wanted.extend(self.refused.iter().map(|(filter, _)| filter.clone()));
    }

    pub(super) fn add_lookups(&mut self, filters: Vec<TopicFilter>) {
        self.lookups.extend(filters);
    }

    /// Takes the next filters into a packet. Old filters end only once all new ones hold, so that no message is lost in between.
    pub(super) fn open_next(
        &mut self,
        packet_id: PacketId,
        plan: &MqttPlan,
        terms: &Terms,
    ) -> Option<Packet> {
        if self.is_looking_up {
            return Some(unsubscribe(packet_id, &self.open));
        }
        while let Some(filter) = self.lookups.pop_front() {
            self.open.push(filter);
            if !terms.fits(&look_up(packet_id, &self.open, plan, terms))
                && let Some(filter) = self.open.pop()
                && !self.open.is_empty()
            {
                self.lookups.push_front(filter);
                break;
            }
        }
        if !self.open.is_empty() {
            self.is_looking_up = true;
            return Some(look_up(packet_id, &self.open, plan, terms));
        }
        while self.open.len() < FILTERS_AT_ONCE
            && let Some(filter) = self.wanted.pop_front()
        {
            if let Some(lack) = terms.lack_for(&filter) {
                self.note_refusal(filter, lack.to_owned());
                continue;
            }
            self.open.push(filter);
            if terms.fits(&subscribe(packet_id, &self.open, plan, terms)) {
                continue;
            }
            let filter = self.open.pop()?;
            if !self.open.is_empty() {
                self.wanted.push_front(filter);
                break;
            }
            self.note_refusal(filter, "it is larger than the broker's maximum packet size".to_owned());
        }
        if !self.open.is_empty() {
            return Some(subscribe(packet_id, &self.open, plan, terms));
        }
        if !self.refused.is_empty() {
            return None;
        }
        self.open.push(self.retired.pop_front()?);
        Some(unsubscribe(packet_id, &self.open))
    }

    pub(super) fn note_suback(&mut self, suback: &SubAck, terms: &mut Terms) {
        if self.is_looking_up {
            return;
        }
        for (filter, code) in std::mem::take(&mut self.open).into_iter().zip(&suback.reasons) {
            if let Some(granted) = QoS::from_u8(code.value()) {
                self.refused.retain(|(refused, _)| *refused != filter);
                terms.qos_in = Some(terms.qos_in.map_or(granted, |lowest| lowest.min(granted)));
            } else {
                let reply = Reply::new(PacketType::SubAck, *code, false, suback.reason_string.as_ref());
                self.note_refusal(filter, reply.to_string());
            }
        }
    }

    pub(super) fn note_unsuback(&mut self, unsuback: &UnsubAck) {
        if std::mem::take(&mut self.is_looking_up) {
            return self.open.clear();
        }
        for (filter, code) in std::mem::take(&mut self.open).into_iter().zip(&unsuback.reasons) {
            let reply = Reply::new(PacketType::UnsubAck, *code, false, unsuback.reason_string.as_ref());
            if reply.verdict != Verdict::Taken {
                let filter = filter.as_str();
                self.not_ended =
                    Some(format!("the other broker does not end the old subscription {filter:?}: {reply}"));
            }
        }
    }

    fn note_refusal(&mut self, filter: TopicFilter, why: String) {
        self.refused.retain(|(refused, _)| *refused != filter);
        self.refused.push((filter, why));
    }
}

/// Whether this is a live message that comes only because of a lookup. The link's own subscription brings it too.
pub(super) fn is_extra_copy(publish: &Publish) -> bool {
    !publish.retain && publish.subscription_identifiers == [LOOKUP]
}

fn subscribe(packet_id: PacketId, filters: &[TopicFilter], plan: &MqttPlan, terms: &Terms) -> Packet {
    let qos = terms.qos_out.min(plan.maximum_qos);
    let options = if plan.version.is_v5() {
        SubscriptionOptions { qos, ..BRIDGED }
    } else {
        SubscriptionOptions::new(qos)
    };
    request(packet_id, filters, options, (plan.is_two_way && terms.has_identifiers).then_some(OWN))
}

fn look_up(packet_id: PacketId, filters: &[TopicFilter], plan: &MqttPlan, terms: &Terms) -> Packet {
    let options = SubscriptionOptions {
        qos: terms.qos_out.min(plan.maximum_qos),
        no_local: true,
        retain_as_published: false,
        retain_handling: RetainHandling::Send,
    };
    request(packet_id, filters, options, Some(LOOKUP))
}

fn request(
    packet_id: PacketId,
    filters: &[TopicFilter],
    options: SubscriptionOptions,
    subscription_identifier: Option<u32>,
) -> Packet {
    Packet::Subscribe(Subscribe {
        packet_id,
        subscription_identifier,
        filters: filters
            .iter()
            .map(|filter| SubscriptionRequest { filter: Ok(filter.clone()), options })
            .collect(),
        beyond: Default::default(),
        user_properties: Default::default(),
    })
}

fn unsubscribe(packet_id: PacketId, filters: &[TopicFilter]) -> Packet {
    Packet::Unsubscribe(Unsubscribe {
        packet_id,
        filters: filters.iter().cloned().map(Ok).collect(),
        beyond: Default::default(),
        user_properties: Default::default(),
    })
}
