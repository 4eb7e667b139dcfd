//! The MQTT 3.x clients that this node has last closed for a denied message, so that the status can name them.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// A whole fleet may have the same mistake.
const NAMED: usize = 5;

/// A client id, and the topic that was denied to it.
pub type DeniedClient = (Box<str>, Box<str>);

/// How many connections were closed since the process started, and the last few clients, the newest first.
#[derive(Debug, Default)]
pub struct DeniedClients(Mutex<(u64, VecDeque<DeniedClient>)>);

impl DeniedClients {
    pub(crate) fn count_closed(&self, client_id: &str, topic: &str) {
        let (count, last) = &mut *self.0.lock();
        *count += 1;
        last.retain(|(known, _)| **known != *client_id);
        last.push_front((client_id.into(), topic.into()));
        last.truncate(NAMED);
    }

    /// The count, and the last clients.
    pub fn get(&self) -> (u64, VecDeque<DeniedClient>) {
        self.0.lock().clone()
    }
}
