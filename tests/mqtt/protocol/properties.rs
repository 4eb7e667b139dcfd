//! The properties of 5.0: their lengths, the packets that may carry them, repetitions, and values.

use anyhow::Result;
use quartet_tests::{Connect, Version, Will, frame};

use crate::broken::{Broken, EITHER, MALFORMED, PROTOCOL_ERROR, each_closes, each_is_refused};
use crate::case::{Case, cases};
use crate::stage::Stage;
use crate::strings::string;

pub(crate) const CASES: &[Case] = cases![
    V5: lengths_of_properties_are_checked, properties_stay_where_they_belong,
        properties_of_connect_are_checked, a_property_comes_once, a_property_of_connect_comes_once,
        values_of_connect_are_checked, values_after_connect_are_checked;
];

/// All properties of the standard, each with a valid value.
fn known() -> Vec<(u8, Vec<u8>)> {
    let number = |id: u8, width: usize| [&vec![id][..], &vec![0; width - 1], &[1]].concat();
    (1..=0x2a)
        .filter_map(|id: u8| {
            let bytes = match id {
                0x01 | 0x17 | 0x19 | 0x24 | 0x25 | 0x28 | 0x29 | 0x2a | 0x0b => number(id, 1),
                0x13 | 0x21 | 0x22 | 0x23 => number(id, 2),
                0x02 | 0x11 | 0x18 | 0x27 => number(id, 4),
                0x03 | 0x08 | 0x09 | 0x12 | 0x15 | 0x16 | 0x1a | 0x1c | 0x1f => string(id, "a"),
                0x26 => [&string(id, "a")[..], &frame::field("b")].concat(),
                _ => return None,
            };
            Some((id, bytes))
        })
        .collect()
}

/// Encoded properties with ids that the standard does not define, each followed by a plausible value.
const UNKNOWN: [&[u8]; 5] =
    [&[0x00, 0, 0, 0, 1], &[0x04, 0, 0, 0, 1], &[0x2b, 0, 0, 0, 1], &[0x7f, 0, 0, 0, 1], &[0x80, 0x01, 0]];

/// A packet that a client may send after CONNECT: its name, the properties that it may carry, and a function that builds it.
type Carrier = (&'static str, &'static [u8], fn(&[u8]) -> Vec<u8>);

const CARRIERS: [Carrier; 9] = [
    ("PUBLISH", &[0x01, 0x02, 0x03, 0x08, 0x09, 0x23, 0x26], |properties| {
        frame::publish_with(Version::V5, "t", "x", 1, Some(7), false, false, properties)
    }),
    ("PUBACK", &[0x1f, 0x26], |properties| with_reason(0x40, properties)),
    ("PUBREC", &[0x1f, 0x26], |properties| with_reason(0x50, properties)),
    ("PUBREL", &[0x1f, 0x26], |properties| with_reason(0x62, properties)),
    ("PUBCOMP", &[0x1f, 0x26], |properties| with_reason(0x70, properties)),
    ("SUBSCRIBE", &[0x0b, 0x26], |properties| frame::subscribe_with(Version::V5, 7, &[("a", 1)], properties)),
    ("UNSUBSCRIBE", &[0x26], |properties| {
        let body = [&[0, 7][..], &frame::properties(properties), &frame::field("a")].concat();
        frame::packet(0xa2, &body)
    }),
    ("DISCONNECT", &[0x11, 0x1f, 0x26], |properties| {
        frame::packet(0xe0, &[&[0][..], &frame::properties(properties)].concat())
    }),
    ("AUTH", &[0x15, 0x16, 0x1f, 0x26], |properties| {
        frame::packet(0xf0, &[&[0x19][..], &frame::properties(properties)].concat())
    }),
];

fn with_reason(first: u8, properties: &[u8]) -> Vec<u8> {
    frame::packet(first, &[&[0, 7, 0][..], &frame::properties(properties)].concat())
}

/// The property length is required, has its shortest form, and ends within the packet and at the end of a property `[MQTT-2.2.2-1]`.
async fn lengths_of_properties_are_checked(stage: Stage) -> Result<()> {
    let user = [0x26, 0, 1, b'k', 0, 1, b'v'];
    let heads: [(&str, u8, Vec<u8>, Vec<u8>); 5] = [
        ("PUBLISH", 0x32, [&frame::field("t")[..], &[0, 7]].concat(), Vec::new()),
        ("PUBACK", 0x40, vec![0, 7, 0], Vec::new()),
        ("SUBSCRIBE", 0x82, vec![0, 7], [&frame::field("a")[..], &[1]].concat()),
        ("UNSUBSCRIBE", 0xa2, vec![0, 7], frame::field("a")),
        ("DISCONNECT", 0xe0, vec![0], Vec::new()),
    ];
    let mut table = Vec::new();
    for (name, first, head, tail) in heads {
        let mut add = |what: &str, block: &[u8], tail: &[u8]| {
            let bytes = frame::packet(first, &[&head[..], block, tail].concat());
            table.push(Broken::new(format!("{name}: {what}"), bytes, MALFORMED));
        };
        add("longer than the packet", &[&[0x40][..], &user].concat(), &tail);
        add("256 MB", &[0xff, 0xff, 0xff, 0x7f], &tail);
        add("five bytes", &[0xff, 0xff, 0xff, 0xff, 0x01], &tail);
        add("not the shortest", &[&[0x87, 0x00][..], &user].concat(), &tail);
        add("ends inside a property", &[&[0x02][..], &user[..2]].concat(), &tail);
        if !matches!(first, 0x40 | 0xe0) {
            add("missing", &[], &tail);
        }
        if first != 0x32 {
            // PUBLISH is skipped here, because bytes after its properties could be read as payload.
            add("shorter than the property", &[&[0x06][..], &user].concat(), &[]);
        }
    }
    each_closes(stage, table).await
}

/// A property that the packet may not carry, or an unknown one, is malformed (2.2.2.2). A Subscription Identifier in PUBLISH is for servers
/// only `[MQTT-3.3.4-6]`.
async fn properties_stay_where_they_belong(stage: Stage) -> Result<()> {
    let mut table = Vec::new();
    for (name, allowed, packet) in CARRIERS {
        for (id, property) in known().into_iter().filter(|(id, _)| !allowed.contains(id)) {
            table.push(Broken::new(format!("0x{id:02x} in {name}"), packet(&property), EITHER));
        }
        for property in UNKNOWN {
            table.push(Broken::new(format!("unknown {property:02x?} in {name}"), packet(property), EITHER));
        }
    }
    each_closes(stage, table).await
}

/// A CONNECT is rejected if it or its will has a property that is unknown or not allowed there.
async fn properties_of_connect_are_checked(stage: Stage) -> Result<()> {
    const CONNECT: [u8; 9] = [0x11, 0x15, 0x16, 0x17, 0x19, 0x21, 0x22, 0x26, 0x27];
    const WILL: [u8; 7] = [0x01, 0x02, 0x03, 0x08, 0x09, 0x18, 0x26];
    let mut table = Vec::new();
    for (what, property) in known()
        .into_iter()
        .filter(|(id, _)| !CONNECT.contains(id))
        .map(|(id, property)| (format!("0x{id:02x}"), property))
        .chain(UNKNOWN.map(|property| (format!("unknown {property:02x?}"), property.to_vec())))
    {
        table.push(Broken::new(format!("{what} in CONNECT"), connect(&stage, &property), EITHER));
    }
    for (what, property) in known()
        .into_iter()
        .filter(|(id, _)| !WILL.contains(id))
        .map(|(id, property)| (format!("0x{id:02x}"), property))
        .chain(UNKNOWN.map(|property| (format!("unknown {property:02x?}"), property.to_vec())))
    {
        table.push(Broken::new(format!("{what} in a will"), with_will(&stage, &property), EITHER));
    }
    each_is_refused(stage, table).await
}

/// All properties but User Property may occur once (2.2.2.2); more is a protocol error.
async fn a_property_comes_once(stage: Stage) -> Result<()> {
    let mut table = Vec::new();
    for (name, allowed, packet) in CARRIERS {
        for (id, property) in known().into_iter().filter(|(id, _)| allowed.contains(id) && *id != 0x26) {
            table.push(Broken::new(
                format!("0x{id:02x} twice in {name}"),
                packet(&property.repeat(2)),
                PROTOCOL_ERROR,
            ));
        }
    }
    each_closes(stage, table).await
}

/// Repeating a property other than User Property in CONNECT or in its will is a protocol error.
async fn a_property_of_connect_comes_once(stage: Stage) -> Result<()> {
    let mut table = Vec::new();
    for (id, property) in known() {
        if matches!(id, 0x11 | 0x15 | 0x16 | 0x17 | 0x19 | 0x21 | 0x22 | 0x27) {
            let bytes = connect(&stage, &property.repeat(2));
            table.push(Broken::new(format!("0x{id:02x} twice in CONNECT"), bytes, PROTOCOL_ERROR));
        }
        if matches!(id, 0x01 | 0x02 | 0x03 | 0x08 | 0x09 | 0x18) {
            let bytes = with_will(&stage, &property.repeat(2));
            table.push(Broken::new(format!("0x{id:02x} twice in a will"), bytes, PROTOCOL_ERROR));
        }
    }
    each_is_refused(stage, table).await
}

/// Values that are protocol errors in CONNECT: Receive Maximum or Maximum Packet Size 0 (3.1.2.11.3, .4), a flag that is neither 0 nor 1,
/// Authentication Data without a method (3.1.2.11.10).
async fn values_of_connect_are_checked(stage: Stage) -> Result<()> {
    let table = [
        ("Receive Maximum 0", vec![0x21, 0, 0]),
        ("Maximum Packet Size 0", vec![0x27, 0, 0, 0, 0]),
        ("Request Problem Information 2", vec![0x17, 2]),
        ("Request Problem Information 255", vec![0x17, 255]),
        ("Request Response Information 2", vec![0x19, 2]),
        ("Request Response Information 255", vec![0x19, 255]),
        ("Authentication Data without a method", string(0x16, "data")),
    ];
    let table = table.map(|(what, property)| Broken::new(what, connect(&stage, &property), PROTOCOL_ERROR));
    each_is_refused(stage, table.into()).await
}

/// These property values close an established connection: a Subscription Identifier of 0 or with more than four bytes (3.8.2.1.2), a Topic
/// Alias of 0 or above the maximum in CONNACK `[MQTT-3.3.2-8]` `[MQTT-3.2.2-17]`, and a Payload Format Indicator that is neither 0 nor 1
/// (3.3.2.3.2).
async fn values_after_connect_are_checked(stage: Stage) -> Result<()> {
    let subscribe = |properties: &[u8]| frame::subscribe_with(Version::V5, 7, &[("a", 1)], properties);
    let publish =
        |properties: &[u8]| frame::publish_with(Version::V5, "t", "x", 1, Some(7), false, false, properties);
    let table = vec![
        Broken::new("Subscription Identifier 0", subscribe(&[0x0b, 0]), PROTOCOL_ERROR),
        Broken::new("a fifth byte", subscribe(&[0x0b, 0xff, 0xff, 0xff, 0xff, 0x01]), MALFORMED),
        Broken::new("Topic Alias 0", publish(&[0x23, 0, 0]), &[0x94]),
        Broken::new("Topic Alias 65,535", publish(&[0x23, 0xff, 0xff]), &[0x94]),
        Broken::new("Payload Format Indicator 2", publish(&[0x01, 2]), EITHER),
        Broken::new("Payload Format Indicator 255", publish(&[0x01, 255]), EITHER),
    ];
    each_closes(stage, table).await
}

fn connect(stage: &Stage, properties: &[u8]) -> Vec<u8> {
    Connect {
        more_properties: properties.to_vec(),
        ..Connect::clean(Version::V5, stage.clean("p").client_id)
    }
    .bytes()
}

fn with_will(stage: &Stage, properties: &[u8]) -> Vec<u8> {
    let will = Will { more_properties: properties.to_vec(), ..Will::new("t", "gone", 0) };
    Connect { will: Some(will), ..stage.clean("will") }.bytes()
}
