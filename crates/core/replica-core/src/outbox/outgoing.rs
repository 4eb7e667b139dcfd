//! A command on its way into the outbox. All client threads share the outbox, so a large payload is copied before they lock it.

use bytes::BytesMut;
use quartet_broker::ConnectionCommand;
use quartet_codec::batch::append_length_prefixed_command;

/// A command with this many bytes of messages is encoded in advance, and gets a parcel of its own. Copying a smaller one takes less than a
/// microsecond. A lower limit would make more parcels, and each costs its node one turn at the leader.
pub(super) const LARGE_BYTES: usize = 16 << 10;

/// A command for [`Outbox::push`](super::Outbox::push).
#[derive(Debug)]
pub struct OutgoingCommand<'a> {
    pub(super) command: &'a ConnectionCommand,
    /// The bytes of a large command.
    pub(super) encoded: Option<BytesMut>,
}

impl<'a> OutgoingCommand<'a> {
    /// Encodes the command if it is large.
    #[must_use]
    pub fn new(command: &'a ConnectionCommand) -> Self {
        if message_bytes(command) < LARGE_BYTES {
            return Self { command, encoded: None };
        }
        let mut encoded = BytesMut::new();
        append_length_prefixed_command(command, &mut encoded);
        Self { command, encoded: Some(encoded) }
    }

    pub(super) fn is_large(&self) -> bool {
        self.encoded.is_some()
    }

    /// Appends the command to `out`, and returns its length. A large command is moved without a copy if `out` is empty.
    pub(super) fn append_to(self, out: &mut BytesMut) -> usize {
        let Some(encoded) = self.encoded else { return append_length_prefixed_command(self.command, out) };
        let length = encoded.len();
        out.unsplit(encoded);
        length
    }
}

fn message_bytes(command: &ConnectionCommand) -> usize {
    match command {
        ConnectionCommand::Publish(publish) => publish.message.size() as usize,
        ConnectionCommand::PublishSuperseded(publish) => publish.message.size() as usize,
        ConnectionCommand::Relay(relay) => {
            relay.steps.iter().flat_map(|step| &step.messages).map(|message| message.size() as usize).sum()
        }
        ConnectionCommand::Connect(connect) => {
            connect.will.as_ref().map_or(0, |will| will.message.size() as usize)
        }
        ConnectionCommand::Acknowledge(_)
        | ConnectionCommand::AwaitRoom(_)
        | ConnectionCommand::Disconnect(_)
        | ConnectionCommand::SetGrants(_)
        | ConnectionCommand::Subscribe(_)
        | ConnectionCommand::Unsubscribe(_) => 0,
    }
}
