//! Admin operations for Sparkplug B: rebirth requests, and certificates (the retained copies of birth messages under `$sparkplug`).

use quartet_admin::Perform;
use quartet_admin::links::{AskRebirth, RebirthAsked};
use quartet_broker::{Broker, PublishOutcome, Spans};
use quartet_clients::links::sparkplug::certificate;
use quartet_link::Record;
use quartet_link::sparkplug::{Births, Scope, rebirth};
use quartet_packet::Topic;
use quartet_packet::sparkplug::{CERTIFICATES, birth_of};
use quartet_replica::Replica;
use tonic::Status;

use super::publish::HttpPublisher;
use super::scan::in_turn;
use super::service::{Service, refused, topic_filter};

/// The maximum number of retained Sparkplug certificates that one log entry removes.
const PAGE: usize = 1000;

impl Perform<AskRebirth> for Service {
    async fn perform(&self, AskRebirth { edge_node }: AskRebirth) -> Result<RebirthAsked, Status> {
        let request = rebirth::request(&edge_node, self.replica().read(Broker::date));
        let request = request.ok_or_else(|| {
            Status::invalid_argument(format!(
                "{edge_node:?} is no edge node; write GROUP/NODE, as in plant/edge-1, or TENANT/GROUP/NODE"
            ))
        })?;
        if let Some(tenant) = edge_node.rsplitn(3, '/').nth(2) {
            self.replica().read(|broker| super::tenants::referred_to(broker, tenant))?;
        }
        let topic = request.topic.as_str().to_owned();
        match self.publish(&HttpPublisher::Operator(String::new()), None, request).await? {
            Some(PublishOutcome::Published(_) | PublishOutcome::Repeated) => Ok(RebirthAsked { topic }),
            _ => Err(refused(
                "the cluster has not confirmed the request; see quartet cluster status, and try again",
            )),
        }
    }
}

/// Attaches the Sparkplug birth that is needed to decode a test message: the one that the link has stored, or else the retained copy. May
/// read the disk.
pub(super) fn explain(replica: &Replica, link: &str, record: &mut Record) {
    let notes = |prefix: &str| {
        replica
            .read(|broker| {
                Some(
                    broker
                        .receivers()
                        .notes()
                        .with_prefix(broker.inspect().link(link)?.slot, prefix)
                        .collect(),
                )
            })
            .unwrap_or_default()
    };
    let mut births = Births::new(Scope::default(), false, notes);
    if let Some(wanted) = births.explain(record, &|_| Spans::default())
        && let Some(handle) = replica
            .read(|broker| certificate(broker, &wanted.birth))
            .filter(|handle| handle.number() >= wanted.numbers.start)
        && let Some(message) = replica.message(handle)
    {
        births.recover(record, handle.number(), Some(&message.payload));
    }
}

/// Removes the retained Sparkplug certificates that this cluster has published. While `sparkplug_aware` is off, new births do not replace
/// them, so they would go stale.
pub(super) async fn remove_certificates(replica: &Replica) -> Result<(), Status> {
    let mut next = Some(String::new());
    while let Some(from) = next {
        let (filter, reader) = (topic_filter("$sparkplug/#")?, replica.clone());
        let page = replica.inspect(move |broker| broker.inspect().retained_page(&filter, &from, PAGE)).await;
        next = page.next;
        let own = page
            .items
            .into_iter()
            .filter(move |item| is_own(&reader, &item.topic))
            .map(|item| (item.topic, item.number));
        let own = in_turn(move || Vec::from_iter(own)).await?;
        if !own.is_empty() {
            replica.remove_retained(own).await.map_err(refused)?;
        }
    }
    Ok(())
}

/// Counts what [`remove_certificates`] would remove. Blocks.
pub(super) fn count_certificates(replica: &Replica) -> u64 {
    let Ok(filter) = topic_filter("$sparkplug/#") else { return 0 };
    let page = |from: &str| replica.read(|broker| broker.inspect().retained_page(&filter, from, PAGE));
    let pages = std::iter::successors(Some(page("")), |last| last.next.as_deref().map(page));
    pages.flat_map(|page| page.items).filter(|item| is_own(replica, &item.topic)).count() as u64
}

/// Whether the retained message on `topic` is a Sparkplug certificate that this cluster published. Clients, bridges and imports may have
/// retained messages under `$sparkplug` too.
fn is_own(replica: &Replica, topic: &Topic) -> bool {
    let is_certificate = |broker: &Broker| {
        topic.as_str().starts_with(CERTIFICATES)
            || birth_of(topic.as_str())
                .is_some_and(|birth| broker.registry().tenants().of_topic(&birth).is_some())
    };
    let message = replica
        .read(|broker| Some(broker.retained(topic).filter(|_| is_certificate(broker))?.handle))
        .and_then(|handle| replica.message(handle));
    message.is_some_and(|message| message.published_by.as_ref().is_some_and(|by| by.is_republished))
}
