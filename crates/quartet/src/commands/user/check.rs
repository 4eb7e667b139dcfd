//! Lets the cluster check and plan all pages of an import, before the first is written.

use std::collections::{HashMap, HashSet};

use anyhow::{bail, ensure};
use quartet_admin::plan::Plan;
use quartet_admin::users::{CheckImport, ClientId, ClientIdClaim, ImportCheck, UserBatch, UserFields};
use quartet_units::{grouped, words};

use crate::commands::any_member::AnyMember;
use crate::commands::progress::Progress;
use crate::commands::whole_plan::WholePlan;

/// Stands for each password and secret, since a check compares none.
const ANY_SECRET: &str = "this-stands-for-any-secret";

/// What the pages so far do together.
#[derive(Default)]
struct Checked {
    plan: WholePlan,
    added: u64,
    secrets: u64,
    /// The client ids that they give away, with the users that get them. The file bounds both tables.
    claimed: HashMap<ClientId, String>,
    released: HashSet<ClientId>,
}

/// Returns the plan of all pages. Fails if the cluster would refuse a page.
pub(super) async fn plan(
    member: &mut AnyMember,
    pages: impl Iterator<Item = Vec<UserFields>>,
    all: u64,
) -> anyhow::Result<Plan> {
    let mut progress = Progress::new(all, "checked user", "checked");
    let mut checked = Checked::default();
    for mut users in pages {
        progress.show();
        progress.add(users.len() as u64);
        for user in users.iter_mut().filter(|user| user.password.is_some() || user.secret.is_some()) {
            user.password = None;
            user.secret = Some(ANY_SECRET.to_owned());
        }
        checked.add(member.ask(CheckImport { body: UserBatch { users } }).await?)?;
    }
    let mut plan = checked.plan.into_plan();
    if checked.secrets > 0 {
        let users = words::count(checked.secrets, "present user");
        plan.differences.push(format!("~ {users}: a secret is set, which may be the same as now"));
    }
    if checked.added > 0 {
        plan.differences.push(format!("+ {}", words::count(checked.added, "user")));
    }
    Ok(plan)
}

impl Checked {
    fn add(&mut self, page: ImportCheck) -> anyhow::Result<()> {
        let ImportCheck { plan, added, room, secrets, claims, released } = page;
        self.added += added;
        ensure!(
            self.added <= room,
            "the cluster has room for only {} more users; see maximum_users in quartet settings",
            grouped(room)
        );
        for ClientIdClaim { user, id, owner } in claims {
            let holder = if self.released.contains(&id) { None } else { owner.as_ref() };
            if let Some(other) = self.claimed.get(&id).or(holder) {
                bail!(
                    "the client id {:?} of {user:?} belongs to the user {other:?}; take it from that user in an earlier import",
                    id.id
                );
            }
            self.claimed.insert(id, user);
        }
        // Within its own page, an id is not free yet.
        self.released.extend(released);
        self.secrets += secrets;
        self.plan.add_page(plan);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(tenant: &str) -> ClientId {
        ClientId { tenant: tenant.to_owned(), id: "press".to_owned() }
    }

    fn claim(user: &str, tenant: &str, owner: Option<&str>) -> ImportCheck {
        let claim = ClientIdClaim { user: user.to_owned(), id: id(tenant), owner: owner.map(str::to_owned) };
        ImportCheck { claims: vec![claim], ..ImportCheck::default() }
    }

    fn passes<const N: usize>(pages: [ImportCheck; N]) -> bool {
        let mut checked = Checked::default();
        pages.into_iter().all(|page| checked.add(page).is_ok())
    }

    #[test]
    fn client_id_is_free_only_after_an_earlier_page_has_released_it() {
        let release = |tenant| ImportCheck { released: vec![id(tenant)], ..ImportCheck::default() };
        let take = || claim("new", "", Some("old"));
        assert!(passes([release(""), take()]));
        assert!(!passes([take(), release("")]));
        assert!(!passes([release("acme"), take()]));
        assert!(!passes([ImportCheck { released: vec![id("")], ..take() }]));
    }

    #[test]
    fn two_pages_cannot_give_away_one_client_id_of_one_tenant() {
        assert!(passes([claim("a", "acme", None), claim("b", "other", None)]));
        assert!(!passes([claim("a", "acme", None), claim("b", "acme", None)]));
    }

    #[test]
    fn new_users_of_all_pages_have_to_fit() {
        let page = |added| ImportCheck { added, room: 3000, ..ImportCheck::default() };
        assert!(passes([page(2000), page(1000)]));
        assert!(!passes([page(2000), page(1001)]));
    }
}
