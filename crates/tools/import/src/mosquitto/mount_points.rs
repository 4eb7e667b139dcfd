//! A `mount_point` of one level becomes a tenant. `mounted_rules` rewrites the ACL for it, and `mounted_state` the database.

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::{MAX_TENANTS, Namespace, TENANT_NAMES};

use super::Import;
use super::lines::{Line, Section};
use crate::Outcome;

/// The tenant of a listener, if it has a mount point that can become one.
pub(super) fn tenant<'a>(listener: &Section<'a>) -> Option<&'a str> {
    listener.get("mount_point")?.value.strip_suffix('/').filter(|name| Namespace(name).is_valid())
}

/// A mount point that cannot become a tenant, and why.
pub(super) fn obstacle<'a>(listener: &Section<'a>) -> Option<(&'a Line, String)> {
    let line = listener.get("mount_point").filter(|_| tenant(listener).is_none())?;
    let why = format!(
        "only a name and one slash, as acme/, becomes a tenant. A name has {TENANT_NAMES}. Add a tenant and its listener by hand \
         (docs/tenants.md)"
    );
    Some((line, why))
}

/// Records which tenants the imported listeners assign to their clients. The tenant `None` stands for listeners without a mount point.
#[derive(Debug, Default)]
pub(super) struct Mounts<'a> {
    /// The tenants of the listeners on each port. There can be several, because listeners on different addresses may share a port.
    pub(super) by_port: BTreeMap<u16, BTreeSet<Option<&'a str>>>,
    pub(super) all: BTreeSet<Option<&'a str>>,
    /// Whether tenants keep their topics that begin with `$`. This is only so without an ACL: the topics move from `acme/$x` to `$x/acme`,
    /// which an ACL may grant to other clients.
    pub(super) has_dollar_topics: bool,
}

impl<'a> Mounts<'a> {
    /// Adds a listener, and its tenant.
    pub(super) fn add(
        &mut self,
        listener: &Section<'a>,
        port: u16,
        import: &mut Import<'_>,
    ) -> Result<(), String> {
        let tenant = tenant(listener);
        self.by_port.entry(port).or_default().insert(tenant);
        let is_new = self.all.insert(tenant);
        let Some((name, line)) = tenant.zip(listener.get("mount_point")) else { return Ok(()) };
        let tenants = &mut import.installation.state.tenants;
        tenants.extend(is_new.then(|| name.into()));
        if tenants.len() > MAX_TENANTS {
            return Err(
                line.fault(&format!("a cluster has at most {MAX_TENANTS} tenants; remove some listeners"))
            );
        }
        let dollar = match self.has_dollar_topics {
            true => format!("their topic $x/y is $x/{name}/y to other clients"),
            false => "the ACL allows them no topic that begins with $".to_owned(),
        };
        line.say(Outcome::Differs, format!(
            "tenant = \"{name}\". Its clients have client ids and shared subscriptions of their own, and {dollar}. They get topics \
             without {name}/, which Mosquitto 2.0.11 leaves on. Other clients are refused if their id begins with {name}/"
        ));
        Ok(())
    }

    /// Whether a listener has this tenant.
    pub(super) fn has(&self, tenant: Namespace<'_>) -> bool {
        self.all.contains(&Some(tenant.0))
    }
}
