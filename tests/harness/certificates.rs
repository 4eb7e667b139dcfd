//! Creates test certificates with `quartet cert`, as an operator would.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::quartet_binary;

/// The `openssl` configuration for signing an expired certificate. `DIR` and `NAME` are replaced by the certificate directory and a node's
/// name.
const LONG_AGO: &str = "\
[ca]
default_ca = authority
[authority]
new_certs_dir = DIR
database = DIR/signed
rand_serial = yes
default_md = default
policy = names
x509_extensions = alternative
[names]
commonName = supplied
[alternative]
subjectAltName = URI:quartet:node:NAME
[req]
distinguished_name = names
";

/// A directory with a CA and its certificates.
#[derive(Clone, Debug)]
pub struct Certificates {
    directory: PathBuf,
}

impl Certificates {
    /// Makes a CA in this directory.
    ///
    /// # Errors
    ///
    /// Fails if `quartet cert authority` fails.
    pub fn begin(directory: &Path) -> Result<Self> {
        let certificates = Self { directory: directory.to_owned() };
        certificates.cert(&["authority"])?;
        Ok(certificates)
    }

    /// Runs `quartet cert …` on the certificate directory, and returns its output.
    ///
    /// # Errors
    ///
    /// Fails if `quartet cert` cannot be run or exits with an error.
    pub fn cert(&self, words: &[&str]) -> Result<String> {
        let mut command = Command::new(quartet_binary()?);
        command.arg("cert").args(words).arg("--dir").arg(&self.directory).stdin(Stdio::null());
        let output = command.output().with_context(|| format!("running {command:?}"))?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{command:?}: {error}");
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Signs the key of a node again with an expired date, which `quartet cert` cannot do. Returns the file.
    ///
    /// # Errors
    ///
    /// `openssl` is missing, or fails.
    pub fn expired(&self, name: &str) -> Result<PathBuf> {
        let (config, request, made) = ("expired.cnf", "expired.csr", format!("{name}-expired.pem"));
        let directory = self.directory.display().to_string();
        std::fs::write(self.file(config), LONG_AGO.replace("DIR", &directory).replace("NAME", name))?;
        std::fs::write(self.file("signed"), "")?;
        let (key, subject) = (format!("{name}.key"), format!("/CN={name}"));
        let asks = ["req", "-new", "-key", &key, "-subj", &subject, "-config", config, "-out", request];
        let signs = [
            "ca",
            "-batch",
            "-notext",
            "-config",
            config,
            "-cert",
            "authority.pem",
            "-keyfile",
            "authority.key",
        ];
        let days =
            ["-startdate", "20010101000000Z", "-enddate", "20010102000000Z", "-in", request, "-out", &made];
        for words in [asks.to_vec(), [&signs[..], &days].concat()] {
            let mut command = Command::new("openssl");
            let output = command.args(&words).current_dir(&self.directory).stdin(Stdio::null()).output()?;
            ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(self.file(&made))
    }

    /// The path of the file `name` in the certificate directory.
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// The lines under `[cluster]` for a node with this name.
    pub fn toml(&self, name: &str) -> String {
        format!(
            "certificate = {:?}\nkey = {:?}\nauthority = {:?}\n",
            self.file(&format!("{name}.pem")),
            self.file(&format!("{name}.key")),
            self.file("authority.pem"),
        )
    }

    /// The command-line flags that make `quartet` authenticate with the certificate `name`.
    pub fn flags(&self, name: &str) -> Vec<String> {
        let files = [("certificate", format!("{name}.pem")), ("key", format!("{name}.key"))];
        let files = files.into_iter().chain([("authority", "authority.pem".to_owned())]);
        files.flat_map(|(flag, file)| [format!("--{flag}"), self.file(&file).display().to_string()]).collect()
    }
}
