//! Certificates for tests, made by `openssl`.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;

/// A minimal `openssl.cnf`, so that certificates get only the extensions that are requested explicitly.
const CONFIGURATION: &str = "[req]\ndistinguished_name = name\n[name]\n";

/// A CA, in a directory of its own.
#[derive(Debug)]
pub struct Authority {
    directory: PathBuf,
}

/// A certificate and its key, both PEM files.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The path of the certificate file.
    pub certificate: PathBuf,
    /// The path of the certificate's private key.
    pub key: PathBuf,
}

impl Authority {
    /// Creates a new CA in `directory`.
    ///
    /// # Errors
    ///
    /// `openssl` is missing, or fails.
    pub async fn new(directory: impl Into<PathBuf>) -> Result<Self> {
        let directory = directory.into();
        std::fs::create_dir_all(&directory)?;
        std::fs::write(directory.join("openssl.cnf"), CONFIGURATION)?;
        let authority = Self { directory };
        let extensions = ["basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign,cRLSign"];
        authority.request("authority", "/CN=a test's authority", &extensions, &[]).await?;
        Ok(authority)
    }

    /// The path of the CA's certificate.
    pub fn certificate(&self) -> PathBuf {
        self.directory.join("authority.crt")
    }

    /// Issues `file.crt` and `file.key`, or replaces them: for a subject like `/CN=name`, with alternative names like
    /// `DNS:localhost,IP:127.0.0.1`.
    ///
    /// # Errors
    ///
    /// `openssl` fails.
    pub async fn issue(&self, file: &str, subject: &str, alternative: &str) -> Result<Issued> {
        let names = format!("subjectAltName={alternative}");
        let mut extensions = vec!["basicConstraints=critical,CA:FALSE"];
        if !alternative.is_empty() {
            extensions.push(&names);
        }
        let (certificate, key) = (self.certificate(), self.directory.join("authority.key"));
        let signed = [Path::new("-CA"), &certificate, Path::new("-CAkey"), &key];
        self.request(file, subject, &extensions, &signed).await
    }

    async fn request(
        &self,
        file: &str,
        subject: &str,
        extensions: &[&str],
        more: &[&Path],
    ) -> Result<Issued> {
        let issued = Issued {
            certificate: self.directory.join(format!("{file}.crt")),
            key: self.directory.join(format!("{file}.key")),
        };
        let mut command = Command::new("openssl");
        command.args(["req", "-x509", "-new", "-nodes", "-sha256", "-days", "30", "-utf8"]);
        command.args(["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-subj", subject]);
        command.arg("-config").arg(self.directory.join("openssl.cnf")).args(more);
        command.arg("-out").arg(&issued.certificate).arg("-keyout").arg(&issued.key);
        for extension in extensions {
            command.args(["-addext", extension]);
        }
        let done = command.output().await.context("openssl cannot be started: is it installed?")?;
        ensure!(done.status.success(), "openssl: {}", String::from_utf8_lossy(&done.stderr));
        Ok(issued)
    }
}
