//! Flags of Mosquitto's clients that have no counterpart. Ignoring one could weaken a connection, so each is refused with advice.

use clap::Args;

#[derive(Args, Debug)]
pub(super) struct UnsupportedFlags {
    #[arg(long, alias = "psk-identity", hide = true)]
    psk: Option<String>,
    #[arg(long, hide = true)]
    ciphers: Option<String>,
    #[arg(long, alias = "tls-engine-kpass-sha1", hide = true)]
    tls_engine: Option<String>,
    #[arg(long, hide = true, value_parser = ["pem", "engine"])]
    keyform: Option<String>,
    #[arg(short = 'S', hide = true)]
    srv: bool,
}

impl UnsupportedFlags {
    pub(super) fn check(&self) -> Result<(), &'static str> {
        if self.psk.is_some() {
            Err(
                "--psk and --psk-identity are not supported; use a certificate (--cert, --key), or a password over TLS",
            )
        } else if self.ciphers.is_some() {
            Err(
                "--ciphers is not supported; leave it out: only AES-GCM and ChaCha20 with forward secrecy are offered",
            )
        } else if self.tls_engine.is_some() || self.keyform.as_deref() == Some("engine") {
            Err(
                "OpenSSL engines (--tls-engine, --keyform engine) are not supported; give a PEM file with --key",
            )
        } else if self.srv {
            Err("-S (SRV records) is not supported; name the broker with -h and -p")
        } else {
            Ok(())
        }
    }
}
