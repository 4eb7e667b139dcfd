//! Decides whether a publisher may publish to a topic: by the state of its user, the bans and the ACL.

use core::net::IpAddr;

use quartet_packet::{Topic, sparkplug};

use crate::broker::Broker;
use crate::gate::inbound::Publisher;
use crate::mutant;
use crate::receivers::session::Session;
use crate::stores::acl::ClientIdentity;
use crate::stores::dead_letters::letter::{DeadLetter, DeadReason};
use crate::stores::registry::admission::Login;
use crate::stores::user_usage::{ANONYMOUS, in_tenant, user};
use crate::values::message::{Message, PublishedBy};
use crate::values::old_rule::OldRule;
use crate::values::principal::{Principal, Revocation};
use crate::values::receiver::{QueueName, ReceiverKind, SessionSlot};
use crate::values::tenant::TenantId;

impl Broker {
    /// Whether the state of the publisher's user, the bans and the ACL allow publishing to `topic`.
    #[inline]
    pub(crate) fn may_publish(&self, publisher: Publisher, topic: &Topic, by: Option<&PublishedBy>) -> bool {
        let by_acl = |slot| {
            self.receivers
                .sessions
                .get(slot)
                .is_some_and(|session| self.rights().may_publish(session.client(), topic))
        };
        match publisher {
            Publisher::Client(_)
            | Publisher::Will(_)
            | Publisher::HttpUser(_)
            | Publisher::Superseded(_)
            | Publisher::Delayed { .. }
            | Publisher::Retried { .. }
            | Publisher::Saved { checks_rights: true, .. }
                if self.cluster.settings.sparkplug_aware && sparkplug::is_of_broker(topic) =>
            {
                false
            }
            // Only the ACL is checked: a client whose access was revoked is disconnected before its command gets here (invariant 23).
            Publisher::Client(slot) => by_acl(slot),
            // Revoked access blocks the will, unless only the client's password is no longer valid. Its user is then still valid, and
            // subscribers want to know that the device is gone.
            Publisher::Will(slot) => {
                self.revocation(slot).is_none_or(|why| why == Revocation::SecretEnded) && by_acl(slot)
            }
            Publisher::HttpUser(login) | Publisher::Superseded(login) => {
                by.is_some_and(|PublishedBy { client_id, user, .. }| {
                    let client = ClientIdentity {
                        principal: &Principal(user.clone()),
                        client_id,
                        kind: ReceiverKind::Client,
                        grants: None,
                        tenant: login.tenant,
                        link: None,
                    };
                    self.registry
                        .refusal(client_id.as_str(), user.as_str(), login, self.cluster.date())
                        .is_none()
                        && self.rights().may_publish(client, topic)
                })
            }
            Publisher::Saved { checks_rights, .. } => {
                !checks_rights || by.is_none_or(|by| self.may_still_publish(by, None, None, topic))
            }
            Publisher::Delayed { added, address } => self
                .publisher_to_recheck(by)
                .is_none_or(|by| self.may_still_publish(by, added, address, topic)),
            Publisher::Retried { number, session } => self
                .store
                .dead_letters
                .get(number)
                .zip(by)
                .is_some_and(|(letter, by)| self.may_retry(letter, by, session, topic)),
            Publisher::Returned { to: QueueName::Session(slot), .. } => {
                self.receivers.sessions.get(slot).map(Session::client).is_some_and(|client| {
                    client.namespace().is_none_or(|namespace| namespace.contains(topic))
                        && self.rights().may_receive(client, topic)
                })
            }
            // A shared subscription gives its messages only to members that may receive them.
            Publisher::Returned { to: QueueName::Group(_), .. }
            | Publisher::DeadLetter
            | Publisher::Link(..)
            | Publisher::Moved { .. }
            | Publisher::Http
            | Publisher::Event
            | Publisher::System
            | Publisher::Certificate { .. }
            | Publisher::Imported(_) => true,
        }
    }

    /// Whether the client of a dead letter may publish it now. Only a connection shows which topics its credentials allow.
    fn may_retry(
        &self,
        letter: &DeadLetter,
        by: &PublishedBy,
        session: Option<SessionSlot>,
        topic: &Topic,
    ) -> bool {
        let session = session.and_then(|slot| self.receivers.sessions.get(slot));
        let connected = session.filter(|session| self.cluster.live(session).is_some());
        let is_granted = letter.reason != DeadReason::TokenDenied
            || connected.is_some_and(|session| self.rights().may_publish(session.client(), topic));
        is_granted
            && self.tenant_of_publisher(&by.client_id, topic) == letter.client.tenant
            && self.may_still_publish(by, letter.client.added, letter.client.address, topic)
    }

    /// The client recorded as the publisher of a message that has no publishing session, such as a delayed message. `None` for an
    /// operator's request, which has no client id.
    fn publisher_to_recheck<'a>(&self, by: Option<&'a PublishedBy>) -> Option<&'a PublishedBy> {
        by.filter(|by| {
            !by.client_id.is_empty()
                && !self.cluster.replays(OldRule::BeforeDelayedRechecked)
                && !mutant!(self.cluster.mutants, DelayedNotRechecked)
        })
    }

    /// The tenant of a publisher, derived from the prefix of its client id. The topic must belong to that tenant too, because the client id
    /// may have had the prefix before the tenant existed.
    pub(crate) fn tenant_of_publisher(&self, client_id: &str, topic: &Topic) -> Option<TenantId> {
        let tenant = self.registry.tenants.of_client(client_id)?;
        if tenant.namespace().contains(topic) { Some(tenant.id) } else { None }
    }

    /// The hash of the user whose limits apply to a message that has no publishing session: a delayed or recovered message, or one sent
    /// over HTTP.
    pub(super) fn hash_of_recorded_user(&self, message: &Message) -> u64 {
        let Some(by) = self.publisher_to_recheck(message.published_by.as_deref()) else { return ANONYMOUS };
        let tenant = self.tenant_of_publisher(&by.client_id, &message.topic);
        in_tenant(user(self.cluster.seed, by.user.as_bytes()), tenant)
    }

    /// Whether the original publisher of a delayed or recovered message may still publish to `topic`. `added` is when its user was added,
    /// which distinguishes that user from a later one with the same name.
    pub(crate) fn may_still_publish(
        &self,
        by: &PublishedBy,
        added: Option<u32>,
        address: Option<IpAddr>,
        topic: &Topic,
    ) -> bool {
        let client_id = &by.client_id;
        let name = by.user.as_str();
        let is_removed = added.is_some() && added != self.registry.users.get(name).map(|user| user.added);
        let tenant = self.tenant_of_publisher(client_id, topic);
        let refusal = self.registry.refusal(
            client_id.as_str(),
            name,
            Login { address, secret: None, tenant },
            self.cluster.date(),
        );
        let kind = self
            .receivers
            .receiver(client_id.as_str())
            .map_or(ReceiverKind::Client, |receiver| receiver.kind);
        let client = ClientIdentity {
            principal: &Principal(by.user.clone()),
            client_id,
            kind,
            grants: None,
            tenant,
            link: None,
        };
        // Two reasons that would reject a CONNECT do not block an already accepted message: the client id now belongs to another user, or
        // the tenant is disabled, which keeps all its data.
        !is_removed
            && refusal.is_none_or(|why| matches!(why, Revocation::ClientId | Revocation::TenantDisabled))
            && self.rights().may_publish(client, topic)
    }
}
