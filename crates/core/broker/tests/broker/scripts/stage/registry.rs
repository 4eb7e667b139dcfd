//! The script commands for tenants, users, bans and tokens.

use quartet_broker::*;

use super::Stage;
use crate::scripts::line::{Line, Outcome, number};
use crate::tenancy::{put_tenant, request};

impl Stage {
    pub(super) fn change_registry(&mut self, line: &Line) -> Outcome<Vec<String>> {
        let (name, number) = (line.word(1)?, self.broker.index().0);
        let mut output = self.propose(request(&self.broker, self.registry_change(name, line)?));
        if let Err(Unchanged { why, .. }) = self.broker.registry().answer(number).ok_or("no answer")?.outcome
        {
            let used =
                self.broker.name_use(name).filter(|_| why == RejectReason::InUse && !line.has("remove"));
            output.push(format!(
                "{name}: {why:?}{}",
                used.map(|used| format!(" by {used:?}")).unwrap_or_default()
            ));
        }
        Ok(output)
    }

    fn registry_change(&self, name: &str, line: &Line) -> Outcome<RegistryChange> {
        let (tenant, since, digest) = (self.tenant_in(line)?, Timestamp(0), TokenDigest([0; 32]));
        Ok(match (line.word(0)?, line.has("remove")) {
            ("tenant", true) => {
                RegistryChange::RemoveTenant { id: self.tenant(name)?, deletes: line.has("force") }
            }
            ("tenant", false) => {
                let quotas = line.options().map(|(key, max)| {
                    Ok((
                        Quota::ALL.into_iter().find(|quota| quota.name() == key).ok_or("no such quota")?,
                        number(max)?,
                    ))
                });
                put_tenant(name, line.has("disable"), &quotas.collect::<Outcome<Vec<_>>>()?)
            }
            ("user", true) => RegistryChange::RemoveUser(name.into()),
            ("user", false) => RegistryChange::EditUsers(vec![UserEdit {
                name: name.into(),
                tenant: Some(tenant),
                client_ids: line.text("owns").map(|id| vec![id.into()]),
                ..UserEdit::default()
            }]),
            // A file of `quartet apply` names this setting.
            ("declare", _) => RegistryChange::Annotate(
                vec![AnnotationKind::MadeSetting.of(name).declared()],
                Some("file".into()),
            ),
            ("ban", _) => RegistryChange::Ban(Box::new(Ban {
                target: BanTarget::ClientId(name.into()),
                reason: "".into(),
                by: "".into(),
                since,
                until: None,
            })),
            _ => RegistryChange::AddToken(Box::new(ApiToken {
                name: name.into(),
                role: TokenRole::Users,
                digest,
                cookie_digest: digest,
                since,
                until: None,
                groups: Vec::new(),
                prefix: "".into(),
                tenant,
            })),
        })
    }

    pub(super) fn tenant_in(&self, line: &Line) -> Outcome<Option<TenantId>> {
        line.text("tenant").map(|name| self.tenant(name)).transpose()
    }

    fn tenant(&self, name: &str) -> Outcome<TenantId> {
        let named = self.broker.registry().tenants().named(name).map(|tenant| tenant.id);
        named.or(name.parse().ok().map(TenantId)).ok_or(format!("no tenant {name}"))
    }

    /// Formats a tenant's state and its non-zero usage counters.
    pub(super) fn show_tenant(&self, name: &str) -> String {
        let Some(tenant) = self.broker.registry().tenants().named(name) else {
            return format!("{name}: no tenant");
        };
        let all = format!("{:?}", self.broker.tenant_use(tenant));
        let used = all
            .split(['{', ',', '}'])
            .map(str::trim)
            .filter(|one| one.contains(':') && !one.ends_with(": 0"));
        used.fold(format!("{name}: {}", tenant.state.name()), |output, one| {
            output + " " + &one.replace(": ", "=")
        })
    }
}
