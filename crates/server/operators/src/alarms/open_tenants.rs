//! Names the clients and links that reach tenants only because the setting `open_tenants` is on, until an operator turns it off.

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_host::thread::spawn_blocking;
use quartet_replica::{Replica, tick};
use quartet_units::words;

use super::LOOK;
use crate::admin::links::definition::stored_plan;
use crate::admin::tenants::links::beyond_its_right;
use crate::handle::Handle;

/// The most clients and links that one alarm names.
const NAMED: usize = 8;

/// A client chooses its names, so longer ones are cut.
const LONGEST_NAME: usize = 60;

const END: &str = "quartet settings set open_tenants=false";

/// Those that depend on the setting: the first by name, and their number.
#[derive(Clone, Debug, Default)]
pub(super) struct Dependants {
    named: Vec<String>,
    count: usize,
}

impl Dependants {
    fn add(&mut self, name: String) {
        self.count += 1;
        if self.named.len() < NAMED {
            self.named.push(name);
        }
    }

    fn add_client(&mut self, user: &str, client_id: &str) {
        let [user, client_id] = [user, client_id].map(|name| words::shortened(name, LONGEST_NAME));
        self.add(if user.is_empty() {
            format!("the anonymous client {client_id:?}")
        } else {
            format!("the client {client_id:?} of the user {user:?}")
        });
    }

    fn alarm(&self, subject: &str, deed: &str) -> Option<Alarm> {
        let more = match self.count - self.named.len() {
            0 => String::new(),
            others => format!(" and {others} more"),
        };
        let cause = format!(
            "these {deed} without the right, since open_tenants is on: {}{more}",
            self.named.join(", ")
        );
        let remedy = format!(
            "give each client a tenant or an ACL rule with no-tenant, and each link --all-tenants (docs/tenants.md); then {END}"
        );
        (self.count > 0).then(|| Alarm::new(AlarmKind::TenantIsolation, subject, cause, remedy))
    }
}

/// Returns the alarms, and the notice that remains when nobody is known to depend on the setting.
pub(super) fn of(handle: &Handle, node: &str) -> [Vec<Alarm>; 2] {
    if !handle.replica.read(|broker| broker.settings().open_tenants) {
        return [Vec::new(), Vec::new()];
    }
    let mut publishers = Dependants::default();
    for (user, client_id) in
        handle.replica.read(|broker| handle.context.open_tenant_publishers.keep_those_without_right(broker))
    {
        publishers.add_client(&user, &client_id);
    }
    let mut alarms = Vec::from_iter(
        handle.alarms.open_tenants.lock().alarm("open_readers", "reach the topics of tenants"),
    );
    alarms
        .extend(publishers.alarm("open_publishers", "have published to tenants").map(|alarm| alarm.on(node)));
    let cause =
        "open_tenants is on, so links and clients without a tenant reach all tenants without the right";
    let remedy = format!("when no alarm names any that depend on it: {END}");
    [alarms, vec![Alarm::new(AlarmKind::TenantIsolation, "open_tenants", cause, remedy)]]
}

/// Searches the sessions and the links again and again, while the tenants are open.
pub(super) async fn watch(handle: &Handle) {
    loop {
        let mut found = (Dependants::default(), 1);
        if handle.replica.access().borrow().list.has_open_tenants() {
            let replica = handle.replica.clone();
            found = spawn_blocking(move || search(&replica)).await.unwrap_or(found);
        }
        let (dependants, steps) = found;
        *handle.alarms.open_tenants.lock() = dependants;
        // A step takes about a millisecond, so the search holds the state for a thousandth of the time.
        tick(LOOK * steps).await;
    }
}

/// Also returns the number of its steps.
fn search(replica: &Replica) -> (Dependants, u32) {
    let mut found = Dependants::default();
    for view in replica.links() {
        let Some(plan) = stored_plan(&view.name, &view.link.definition) else { continue };
        let is_tenant = |name: &str| replica.read(|broker| broker.registry().tenants().named(name).is_some());
        if beyond_its_right(&plan, &view.link.tenants, is_tenant).is_some() {
            found.add(format!("the link {}", view.name));
        }
    }
    let mut steps = 0;
    let mut from = Some(String::new());
    while let Some(at) = from {
        let page = replica.read(|broker| broker.inspect().readers_of_open_tenants(&at));
        for (user, client_id) in &page.items {
            found.add_client(user, client_id);
        }
        from = page.next;
        steps += 1;
    }
    (found, steps)
}
