//! Fields that have another form in JSON than in protobuf, for `#[serde(with = …)]`.

use std::borrow::Cow;
use std::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

/// The name that JSON has for a value of an enumeration.
pub fn name_of(value: impl Serialize) -> String {
    json!(value).as_str().unwrap_or_default().to_owned()
}

/// For counts that are left out unless there is something to count.
pub(crate) fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// A number needs no quotes.
pub(crate) fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<Value>::deserialize(from)?.map(|value| match value {
        Value::String(text) => text,
        other => other.to_string(),
    }))
}

/// The number of an enumeration `E`, as its name. A number of a newer release is `E`'s first value.
pub(crate) struct Named<E>(PhantomData<E>);

impl<E: TryFrom<i32> + Into<i32> + Default + Serialize + DeserializeOwned> Named<E> {
    pub(crate) fn serialize<S: Serializer>(number: &i32, to: S) -> Result<S::Ok, S::Error> {
        E::try_from(*number).unwrap_or_default().serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<i32, D::Error> {
        E::deserialize(from).map(Into::into)
    }
}

/// A string that holds JSON which `T` describes, as that JSON.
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
