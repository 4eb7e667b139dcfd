//! Golden tests for the changes of one session, and for erasure.

use quartet_broker::{Purge, RegistryChange, SessionChange, Withdrawal};

use super::tenants::golden_change;
use super::*;

#[test]
fn changes_of_a_session_encode_to_the_expected_bytes() {
    let filter = TopicFilter::try_from("a/#").expect("valid");
    let withdrawal = |backlog, only| {
        SessionChange::Withdraw(Withdrawal { positions: 2..5, only, first_later_message: 9, backlog })
    };
    for (change, bytes) in [
        (withdrawal(None, vec![]), &b"\x13\x01c\x02\x05\x09\0\0"[..]),
        (withdrawal(Some((BacklogId(7), 4)), vec![(3, 8)]), b"\x13\x01c\x02\x05\x09\x01\x07\x04\x01\x03\x08"),
        (SessionChange::SkipInStream(BacklogId(7), vec![3, 5]), b"\x18\x01c\x07\x02\x03\x05"),
        (SessionChange::Subscribe(filter.clone(), QoS::ExactlyOnce), b"\x14\x01c\x03a/#\x02"),
        (SessionChange::Unsubscribe(filter), b"\x15\x01c\x03a/#"),
    ] {
        golden_change(RegistryChange::ChangeSession("c".into(), change), &[bytes]);
    }
}

#[test]
fn purge_and_erasure_encode_to_the_expected_bytes() {
    let purge = Purge { stream: BacklogId(7), messages: vec![(3, 10), (4, 11), (9, 12)] };
    golden_change(RegistryChange::Purge(purge), &[b"\x16\x07\x03", b"\x03\x0a", b"\0\x0b", b"\x04\x0c"]);
    golden_change(RegistryChange::Erase, &[b"\x17"]);
}
