//! Characters that word processors insert instead of the typed ones, and invisible characters.

use core::fmt;

/// A character that is invisible, or that a word processor has inserted in place of the typed one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lookalike {
    character: char,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Space,
    Nothing,
    Quote,
}

impl Lookalike {
    /// Returns `Some` if the character is invisible, or a typographic space or quote. The typographic apostrophe is exempt, because real
    /// names contain it.
    #[must_use]
    pub fn of(character: char) -> Option<Self> {
        let kind = match character {
            '\u{a0}' | '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' | '\u{3000}' => {
                Kind::Space
            }
            // Soft hyphen, zero width space, marks of writing direction, word joiner, byte order mark.
            '\u{ad}'
            | '\u{200b}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'
            | '\u{2066}'..='\u{2069}'
            | '\u{feff}' => Kind::Nothing,
            '“' | '”' | '„' | '‟' | '«' | '»' | '‘' | '‚' | '‛' | '‹' | '›' => {
                Kind::Quote
            }
            _ => return None,
        };
        Some(Self { character, kind })
    }

    /// Whether the character looks like a quotation mark.
    #[must_use]
    pub fn is_quote(self) -> bool {
        self.kind == Kind::Quote
    }
}

impl fmt::Display for Lookalike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let code = u32::from(self.character);
        match (self.kind, self.character) {
            (Kind::Space, '\u{a0}' | '\u{202f}') => {
                write!(f, "a no-break space (U+{code:04X}); type a plain space")
            }
            (Kind::Space, _) => write!(f, "a typographic space (U+{code:04X}); type a plain space"),
            (Kind::Nothing, _) => write!(f, "an invisible character (U+{code:04X}); remove it"),
            (Kind::Quote, _) => {
                write!(f, "a typographic quotation mark ({}); type a plain one", self.character)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn invisible_and_typographic_characters_are_flagged_but_ordinary_text_is_not() {
        assert!(
            "press-7 Ölmühle/état 温度 ’s-Hertogenbosch\t\"'".chars().all(|c| Lookalike::of(c).is_none())
        );
        let said = |character| Lookalike::of(character).expect("a lookalike").to_string();
        assert_eq!(said('\u{a0}'), "a no-break space (U+00A0); type a plain space");
        assert_eq!(said('\u{200b}'), "an invisible character (U+200B); remove it");
        assert_eq!(said('“'), "a typographic quotation mark (“); type a plain one");
    }
}
