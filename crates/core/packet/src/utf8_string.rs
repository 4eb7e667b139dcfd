//! The UTF-8 encoded string of MQTT 5.0 section 1.5.4: valid UTF-8 without U+0000, at most 65 535 bytes.
//!
//! The text is stored as `Bytes`, usually a slice of the read buffer, so cloning is cheap. Such a slice keeps the whole read buffer in
//! memory until [`Utf8String::detach`] copies it. The decoder accepts [disallowed code points](Utf8String::disallowed), because data stored
//! by an older release may have them, and so that the caller can reject them with a specific reason.

use alloc::string::String;
use core::borrow::Borrow;
use core::{fmt, ops, str};

use bytes::Bytes;

/// A valid MQTT string. It is compared, ordered and hashed by its bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Utf8String(Bytes);

/// Why bytes are not a valid MQTT string. Positions are in bytes from its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StringProblem {
    /// Over 65 535 bytes: the length does not fit the two byte prefix.
    #[error("a string of {0} bytes is over the limit of 65535")]
    TooLong(usize),
    /// Invalid UTF-8: truncated, overlong, a surrogate or beyond U+10FFFF `[MQTT-1.5.4-1]`.
    #[error("ill-formed utf-8 at byte {0}")]
    NotUtf8(usize),
    /// Contains U+0000 `[MQTT-1.5.4-2]`.
    #[error("u+0000 at byte {0}")]
    Nul(usize),
}

impl Utf8String {
    /// The maximum length in bytes: the most that the two byte prefix can express.
    pub const MAX_LENGTH: usize = 65_535;

    /// Checks the bytes and takes them as a string without copying.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, StringProblem> {
        check(&bytes)?;
        Ok(Self(bytes))
    }

    /// Wraps bytes without validating them. For callers such as `Topic` that have already made a stricter check.
    pub(crate) fn from_checked(bytes: Bytes) -> Self {
        debug_assert!(check(&bytes).is_ok());
        Self(bytes)
    }

    /// Returns the text as `&str`. This validates the UTF-8 again, because the crate has no `unsafe`: on hot paths prefer
    /// [`as_bytes`](Self::as_bytes), or keep the `&str`.
    pub fn as_str(&self) -> &str {
        str::from_utf8(&self.0).expect("the string was checked when it was created")
    }

    /// The bytes of the text.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The shared buffer that holds the text.
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// Length in bytes.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the string is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The first code point that section 1.5.4 disallows: a control character (U+0001 to U+001F, U+007F to U+009F) or a non-character (for
    /// example U+FDD0 or U+FFFE). A receiver may close its connection at one, and common clients do (section 5.4.9).
    pub fn disallowed(&self) -> Option<char> {
        disallowed(&self.0)
    }

    /// A copy in a buffer of its own, for callers that keep the string longer than the packet.
    pub fn detach(&self) -> Self {
        // Together with the 8-byte reference count, 24 and 40 bytes exactly fill allocator blocks of 32 and 48 bytes.
        Self(match self.0.len() {
            1..=24 => copy_beside_count::<24>(&self.0),
            25..=40 => copy_beside_count::<40>(&self.0),
            _ => Bytes::copy_from_slice(&self.0),
        })
    }
}

/// Copies at most `N` bytes into a single allocation that also holds the reference count. An ordinary `Bytes` needs a second allocation at
/// its first clone.
fn copy_beside_count<const N: usize>(bytes: &[u8]) -> Bytes {
    let mut array = [0; N];
    array.split_at_mut(bytes.len()).0.copy_from_slice(bytes);
    let mut copy = Bytes::from_owner(array);
    copy.truncate(bytes.len());
    copy
}

/// Returns the first control character or non-character, like [`Utf8String::disallowed`]. Also returns `None` if the bytes are not UTF-8.
#[inline]
pub(crate) fn disallowed(bytes: &[u8]) -> Option<char> {
    // Fast path for printable ASCII. `fold` has no early exit, so the compiler can vectorize the loop.
    if !bytes.iter().fold(false, |found, &byte| found | !(0x20..0x7F).contains(&byte)) {
        return None;
    }
    str::from_utf8(bytes).ok()?.chars().find(|&character| is_disallowed(character))
}

fn is_disallowed(character: char) -> bool {
    let is_last_of_plane = u32::from(character) & 0xFFFE == 0xFFFE;
    character.is_control() || is_last_of_plane || ('\u{FDD0}'..='\u{FDEF}').contains(&character)
}

/// Checks that the bytes are a valid MQTT string: at most 65 535 bytes of UTF-8, without U+0000.
pub(crate) fn check(bytes: &[u8]) -> Result<(), StringProblem> {
    // Most strings are short and ASCII. One pass without branches is faster for them than the two below.
    if bytes.len() <= Utf8String::MAX_LENGTH
        && bytes.iter().fold(true, |all, byte| all & (1..0x80).contains(byte))
    {
        return Ok(());
    }
    check_length_and_encoding(bytes)?;
    if bytes.contains(&0) {
        return Err(nul(bytes));
    }
    Ok(())
}

/// Checks only the length limit and the UTF-8 encoding. `Topic` uses this, and looks for U+0000 together with wildcards.
pub(crate) fn check_length_and_encoding(bytes: &[u8]) -> Result<(), StringProblem> {
    if bytes.len() > Utf8String::MAX_LENGTH {
        return Err(StringProblem::TooLong(bytes.len()));
    }
    match str::from_utf8(bytes) {
        Ok(_) => Ok(()),
        Err(error) => Err(StringProblem::NotUtf8(error.valid_up_to())),
    }
}

/// Returns the error for a string that contains U+0000, with the position of the first one.
pub(crate) fn nul(bytes: &[u8]) -> StringProblem {
    StringProblem::Nul(bytes.iter().position(|&b| b == 0).unwrap_or_default())
}

impl ops::Deref for Utf8String {
    type Target = str;

    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl Borrow<[u8]> for Utf8String {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl AsRef<str> for Utf8String {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl PartialEq<str> for Utf8String {
    fn eq(&self, other: &str) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl PartialEq<&str> for Utf8String {
    fn eq(&self, other: &&str) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl TryFrom<&str> for Utf8String {
    type Error = StringProblem;

    fn try_from(text: &str) -> Result<Self, StringProblem> {
        Self::from_bytes(Bytes::copy_from_slice(text.as_bytes()))
    }
}

impl TryFrom<String> for Utf8String {
    type Error = StringProblem;

    fn try_from(text: String) -> Result<Self, StringProblem> {
        Self::from_bytes(Bytes::from(text))
    }
}

impl fmt::Display for Utf8String {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for Utf8String {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_and_non_characters_are_disallowed() {
        let disallowed = |text: &str| Utf8String::try_from(text).expect("a string").disallowed();
        let edges = [
            ('\u{1}', '\u{1F}', ' '),
            ('\u{7F}', '\u{9F}', '\u{A0}'),
            ('\u{FDD0}', '\u{FDEF}', '\u{FDF0}'),
            ('\u{FFFE}', '\u{FFFF}', '\u{10000}'),
            ('\u{1FFFE}', '\u{1FFFF}', '\u{20000}'),
            ('\u{10FFFE}', '\u{10FFFF}', '\u{FEFF}'),
        ];
        for (first, last, good) in edges {
            for bad in [first, last] {
                assert_eq!(disallowed(&alloc::format!("é/{bad}")), Some(bad), "{bad:?}");
            }
            assert_eq!(disallowed(&alloc::format!("~/{good}")), None, "{good:?}");
        }
        assert_eq!(disallowed("fan/\u{85}/\r"), Some('\u{85}'), "the first");
        assert_eq!(disallowed("Straße/温度/𝄞"), None);
    }

    #[test]
    fn detached_copy_equals_the_original_string_at_every_length() {
        for length in 0..50 {
            let text = Utf8String::try_from("x".repeat(length).as_str()).expect("a string");
            assert_eq!(text.detach(), text);
        }
    }
}
