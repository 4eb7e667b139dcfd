//! Tests of Sparkplug B decoding: value encodings, alias lookup in births, and resource limits.

use std::io::Write;

use bytes::Bytes;
use prost::Message;
use quartet_sparkplug::DataType::{self, *};
use quartet_sparkplug::wire::{self, Metric, Payload};
use quartet_sparkplug::{Birth, decode};

fn bytes(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}

fn payload(metrics: impl IntoIterator<Item = Metric>) -> Bytes {
    bytes(Payload { time: Some(5), metrics: metrics.into_iter().map(bytes).collect(), ..Payload::default() })
}

fn named(name: &str, data_type: DataType) -> Metric {
    Metric { name: Some(name.to_owned().into()), data_type: Some(data_type as u32), ..Metric::default() }
}

fn alias(alias: u64) -> Metric {
    Metric { alias: Some(alias), ..Metric::default() }
}

fn holding(member: Metric, outer: Metric) -> Metric {
    Metric {
        template: Some(bytes(wire::Template { members: vec![bytes(member)], is_definition: None })),
        ..outer
    }
}

fn shown(payload: &Bytes, birth: &Birth) -> std::string::String {
    decode(payload, birth).map_or_else(
        |why| why.to_string(),
        |metrics| {
            Vec::from_iter(metrics.iter().map(|metric| format!("{}={}", metric.name, metric.value.json())))
                .join(" ")
        },
    )
}

#[test]
fn values_are_decoded_with_the_width_and_sign_of_their_data_type() {
    let int = |data_type, bits| Metric { int: Some(bits), ..named("m", data_type) };
    let long = |data_type, bits| Metric { long: Some(bits), ..named("m", data_type) };
    let array =
        |data_type, bytes: &'static [u8]| Metric { bytes: Some(bytes.into()), ..named("m", data_type) };
    for (metric, value) in [
        (int(Int8, 0xfe), "-2"),
        (int(Int8, 0xffff_fffe), "-2"),
        (int(UInt8, 0xffff_fffe), "254"),
        (int(Int64, u32::MAX), "-1"),
        (int(UInt32, u32::MAX), "4294967295"),
        (long(UInt32, 7), "7"),
        (long(UInt64, u64::MAX), "18446744073709551615"),
        (Metric { float: Some(21.1), ..named("m", Float) }, "21.1"),
        (Metric { double: Some(f64::NAN), ..named("m", Double) }, "null"),
        (Metric { is_null: Some(true), ..int(Int8, 0) }, "null"),
        (array(Int16Array, b"\xff\xff\x00\x01"), "[-1,256]"),
        (array(UInt8Array, b"\xfa"), "[250]"),
        (array(FloatArray, b"\0\0\xc0\x3f"), "[1.5]"),
        (array(BooleanArray, b"\x03\0\0\0\x60"), "[false,true,true]"),
        (array(StringArray, b"a\0\0"), r#"["a",""]"#),
        (array(File, b"\xff"), r#""/w==""#),
    ] {
        assert_eq!(shown(&payload([metric]), &Birth::default()), format!("m={value}"));
    }
    for metric in [
        int(Boolean, 1),
        array(Int16Array, b"1"),
        array(BooleanArray, b"\xff\xff\xff\xff"),
        array(Int8, b"1"),
    ] {
        let both = decode(&payload([metric, int(Int8, 1)]), &Birth::default()).expect("metrics");
        assert!(both[0].problem.as_ref().is_some_and(|why| why.contains("its value is no")));
        assert_eq!(
            (both[0].value.json(), both[0].quality, both[1].value.json()),
            ("null".into(), Some(0), "1".into())
        );
    }
}

#[test]
fn birth_resolves_aliases_and_template_members_also_after_serialization() {
    let with = |alias, metric| Metric { alias: Some(alias), ..metric };
    let birth = Birth::read(&payload([
        with(1, named("a", Int8)),
        holding(named("rpm", Int16), with(2, named("motor", Template))),
        with(3, named("b", Int8)),
        with(3, named("c", Int8)),
        alias(4),
    ]))
    .expect("a birth");
    let member = Metric { name: Some("rpm".into()), int: Some(9), ..Metric::default() };
    let data = payload([
        Metric { int: Some(255), ..alias(1) },
        holding(member, alias(2)),
        Metric { int: Some(1), ..alias(3) },
        alias(4),
    ]);
    for birth in [Birth::read(&birth.to_bytes()), birth.part_for(&data), Ok(birth)]
        .map(|birth| birth.expect("a birth"))
    {
        assert_eq!(shown(&data, &birth), "a=-1 motor/rpm=9 =null =null");
        assert_eq!(shown(&payload([alias(5)]), &birth), "no known birth gives the alias 5 to one metric");
    }
}

#[test]
fn decoding_limits_nesting_depth_alias_expansion_and_decompressed_size() {
    let nested = |levels| {
        payload([(0..levels).fold(named("x", Int8), |inner, _| holding(inner, named("t", Template)))])
    };
    assert!(shown(&nested(16), &Birth::default()).ends_with("t/x=null"));
    assert!(shown(&nested(5000), &Birth::default()).contains("more than 16 levels"));
    let long = Birth::read(&payload([Metric { alias: Some(1), ..named(&"n".repeat(1 << 20), Int8) }]))
        .expect("a birth");
    assert!(shown(&payload(vec![alias(1); 200]), &long).contains("would take more than"));
    let compressed = |inner: &[u8]| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        let body = encoder.write_all(inner).and_then(|()| encoder.finish()).expect("GZIP");
        shown(
            &bytes(Payload {
                uuid: Some("SPBV1.0_COMPRESSED".into()),
                body: Some(body.into()),
                ..Payload::default()
            }),
            &long,
        )
    };
    assert_eq!(compressed(&nested(0)), "x=null");
    assert!(compressed(&vec![0; 11 << 20]).contains("at most"));
}

#[test]
fn latin_1_text_unknown_types_and_wrong_time_units_do_not_fail_the_payload() {
    let latin =
        Metric { name: Some(b"\xb0C"[..].into()), text: Some(b"St\xf6rung"[..].into()), ..named("", String) };
    let sent = payload([latin, Metric { alias: Some(1), ..named("new", Unknown) }]);
    let birth = Birth::read(&sent).and_then(|birth| Birth::read(&birth.to_bytes())).expect("a birth");
    assert_eq!(shown(&sent, &birth), r#"°C="Störung" new=null"#);
    assert_eq!(shown(&payload([Metric { int: Some(1), ..alias(1) }]), &birth), "new=null");

    let now = 1_800_000_000_000;
    for (sent, time) in
        [(now, Some(now)), (now / 1000, Some(now)), (now * 1000, Some(now)), (u64::MAX - now, None)]
    {
        let metrics =
            decode(&payload([Metric { time: Some(sent), ..named("m", Int8) }]), &birth).expect("metrics");
        assert_eq!((metrics[0].time, metrics[0].problem.is_none()), (time, sent == now));
    }
}

#[test]
fn template_members_inherit_the_quality_of_their_template() {
    let stale = wire::Property { data_type: Some(Int32 as u32), int: Some(500), ..Default::default() };
    let properties =
        Some(bytes(wire::PropertySet { keys: vec!["Quality".into()], values: vec![bytes(stale)] }));
    let sent = payload([
        holding(named("rpm", Int8), Metric { properties, ..named("motor", Template) }),
        named("next", Int8),
    ]);
    let metrics = decode(&sent, &Birth::default()).expect("metrics");
    assert_eq!(
        (metrics[0].quality, metrics[0].properties.json(), metrics[1].quality),
        (Some(500), r#"{"Quality":500}"#.into(), None)
    );
}
