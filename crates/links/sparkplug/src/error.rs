//! The errors of decoding. Dead letters and the column `problem` store their texts.

use std::sync::Arc;

use crate::data_type::DataType;

/// Why a payload, or one value in it, cannot be read.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("a payload of Sparkplug has at most {max} bytes")]
    TooLarge { max: usize },
    #[error("the payload is no Sparkplug B: {error}")]
    Protobuf { error: prost::DecodeError },
    #[error("the compressed payload is neither GZIP nor DEFLATE: {error}")]
    Compression { error: String },
    #[error("the metrics would take more than {max} bytes")]
    OverBudget { max: usize },
    #[error("templates or properties have more than {max} levels")]
    TooDeep { max: usize },
    #[error("the metric {name:?}: no known birth gives its type")]
    NoBirth { name: Arc<str> },
    #[error("it has no type of Sparkplug, and its birth gives none")]
    NoType,
    #[error("its value is no {data_type:?}")]
    WrongValue { data_type: DataType },
    #[error("a row of its data set has more cells than there are types")]
    TooManyCells,
    #[error("no known birth gives the alias {alias} to one metric")]
    UnknownAlias { alias: u64 },
    #[error("Sparkplug has no type {number}")]
    UnknownType { number: u32 },
}
