//! The handshake of a cluster port without certificates: both sides prove that they have the shared key, and neither sends it.
//!
//! ```text
//!   caller ── MARK ──────────────────────────────────────────────────► node
//!          ◄─ MARK, whether it admits the unproved, its public key ───
//!          ◄─ TLS 1.3, in which both sign with that key; then HTTP/2 ─►
//! ```
//! The greeting lets a caller choose among its keys, and tell a node with another key from one of an earlier release. It proves nothing.
//! A proof alone would not be enough either: another account can listen at the address of a stopped node, pass a caller's proof on to a
//! running one, and then use that connection. So the proof is that of TLS, which also covers all that follows.

use std::io;

use quartet_replica::shared_key::SharedKey;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_rustls::{client, server};

use super::key_pair::{KeyPair, PublicKey};

/// The first bytes of both sides. The first of them begins neither HTTP/2 nor TLS.
pub(super) const MARK: [u8; 8] = *b"quartet1";

/// The first byte of a TLS alert record, which a TLS server sends in response to other protocols (RFC 8446, 5.1).
const ALERT: u8 = 0x15;

/// A server of HTTP/2 begins with a SETTINGS frame, whose length of three bytes is small (RFC 9113, 3.4).
const SETTINGS: u8 = 0;

/// What a caller finds at a port.
pub(super) enum Found<S> {
    /// The node has proved one of the caller's keys, and the caller has proved it too.
    SameKey {
        stream: Box<client::TlsStream<S>>,
        admits_unproved: bool,
    },
    /// The node has none of the caller's keys.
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

/// The caller's side. It proves nothing to a node that has not proved one of `keys` first.
pub(super) async fn call<S: AsyncRead + AsyncWrite + Unpin>(
    mut socket: S,
    keys: &[SharedKey],
) -> io::Result<Found<S>> {
    socket.write_all(&MARK).await?;
    match socket.read_u8().await {
        Ok(first) if first == MARK[0] => {}
        Ok(SETTINGS) => return Ok(Found::NoProof),
        Err(_) => return Ok(Found::Nothing),
        Ok(ALERT) => return Ok(Found::Tls),
        Ok(_) => return Ok(Found::Foreign),
    }
    if read::<{ MARK.len() - 1 }>(&mut socket).await? != MARK[1..] {
        return Ok(Found::Foreign);
    }
    let admits_unproved = socket.read_u8().await? == 1;
    let of_node: PublicKey = read(&mut socket).await?;
    for key in keys {
        let pair = KeyPair::of(key)?;
        if pair.public() == of_node {
            return Ok(Found::SameKey { stream: Box::new(pair.connect(socket).await?), admits_unproved });
        }
    }
    Ok(Found::OtherKey { admits_unproved })
}

/// The node's side. It fails unless the caller proves `key`.
pub(super) async fn answer<S: AsyncRead + AsyncWrite + Unpin>(
    mut socket: S,
    key: &SharedKey,
    admits_unproved: bool,
) -> io::Result<server::TlsStream<S>> {
    if read(&mut socket).await? != MARK {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let pair = KeyPair::of(key)?;
    socket.write_all(&[&MARK[..], &[u8::from(admits_unproved)], &pair.public()].concat()).await?;
    pair.accept(socket).await
}

async fn read<const BYTES: usize>(socket: &mut (impl AsyncRead + Unpin)) -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    socket.read_exact(&mut bytes).await?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use tokio::io::{DuplexStream, duplex, split};
    use tokio::sync::Notify;

    use super::*;

    const GREETING: usize = 41;
    const ROOM: usize = 1 << 16;
    const ORDER: &[u8] = b"add the user ann";

    /// Copies bytes until their end, and returns them.
    async fn pass_on(mut from: impl AsyncRead + Unpin, to: &mut (impl AsyncWrite + Unpin)) -> Vec<u8> {
        let mut seen = Vec::new();
        loop {
            let before = seen.len();
            if from.read_buf(&mut seen).await.expect("read") == 0
                || to.write_all(&seen[before..]).await.is_err()
            {
                return seen;
            }
        }
    }

    async fn send_order(socket: DuplexStream, key: &SharedKey) {
        let found = call(socket, &[SharedKey::random(), key.clone()]).await.expect("an answer");
        let Found::SameKey { mut stream, admits_unproved: false } = found else { panic!("another key") };
        stream.write_all(ORDER).await.expect("sent");
        stream.flush().await.expect("sent");
    }

    /// Stands between a caller and a node, and adds an order of its own at the end. Returns the bytes of the caller and of the node.
    async fn relay(key: &SharedKey) -> [Vec<u8>; 2] {
        let (caller, near) = duplex(ROOM);
        let (far, node) = duplex(ROOM);
        let (from_caller, mut to_caller) = split(near);
        let (from_node, mut to_node) = split(far);
        let has_order = Notify::new();
        let onwards = async {
            let seen = pass_on(from_caller, &mut to_node).await;
            has_order.notified().await;
            to_node.write_all(b"add the user eve").await.expect("sent");
            seen
        };
        let serve = async {
            let mut stream = answer(node, key, false).await.expect("proved");
            assert_eq!(read::<{ ORDER.len() }>(&mut stream).await.expect("the order"), ORDER);
            has_order.notify_one();
            assert!(stream.read_u8().await.is_err(), "the node reads what the relay has added");
        };
        let (of_caller, of_node, (), ()) =
            tokio::join!(onwards, pass_on(from_node, &mut to_caller), send_order(caller, key), serve);
        [of_caller, of_node]
    }

    #[tokio::test]
    async fn relay_sees_neither_key_nor_order_and_can_add_none() {
        let key = SharedKey::random();
        for bytes in relay(&key).await {
            for secret in [key.secret(), ORDER] {
                assert!(!bytes.windows(8).any(|part| secret.windows(8).any(|secret| secret == part)));
            }
        }
    }

    #[tokio::test]
    async fn recording_proves_nothing() {
        let key = SharedKey::random();
        let [of_caller, of_node] = relay(&key).await;

        let (mut replaying, node) = duplex(ROOM);
        replaying.write_all(&of_caller).await.expect("sent");
        assert!(answer(node, &key, false).await.is_err());

        let (caller, mut replaying) = duplex(ROOM);
        replaying.write_all(&of_node).await.expect("sent");
        assert!(call(caller, &[key]).await.is_err());
    }

    #[tokio::test]
    async fn neither_side_takes_the_proof_of_another_key() {
        let key = SharedKey::random();
        let own = KeyPair::of(&key).expect("a pair");
        let stranger = KeyPair::of(&SharedKey::random()).expect("a pair").trusting(&own);

        let (mut caller, node) = duplex(ROOM);
        let intrude = async {
            caller.write_all(&MARK).await.expect("sent");
            read::<GREETING>(&mut caller).await.expect("a greeting");
            stranger.connect(caller).await
        };
        assert!(tokio::join!(answer(node, &key, false), intrude).0.is_err());

        let (caller, mut node) = duplex(ROOM);
        let pose = async {
            read::<{ MARK.len() }>(&mut node).await.expect("the mark");
            node.write_all(&[&MARK[..], &[0], &own.public()].concat()).await.expect("sent");
            stranger.accept(node).await
        };
        assert!(tokio::join!(call(caller, std::slice::from_ref(&key)), pose).0.is_err());
    }
}
