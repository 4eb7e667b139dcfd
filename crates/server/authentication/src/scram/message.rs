//! Parses the messages of a SCRAM client (RFC 5802 section 7).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The first message: `n,,n=user,r=nonce`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClientFirst<'a> {
    /// The GS2 header, `n,,` or `y,,`. Both mean that no channel binding is used.
    pub(super) header: &'a str,
    /// The message after the header.
    pub(super) bare: &'a str,
    pub(super) user: String,
    pub(super) nonce: &'a str,
}

impl<'a> ClientFirst<'a> {
    /// Returns `None` for invalid messages, and for unsupported features: channel binding, another authorization identity, extensions.
    pub(super) fn read(text: &'a str) -> Option<Self> {
        let header = ["n,,", "y,,"].into_iter().find(|header| text.starts_with(header))?;
        let bare = text.get(header.len()..)?;
        let mut parts = bare.split(',');
        let user = name(parts.next()?.strip_prefix("n=")?)?;
        let nonce = parts.next()?.strip_prefix("r=").filter(|nonce| !nonce.is_empty())?;
        (!user.is_empty()).then_some(Self { header, bare, user, nonce })
    }
}

/// The final message: `c=biws,r=nonce,p=proof`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClientFinal<'a> {
    /// The GS2 header of the client's first message, repeated in `c=` and decoded from Base64.
    pub(super) header: Vec<u8>,
    pub(super) nonce: &'a str,
    pub(super) proof: Vec<u8>,
    /// The message before the proof.
    pub(super) without_proof: &'a str,
}

impl<'a> ClientFinal<'a> {
    pub(super) fn read(text: &'a str) -> Option<Self> {
        let (without_proof, proof) = text.rsplit_once(",p=")?;
        let mut parts = without_proof.split(',');
        let header = STANDARD.decode(parts.next()?.strip_prefix("c=")?).ok()?;
        let nonce = parts.next()?.strip_prefix("r=")?;
        Some(Self { header, nonce, proof: STANDARD.decode(proof).ok()?, without_proof })
    }
}

/// Decodes a name, in which `,` and `=` are written `=2C` and `=3D`.
fn name(text: &str) -> Option<String> {
    let mut name = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, behind)) = rest.split_once('=') {
        name.push_str(before);
        name.push(match behind.get(..2)? {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        rest = behind.get(2..)?;
    }
    name.push_str(rest);
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_first_message_is_parsed_unless_malformed_or_unsupported() {
        let read = |text| ClientFirst::read(text).map(|first| (first.header, first.user, first.nonce));
        assert_eq!(read("n,,n=ann,r=x"), Some(("n,,", "ann".to_owned(), "x")));
        assert_eq!(read("y,,n=a=2Cb=3Dc,r=x,e=1"), Some(("y,,", "a,b=c".to_owned(), "x")));
        for text in [
            "",
            "n,,",
            "n,,n=ann",
            "n,,n=ann,r=",
            "n,,n=,r=x",
            "n,,n=a=2,r=x",
            "n,,n=a=41,r=x",
            "n,,m=x,n=ann,r=x",
            "n,a=bob,n=ann,r=x",
            "p=tls-unique,,n=ann,r=x",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn client_final_message_requires_a_valid_header_nonce_and_proof() {
        let last = ClientFinal::read("c=biws,r=x,p=AAA=").expect("whole");
        assert_eq!(
            (last.header.as_slice(), last.nonce, last.proof.as_slice()),
            (&b"n,,"[..], "x", &[0, 0][..])
        );
        assert_eq!(last.without_proof, "c=biws,r=x");
        for text in ["", "c=biws,r=x", "r=x,p=AAA=", "c=biws,p=AAA=", "c=!,r=x,p=AAA=", "c=biws,r=x,p=!"] {
            assert_eq!(ClientFinal::read(text), None, "{text}");
        }
    }
}
