//! Tests the room of the dead letters: who loses a letter when it is full.

use alloc::format;
use alloc::vec::Vec;
use core::num::NonZeroU32;

use quartet_packet::QoS;

use super::*;
use crate::stores::dead_letters::letter::LetterClient;
use crate::values::delivery::Delivery;
use crate::values::message::MessageHandle;

/// The weight of each letter of `letter`.
const WEIGHT: u64 = 4096;

fn letter(reason: DeadReason, user: &str, client_id: &str) -> DeadLetter {
    let client = LetterClient {
        client_id: client_id.try_into().expect("a client id"),
        user: user.try_into().expect("a name"),
        ..LetterClient::default()
    };
    let mut letter = DeadLetter {
        number: 0,
        reason,
        date: Timestamp(0),
        delivery: Delivery::new(MessageHandle(1), QoS::AtLeastOnce, 0),
        client,
        group: None,
        key: None,
        retained: None,
        timer: None,
    };
    letter.delivery.size = u32::try_from(WEIGHT - letter.weight()).expect("small");
    letter
}

/// Adds a denied message, and returns the numbers of the letters that had to go.
fn deny(letters: &mut DeadLetters, user: &str, client_id: &str) -> Vec<u64> {
    letters.add(letter(DeadReason::PublishDenied, user, client_id)).iter().map(|gone| gone.number).collect()
}

fn numbers(letters: &DeadLetters) -> Vec<u64> {
    assert_eq!(letters.digest(), letters.recompute_digest());
    letters.iter().map(|letter| letter.number).collect()
}

#[test]
fn client_that_is_always_denied_loses_only_its_own_oldest() {
    let mut letters = DeadLetters::with_rooms(8 * WEIGHT, 0);
    deny(&mut letters, "ann", "meter");
    for _ in 0..100 {
        deny(&mut letters, "ann", "flood");
    }
    assert_eq!(numbers(&letters), [1, 99, 100, 101]);
    assert_eq!(letters.counts(), DeadLetterCounts { made: 101, evicted: 97 });
}

#[test]
fn owner_with_ever_new_client_ids_takes_nothing_from_a_smaller_owner() {
    let mut letters = DeadLetters::with_rooms(8 * WEIGHT, 0);
    for user in ["ann", "ann", "bob", "bob"] {
        deny(&mut letters, user, user);
    }
    for round in 0..50 {
        deny(&mut letters, "eve", &format!("id-{round}"));
    }
    assert_eq!(numbers(&letters), [1, 2, 3, 4, 51, 52, 53, 54]);
    assert_eq!(deny(&mut letters, "new", "new"), [51], "the sum is full, and eve has the most");
}

#[test]
fn users_of_one_tenant_share_its_part() {
    let (mut letters, tenant) = (DeadLetters::with_rooms(4 * WEIGHT, 0), TenantId(NonZeroU32::MIN));
    for user in ["a", "b", "c"] {
        let mut letter = letter(DeadReason::PublishDenied, user, user);
        letter.client.tenant = Some(tenant);
        letters.add(letter);
    }
    assert_eq!((numbers(&letters), letters.count_of(tenant)), ([2, 3].into(), 2));
    while let Some(number) = letters.any_of(tenant) {
        letters.remove(number);
    }
    assert_eq!((letters.count(), letters.bytes(), letters.denied().is_none()), (0, 0, true));
}

#[test]
fn letter_that_can_never_fit_evicts_no_other() {
    let mut letters = DeadLetters::with_rooms(4 * WEIGHT, 0);
    deny(&mut letters, "ann", "meter");
    let mut large = letter(DeadReason::PublishDenied, "ann", "meter");
    large.delivery.size *= 4;
    assert_eq!(letters.add(large).len(), 1);
    assert_eq!(numbers(&letters), [1]);
}

#[test]
fn denied_messages_neither_evict_repetitions_nor_take_their_room() {
    let mut letters = DeadLetters::with_rooms(4 * WEIGHT, 4 * WEIGHT);
    let repetition = letter(DeadReason::Repetition, "ann", "till");
    assert_eq!(letters.add(repetition.clone()).len(), 0);
    for _ in 0..10 {
        deny(&mut letters, "ann", "till");
    }
    assert!(letters.get(1).is_some() && letters.has_room_for(&repetition));
    assert_eq!(letters.add(repetition.clone()).len(), 0);
    assert!(!letters.has_room_for(&repetition), "ann has her half");
    assert!(letters.has_room_for(&letter(DeadReason::Repetition, "bob", "till")));
}
