//! Parses the subset of the HOCON configuration format that EMQX writes into a backup. The subset has no includes, substitutions, dotted
//! keys or repeated keys, but has EMQX's own `"""~ … ~"""` strings.

use super::scanner::Scanner;

const TRIPLE: &str = "\"\"\"";

#[derive(Default)]
pub(super) enum Value {
    #[default]
    Absent,
    /// A string, number or boolean.
    Text(String),
    List(Vec<Value>),
    Object(Vec<(String, Value)>),
}

impl Value {
    pub(super) fn get(&self, key: &str) -> &Self {
        self.entries().find(|(name, _)| *name == key).map_or(&Self::Absent, |(_, value)| value)
    }

    pub(super) fn text(&self, key: &str) -> Option<&str> {
        if let Self::Text(text) = self.get(key) { Some(text) } else { None }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (&str, &Self)> {
        let entries = if let Self::Object(entries) = self { entries.as_slice() } else { &[] };
        entries.iter().map(|(name, value)| (name.as_str(), value))
    }

    /// Returns the items of a list. As in EMQX, a single non-empty object counts as a list of one item.
    pub(super) fn items(&self) -> Option<&[Self]> {
        match self {
            Self::List(items) => Some(items),
            Self::Object(entries) if !entries.is_empty() => Some(std::slice::from_ref(self)),
            _ => None,
        }
    }

    /// Whether the value is an object that is not turned off.
    pub(super) fn is_enabled(&self) -> bool {
        matches!(self, Self::Object(_)) && self.text("enable").or(self.text("enabled")) != Some("false")
    }
}

pub(super) fn parse(text: &str) -> Result<Value, String> {
    let mut scanner = Scanner::new(text, &["#", "//"]);
    let root = object(&mut scanner, 0)?;
    if scanner.peek().is_none() { Ok(root) } else { Err(scanner.fault("`}` closes nothing")) }
}

fn object(scanner: &mut Scanner<'_>, depth: usize) -> Result<Value, String> {
    let mut entries = Vec::new();
    while scanner.peek().is_some_and(|next| next != '}') {
        let key = string(scanner)?;
        if scanner.peek() != Some('{') && !scanner.accept(":") {
            scanner.require("=")?;
        }
        entries.push((key, value(scanner, depth + 1)?));
        scanner.accept(",");
    }
    Ok(Value::Object(entries))
}

fn value(scanner: &mut Scanner<'_>, depth: usize) -> Result<Value, String> {
    scanner.count(depth)?;
    if scanner.accept("{") {
        let object = object(scanner, depth)?;
        return scanner.require("}").map(|()| object);
    }
    if !scanner.accept("[") {
        return string(scanner).map(Value::Text);
    }
    let mut items = Vec::new();
    while !scanner.accept("]") {
        items.push(value(scanner, depth + 1)?);
        scanner.accept(",");
    }
    Ok(Value::List(items))
}

fn string(scanner: &mut Scanner<'_>) -> Result<String, String> {
    if scanner.accept(TRIPLE) {
        let length =
            scanner.rest.find(TRIPLE).ok_or_else(|| scanner.fault("a quotation mark is not closed"))?;
        let text = scanner.take(length);
        scanner.take(TRIPLE.len());
        // The indentation of a multi-line string is not stripped. The import only uses such strings for access rules, where indentation has
        // no meaning.
        return Ok(text
            .strip_prefix("~\n")
            .map_or(text, |lines| lines.strip_suffix('~').unwrap_or(lines))
            .to_owned());
    }
    if scanner.accept("\"") {
        return scanner.quoted('"');
    }
    match scanner.take_while(|c| !c.is_whitespace() && !"$\"{}[]:=,#".contains(c)) {
        "" => Err(scanner.fault("a key or a value is missing")),
        word => Ok(word.to_owned()),
    }
}
