//! Fields that have another form in JSON than in protobuf, for `#[serde(with = …)]`.

use std::borrow::Cow;
use std::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

/// Returns the name of an enum value as it is serialized in JSON.
pub fn name_of(value: impl Serialize) -> String {
    json!(value).as_str().unwrap_or_default().to_owned()
}

/// A `skip_serializing_if` predicate that omits a count of zero.
pub(crate) fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// Deserializes any JSON value as an optional string, so that users can write a number without quotes.
pub(crate) fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<Value>::deserialize(from)?.map(|value| match value {
        Value::String(text) => text,
        other => other.to_string(),
    }))
}

/// Serializes the protobuf number of an enum `E` as the variant's name. An unknown number, from a newer release, becomes the first variant.
pub(crate) struct Named<E>(PhantomData<E>);

impl<E: TryFrom<i32> + Into<i32> + Default + Serialize + DeserializeOwned> Named<E> {
    pub(crate) fn serialize<S: Serializer>(number: &i32, to: S) -> Result<S::Ok, S::Error> {
        E::try_from(*number).unwrap_or_default().serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<i32, D::Error> {
        E::deserialize(from).map(Into::into)
    }
}

/// Serializes a string that contains JSON as that JSON value, not as a quoted string. `T` provides the schema.
pub(crate) struct Embedded<T>(PhantomData<T>);

impl<T> Embedded<T> {
    pub(crate) fn serialize<S: Serializer>(text: &str, to: S) -> Result<S::Ok, S::Error> {
        text.parse::<Value>().unwrap_or_default().serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
        Box::<serde_json::value::RawValue>::deserialize(from).map(|json| json.get().to_owned())
    }
}

macro_rules! described_by_parameter {
    ($($form:ident)*) => {
        $(impl<T: JsonSchema> JsonSchema for $form<T> {
            fn inline_schema() -> bool {
                T::inline_schema()
            }

            fn schema_name() -> Cow<'static, str> {
                T::schema_name()
            }

            fn schema_id() -> Cow<'static, str> {
                T::schema_id()
            }

            fn json_schema(generator: &mut SchemaGenerator) -> Schema {
                T::json_schema(generator)
            }
        })*
    };
}

described_by_parameter!(Named Embedded);
