//! How a link that several tenants share goes on while one tenant's messages cannot pass.
//!
//! Those messages move to a *side queue*: a further session, `$link/NAME/TENANT/waiting`, with a runner of its own. The tenant's later
//! messages follow them until it is empty, which keeps their order. An empty side queue stays, so that its positions go on.

use bytes::Bytes;

use crate::receivers::link::notes::LinkNote;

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

    pub(crate) fn read(note: &[u8]) -> Option<Self> {
        let &[direction, is_on] = note else { return None };
        let direction = *[Direction::Out, Direction::Within, Direction::In].get(usize::from(direction))?;
        Some(Self { direction, is_on: is_on > 0 })
    }
}
