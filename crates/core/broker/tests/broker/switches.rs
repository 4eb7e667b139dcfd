//! A switch is made whole or not at all, and puts the staged rights of any number of users into force.

use quartet_broker::*;

use crate::tenancy::request;

const SECRET: SecretHash = SecretHash::Digest([1; 32]);

/// Applies a change, and goes on with the state as a checkpoint has it.
fn run(broker: &mut Broker, change: RegistryChange) -> bool {
    let (number, command, mut effects) = (broker.index().0, request(broker, change), Effects::all());
    broker.begin_entry(LogIndex(number + 1), Timestamp(1));
    broker.apply(command, &mut effects);
    broker.end_entry(&mut effects);
    *broker = Broker::thaw(broker.freeze().parts()).expect("a valid state");
    broker.registry().answer(number).expect("an answer").outcome.is_ok()
}

fn user(name: &str, group: &str) -> UserEdit {
    UserEdit {
        name: name.into(),
        secret: Some(SecretEdit::Replace(SECRET)),
        groups: Some([group].into_iter().collect()),
        ..UserEdit::default()
    }
}

/// A broker whose users are in the group `old`, and staged for `new`. The user `0` is barred, and so is the secret of `1`.
fn staged(users: usize) -> Broker {
    let mut broker = Broker::of_new_cluster(1, Settings::of_new_clusters());
    for page in Vec::from_iter((0..users).map(|number| number.to_string())).chunks(MAX_EDITS) {
        assert!(run(
            &mut broker,
            RegistryChange::EditUsers(page.iter().map(|name| user(name, "old")).collect())
        ));
        let next = page.iter().map(|name| {
            (
                name.as_str().into(),
                StagedUser {
                    groups: ["new"].into_iter().collect(),
                    bar: match name.as_str() {
                        "0" => Bar::Whole,
                        "1" => Bar::Secret,
                        _ => Bar::None,
                    },
                },
            )
        });
        assert!(run(&mut broker, RegistryChange::Stage("run".into(), next.collect())));
    }
    broker
}

fn switch(broker: &Broker, users: usize) -> Switch {
    Switch {
        read_at: broker.index(),
        acl: Some("allow group new all #".into()),
        stage: Some(("run".into(), users as u64)),
        ..Switch::default()
    }
}

/// Whether there is an ACL, how many users are in the new group, and whether the user `0` is kept out.
fn rights(broker: &Broker) -> (bool, usize, bool) {
    let users = broker.registry().users();
    let moved = users.after("").filter(|user| &*users.groups_of(&user.name)[0] == "new").count();
    (
        broker.access().list.is_loaded(),
        moved,
        broker.registry().refusal("c", "0", Login::default(), broker.date()).is_some(),
    )
}

#[test]
fn rights_of_more_users_than_an_entry_holds_change_together_with_the_acl() {
    let users = MAX_EDITS + 10;
    let mut broker = staged(users);
    assert_eq!(rights(&broker), (false, 0, false));
    let all = switch(&broker, users);
    assert!(run(&mut broker, RegistryChange::Switch(all.into())));
    assert_eq!(rights(&broker), (true, users, true));
    assert!(run(&mut broker, RegistryChange::EditUsers(vec![user("7", "by-hand")])));
    for holder in [Some("run"), None] {
        assert!(run(&mut broker, RegistryChange::Unstage("run".into())));
        assert_eq!((rights(&broker), broker.staging_run()), ((true, users - 1, true), holder));
    }
    let refusal = |broker: &Broker, secret| {
        broker.registry().refusal("c", "1", Login { secret, ..Login::default() }, broker.date())
    };
    assert_eq!(
        [refusal(&broker, None), refusal(&broker, Some(SECRET.id()))],
        [None, Some(Revocation::SecretEnded)]
    );
    // A rollback writes the users as they were.
    assert!(run(&mut broker, RegistryChange::EditUsers(vec![user("0", "old"), user("1", "old")])));
    assert_eq!((rights(&broker), refusal(&broker, Some(SECRET.id()))), ((true, users - 3, false), None));
}

#[test]
fn overtaken_switch_changes_nothing_and_its_stage_leaves_no_trace() {
    let mut broker = staged(3);
    assert!(!run(&mut broker, RegistryChange::Stage("other".into(), Vec::new())));
    let good = switch(&broker, 3);
    for overtaken in [
        switch(&broker, 4),
        Switch { stage: Some(("other".into(), 3)), ..good.clone() },
        Switch { settings: Some(Default::default()), ..good.clone() },
        Switch {
            tenants: vec![TenantEdit {
                name: "gone".into(),
                expects: Expects::Present,
                ..TenantEdit::default()
            }],
            ..good
        },
    ] {
        assert!(!run(&mut broker, RegistryChange::Switch(overtaken.into())));
    }
    assert!(run(&mut broker, RegistryChange::Unstage("run".into())));
    assert_eq!((rights(&broker), broker.staging_run()), ((false, 0, false), None));
}

#[test]
fn plain_annotation_neither_bars_a_user_nor_switches() {
    let mut broker = staged(3);
    let keys = vec![AnnotationKind::BarredUser.of("2"), AnnotationKind::Switched.of("")];
    run(&mut broker, RegistryChange::Annotate(keys.clone(), Some("text".into())));
    assert!(keys.iter().all(|key| broker.registry().annotation(key).is_none()));
}
