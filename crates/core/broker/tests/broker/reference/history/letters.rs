//! The rules of the cluster's dead letters: what is acknowledged and denied is kept, and a retry publishes it once.

use super::*;

impl History {
    pub(super) fn check_letters(&self) -> Outcome {
        let lost = self.model.letters.iter().find(|(spec, ..)| self.subject.letter(spec.number).is_none());
        require(lost.is_none(), "what is acknowledged and denied is kept", lost)
    }

    /// Retries the letters that are neither retained nor delayed.
    pub(super) fn retry_letters(&mut self) -> Outcome {
        for (spec, client, by) in std::mem::take(&mut self.model.letters) {
            let Some(letter) =
                self.subject.letter(spec.number).filter(|_| by == Feature::Publish && !spec.retain)
            else {
                continue;
            };
            let retry = RetryLetters { requester: self.connection(client), letters: vec![letter] };
            self.run_with(
                ClusterCommand::RetryLetters(retry).into(),
                |Self { model, subject, .. }, is_sent| {
                    if is_sent {
                        require(
                            model.used_keys.insert(spec.number),
                            "a retry publishes nothing twice",
                            spec,
                        )?;
                        model.publish(spec, Some(client), by);
                    }
                    let is_safe =
                        model.used_keys.contains(&spec.number) || subject.letter(spec.number).is_some();
                    require(is_safe, "a retry publishes a letter or keeps it", spec)
                },
            )?;
            self.settle()?;
        }
        Ok(())
    }
}
