//! The Protocol Buffers of Sparkplug B, by their field numbers. A nested message stays bytes until it is read, so the reader can count
//! levels and memory first. Text is bytes too: PLCs send Latin-1.
#![expect(missing_docs, reason = "the specification explains the fields")]

use bytes::Bytes;
use prost::Message;

/// The top-level message of a Sparkplug B payload.
#[derive(Clone, PartialEq, Message)]
pub struct Payload {
    #[prost(uint64, optional, tag = 1)]
    pub time: Option<u64>,
    #[prost(bytes = "bytes", repeated, tag = 2)]
    pub metrics: Vec<Bytes>,
    #[prost(uint64, optional, tag = 3)]
    pub seq: Option<u64>,
    #[prost(string, optional, tag = 4)]
    pub uuid: Option<String>,
    #[prost(bytes = "bytes", optional, tag = 5)]
    pub body: Option<Bytes>,
}

/// One metric as it is encoded, with a field for each kind of value.
#[derive(Clone, PartialEq, Message)]
pub struct Metric {
    #[prost(bytes = "bytes", optional, tag = 1)]
    pub name: Option<Bytes>,
    #[prost(uint64, optional, tag = 2)]
    pub alias: Option<u64>,
    #[prost(uint64, optional, tag = 3)]
    pub time: Option<u64>,
    #[prost(uint32, optional, tag = 4)]
    pub data_type: Option<u32>,
    #[prost(bool, optional, tag = 5)]
    pub is_historical: Option<bool>,
    #[prost(bool, optional, tag = 6)]
    pub is_transient: Option<bool>,
    #[prost(bool, optional, tag = 7)]
    pub is_null: Option<bool>,
    #[prost(bytes = "bytes", optional, tag = 9)]
    pub properties: Option<Bytes>,
    #[prost(uint32, optional, tag = 10)]
    pub int: Option<u32>,
    #[prost(uint64, optional, tag = 11)]
    pub long: Option<u64>,
    #[prost(float, optional, tag = 12)]
    pub float: Option<f32>,
    #[prost(double, optional, tag = 13)]
    pub double: Option<f64>,
    #[prost(bool, optional, tag = 14)]
    pub boolean: Option<bool>,
    #[prost(bytes = "bytes", optional, tag = 15)]
    pub text: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = 16)]
    pub bytes: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = 17)]
    pub data_set: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = 18)]
    pub template: Option<Bytes>,
}

/// A template definition or instance: a structure whose members are metrics.
#[derive(Clone, PartialEq, Message)]
pub struct Template {
    #[prost(bytes = "bytes", repeated, tag = 2)]
    pub members: Vec<Bytes>,
    #[prost(bool, optional, tag = 5)]
    pub is_definition: Option<bool>,
}

/// A metric value that is a table, with named and typed columns.
#[derive(Clone, PartialEq, Message)]
pub struct DataSet {
    #[prost(bytes = "bytes", repeated, tag = 2)]
    pub columns: Vec<Bytes>,
    #[prost(uint32, repeated, tag = 3)]
    pub types: Vec<u32>,
    #[prost(bytes = "bytes", repeated, tag = 4)]
    pub rows: Vec<Bytes>,
}

/// A row of a `DataSet`, or a list of property sets.
#[derive(Clone, PartialEq, Message)]
pub struct List {
    #[prost(bytes = "bytes", repeated, tag = 1)]
    pub items: Vec<Bytes>,
}

/// A cell of a `DataSet`. Metrics and properties have the same value fields under other field numbers.
#[derive(Clone, PartialEq, Message)]
pub struct Scalar {
    #[prost(uint32, optional, tag = 1)]
    pub int: Option<u32>,
    #[prost(uint64, optional, tag = 2)]
    pub long: Option<u64>,
    #[prost(float, optional, tag = 3)]
    pub float: Option<f32>,
    #[prost(double, optional, tag = 4)]
    pub double: Option<f64>,
    #[prost(bool, optional, tag = 5)]
    pub boolean: Option<bool>,
    #[prost(bytes = "bytes", optional, tag = 6)]
    pub text: Option<Bytes>,
}

/// The properties of a metric.
#[derive(Clone, PartialEq, Message)]
pub struct PropertySet {
    #[prost(bytes = "bytes", repeated, tag = 1)]
    pub keys: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = 2)]
    pub values: Vec<Bytes>,
}

/// The value of a property.
#[derive(Clone, PartialEq, Message)]
pub struct Property {
    #[prost(uint32, optional, tag = 1)]
    pub data_type: Option<u32>,
    #[prost(bool, optional, tag = 2)]
    pub is_null: Option<bool>,
    #[prost(uint32, optional, tag = 3)]
    pub int: Option<u32>,
    #[prost(uint64, optional, tag = 4)]
    pub long: Option<u64>,
    #[prost(float, optional, tag = 5)]
    pub float: Option<f32>,
    #[prost(double, optional, tag = 6)]
    pub double: Option<f64>,
    #[prost(bool, optional, tag = 7)]
    pub boolean: Option<bool>,
    #[prost(bytes = "bytes", optional, tag = 8)]
    pub text: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = 9)]
    pub set: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = 10)]
    pub sets: Option<Bytes>,
}
