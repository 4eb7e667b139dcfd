//! The options of a link, each declared once (`table.rs`). The definition's type, the check of which kind of link has which option, the
//! flags of the command line, the API's schema and the console's form are all made from that table.

#![no_std]

extern crate alloc;

mod table;

use alloc::string::String;
use alloc::vec::Vec;

const POSTGRESQL: &str = "postgresql";
const KAFKA: &str = "kafka";
const HTTP: &str = "http";
const MQTT: &str = "mqtt";
const LOCAL: &str = "local";
/// A link from Kafka.
const FROM: &str = "from";

const MAIN: &str = "";
const CONTENT: &str = "Filter and transform";
const DELIVERY: &str = "Delivery";
const TLS: &str = "TLS and names of secrets";

/// The titles of the sections of the console's form. The one without a title is always shown.
pub const SECTIONS: [&str; 4] = [MAIN, CONTENT, DELIVERY, TLS];

/// How the value of an option is entered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// On or off.
    Switch,
    /// One line of text.
    Text,
    /// A text that may begin with a minus.
    Signed,
    /// An expression of jq.
    Code,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// Several texts.
    List,
    /// A whole number up to this one.
    Number(u32),
    /// A span of time that the command line stores in milliseconds.
    Milliseconds,
    /// A span of time that the command line stores in whole seconds.
    Seconds,
}

/// One option of a link.
#[derive(Clone, Copy, Debug)]
pub struct LinkOption {
    /// Its key in a definition's JSON.
    pub key: &'static str,
    /// What it does.
    pub help: &'static str,
    /// How its value is entered.
    pub input: Input,
    /// The kinds of links that have it.
    pub kinds: &'static [&'static str],
    /// The first cluster version whose nodes all can read it.
    pub since: u16,
    /// Its flag, without the dashes. `None` if only the cluster sets it.
    pub flag: Option<&'static str>,
    /// What stands for its value in the help.
    pub value_name: &'static str,
    /// The heading under which the help lists it.
    pub heading: Option<&'static str>,
    /// One of [`SECTIONS`].
    pub section: &'static str,
    /// Its label in the console.
    pub label: &'static str,
    /// What the console shows in its empty field.
    pub example: Option<&'static str>,
}

const fn internal() -> LinkOption {
    LinkOption {
        key: "",
        help: "",
        input: Input::Text,
        kinds: &[POSTGRESQL, KAFKA, HTTP, MQTT, LOCAL, FROM],
        since: 0,
        flag: None,
        value_name: "",
        heading: None,
        section: MAIN,
        label: "",
        example: None,
    }
}

const fn flag(name: &'static str, value_name: &'static str) -> LinkOption {
    LinkOption { flag: Some(name), value_name, ..internal() }
}

const fn switch(name: &'static str) -> LinkOption {
    flag(name, "")
}

impl LinkOption {
    const fn under(self, heading: &'static str) -> Self {
        Self { heading: Some(heading), ..self }
    }

    const fn of(self, kinds: &'static [&'static str]) -> Self {
        Self { kinds, ..self }
    }

    const fn since(self, since: u16) -> Self {
        Self { since, ..self }
    }

    const fn with(self, input: Input) -> Self {
        Self { input, ..self }
    }

    const fn shown(self, section: &'static str, label: &'static str) -> Self {
        Self { section, label, ..self }
    }

    const fn example(self, example: &'static str) -> Self {
        Self { example: Some(example), ..self }
    }

    /// Adds what follows from the field. `keys` has its name, and then its key if that differs.
    const fn of_field<T: Value>(self, keys: &[&'static str], help: &'static str) -> Self {
        let input = if matches!(self.input, Input::Text) { T::INPUT } else { self.input };
        Self { key: keys[keys.len() - 1], help: help.trim_ascii(), input, ..self }
    }
}

/// The type of a field.
trait Value {
    const INPUT: Input;
}

macro_rules! values {
    ($($type:ty = $input:expr,)*) => { $(impl Value for $type { const INPUT: Input = $input; })* };
}

values! {
    bool = Input::Switch,
    String = Input::Text,
    Option<String> = Input::Text,
    Vec<String> = Input::List,
    Option<u8> = Input::Number(u8::MAX as u32),
    Option<u16> = Input::Number(u16::MAX as u32),
    Option<u32> = Input::Number(u32::MAX),
}

macro_rules! list {
    ($($(#[doc = $help:literal])+ $field:ident $(as $key:literal)?: $type:ty = $about:expr;)*) => {
        /// All options, in the order of the help.
        pub const OPTIONS: &[LinkOption] = &[$($about.of_field::<$type>(&[stringify!($field) $(, $key)?], concat!($($help),+)),)*];
    };
}

with_link_options!(list);
