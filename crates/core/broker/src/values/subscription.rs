//! [`Subscription`]: the options that a client was granted for one topic filter.

use core::num::NonZeroU32;

use quartet_packet::SubscriptionOptions;

/// The options of one filter of one session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Subscription {
    /// The options of the SUBSCRIBE, with the granted QoS.
    pub options: SubscriptionOptions,
    /// Subscription Identifier, 1 to 268,435,455.
    pub identifier: Option<NonZeroU32>,
}
