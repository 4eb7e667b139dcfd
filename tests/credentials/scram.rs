//! A client of SCRAM-SHA-256 written here, by RFC 5802 alone: both sides prove that they know the password.

use std::net::SocketAddr;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{Client, Connect, Packet, Version, frame, story, unique};

use crate::credentials::{Known, LIMIT, signing};

/// Authentication Method and Authentication Data.
fn says(data: &str) -> Vec<u8> {
    [&[0x15][..], &frame::field("SCRAM-SHA-256"), &[0x16], &frame::field(data)].concat()
}

/// The code of CONNACK for a user with a password; with it, what came was the server's own proof.
async fn come_in(address: SocketAddr, user: &str, password: &str) -> Result<u8> {
    let nonce = unique("nonce");
    let bare = format!("n={user},r={nonce}");
    let id = unique("scram");
    let mut client = Client::open(address, Version::V5, &id).await?;
    let connect =
        Connect { more_properties: says(&format!("n,,{bare}")), ..Connect::clean(Version::V5, &id) };
    client.send(&connect.bytes()).await?;
    let challenge = match client.receive().await? {
        packet @ Packet::Auth { code: 0x18, .. } => packet.text(0x16).context("a challenge without data")?,
        Packet::ConnAck { code, .. } => return Ok(code),
        other => bail!("expected a challenge, got {other}"),
    };
    let mut parts = challenge.split(',');
    let both = parts.next().and_then(|part| part.strip_prefix("r=")).context("no nonce")?;
    ensure!(both.starts_with(&nonce) && both.len() > nonce.len(), "{challenge}");
    let salt = parts.next().and_then(|part| part.strip_prefix("s=")).context("no salt")?;
    let iterations = parts.next().and_then(|part| part.strip_prefix("i=")).context("no iterations")?;
    ensure!(iterations.parse::<u32>()? >= 4096, "{iterations} iterations");

    let last = format!("c=biws,r={both}");
    let said = format!("{bare},{challenge},{last}");
    let signed = signing(&["scram", password, salt, iterations, &said]).await?;
    let (proof, server) = signed.split_once(' ').context("two words")?;
    let auth = says(&format!("{last},p={proof}"));
    client.send(&frame::packet(0xf0, &[&[0x18][..], &frame::properties(&auth)].concat())).await?;
    match client.receive().await? {
        packet @ Packet::ConnAck { code: 0, .. } => {
            let proven = packet.text(0x16) == Some(format!("v={server}"));
            ensure!(proven, "the server does not prove that it knows the password: {packet}");
            client.ping().await?;
            Ok(0)
        }
        Packet::ConnAck { code, .. } => Ok(code),
        other => bail!("expected CONNACK, got {other}"),
    }
}

#[test]
fn both_sides_prove_the_password() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        let address = known.cluster.address(0);
        // "ann" has a hash that no keys can be made of.
        for (user, password, code) in [
            ("eve", "secret", 0),
            ("eve", "guess", 0x86),
            ("nobody", "secret", 0x86),
            ("ann", "secret", 0x86),
        ] {
            let answered = come_in(address, user, password).await?;
            ensure!(answered == code, "{user} with {password}: 0x{answered:02x} in place of 0x{code:02x}");
        }
        Ok(())
    })
}
