//! What a restored link takes for written.

use quartet_broker::{MessageHandle, Restored, Timestamp};
use quartet_link::restored::{WrittenBefore, stream_in_cluster};

use crate::{Dice, holds_for_all_seeds, record};

#[test]
fn no_message_is_passed_over_that_the_old_cluster_has_not_dealt_with() {
    holds_for_all_seeds(|seed| {
        let mut dice = Dice(seed);
        let (waiting, drops) = (dice.below(30), [0, 0, 4][dice.below(3) as usize]);
        // The old cluster sends or drops its messages in order, and later ones behind them.
        let reached = dice.below(50);
        let position = (0..reached).filter(|_| dice.below(10) >= drops).count() as u64;
        let restored = Restored {
            cluster: 0,
            first_message: waiting,
            last_position: waiting,
            dropped_unsent: 7,
            date: Timestamp(0),
        };
        let (written, mut dropped) = (WrittenBefore { restored, position, may_lack_tenants: false }, 0);
        for number in 0..waiting + 10 {
            if dice.below(10) < drops {
                dropped += 1;
                continue;
            }
            let mut record = record((number + 1 - dropped) as u16, "x");
            record.delivery.handle = MessageHandle(number);
            let (is_passed, is_old) = (written.has(&record, 7 + dropped), number < waiting.min(reached));
            if is_passed && !is_old || drops == 0 && is_passed != is_old {
                return Err(format!("seed {seed}: message {number}"));
            }
        }
        Ok(())
    });
}

#[test]
fn old_name_of_the_positions_differs_only_in_the_cluster() {
    assert_eq!(stream_in_cluster("quartet-00000000000000ff-a-b-12", 0xab), "quartet-00000000000000ab-a-b-12");
}
