//! A minimal JSON writer for `$events/` messages. The output becomes replicated state, so it must not vary with the version of a library.

use alloc::format;
use alloc::string::{String, ToString};
use core::fmt::Display;

use quartet_packet::{PublishProperties, QoS, Topic};

use crate::values::message::Message;

/// A builder for a JSON object. At least one field must be added, because the first field writes the opening brace.
#[derive(Default)]
pub(crate) struct JsonObject(String);

impl JsonObject {
    /// Adds a number or a boolean.
    pub(crate) fn value(&mut self, name: &str, value: impl Display) {
        self.name(name);
        self.0.push_str(&value.to_string());
    }

    pub(crate) fn text(&mut self, name: &str, text: &str) {
        self.name(name);
        self.quoted(text);
    }

    pub(crate) fn texts<'a>(&mut self, name: &str, texts: impl Iterator<Item = &'a str>) {
        self.name(name);
        self.0.push('[');
        for (index, text) in texts.enumerate() {
            self.0.extend((index > 0).then_some(','));
            self.quoted(text);
        }
        self.0.push(']');
    }

    pub(crate) fn finish(self) -> String {
        self.0 + "}"
    }

    /// Builds a QoS 2 message with this object as its payload. Returns `None` if `topic` is invalid.
    pub(crate) fn message(self, topic: &str) -> Option<Message> {
        Some(Message {
            topic: Topic::try_from(topic).ok()?,
            qos: QoS::ExactlyOnce,
            retain: false,
            message_expiry: None,
            properties: PublishProperties::default(),
            payload: self.finish().into(),
            published_by: None,
            id: None,
        })
    }

    fn name(&mut self, name: &str) {
        self.0.push(if self.0.is_empty() { '{' } else { ',' });
        self.quoted(name);
        self.0.push(':');
    }

    fn quoted(&mut self, text: &str) {
        self.0.push('"');
        for character in text.chars() {
            match character {
                '"' | '\\' => self.0.extend(['\\', character]),
                '\0'..='\x1f' | '\x7f'..='\u{9f}' => {
                    self.0.push_str(&format!("\\u{:04x}", u32::from(character)))
                }
                _ => self.0.push(character),
            }
        }
        self.0.push('"');
    }
}
