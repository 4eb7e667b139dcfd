//! Adds, lists and lifts bans.

use quartet_admin::Perform;
use quartet_admin::bans::{AddBan, Ban, BanKind, Bans, ListBans, NewBan, RemoveBan};
use quartet_admin::plan::Prepare;
use quartet_admin::sessions::page_size;
use quartet_broker::{BanTarget, MAX_BANS, Network, RegistryChange};
use tonic::Status;

use super::actor::Actor;
use super::clock::{Clock, rfc3339};
use super::plan::{Prepared, doubtful_name};
use super::registry::Reach;
use super::service::{Service, refused};
use super::user_fields::check_note;

/// Longest client id or user name of a ban, in bytes.
const LONGEST_VALUE: usize = 1024;

impl Perform<ListBans> for Service {
    async fn perform(&self, ListBans { from, limit }: ListBans) -> Result<Bans, Status> {
        let after = from.split_once(':').map(|(kind, value)| {
            let kind = serde_json::from_value(kind.into())
                .map_err(|_| Status::invalid_argument("from is `next` of the page before"))?;
            target(kind, value)
        });
        let (after, most, clock) = (after.transpose()?, page_size(limit), self.clock());
        let found: Vec<_> = self
            .replica()
            .read(|broker| broker.registry().bans().after(after.as_ref()).take(most + 1).cloned().collect());
        let next = found
            .get(most)
            .map(|_| found[most - 1].target.parts())
            .map(|(kind, value)| format!("{kind}:{value}"));
        Ok(Bans { bans: found.iter().take(most).map(|ban| shown(ban, clock)).collect(), next })
    }
}

impl Prepare<AddBan> for Service {
    async fn prepare(&self, request: AddBan) -> Prepared<'_, Ban> {
        let (NewBan { kind, value, reason, until }, clock) = (request.body, self.clock());
        check_note("the reason", &reason).map_err(Status::invalid_argument)?;
        let ban = quartet_broker::Ban {
            target: target(kind, &value)?,
            reason: reason.into(),
            by: Actor::now().map(|actor| actor.who).unwrap_or_default().into(),
            since: clock.wall,
            until: clock.read_future_end(until.as_deref()).map_err(Status::invalid_argument)?,
        };
        let answer = shown(&ban, clock);
        let until = answer.until.iter().map(|until| format!(" until {until}"));
        let reason = (!answer.reason.is_empty()).then(|| format!(": {}", answer.reason));
        let subject: String = [in_words(&ban.target)].into_iter().chain(until).chain(reason).collect();
        let full = |_| refused(format!("there are {MAX_BANS} bans; lift some, or ban a range of addresses"));
        let before = self.replica().read(|broker| broker.registry().bans().get(&ban.target).cloned());
        let warnings = warnings(&ban, before.as_ref(), clock);
        let (lines, change) = (vec![format!("+ ban of {subject}")], RegistryChange::Ban(Box::new(ban)));
        let draft = self.draft_registry(lines, ("ban add", subject), change, Reach::Withdraws, full);
        Ok(draft.with_warnings(warnings).map(|_| answer))
    }
}

/// What the operator probably does not mean by a new ban. `before` is the ban that it replaces.
fn warnings(ban: &quartet_broker::Ban, before: Option<&quartet_broker::Ban>, clock: Clock) -> Vec<String> {
    let mut all = Vec::new();
    if let BanTarget::ClientId(name) | BanTarget::User(name) = &ban.target {
        let what = if matches!(ban.target, BanTarget::User(_)) { "user" } else { "client id" };
        all.extend(doubtful_name(what, name));
        if name.parse::<Network>().is_ok() {
            all.push(format!("{name:?} looks like an address, but is banned as a {what}"));
        }
    }
    if let Some(before) = before
        && ban.until.is_some_and(|until| before.until.is_none_or(|end| end > until))
    {
        let end = clock
            .end(before.until)
            .map_or_else(|| "has no end".to_owned(), |end| format!("lasts until {end}"));
        all.push(format!("it replaces a ban that {end}, so the client is admitted sooner"));
    }
    all
}

impl Prepare<RemoveBan> for Service {
    async fn prepare(&self, RemoveBan { kind, value }: RemoveBan) -> Prepared<'_, Ban> {
        let target = target(kind, &value)?;
        let subject = in_words(&target);
        let missing = Status::not_found(format!("there is no ban of {subject:?}; see quartet ban list"));
        let ban = self
            .replica()
            .read(|broker| broker.registry().bans().get(&target).cloned())
            .ok_or_else(|| missing.clone())?;
        let (lines, change) = (vec![format!("- ban of {subject}")], RegistryChange::Unban(target));
        Ok(self
            .draft_registry(lines, ("ban remove", subject), change, Reach::Grants, |_| missing)
            .map(move |_| shown(&ban, self.clock())))
    }
}

fn target(kind: BanKind, value: &str) -> Result<BanTarget, Status> {
    match kind {
        _ if value.is_empty() || value.len() > LONGEST_VALUE => Err(Status::invalid_argument(format!(
            "a ban needs a client id, a user or an address of 1 to {LONGEST_VALUE} bytes"
        ))),
        BanKind::ClientId => Ok(BanTarget::ClientId(value.into())),
        BanKind::User => Ok(BanTarget::User(value.into())),
        BanKind::Address => value
            .parse()
            .map(BanTarget::Address)
            .map_err(|wrong| Status::invalid_argument(format!("{value:?} is no address: {wrong}"))),
    }
}

fn in_words(target: &BanTarget) -> String {
    let (kind, value) = target.parts();
    format!("{kind} {value}")
}

fn shown(ban: &quartet_broker::Ban, clock: Clock) -> Ban {
    Ban {
        kind: match ban.target {
            BanTarget::ClientId(_) => BanKind::ClientId,
            BanTarget::User(_) => BanKind::User,
            BanTarget::Address(_) => BanKind::Address,
        },
        value: ban.target.parts().1,
        reason: ban.reason.to_string(),
        by: ban.by.to_string(),
        since: rfc3339(ban.since),
        until: clock.end(ban.until),
    }
}
