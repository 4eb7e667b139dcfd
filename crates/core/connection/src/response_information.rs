//! Response Information: a part of the topic tree in which a client may build its response topics (MQTT 5.0 section 4.10.1).
//!
//! In the configured text, [`CLIENT_ID`](ResponseInformation::CLIENT_ID) is replaced by the client identifier, so that each client has its
//! own part. A client whose identifier is not allowed in a topic gets none: a `+` would be a wildcard, and control characters are refused
//! in topics.

use alloc::string::String;

use quartet_packet::{Topic, Utf8String};

/// The configured template for the Response Information property of CONNACK.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResponseInformation(String);

impl ResponseInformation {
    /// The placeholder in the template that is replaced by the client identifier.
    pub const CLIENT_ID: &'static str = "{client_id}";

    /// Creates the template. `text` must be a valid topic name once an ordinary client identifier is filled in.
    ///
    /// # Errors
    /// Returns the reason why the text is not a valid topic name.
    pub fn new(text: &str) -> Result<Self, quartet_packet::TopicProblem> {
        Topic::try_from(text.replace(Self::CLIENT_ID, "c").as_str())?;
        Ok(Self(text.into()))
    }

    /// Returns the Response Information for this client, or `None` if its identifier would make the topic invalid.
    pub(crate) fn of(&self, client_id: &Utf8String) -> Option<Utf8String> {
        if !self.0.contains(Self::CLIENT_ID) {
            return Utf8String::try_from(self.0.as_str()).ok();
        }
        let topic = Topic::try_from(self.0.replace(Self::CLIENT_ID, client_id.as_str()).as_str()).ok()?;
        topic.disallowed().is_none().then(|| topic.as_utf8().clone())
    }
}
