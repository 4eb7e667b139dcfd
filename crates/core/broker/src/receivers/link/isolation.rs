//! How a link that several tenants share goes on while one tenant's messages cannot pass.
//!
//! Those messages move to a *side queue*: a further session, `$link/NAME/TENANT/waiting`, with a runner of its own. The tenant's later
//! messages follow them until it is empty, which keeps their order. An empty side queue stays, so that its positions go on.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use core::ops::Bound;

use bytes::Bytes;

use crate::receivers::all::Receivers;
use crate::receivers::link::notes::LinkNote;
use crate::receivers::session::Session;
use crate::values::receiver::{ReceiverKind, SessionSlot, side_queue_name};
use crate::values::tenant::TenantId;

/// The key under which a link stores its [`Isolation`].
pub const ISOLATION_NOTE: &str = "isolation";

/// The key under which a side queue stores the id of its tenant.
pub(crate) const TENANT_NOTE: &str = "tenant";

/// The most side queues of one link. Each status reads them all. Beyond this number an empty one makes room.
pub(crate) const MAX_SIDE_QUEUES: usize = 1024;

/// Where the messages in a link's side queues come from, and where they go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From publishers here to the link's target.
    Out,
    /// From publishers here to receivers here.
    Within,
    /// From another system to receivers here.
    In,
}

/// What the core must know of a link's definition to keep its tenants apart. The link's runner stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Isolation {
    /// The way of the messages in side queues.
    pub direction: Direction,
    /// Whether tenants are kept apart. If not, the side queues that have messages are still emptied in order.
    pub is_on: bool,
}

impl Isolation {
    /// The note that stores this value.
    #[must_use]
    pub fn note(self) -> LinkNote {
        let direction = match self.direction {
            Direction::Out => 0,
            Direction::Within => 1,
            Direction::In => 2,
        };
        LinkNote {
            key: ISOLATION_NOTE.into(),
            value: Bytes::copy_from_slice(&[direction, self.is_on.into()]),
        }
    }

    fn read(note: &[u8]) -> Option<Self> {
        let &[direction, is_on] = note else { return None };
        let direction = *[Direction::Out, Direction::Within, Direction::In].get(usize::from(direction))?;
        Some(Self { direction, is_on: is_on > 0 })
    }
}

impl Receivers {
    /// How a link keeps tenants apart. `None` if it never has.
    #[must_use]
    pub fn isolation(&self, slot: SessionSlot) -> Option<Isolation> {
        Isolation::read(self.notes.get(slot, ISOLATION_NOTE)?)
    }

    /// The link that a side queue belongs to. Any other session stands for itself.
    pub(crate) fn link_of(&self, slot: SessionSlot) -> SessionSlot {
        let link = || self.links.get(self.sessions.get(slot)?.link_and_tenant()?.0.as_bytes());
        link().copied().unwrap_or(slot)
    }

    /// A tenant's side queue, if it has messages.
    pub(crate) fn used_side_queue(&self, link: SessionSlot, tenant: &str) -> Option<SessionSlot> {
        let slot = *self.links.get(side_queue_name(self.sessions.get(link)?.name(), tenant).as_bytes())?;
        (self.sessions.get(slot)?.waiting() > 0).then_some(slot)
    }

    /// All side queues of a link, each with the name of its tenant.
    pub(crate) fn side_queues<'a>(
        &'a self,
        link: &str,
    ) -> impl Iterator<Item = (&'a str, SessionSlot, &'a Session)> + use<'a> {
        let prefix = format!("{link}/");
        let later = self.links.range::<[u8], _>((Bound::Included(prefix.as_bytes()), Bound::Unbounded));
        later.take_while(move |(name, _)| name.as_bytes().starts_with(prefix.as_bytes())).filter_map(
            |(_, slot)| {
                let session = self.sessions.get(*slot)?;
                Some((session.link_and_tenant()?.1, *slot, session))
            },
        )
    }

    /// Whether the messages of this side queue go to receivers here.
    pub(crate) fn is_incoming(&self, side: SessionSlot) -> bool {
        let link = self.link_of(side);
        link != side && self.isolation(link).is_some_and(|isolation| isolation.direction != Direction::Out)
    }

    /// The stored names of a tenant's side queues whose messages go to receivers here.
    pub(crate) fn incoming_side_queues(&self, tenant: &str) -> Vec<String> {
        let names = self.link_names().map(|link| side_queue_name(link, tenant));
        names
            .filter(|name| self.links.get(name.as_bytes()).is_some_and(|side| self.is_incoming(*side)))
            .collect()
    }

    /// The tenant whose quota bounds a side queue.
    pub(crate) fn tenant_of_side_queue(&self, slot: SessionSlot) -> Option<TenantId> {
        let id = u32::from_be_bytes(self.notes.get(slot, TENANT_NOTE)?.as_ref().try_into().ok()?);
        NonZeroU32::new(id).map(TenantId)
    }
}

impl Session {
    /// If this is a side queue: the names of its link and its tenant.
    pub(crate) fn link_and_tenant(&self) -> Option<(&str, &str)> {
        (self.kind() == ReceiverKind::SideQueue).then(|| self.name().as_str().split_once('/'))?
    }
}
