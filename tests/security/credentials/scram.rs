//! A SCRAM-SHA-256 test client, written from RFC 5802 and independent of the broker's code. Both sides prove that they know the password.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{Client, Connect, Packet, Version, frame, story, unique};
use tempfile::TempDir;

use crate::security::credentials::{Known, LIMIT, passwd, signing};

pub(crate) const METHOD: &str = "SCRAM-SHA-256";

/// The password of all [`users`].
pub(crate) const PASSWORD: &str = "secret";

/// Writes a SCRAM password file for these users. Returns its temporary directory, and the TOML section that points to the file.
pub(crate) async fn users(names: &[&str]) -> Result<(TempDir, String)> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("passwords");
    let lines: String = names.iter().map(|name| format!("{name}:{PASSWORD}\n")).collect();
    passwd(&[&file, Path::new("--batch"), Path::new("--scram")], &lines).await?;
    Ok((directory, format!("[authentication.scram]\npath = {file:?}\n")))
}

/// Encodes the properties Authentication Method and Authentication Data.
pub(crate) fn says(method: &str, data: &str) -> Vec<u8> {
    [frame::text(0x15, method), frame::text(0x16, data)].concat()
}

/// Encodes a SCRAM AUTH packet with this reason code and Authentication Data.
pub(crate) fn auth(reason: u8, data: &str) -> Vec<u8> {
    frame::packet(0xf0, &[&[reason][..], &frame::properties(&says(METHOD, data))].concat())
}

/// The client's side of one exchange.
pub(crate) struct Exchange {
    nonce: String,
    bare: String,
}

impl Exchange {
    pub(crate) fn new(user: &str) -> Self {
        let nonce = unique("nonce");
        Self { bare: format!("n={user},r={nonce}"), nonce }
    }

    /// The client's first message.
    pub(crate) fn first(&self) -> String {
        format!("n,,{}", self.bare)
    }

    /// Checks the challenge. Returns the AUTH that answers it, and the data with which the server must prove itself.
    pub(crate) async fn answer(&self, packet: &Packet, password: &str) -> Result<(Vec<u8>, String)> {
        let is_challenge = matches!(packet, Packet::Auth { code: 0x18, .. });
        ensure!(
            is_challenge && packet.text(0x15).as_deref() == Some(METHOD),
            "expected a challenge, got {packet}"
        );
        let challenge = packet.text(0x16).context("a challenge without data")?;
        let mut parts = challenge.split(',');
        let both = parts.next().and_then(|part| part.strip_prefix("r=")).context("no nonce")?;
        ensure!(both.starts_with(&self.nonce) && both.len() > self.nonce.len(), "{challenge}");
        let salt = parts.next().and_then(|part| part.strip_prefix("s=")).context("no salt")?;
        let iterations = parts.next().and_then(|part| part.strip_prefix("i=")).context("no iterations")?;
        ensure!(iterations.parse::<u32>()? >= 4096, "{iterations} iterations");

        let last = format!("c=biws,r={both}");
        let said = format!("{},{challenge},{last}", self.bare);
        let signed = signing(&["scram", password, salt, iterations, &said]).await?;
        let (proof, server) = signed.split_once(' ').context("two words")?;
        Ok((auth(0x18, &format!("{last},p={proof}")), format!("v={server}")))
    }
}

/// Logs in with SCRAM. Returns the client, Session Present, and the CONNACK's reason code. On success, it also verifies the server's proof.
pub(crate) async fn log_in(
    address: SocketAddr,
    connect: Connect,
    user: &str,
    password: &str,
) -> Result<(Client, bool, u8)> {
    let exchange = Exchange::new(user);
    let mut client = Client::open(address, Version::V5, &connect.client_id).await?;
    let more_properties = [says(METHOD, &exchange.first()), connect.more_properties].concat();
    client.send(&Connect { more_properties, ..connect }.bytes()).await?;
    let (answer, proof) = exchange.answer(&client.receive().await?, password).await?;
    client.send(&answer).await?;
    let packet = client.receive().await?;
    let Packet::ConnAck { session_present, code, .. } = packet else {
        bail!("expected CONNACK, got {packet}")
    };
    let proven = code != 0 || packet.text(0x16) == Some(proof);
    ensure!(proven, "the server does not prove that it knows the password: {packet}");
    Ok((client, session_present, code))
}

#[test]
fn scram_authenticates_client_and_server_and_rejects_wrong_credentials() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        let address = known.cluster.address(0);
        // "ann" fails even with the right password, because no SCRAM keys can be derived from her stored hash.
        for (user, password, code) in [
            ("eve", "secret", 0),
            ("eve", "guess", 0x86),
            ("nobody", "secret", 0x86),
            ("ann", "secret", 0x86),
        ] {
            let connect = Connect::clean(Version::V5, unique("scram"));
            let (mut client, _, answered) = log_in(address, connect, user, password).await?;
            ensure!(answered == code, "{user} with {password}: 0x{answered:02x} in place of 0x{code:02x}");
            if code == 0 {
                client.ping().await?;
            }
        }
        Ok(())
    })
}
