//! Example-based tests of users and bans. `random.rs` applies such changes in random order, and the simulation applies them under faults.

use bytes::Bytes;
use quartet_broker::{
    AUDIT_RECORDS, AdvanceTime, Ban, BanTarget, Boot, Broker, ChangeRegistry, CloseReason, ClusterCommand,
    Command, Connect, ConnectionCommand, ConnectionId, Effect, Effects, Expects, LogIndex, Login, Message,
    NEWEST_CLUSTER_VERSION, NodeId, NodeUp, Origin, Principal, Publish, PublishVerdict, RegistryChange,
    RejectReason, Revocation, SecretEdit, SecretHash, ServerPacket, SessionSlot, Settings, Timestamp,
    Unchanged, Upgrade, UserEdit, Will, invariants,
};
use quartet_packet::{PacketId, PublishProperties, QoS, Topic, Utf8String, Version};

const NODE: Origin = Origin { node: NodeId(1), boot: Boot(1) };
const WORK: u32 = 16;
const OLD: SecretHash = SecretHash::Digest([1; 32]);
const NEW: SecretHash = SecretHash::Digest([2; 32]);

type Client = (ConnectionId, SessionSlot);

struct Cluster {
    broker: Broker,
    time: u64,
    /// The connections that were closed because their access was revoked, in order.
    closed: Vec<(ConnectionId, Revocation)>,
}

impl Cluster {
    /// Creates a cluster with the user `ann`, whose secret is [`OLD`].
    fn new() -> Self {
        let mut cluster = Self::at(NEWEST_CLUSTER_VERSION);
        cluster.edit(secret(SecretEdit::Replace(OLD)));
        cluster
    }

    fn at(cluster_version: u16) -> Self {
        let broker =
            Broker::new(3, Settings { work_per_entry: WORK, maximum_users: 3, ..Settings::default() });
        let mut cluster = Self { broker, time: 0, closed: Vec::new() };
        cluster.entry(ClusterCommand::Upgrade(Upgrade { cluster_version }));
        cluster.entry(ClusterCommand::NodeUp(NodeUp { origin: NODE }));
        cluster
    }

    fn entry(&mut self, command: impl Into<Command>) -> Effects {
        let mut effects = Effects::all();
        self.broker.begin_entry(LogIndex(self.broker.index().0 + 1), Timestamp(self.time));
        self.broker.apply(command, &mut effects);
        self.broker.end_entry(&mut effects);
        self.closed.extend(effects.iter().filter_map(|effect| match effect {
            Effect::Close { connection, reason: CloseReason::Revoked(why) } => Some((*connection, *why)),
            _ => None,
        }));
        effects
    }

    fn wait_until(&mut self, time: u64) {
        self.time = time;
        self.entry(ClusterCommand::AdvanceTime(AdvanceTime));
    }

    fn request(&self, change: RegistryChange) -> ClusterCommand {
        let (request, valid_until, asked_at) =
            (self.broker.index().0, Timestamp(self.time + 1000), Timestamp(self.time));
        ClusterCommand::ChangeRegistry(ChangeRegistry {
            request,
            valid_until,
            asked_at,
            action: Some(Box::default()),
            change,
        })
    }

    /// Applies a change to the users, bans or audit trail. Returns why it was rejected, or `None` if it succeeded.
    fn change(&mut self, change: RegistryChange) -> Option<Unchanged> {
        let request = self.broker.index().0;
        self.entry(self.request(change));
        self.broker.registry().answer(request).expect("an answer").outcome.err()
    }

    fn edit(&mut self, edit: UserEdit) {
        assert_eq!(self.change(RegistryChange::EditUsers(vec![edit])), None);
    }

    fn connect(
        &mut self,
        client_id: &str,
        user: &str,
        secret: Option<&SecretHash>,
    ) -> Result<Client, Revocation> {
        let connection = ConnectionId { node: NODE.node, boot: NODE.boot, serial: self.broker.index().0 };
        let text = |text| Utf8String::try_from(text).expect("a name");
        let effects = self.entry(ConnectionCommand::Connect(Connect {
            connection,
            read_at: self.broker.index(),
            client_id: text(client_id),
            principal: Principal(text(user)),
            version: Version::V5,
            clean_start: false,
            session_expiry: u32::MAX,
            receive_maximum: 1,
            will: Some(Will { message: message(), delay_interval: 0 }),
            address: None,
            maximum_packet_size: None,
            login: Login {
                tenant: None,
                address: Some([192, 0, 2, 7].into()),
                secret: secret.map(SecretHash::id),
            },
            grants: Default::default(),
            certificate: None,
        }));
        let slot = effects.iter().find_map(|effect| match effect {
            Effect::Send { packet: ServerPacket::ConnAck { session, .. }, .. } => Some(*session),
            _ => None,
        });
        slot.map(|slot| (connection, slot)).ok_or_else(|| self.closed.pop().expect("a refusal").1)
    }

    /// Publishes a message from the client, and returns whether the broker acknowledged it.
    fn acknowledges(&mut self, (connection, session): Client) -> bool {
        let (packet_id, verdict) = (Some(PacketId::MIN), PublishVerdict::Admit);
        let effects = self.entry(ConnectionCommand::Publish(Publish {
            connection,
            session,
            packet_id,
            message: message(),
            verdict,
            dup: false,
            key: None,
            marks: Default::default(),
        }));
        effects.iter().any(|effect| matches!(effect, Effect::Send { packet: ServerPacket::PubAck(..), .. }))
    }

    fn wills_published(&self) -> u64 {
        self.broker.statistics().counters.wills_published
    }
}

fn message() -> Message {
    Message {
        topic: Topic::try_from("t").expect("a topic"),
        qos: QoS::AtLeastOnce,
        retain: false,
        message_expiry: None,
        properties: PublishProperties::default(),
        payload: Bytes::new(),
        published_by: None,
        id: None,
    }
}

fn user(name: &str) -> UserEdit {
    UserEdit { name: name.into(), ..UserEdit::default() }
}

fn secret(edit: SecretEdit) -> UserEdit {
    UserEdit { secret: Some(edit), ..user("ann") }
}

fn disabled(is_disabled: bool) -> RegistryChange {
    RegistryChange::EditUsers(vec![UserEdit { is_disabled: Some(is_disabled), ..user("ann") }])
}

fn ban(target: BanTarget, until: Option<Timestamp>) -> RegistryChange {
    RegistryChange::Ban(Box::new(Ban {
        target,
        reason: "".into(),
        by: "".into(),
        since: Timestamp(0),
        until,
    }))
}

#[test]
fn revocation_closes_the_connection_at_once_and_rejects_a_reconnect() {
    let edit = |edit| RegistryChange::EditUsers(vec![edit]);
    for (change, why) in [
        (disabled(true), Revocation::Disabled),
        (RegistryChange::RemoveUser("ann".into()), Revocation::Removed),
        (edit(UserEdit { until: Some(Some(Timestamp(0))), ..user("ann") }), Revocation::Ended),
        (edit(secret(SecretEdit::Replace(NEW))), Revocation::SecretEnded),
        (edit(UserEdit { only_own_client_ids: Some(true), ..user("ann") }), Revocation::ClientId),
        (edit(UserEdit { client_ids: Some(vec!["phone".into()]), ..user("bob") }), Revocation::ClientId),
        (ban(BanTarget::ClientId("phone".into()), None), Revocation::Banned),
        (ban(BanTarget::User("ann".into()), None), Revocation::Banned),
    ] {
        let mut cluster = Cluster::new();
        let (phone, other) = (
            cluster.connect("phone", "ann", Some(&OLD)).expect("a connection"),
            cluster.connect("other", "", None).expect("a connection"),
        );
        cluster.change(change);
        assert_eq!(cluster.closed, [(phone.0, why)]);
        assert_eq!((cluster.acknowledges(phone), cluster.acknowledges(other)), (false, true));
        assert_eq!(cluster.connect("phone", "ann", Some(&OLD)), Err(why));
        // A client that loses its access may not publish its will either, unless only its password was replaced.
        assert_eq!(cluster.wills_published(), u64::from(why == Revocation::SecretEnded), "{why:?}");
        assert_eq!(cluster.broker.inspect().sessions_of("ann"), (1, 0));
    }
}

/// A connection normally records which of its user's passwords it logged in with. It does not if it logged in through a password file, and
/// `quartet user import` added the user afterwards.
#[test]
fn password_file_login_is_closed_when_its_user_is_removed_or_its_password_replaced() {
    let edit = |edit| RegistryChange::EditUsers(vec![secret(edit)]);
    for (change, why) in [
        (RegistryChange::RemoveUser("ann".into()), Some(Revocation::Removed)),
        (edit(SecretEdit::Replace(NEW)), Some(Revocation::SecretEnded)),
        (edit(SecretEdit::Rotate(NEW, None)), None),
    ] {
        let mut cluster = Cluster::at(NEWEST_CLUSTER_VERSION);
        let phone = cluster.connect("phone", "ann", None).expect("a connection");
        cluster.edit(secret(SecretEdit::Replace(OLD)));
        cluster.change(change);
        assert_eq!(cluster.closed, Vec::from_iter(why.map(|why| (phone.0, why))));
    }
}

#[test]
fn recreated_user_rejects_the_secret_of_the_removed_user() {
    let mut cluster = Cluster::new();
    cluster.change(RegistryChange::RemoveUser("ann".into()));
    cluster.edit(secret(SecretEdit::Replace(NEW)));
    assert_eq!(cluster.connect("phone", "ann", Some(&OLD)), Err(Revocation::SecretEnded));
}

#[test]
fn connection_is_closed_when_its_rotated_secret_or_its_user_expires() {
    let mut cluster = Cluster::new();
    for _ in 0..2 {
        cluster.edit(UserEdit {
            until: Some(Some(Timestamp(900))),
            ..secret(SecretEdit::Rotate(NEW, Some(Timestamp(500))))
        });
    }
    let [old, new] = [("old", OLD), ("new", NEW)]
        .map(|(id, secret)| cluster.connect(id, "ann", Some(&secret)).expect("a connection"));
    assert_eq!(cluster.broker.next_deadline(), Some(Timestamp(500)));
    cluster.wait_until(499);
    assert_eq!(cluster.closed, []);
    cluster.wait_until(500);
    assert_eq!(cluster.closed, [(old.0, Revocation::SecretEnded)]);
    cluster.time = 900;
    assert!(!cluster.acknowledges(new));
    assert_eq!((cluster.closed[1], cluster.broker.next_deadline()), ((new.0, Revocation::Ended), None));
}

#[test]
fn expired_ban_is_removed_and_admits_the_client() {
    let mut cluster = Cluster::new();
    cluster.change(ban(BanTarget::Address("192.0.2.0/24".parse().expect("a network")), Some(Timestamp(500))));
    assert_eq!(cluster.connect("phone", "", None), Err(Revocation::Banned));
    cluster.time = 500;
    assert!(cluster.connect("phone", "", None).is_ok());
    assert!(cluster.broker.registry().bans().is_empty());
}

#[test]
fn mass_revocation_closes_connections_over_several_entries_but_blocks_publishes_at_once() {
    for change in [disabled(true), ban(BanTarget::Address("192.0.2.7".parse().expect("a network")), None)] {
        let mut cluster = Cluster::new();
        let fleet =
            Vec::from_iter((0..500).map(|number| {
                cluster.connect(&format!("c{number}"), "ann", Some(&OLD)).expect("a connection")
            }));
        cluster.change(change);
        let entry = cluster.broker.index();
        assert!(!cluster.broker.has_closed_up_to(entry));
        assert!(!cluster.acknowledges(fleet[499]));
        while cluster.broker.has_work() {
            let before = cluster.closed.len();
            cluster.wait_until(0);
            assert!(cluster.closed.len() - before <= usize::try_from(WORK).expect("a small number"));
            invariants::check_all(&cluster.broker).expect("every invariant");
        }
        assert!(cluster.broker.has_closed_up_to(entry));
        assert_eq!((cluster.closed.len(), cluster.wills_published()), (500, 0));
    }
}

#[test]
fn late_duplicate_of_an_enable_request_does_not_re_enable_a_disabled_user() {
    let mut cluster = Cluster::new();
    let enable = cluster.request(disabled(false));
    cluster.entry(enable.clone());
    cluster.change(disabled(true));
    for time in [0, 1000, 1001, 1002] {
        cluster.wait_until(time);
        cluster.entry(enable.clone());
        assert_eq!(cluster.connect("phone", "ann", Some(&OLD)), Err(Revocation::Disabled));
    }
    assert_eq!(cluster.broker.registry().audit().newest(), 3);
}

#[test]
fn batch_of_user_edits_is_atomic() {
    let owns = |name| UserEdit { client_ids: Some(vec!["phone".into()]), ..user(name) };
    for (edits, why, edit) in [
        (vec![user("bob"), UserEdit { expects: Expects::Absent, ..user("ann") }], RejectReason::Exists, 1),
        (vec![UserEdit { expects: Expects::Present, ..user("bob") }], RejectReason::Missing, 0),
        (vec![owns("bob"), owns("ann")], RejectReason::ClientIdTaken, 1),
        (vec![user("bob"), user("cy"), user("ann"), user("di")], RejectReason::Full, 3),
    ] {
        let mut cluster = Cluster::new();
        assert_eq!(cluster.change(RegistryChange::EditUsers(edits)), Some(Unchanged { why, edit }));
        assert_eq!(
            (cluster.broker.registry().users().len(), cluster.broker.registry().audit().newest()),
            (1, 1)
        );
    }
}

#[test]
fn full_audit_trail_keeps_the_newest_records() {
    let mut cluster = Cluster::new();
    for time in (0..).take(AUDIT_RECORDS + 4) {
        cluster.time = time;
        cluster.change(RegistryChange::Record);
    }
    let kept = Vec::from_iter(cluster.broker.registry().audit().before(u64::MAX).map(|record| record.number));
    assert_eq!(kept, Vec::from_iter((6..=10_005).rev()));
}

#[test]
fn user_changes_are_ignored_until_the_cluster_version_supports_them() {
    let mut cluster = Cluster::at(3);
    cluster.entry(cluster.request(disabled(true)));
    assert!(cluster.connect("phone", "ann", None).is_ok());
    assert!(cluster.broker.registry().users().is_empty());
}

#[test]
fn will_of_a_removed_user_is_dropped_even_if_it_logged_in_without_a_secret() {
    let mut cluster = Cluster::new();
    cluster.connect("phone", "ann", None).expect("a connection");
    cluster.change(RegistryChange::RemoveUser("ann".into()));
    assert_eq!((cluster.closed.len(), cluster.wills_published()), (1, 0));
}

#[test]
fn api_token_cannot_edit_other_tenants_users_or_undo_an_operators_disabling() {
    let (mut cluster, refused) = (Cluster::new(), Some(Unchanged { why: RejectReason::OutOfScope, edit: 0 }));
    let by_token = |is_disabled| {
        RegistryChange::EditUsersInScope(
            None,
            vec![UserEdit { is_disabled: Some(is_disabled), ..user("ann") }],
        )
    };
    let removal = |tenant| RegistryChange::RemoveUserInScope(tenant, "ann".into());
    let other = Some(quartet_broker::TenantId(std::num::NonZeroU32::MIN));
    for (change, answer) in [
        (RegistryChange::EditUsersInScope(other, vec![secret(SecretEdit::Replace(NEW))]), refused),
        (removal(other), refused),
        (by_token(true), None),
        (by_token(false), None),
        (disabled(true), None),
        (by_token(true), None),
        (by_token(false), refused),
        (removal(None), refused),
        (disabled(false), None),
        (removal(None), None),
    ] {
        assert_eq!(cluster.change(change.clone()), answer, "{change:?}");
    }
}
