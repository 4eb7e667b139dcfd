//! Charges the QoS 0 items of a mailbox to the budgets of the node and of the client's tenant.

use std::any::Any;
use std::sync::Arc;

use quartet_broker::Message;
use quartet_edge::limits::payloads::Charge;

use super::{MailboxItem, MailboxItems, PushOutcome, Waiting};
use crate::qos0_backlog::{Qos0Backlog, TenantPart};

/// Estimated bytes of overhead per message: the heap blocks of the message and its payload, and their reference counts.
const BLOCKS: usize = 96;

/// Caches a QoS 0 message's memory reservation during fan-out, so that all mailboxes that get the message share one reservation.
#[derive(Debug, Default)]
pub(crate) struct MessageReservation {
    paid: Option<(Arc<dyn Any + Send + Sync>, Arc<MessagePart>)>,
    /// What the tenant of that message holds of it.
    of_tenant: Option<Arc<MessagePart>>,
}

/// What a message holds of the budgets. It is one type, so that an item needs only one pointer.
#[derive(Debug)]
enum MessagePart {
    OfNode { _charge: Charge },
    OfTenant { part: TenantPart, _of_node: Option<Arc<Self>> },
}

/// What one item holds of the node's QoS 0 budget.
#[derive(Debug)]
pub(super) struct Parts {
    _item: Charge,
    _message: Option<Arc<MessagePart>>,
}

impl MessageReservation {
    /// Reserves memory for a QoS 0 item that would wait behind `items`.
    pub(super) fn parts(
        &mut self,
        item: &MailboxItem,
        backlog: &Arc<Qos0Backlog>,
        items: &MailboxItems,
    ) -> Result<Parts, PushOutcome> {
        let cost = cost(item.content_bytes());
        let waiting = items.qos0_bytes;
        let content = item.content();
        let is_paid = self
            .paid
            .as_ref()
            .zip(content.as_ref())
            .is_some_and(|((paid, _), content)| Arc::ptr_eq(paid, content));
        if !is_paid {
            *self = Self::default();
        }
        let more = match self.of_tenant {
            None => cost,
            // The tenant has paid for the message, and the item fits the connection's own allowance.
            Some(_) if waiting == 0 => 0,
            Some(_) => size_of::<Waiting>(),
        };
        if more > 0 && items.tenant.as_ref().is_some_and(|tenant| !tenant.admits(waiting, cost)) {
            return Err(PushOutcome::BeyondQuota);
        }
        if !backlog.admits(waiting, cost) && !backlog.reserve_admits(items.tenant.as_deref(), waiting, more) {
            return Err(PushOutcome::Full);
        }
        let mut message = content.map(|content| {
            let charge = || backlog.part(message_cost(item.content_bytes()));
            let (_, part) = self
                .paid
                .get_or_insert_with(|| (content, Arc::new(MessagePart::OfNode { _charge: charge() })));
            Arc::clone(part)
        });
        if let Some(tenant) = &items.tenant {
            if let Some(MessagePart::OfTenant { part, .. }) = self.of_tenant.as_deref() {
                part.grow(more);
            }
            let held = self.of_tenant.get_or_insert_with(|| {
                Arc::new(MessagePart::OfTenant {
                    part: TenantPart::new(backlog, tenant, cost),
                    _of_node: message,
                })
            });
            message = Some(Arc::clone(held));
        }
        Ok(Parts { _item: backlog.part(size_of::<Waiting>()), _message: message })
    }
}

/// Returns the bytes of memory used by an item whose message has `size` bytes. `size` is 0 for an item without a message.
pub(super) fn cost(size: usize) -> usize {
    size_of::<Waiting>() + if size > 0 { message_cost(size) } else { 0 }
}

fn message_cost(size: usize) -> usize {
    size_of::<Message>() + BLOCKS + size
}
