//! Counts the stored messages that an operator's change would delete or withhold, before the change is made.
//!
//! ```text
//!   Intent ─┬─► links      streams, work queues and links that shrink, filter or go
//!           ├─► tenants    tenants that go, and what links keep of them
//!           ├─► sessions   sessions that end, and clients that lose a right          ─► one MessageLoss for each owner and cause
//!           ├─► ownership  sessions that expire sooner, or lose their client id
//!           ├─► delayed    delayed messages whose publisher loses its right
//!           └─► limits     queues above a lower limit, quota or budget, or with a short age limit
//! ```
//! Each part reads only whom the change touches. The state is read in short steps, and traffic goes on between them. So a count
//! describes the moment of the forecast. The state does not say where clients publish, so each node runs `publishers` for its own.

pub(crate) mod closings;
mod delayed;
mod first_tenant;
pub(crate) mod intent;
mod limits;
mod links;
pub(crate) mod loss;
mod ownership;
mod publishers;
mod rights;
mod sessions;
pub(crate) mod source;
mod stock;
pub(crate) mod subscriptions;
mod tenants;
mod touched;

use intent::Intent;
use loss::{Cause, MessageLoss};
use rights::NewRights;
use source::ForecastSource;
use subscriptions::DeniedSubscriptions;

impl Intent {
    /// Calls `found` for each owner that would lose messages. Returns the subscriptions that would miss all later ones.
    pub fn forecast(
        &self,
        source: &impl ForecastSource,
        mut found: impl FnMut(MessageLoss),
    ) -> Option<DeniedSubscriptions> {
        let found: &mut dyn FnMut(MessageLoss) = &mut |loss| {
            if loss.messages > 0 || loss.cause == Cause::Aged {
                found(loss);
            }
        };
        let rights = NewRights::new(self, source);
        self.deletions.iter().cloned().for_each(&mut *found);
        links::forecast(self, source, found);
        tenants::forecast(self, source, found);
        limits::forecast(self, source, found);
        ownership::forecast(self, source, found);
        sessions::forecast(&rights, source, found);
        delayed::forecast(&rights, source, found);
        subscriptions::forecast(&rights, source)
    }
}
