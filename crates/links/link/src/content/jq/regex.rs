//! The native functions behind `test`, `match`, `scan`, `splits` and `sub`. They give what jaq's give, but charge each match before they
//! look for the next, and bound the memory of the search itself.

use bytes::Bytes;
use jaq_core::box_iter::box_once;
use jaq_core::native::{Fun, v};
use jaq_core::{Cv, Error, Exn, Native, ValX};
use jaq_json::{Map, Val};
use jaq_std::ValT;
use regex_bites::bytes::{Captures, Regex, RegexBuilder};

use super::metering::{Meter, Metered};
use super::room;
use crate::content::footprint;

/// The most that one byte of a pattern takes while the pattern is parsed.
const PARSED: usize = 256;
/// The library's own limit for a compiled pattern, in bytes.
const LARGEST_PATTERN: usize = 10 << 20;

/// What a search returns.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Matches,
    /// The text around the matches.
    Gaps,
    Both,
}

pub(super) fn functions() -> [Fun<Metered>; 3] {
    let native = Native::<Metered>::new;
    [
        ("matches", v(2), native(|call| box_once(search(call, Wanted::Matches)))),
        ("split_matches", v(2), native(|call| box_once(search(call, Wanted::Both)))),
        ("split_", v(2), native(|call| box_once(search(call, Wanted::Gaps)))),
    ]
}

fn search<'e>((mut context, input): Cv<'_, Metered>, wanted: Wanted) -> ValX<'e, Val> {
    let (flags, pattern, meter) = (context.pop_var(), context.pop_var(), *context.data());
    let flags = as_text(&flags)?;
    let regex = compile(meter, as_text(&pattern)?, flags)?;
    let (is_global, skips_empty) = (flags.contains('g'), flags.contains('n'));
    let text = input.try_as_utf8_bytes()?;
    let mut found = Vec::new();
    let mut place = Place::default();
    let mut gap_start = 0;
    for captures in regex.captures_iter(text) {
        let Some(whole) = captures.get(0).filter(|whole| !(skips_empty && whole.is_empty())) else {
            continue;
        };
        if wanted != Wanted::Matches {
            let gap = input.as_sub_str(&text[gap_start..whole.start()]);
            room::member(meter, &gap)?;
            found.push(gap);
            gap_start = whole.end();
        }
        if wanted != Wanted::Gaps {
            place = place.moved_to(whole.start(), text);
            found.push(groups(meter, &regex, &captures, (&input, text), place)?);
        }
        if !is_global {
            break;
        }
    }
    if wanted != Wanted::Matches {
        found.push(input.as_sub_str(&text[gap_start..]));
    }
    Ok(Val::Arr(found.into()))
}

/// Describes each group that has matched. The first is the whole match, which begins at `start`.
fn groups<'e>(
    meter: &Meter<'_>,
    regex: &Regex,
    captures: &Captures<'_>,
    (input, text): (&Val, &[u8]),
    start: Place,
) -> ValX<'e, Val> {
    let key = |name: &'static str| Val::utf8_str(Bytes::from_static(name.as_bytes()));
    let mut all = Vec::new();
    for (group, name) in captures.iter().zip(regex.capture_names()) {
        let Some(group) = group else { continue };
        let mut fields = Map::from_iter([
            (key("offset"), start.moved_to(group.start(), text).characters.into()),
            (key("length"), characters(group.as_bytes()).into()),
            (key("string"), input.as_sub_str(group.as_bytes())),
        ]);
        fields.extend(name.map(|name| (key("name"), name.to_owned().into())));
        let described = Val::obj(fields);
        meter.hold(footprint::outermost(&described))?;
        all.push(described);
    }
    meter.hold(footprint::array(all.len()))?;
    Ok(Val::Arr(all.into()))
}

/// Compiles a pattern, which may come from a payload. A search keeps the places of all groups for each state of the pattern, which is about
/// the compiled size once more for each group.
fn compile<'e>(meter: &Meter<'_>, pattern: &str, flags: &str) -> Result<Regex, Exn<'e, Val>> {
    if let Some(flag) = flags.chars().find(|flag| !"gnimslxp".contains(*flag)) {
        return Err(Error::str(format!("invalid regex flag: {flag}")).into());
    }
    meter.ask_for(pattern.len().saturating_mul(PARSED))?;
    let copies = 4 + pattern.matches('(').count();
    // The other half of the room is for the matches.
    let limit = LARGEST_PATTERN.min(meter.room() / 2 / copies);
    let built = RegexBuilder::new(pattern)
        .case_insensitive(flags.contains('i'))
        .multi_line(flags.contains(['m', 'p']))
        .dot_matches_new_line(flags.contains(['s', 'p']))
        .swap_greed(flags.contains('l'))
        .ignore_whitespace(flags.contains('x'))
        .size_limit(limit)
        .build();
    built.or_else(|why| {
        // The library's error has no kinds.
        if why.to_string().contains("size limit") {
            meter.ask_for(usize::MAX)?;
        }
        Err(Error::str(format!("invalid regex: {why}")).into())
    })
}

fn as_text(value: &Val) -> Result<&str, Error<Val>> {
    str::from_utf8(value.try_as_utf8_bytes()?).map_err(Error::str)
}

/// A place in a text. jq counts characters, and the search bytes.
#[derive(Clone, Copy, Default)]
struct Place {
    bytes: usize,
    characters: usize,
}

impl Place {
    fn moved_to(self, later: usize, text: &[u8]) -> Self {
        Self { bytes: later, characters: self.characters + characters(&text[self.bytes..later]) }
    }
}

/// Bytes that are not UTF-8 count as the character that replaces them.
fn characters(text: &[u8]) -> usize {
    text.utf8_chunks()
        .map(|chunk| chunk.valid().chars().count() + usize::from(!chunk.invalid().is_empty()))
        .sum()
}
