//! [`IdMask`]: hides the counter in a message id. Otherwise a tenant could infer the traffic of other tenants from the gap between two ids.

use alloc::format;
use alloc::string::String;

use siphasher::sip128::SipHasher13;

use crate::values::tenant::TenantId;

/// The secret key with which message ids are hashed for one tenant, so that their counters do not reveal other tenants' traffic. It is the
/// same on all nodes, and after a restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct IdMask(pub(crate) u64, pub(crate) TenantId);

impl IdMask {
    /// Returns a keyed hash of the message id `id`. The tenant's clients receive this hash instead of the real id.
    #[must_use]
    pub fn hide(self, id: &str) -> String {
        let hash = SipHasher13::new_with_keys(self.0, self.1.0.get().into()).hash(id.as_bytes());
        format!("{:032x}", hash.as_u128())
    }
}

impl core::fmt::Debug for IdMask {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("IdMask(…)")
    }
}
