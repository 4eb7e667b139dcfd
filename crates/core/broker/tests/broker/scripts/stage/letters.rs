//! The script commands for the cluster's dead letters.

use quartet_broker::{ClearLetters, ClusterCommand, Command, RetryLetters};

use super::Stage;
use crate::scripts::line::{Line, Outcome};

impl Stage {
    pub(super) fn letters(&mut self, line: &Line) -> Outcome<Command> {
        if line.word(1)? == "clear" {
            return Ok(ClusterCommand::ClearLetters(ClearLetters { numbers: vec![line.number(2)?] }).into());
        }
        if !line.has("again") {
            let letters = self.broker.dead_letters().iter();
            self.retried =
                letters.map(|letter| (letter.number, self.store[&letter.delivery.handle].clone())).collect();
        }
        let requester = self.new_connection("operator", line)?;
        Ok(ClusterCommand::RetryLetters(RetryLetters { requester, letters: self.retried.clone() }).into())
    }

    pub(super) fn show_letters(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for letter in self.broker.dead_letters().iter() {
            let message = &self.store[&letter.delivery.handle];
            lines.push(format!(
                "dead letter {}: {:?} of {}, {} {:?}",
                letter.number,
                letter.reason,
                letter.client.client_id.as_str(),
                message.topic.as_str(),
                String::from_utf8_lossy(&message.payload)
            ));
        }
        if lines.is_empty() {
            lines.push("no dead letters".to_owned());
        }
        lines
    }
}
