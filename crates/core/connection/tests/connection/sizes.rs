//! Holds the sizes of the values that are moved for each message.

use quartet_broker::{Delivery, Effect, Message, ServerPacket};
use quartet_packet::{DecodeError, Packet};

/// The compiler moves a value of up to so many bytes with a few instructions, and calls `memmove` for a larger one.
const MOVED_INLINE: usize = 128;

#[test]
fn the_values_on_the_path_of_a_message_are_moved_without_a_call() {
    for (name, bytes) in [
        ("a decoded packet", size_of::<Result<Option<Packet>, DecodeError>>()),
        ("a stored message", size_of::<(u64, Message)>()),
        ("an effect", size_of::<Effect>()),
        ("a queued copy", size_of::<(u64, Delivery)>()),
        (
            "a packet for a mailbox, with its connection and its content",
            size_of::<(u64, ServerPacket, [u64; 2])>(),
        ),
    ] {
        assert!(bytes <= MOVED_INLINE, "{name} has {bytes} bytes; box a field that is rarely set");
    }
}
