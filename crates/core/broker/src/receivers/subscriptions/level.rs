//! The name of one topic level in the trie.

use alloc::boxed::Box;

/// The longest name that is stored inline, in bytes. With the enum's tag and the length, it fills 16 bytes.
const INLINE: usize = 14;

/// The name of a topic level. Most names are short and are stored inline, without an allocation.
#[derive(Clone, Debug)]
pub(super) enum Level {
    Short(u8, [u8; INLINE]),
    /// Boxed twice to keep the enum at 16 bytes: a pointer to a slice alone takes 16 bytes.
    Long(Box<Box<[u8]>>),
}

impl Level {
    pub(super) fn new(name: &[u8]) -> Self {
        let mut bytes = [0; INLINE];
        let (Ok(length), Some(used)) = (u8::try_from(name.len()), bytes.get_mut(..name.len())) else {
            return Self::Long(Box::new(name.into()));
        };
        used.copy_from_slice(name);
        Self::Short(length, bytes)
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Short(length, bytes) => &bytes[..usize::from(*length)],
            Self::Long(bytes) => bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_name_of_any_length_round_trips() {
        for length in [0, 1, INLINE, INLINE + 1, 256, 257] {
            let name = "x".repeat(length);
            assert_eq!(Level::new(name.as_bytes()).as_bytes(), name.as_bytes());
        }
    }
}
