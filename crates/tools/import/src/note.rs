//! The notes of the import report. Each says how one line, rule or record of the old broker was translated.

/// One line of the report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Where the imported item is: a file with its line, or a table.
    pub place: String,
    /// The item as the old broker had it, with secrets removed.
    pub original: String,
    /// How well the item was carried over.
    pub outcome: Outcome,
    /// What the item became, or what to do.
    pub text: String,
}

/// How well something was carried over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// The item works as before.
    Same,
    /// The item works differently.
    Differs,
    /// The item has no counterpart.
    Missing,
}

/// The lines of a report.
#[derive(Default)]
pub(crate) struct Notes(pub(crate) Vec<Note>);

impl Notes {
    pub(crate) fn add(
        &mut self,
        place: &str,
        original: impl AsRef<str>,
        outcome: Outcome,
        text: impl AsRef<str>,
    ) {
        // Replace control characters, because notes are printed to a terminal and contain names and topics that clients chose.
        let shown = |text: &str| text.replace(char::is_control, "\u{fffd}");
        self.0.push(Note {
            place: shown(place),
            original: shown(original.as_ref()),
            outcome,
            text: shown(text.as_ref()),
        });
    }
}
