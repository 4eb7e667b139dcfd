//! The debug flag `-d`: prints a line for each packet, in the format of Mosquitto's clients, on which scripts rely.

use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};

use quartet_client::PacketObserver;
use quartet_packet::{Packet, Publish, Topic, TopicFilter, Utf8String, Version};

use crate::commands::dialect::connack_code;

#[derive(Debug)]
pub(super) struct PacketLog {
    client_id: Utf8String,
    version: Version,
    /// The number of PUBLISH packets sent. It is shown in place of the packet identifier at QoS 0.
    published: AtomicU64,
}

impl PacketLog {
    pub(super) fn new(client_id: Utf8String, version: Version) -> Self {
        Self { client_id, version, published: AtomicU64::new(0) }
    }

    fn line(&self, verb: &str, packet: &Packet, details: &str) {
        // Ignore write errors here. A closed stdout is detected when a message is printed.
        let _written = writeln!(
            std::io::stdout(),
            "Client {} {verb} {}{details}",
            self.client_id,
            packet.packet_type().name()
        );
    }
}

impl PacketObserver for PacketLog {
    fn sending(&self, packet: &Packet) {
        let line = |details: String| self.line("sending", packet, &details);
        match packet {
            Packet::Publish(publish) => {
                line(message(publish, self.published.fetch_add(1, Ordering::Relaxed) + 1))
            }
            Packet::PubAck(ack) => line(format!(" (m{}, rc{})", ack.packet_id.get(), ack.reason.value())),
            Packet::PubRec(ack) => line(format!(" (m{}, rc{})", ack.packet_id.get(), ack.reason.value())),
            Packet::PubRel(ack) => line(format!(" (m{})", ack.packet_id.get())),
            Packet::PubComp(ack) => line(format!(" (m{})", ack.packet_id.get())),
            Packet::Subscribe(subscribe) => {
                for request in &subscribe.filters {
                    let (id, qos) = (subscribe.packet_id.get(), request.options.qos.value());
                    let filter = request.filter.as_ref().map_or("", TopicFilter::as_str);
                    let options = u8::from(request.options.retain_as_published) << 3;
                    line(format!(" (Mid: {id}, Topic: {filter}, QoS: {qos}, Options: 0x{options:02x})"));
                }
            }
            Packet::Unsubscribe(unsubscribe) => {
                for filter in unsubscribe.filters.iter().flatten() {
                    line(format!(" (Mid: {}, Topic: {filter})", unsubscribe.packet_id.get()));
                }
            }
            _ => line(String::new()),
        }
    }

    fn received(&self, packet: &Packet) {
        let details = match packet {
            Packet::ConnAck(connack) => format!(" ({})", connack_code(connack.reason, self.version)),
            Packet::Publish(publish) => message(publish, 0),
            Packet::PubAck(ack) => format!(" (Mid: {}, RC:{})", ack.packet_id.get(), ack.reason.value()),
            Packet::PubRec(ack) => format!(" (Mid: {})", ack.packet_id.get()),
            Packet::PubRel(ack) => format!(" (Mid: {})", ack.packet_id.get()),
            Packet::PubComp(ack) => format!(" (Mid: {}, RC:{})", ack.packet_id.get(), ack.reason.value()),
            Packet::SubAck(suback) => {
                let codes: Vec<String> =
                    suback.reasons.iter().map(|reason| reason.value().to_string()).collect();
                format!("\nSubscribed (mid: {}): {}", suback.packet_id.get(), codes.join(", "))
            }
            Packet::Disconnect(disconnect) => format!(" ({})", disconnect.reason.value()),
            _ => String::new(),
        };
        self.line("received", packet, &details);
    }
}

fn message(publish: &Publish, number: u64) -> String {
    let (dup, qos, retain) = (u8::from(publish.dup), publish.qos.value(), u8::from(publish.retain));
    let id = publish.packet_id.map_or(number, |id| id.get().into());
    let topic = publish.topic.as_ref().map_or("", Topic::as_str);
    format!(" (d{dup}, q{qos}, r{retain}, m{id}, '{topic}', ... ({} bytes))", publish.payload.len())
}
