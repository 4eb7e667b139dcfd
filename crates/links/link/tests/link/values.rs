//! Tests that no value is silently rounded or truncated for a PostgreSQL column.

use quartet_link::FieldValue;
use quartet_link::postgres::ColumnType;

const TIMESTAMPTZ: &str = "timestamp with time zone";
/// PostgreSQL's type modifier (`typmod`) for `numeric(5, 2)`.
const CENTS: i32 = (5 << 16 | 2) + 4;

fn text(name: &str, modifier: i32, json: &str) -> Result<Option<String>, String> {
    ColumnType { name: name.to_owned(), modifier }
        .text(FieldValue::Json(json.to_owned()), false)
        .map_err(|why| why.to_string())
}

#[test]
fn value_that_fits_its_column_type_is_converted_to_postgres_text() {
    for (name, modifier, json, sent) in [
        ("bigint", -1, "21.0", "21"),
        ("integer", -1, "-1.5e3", "-1500"),
        ("integer", -1, "-0.0", "0"),
        ("integer", -1, r#""0x1F""#, "0x1F"),
        ("real", -1, r#"" -Infinity""#, " -Infinity"),
        ("numeric", CENTS, "21.500", "21.500"),
        ("numeric", -1, "1.000000000000000000001", "1.000000000000000000001"),
        ("real", -1, "21.7", "21.7"),
        ("real", -1, "70.52000000000001", "70.52000000000001"),
        ("real", -1, "0.14000000000000057", "0.14000000000000057"),
        (TIMESTAMPTZ, -1, r#""Jan 01 2027 18:30:00 GMT+0100 (CET)""#, "IJan 01 2027 18:30:00 +01:00"),
        (TIMESTAMPTZ, -1, r#""2027-01-01 18:30 utc-5""#, "I2027-01-01 18:30 -05:00"),
        (TIMESTAMPTZ, -1, r#""2027-01-01 18:30 (UTC+02:00)""#, "I2027-01-01 18:30 (+02:00)"),
        (TIMESTAMPTZ, -1, r#""2027-01-01 18:30 GMT+5.5""#, "I2027-01-01 18:30 +05:30"),
        (TIMESTAMPTZ, -1, r#""2027-01-01 18:30 Etc/GMT+5""#, "I2027-01-01 18:30 Etc/GMT+5"),
        (TIMESTAMPTZ, -1, r#""01.02.2027 10:00""#, "L2027-02-01 10:00"),
        (TIMESTAMPTZ, -1, r#""10:00 05-Jan-2027""#, "I10:00 05-Jan-2027"),
        ("date", -1, r#""1.2.2027""#, "2027-02-01"),
        ("real", -1, "21.700000762939453", "21.700000762939453"),
        ("double precision", -1, "0.10000000000000001", "0.10000000000000001"),
        ("numeric[]", -1, "[[1, null], [2.5, \"3\"]]", r#"{{"1",NULL},{"2.5","3"}}"#),
        ("text[]", -1, r#"["a\",\\b"]"#, r#"{"a\",\\b"}"#),
        ("jsonb", -1, r#""a""#, r#""a""#),
        ("date", -1, r#""2026-03-01T00:00:00+02:00""#, "2026-03-01T00:00:00+02:00"),
        (TIMESTAMPTZ, -1, "0", "I1970-01-01T00:00:00.000000Z"),
        (TIMESTAMPTZ, -1, "120523", "I1970-01-02T09:28:43.000000Z"),
        (TIMESTAMPTZ, -1, "1.6E9", "I2020-09-13T12:26:40.000000Z"),
        (TIMESTAMPTZ, 3, "1600000000123", "I2020-09-13T12:26:40.123000Z"),
        (TIMESTAMPTZ, -1, "1600000000123456", "I2020-09-13T12:26:40.123456Z"),
        (TIMESTAMPTZ, -1, "1600000000123456789", "I2020-09-13T12:26:40.123456Z"),
        (TIMESTAMPTZ, -1, r#""20260301""#, "L20260301"),
        (TIMESTAMPTZ, -1, r#""2026-03-01 8:15 PM""#, "L2026-03-01 8:15 PM"),
        (TIMESTAMPTZ, -1, r#""2026-03-01 08:15-05""#, "I2026-03-01 08:15-05"),
    ] {
        assert_eq!(text(name, modifier, json), Ok(Some(sent.to_owned())), "{json} as {name}");
    }
}

#[test]
fn value_that_its_column_cannot_store_exactly_is_refused() {
    for (name, modifier, json) in [
        ("integer", -1, "21.5"),
        ("integer", -1, r#""warm""#),
        ("numeric", CENTS, "21.567"),
        ("numeric[]", CENTS, "[1, 1e-3]"),
        ("money", -1, "0.001"),
        ("real", -1, "16777217.25"),
        ("double precision", -1, "9007199254740993"),
        ("text", -1, r#""a\u0000""#),
        ("\"char\"", -1, r#""ab""#),
        ("date", -1, r#""2026-03-01T08:15:00Z""#),
        ("date", -1, "120523"),
        (TIMESTAMPTZ, 0, "1600000000123"),
        (TIMESTAMPTZ, 3, r#""2026-03-01T08:15:00.1234Z""#),
        (TIMESTAMPTZ, -1, "20260301081500"),
        (TIMESTAMPTZ, -1, "-1"),
        (TIMESTAMPTZ, -1, "202701011830"),
        (TIMESTAMPTZ, -1, "270101183000"),
        (TIMESTAMPTZ, -1, r#""2027-01-01 18:30:00 CET+0100""#),
        ("real", -1, "70.5200001"),
    ] {
        assert!(text(name, modifier, json).is_err(), "{json} as {name}");
    }
}
