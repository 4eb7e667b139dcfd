//! Finds the stored messages that a change of the ACL or of a user's groups would drop: those queued for a client, and delayed messages
//! that a client has published.
//!
//! For a queue, the session's subscriptions are checked instead of the messages, which may be on disk.

use std::collections::BTreeMap;

use quartet_acl::AccessList;
use quartet_broker::{Broker, ClientRights, ReceiverKind, StoredRights, User, subject_of};
use quartet_packet::{Topic, TopicFilter, Utf8String};
use quartet_replica::Replica;
use quartet_units::words;

/// How many sessions are read from the state at a time, so that applying the log is held up for only about a millisecond.
const STEP: usize = 1024;

/// The maximum number of delayed messages that are read from disk and checked. Those that are due first are taken.
const MOST_DELAYED: usize = 10_000;

/// The queued and delayed messages that each user could lose, with their client ids. Collected on first use.
#[derive(Default)]
pub(super) struct Stakes(Option<BTreeMap<String, Vec<(Utf8String, Stake)>>>);

enum Stake {
    Queue(u64),
    Delayed(Topic),
}

/// An ACL, and the groups of a user.
type Rights<'a> = (&'a AccessList, &'a [Box<str>]);

impl Stakes {
    pub(super) fn loss_by_acl(
        &mut self,
        replica: &Replica,
        old: &AccessList,
        new: &AccessList,
    ) -> Option<String> {
        first_of(self.0.get_or_insert_with(|| find(replica)).iter().flat_map(|(user, stakes)| {
            let groups = replica.read(|broker| broker.registry().users().groups_of(user).to_vec());
            stakes
                .iter()
                .filter_map(move |stake| loss(replica, user, stake, [(old, &groups), (new, &groups)]))
        }))
    }

    pub(super) fn loss_by_groups(
        &mut self,
        replica: &Replica,
        acl: &AccessList,
        old: &User,
        new: &User,
    ) -> Option<String> {
        if old.groups == new.groups || !acl.has_groups() {
            return None;
        }
        let stakes = self.0.get_or_insert_with(|| find(replica)).get(&*old.name)?;
        first_of(stakes.iter().filter_map(|stake| {
            loss(replica, &old.name, stake, [(acl, old.groups.names()), (acl, new.groups.names())])
        }))
    }
}

fn first_of(mut losses: impl Iterator<Item = String>) -> Option<String> {
    let first = losses.next()?;
    Some(match losses.count() {
        0 => first,
        more => format!("{first}; and {more} more sessions or delayed messages"),
    })
}

fn find(replica: &Replica) -> BTreeMap<String, Vec<(Utf8String, Stake)>> {
    let (mut all, mut from) = (BTreeMap::<_, Vec<_>>::new(), Some(String::new()));
    let mut add = |user: &Utf8String, client_id, stake| {
        all.entry(user.as_str().to_owned()).or_default().push((client_id, stake))
    };
    while let Some(page) =
        from.map(|from| replica.read(|broker| broker.inspect().session_page(&from, STEP, false)))
    {
        for session in page
            .items
            .into_iter()
            .filter(|session| session.kind == ReceiverKind::Client && session.queued_messages > 0)
        {
            add(&session.principal.0, session.client_id, Stake::Queue(session.queued_messages));
        }
        from = page.next;
    }
    let delayed = |broker: &Broker| {
        Vec::from_iter(
            broker.delayed().after(None, broker.calendar()).take(MOST_DELAYED).map(|row| row.handle()),
        )
    };
    for message in replica.read(delayed).into_iter().filter_map(|handle| replica.message(handle)) {
        // Skip messages that an operator published: they have no client id, and the ACL does not apply to them.
        if let Some(by) = message.published_by.as_ref().filter(|by| !by.client_id.is_empty()) {
            add(&by.user, by.client_id.detach(), Stake::Delayed(message.topic.detach()));
        }
    }
    all
}

fn loss(
    replica: &Replica,
    user: &str,
    (client_id, stake): &(Utf8String, Stake),
    rights: [Rights<'_>; 2],
) -> Option<String> {
    let (client_id, cluster_version) = (client_id.as_str(), replica.cluster_version());
    let tenant = replica.read(|broker| Some(broker.registry().tenants().of_client(client_id)?.id));
    let [old, new] = rights.map(|(list, groups)| {
        StoredRights(ClientRights {
            list,
            subject: subject_of(user, client_id, tenant).in_groups(groups),
            cluster_version,
        })
    });
    match stake {
        Stake::Delayed(topic) => (old.publish(topic).allowed && !new.publish(topic).allowed)
            .then(|| format!("the delayed message of {client_id:?} to {:?} would be denied", topic.as_str())),
        Stake::Queue(messages) => {
            // Whether some topics of a filter are allowed, and whether all are.
            let reach = |rights: StoredRights<'_>, filter: &TopicFilter| {
                (
                    rights.subscribe(filter, None).allowed,
                    rights
                        .with_seen_filter(filter, |filter| {
                            rights.0.list.decide_whole_filter(rights.0.subject, filter)
                        })
                        .allowed,
                )
            };
            let subscriptions = replica.read(|broker| broker.inspect().session(client_id))?.subscriptions;
            let (filter, _) =
                subscriptions.iter().find(|(filter, _)| reach(new, filter) < reach(old, filter))?;
            Some(format!(
                "{client_id:?} has {}, and would lose topics of {:?}",
                words::count(*messages, "waiting message"),
                filter.as_str()
            ))
        }
    }
}
