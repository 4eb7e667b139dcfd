//! The file of `--history`: every publication and delivery as CSV, so that a verdict can be checked with other tools.

use std::io::{self, Write};

use crate::client::MessageName;
use crate::history::{Arrival, History, PublishResult};

/// Writes the history as CSV, grouped by client. The deliveries to a subscriber are in order of arrival.
pub(crate) fn write(history: &History, mut out: impl Write) -> io::Result<()> {
    writeln!(out, "microseconds,client,event,message")?;
    for (publisher, sender) in (0..).zip(&history.publishers) {
        for (number, sent) in (0..).zip(&sender.sent) {
            let message = MessageName { publisher, topic: sent.topic, number };
            writeln!(out, "{},p{publisher},sent,{message}", sent.at)?;
            if let PublishResult::Acknowledged(at) = sent.result {
                writeln!(out, "{at},p{publisher},acknowledged,{message}")?;
            }
        }
    }
    for (index, subscriber) in history.subscribers.iter().enumerate() {
        for Arrival { message, at } in &subscriber.arrivals {
            writeln!(out, "{at},s{index},delivered,{message}")?;
        }
    }
    out.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_has_one_line_for_each_send_acknowledgement_and_delivery() {
        let mut history = History::new(1, vec![vec![vec![true, true]]]);
        let message = history.send(0, 1, 10);
        history.settle(message, PublishResult::Acknowledged(20));
        history.arrive(0, message, 15);
        history.send(0, 0, 30);
        let mut out = Vec::new();
        write(&history, &mut out).expect("written");
        assert_eq!(
            String::from_utf8_lossy(&out).lines().skip(1).collect::<Vec<_>>(),
            ["10,p0,sent,p0/1#0", "20,p0,acknowledged,p0/1#0", "30,p0,sent,p0/0#1", "15,s0,delivered,p0/1#0"]
        );
    }
}
