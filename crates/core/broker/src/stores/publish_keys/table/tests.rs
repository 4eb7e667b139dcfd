//! Tests of key lifetimes and eviction, on a table with a capacity of a few thousand keys.

use super::*;
use crate::values::digest::{DigestHasher, DigestKind};

/// The memory for idempotency keys in these tests, in bytes. It models 300 MB for 10,000 keys a second, scaled down by 1,000.
const CAPACITY: u64 = 300_000;

/// The hash of a user, and the hash of one of its clients.
type Client = (u64, u64);
const BUSY: Client = (1, 1);
const QUIET: Client = (2, 2);

fn key(client: Client, number: u64) -> PublishKey {
    let half =
        |salt| DigestHasher::new(DigestKind::PublishKey).word(salt).word(client.1).word(number).finish();
    PublishKey((u128::from(half(1)) << 64 | u128::from(half(2))).to_le_bytes())
}

/// Tries to add a key at the time `milliseconds`. Returns whether the table accepted it.
fn publish(table: &mut KeyTable, client: Client, number: u64, milliseconds: u64) -> bool {
    let (user, holder, at) =
        (NonZeroU64::new(client.0), NonZeroU64::new(client.1).expect("not 0"), Timestamp(milliseconds));
    table.expire(CAPACITY, at, &mut 256);
    let fits = table.ensure_capacity(user, holder, CAPACITY, at);
    if fits {
        table.insert(key(client, number), UsedKey { content: number, at, user }, holder);
    }
    assert!(table.bytes() <= CAPACITY);
    fits
}

fn knows(table: &KeyTable, client: Client, number: u64) -> bool {
    table.content(key(client, number)) == Some(number)
}

#[test]
fn steady_publisher_is_never_rejected_and_its_idempotency_keys_last_ten_minutes() {
    let mut table = KeyTable::default();
    for number in 0..40_000 {
        assert!(publish(&mut table, BUSY, number, number * 100), "key {number}");
        assert!(knows(&table, BUSY, number.saturating_sub(6000)));
    }
    assert!(!knows(&table, BUSY, 30_000));
    assert_matches_ten_minutes(table.last_eviction);
}

fn assert_matches_ten_minutes(eviction: Option<(Timestamp, u64)>) {
    assert!(eviction.is_some_and(|(_, age)| (600_000..660_000).contains(&age)), "{eviction:?}");
}

#[test]
fn publisher_that_fills_the_idempotency_key_table_is_rejected_but_others_are_not() {
    let mut table = KeyTable::default();
    let taken = (0..10_000).take_while(|number| publish(&mut table, BUSY, *number, *number)).count();
    assert!((6000..6500).contains(&taken), "{taken}");
    assert!(publish(&mut table, QUIET, 0, 10_000) && knows(&table, BUSY, 0));
    assert!(!publish(&mut table, BUSY, 20_000, 599_999) && publish(&mut table, BUSY, 20_000, 600_010));
}

#[test]
fn busy_publishers_do_not_evict_the_idempotency_keys_of_a_quiet_publisher() {
    // At one publish every 20 ms, the busy clients use more idempotency keys than the table can hold.
    for (clients, pause) in [(1, 100), (5, 100), (1, 20), (5, 20)] {
        let mut table = KeyTable::default();
        (0..20).for_each(|number| assert!(publish(&mut table, QUIET, number, number)));
        for number in 1..3_600_000 / pause {
            publish(&mut table, (1, 10 + number % clients), number, number * pause);
        }
        assert!((0..20).all(|number| knows(&table, QUIET, number)), "{clients} clients, {pause} ms");
    }
}

#[test]
fn old_idempotency_keys_of_many_small_clients_are_evicted_for_a_busy_client() {
    let mut table = KeyTable::default();
    (0..1500).for_each(|device| assert!(publish(&mut table, (2, 100 + device), 0, device)));
    (0..5000).for_each(|number| assert!(publish(&mut table, BUSY, number, 700_000 + number), "key {number}"));
}

#[test]
fn client_idempotency_keys_expire_after_a_day_and_node_generated_ones_after_a_minute() {
    let (mut table, unkeyed) = (KeyTable::default(), (0, UNKEYED.get()));
    assert!(publish(&mut table, QUIET, 1, 0));
    (0..50_000).for_each(|number| assert!(publish(&mut table, unkeyed, number, 0)));
    let mut known_at = |milliseconds| {
        table.expire(CAPACITY, Timestamp(milliseconds), &mut 256);
        [knows(&table, QUIET, 1), knows(&table, unkeyed, 49_999)]
    };
    assert_eq!(
        [60_000, 60_001, 86_400_000].map(&mut known_at),
        [[true, true], [true, false], [false, false]]
    );
    assert_eq!((table.bytes(), table.digest(), table.iter().count()), (0, 0, 0));
}

#[test]
fn table_reloaded_from_a_checkpoint_accepts_and_evicts_the_same_keys_as_the_original() {
    let step = |table: &mut KeyTable, number: u64| {
        let random = key(BUSY, number).0;
        let client = u64::from(random[0]).pow(3) >> 19;
        publish(table, (1 + client % 3, 1 + client), number, number / 7 * 500)
    };
    let (mut table, mut restored, mut rows) = (KeyTable::default(), KeyTable::default(), BTreeMap::new());
    for number in 0..40_000 {
        assert_eq!(
            (step(&mut table, number), table.digest()),
            (step(&mut restored, number), restored.digest())
        );
        // Seven keys share each timestamp, so most checkpoints and restarts happen while the stored rows for that time are incomplete.
        let now = Timestamp(number / 7 * 500);
        if number % 100 == 0 {
            rows.extend(restored.changed.take(now).0);
        }
        if number % 2000 == 0 {
            restored = KeyTable::default();
            rows.values().flatten().for_each(|batch| restored.restore(batch.clone(), now));
        }
    }
    assert!(table.iter().eq(restored.iter()));
}
