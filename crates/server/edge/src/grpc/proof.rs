//! The handshake of a cluster port without TLS: both sides prove that they have the shared key, and neither sends it.
//!
//! ```text
//!   caller ── MARK, its challenge ───────────────────────────────────────────► node
//!          ◄─ MARK, its challenge, whether it admits the unproved, its proof ──
//!          ── its proof, then HTTP/2 ────────────────────────────────────────►
//! ```
//! A proof is an HMAC-SHA-256 of the prover's role and of both challenges. Each side draws a new challenge for each connection, so a recorded
//! proof is worthless, and the role keeps a node's proof from being handed back to it. What follows is neither encrypted nor signed: against
//! somebody who can stand between the two sides, only TLS helps.

use std::io;

use aws_lc_rs::hmac;
use quartet_replica::shared_key::SharedKey;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The first bytes of both sides. The first of them begins neither HTTP/2 nor TLS.
pub(super) const MARK: [u8; 8] = *b"quartet1";

/// The first byte of a TLS alert record, which a TLS server sends in response to other protocols (RFC 8446, 5.1).
const ALERT: u8 = 0x15;

/// A server of HTTP/2 begins with a SETTINGS frame, whose length of three bytes is small (RFC 9113, 3.4).
const SETTINGS: u8 = 0;

type Challenge = [u8; 32];
type Proof = [u8; 32];

/// What a caller finds at a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// The node has proved one of the caller's keys, and the caller has proved it too.
    SameKey {
        admits_unproved: bool,
    },
    /// The node has proved none of the caller's keys.
    OtherKey {
        admits_unproved: bool,
    },
    /// HTTP/2 at once, as from a release before 0.9.0.
    NoProof,
    /// The connection has ended before the first byte. That may be such a release too, or a node that is stopping.
    Nothing,
    Tls,
    /// Another program.
    Foreign,
}

/// What both proofs of one connection cover.
struct Exchange {
    of_caller: Challenge,
    of_node: Challenge,
    admits_unproved: bool,
}

#[derive(Clone, Copy)]
enum Role {
    Caller = 1,
    Node = 2,
}

impl Exchange {
    fn signed_bytes(&self, role: Role) -> Vec<u8> {
        let Self { of_caller, of_node, admits_unproved } = self;
        [&MARK[..], &[role as u8, u8::from(*admits_unproved)], of_caller, of_node].concat()
    }

    fn prove(&self, role: Role, key: &SharedKey) -> hmac::Tag {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.secret()), &self.signed_bytes(role))
    }

    fn is_proved(&self, role: Role, key: &SharedKey, proof: &Proof) -> bool {
        hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key.secret()), &self.signed_bytes(role), proof)
            .is_ok()
    }
}

/// The caller's side. It proves nothing to a node that has not proved one of `keys` first.
pub(super) async fn call(
    socket: &mut (impl AsyncRead + AsyncWrite + Unpin),
    keys: &[SharedKey],
) -> io::Result<Found> {
    let of_caller = quartet_replica::shared_key::challenge();
    socket.write_all(&[&MARK[..], &of_caller].concat()).await?;
    match socket.read_u8().await {
        Ok(first) if first == MARK[0] => {}
        Ok(SETTINGS) => return Ok(Found::NoProof),
        Err(_) => return Ok(Found::Nothing),
        Ok(ALERT) => return Ok(Found::Tls),
        Ok(_) => return Ok(Found::Foreign),
    }
    if read::<{ MARK.len() - 1 }>(socket).await? != MARK[1..] {
        return Ok(Found::Foreign);
    }
    let of_node = read(socket).await?;
    let admits_unproved = socket.read_u8().await? == 1;
    let proof = read(socket).await?;
    let exchange = Exchange { of_caller, of_node, admits_unproved };
    let Some(key) = keys.iter().find(|key| exchange.is_proved(Role::Node, key, &proof)) else {
        return Ok(Found::OtherKey { admits_unproved });
    };
    socket.write_all(exchange.prove(Role::Caller, key).as_ref()).await?;
    Ok(Found::SameKey { admits_unproved })
}

/// The node's side. Returns whether the caller has proved `key`.
pub(super) async fn answer(
    socket: &mut (impl AsyncRead + AsyncWrite + Unpin),
    key: &SharedKey,
    admits_unproved: bool,
) -> io::Result<bool> {
    if read(socket).await? != MARK {
        return Ok(false);
    }
    let of_caller = read(socket).await?;
    let exchange = Exchange { of_caller, of_node: quartet_replica::shared_key::challenge(), admits_unproved };
    let proof = exchange.prove(Role::Node, key);
    let reply = [&MARK[..], &exchange.of_node, &[u8::from(admits_unproved)], proof.as_ref()].concat();
    socket.write_all(&reply).await?;
    Ok(exchange.is_proved(Role::Caller, key, &read(socket).await?))
}

async fn read<const BYTES: usize>(socket: &mut (impl AsyncRead + Unpin)) -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    socket.read_exact(&mut bytes).await?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use tokio::io::duplex;

    use super::*;

    const HELLO: usize = 40;
    const REPLY: usize = 73;

    /// Runs a handshake, and returns the bytes of the caller and of the node.
    async fn record(key: &SharedKey) -> (Vec<u8>, Vec<u8>) {
        let ((mut caller, mut near), (mut far, mut node)) = (duplex(256), duplex(256));
        let wire = async {
            let hello = read::<HELLO>(&mut near).await.expect("a challenge");
            far.write_all(&hello).await.expect("passed on");
            let reply = read::<REPLY>(&mut far).await.expect("a reply");
            near.write_all(&reply).await.expect("passed on");
            let proof = read::<32>(&mut near).await.expect("a proof");
            far.write_all(&proof).await.expect("passed on");
            ([&hello[..], &proof].concat(), reply.to_vec())
        };
        let keys = [SharedKey::random(), key.clone()];
        let (found, is_proved, bytes) =
            tokio::join!(call(&mut caller, &keys), answer(&mut node, key, false), wire);
        assert_eq!(found.expect("an answer"), Found::SameKey { admits_unproved: false });
        assert!(is_proved.expect("a proof"));
        bytes
    }

    #[tokio::test]
    async fn the_key_does_not_cross_the_wire_and_a_recording_proves_nothing() {
        let key = SharedKey::random();
        let (of_caller, of_node) = record(&key).await;
        for bytes in [&of_caller, &of_node] {
            assert!(!bytes.windows(8).any(|part| key.secret().windows(8).any(|secret| secret == part)));
        }

        let (mut replaying, mut node) = duplex(256);
        replaying.write_all(&of_caller).await.expect("sent");
        assert!(!answer(&mut node, &key, false).await.expect("whole"));

        let (mut caller, mut replaying) = duplex(256);
        replaying.write_all(&of_node).await.expect("sent");
        let found = call(&mut caller, &[key]).await.expect("whole");
        assert_eq!(found, Found::OtherKey { admits_unproved: false });
        drop(caller);
        assert_eq!(replaying.read_to_end(&mut Vec::new()).await.expect("closed"), HELLO, "it gets no proof");
    }

    #[tokio::test]
    async fn a_node_does_not_take_its_own_proof() {
        let (mut caller, mut node) = duplex(256);
        let reflect = async {
            caller.write_all(&[&MARK[..], &[7; 32]].concat()).await.expect("sent");
            let reply = read::<REPLY>(&mut caller).await.expect("a reply");
            caller.write_all(&reply[REPLY - 32..]).await.expect("sent");
        };
        let key = SharedKey::random();
        assert!(!tokio::join!(answer(&mut node, &key, false), reflect).0.expect("whole"));
    }
}
