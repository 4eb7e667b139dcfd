//! Tests that each rejected TLS handshake is logged with its cause and a remedy. The faulty certificates are made with `openssl`, as users
//! would make them.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{Authority, Cluster, ClusterOptions, LIMIT, SOON, quartet, story};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

/// The ports of two TLS listeners: `MUTUAL` requires a client certificate, and `TLS` does not.
const MUTUAL: u16 = 8893;
const TLS: u16 = 8883;

/// One node, a CA made with `openssl`, and its certificates.
struct Plant {
    cluster: Cluster,
    authority: Authority,
    directory: PathBuf,
}

impl Plant {
    async fn start() -> Result<Self> {
        let mut cluster =
            Cluster::prepare(&ClusterOptions { nodes: 1, toml: String::new(), ..ClusterOptions::default() })?;
        let directory = cluster.directory().join("authority");
        let authority = Authority::new(&directory).await?;
        let ip = cluster.address(0).ip();
        let server = authority.issue("server", "/CN=node", &format!("DNS:localhost,IP:{ip}")).await?;
        let listener = |port: u16, more: &str| {
            format!(
                "[[listener]]\naddress = \"{ip}:{port}\"\ntls = true\ncertificate = {:?}\nkey = {:?}\n{more}",
                server.certificate, server.key
            )
        };
        let clients =
            format!("client_certificate = \"required\"\nclient_authority = {:?}\n", authority.certificate());
        let listeners = listener(MUTUAL, &clients) + &listener(TLS, "anonymous = \"allow\"\n");
        cluster.configure(0, &listeners)?;
        cluster.restart(0)?;
        cluster.serves().await?;
        Ok(Self { cluster, authority, directory })
    }

    fn at(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.cluster.address(0).ip(), port)
    }

    /// Runs `openssl` with the arguments `words` in the CA's directory.
    async fn openssl(&self, words: &str) -> Result<()> {
        openssl(&self.directory, words).await
    }

    /// Creates `NAME.key` of the type `key`, and `NAME.crt` signed by the CA with the X.509 `extensions`. `how` has extra arguments for
    /// `openssl x509 -req`.
    async fn sign(&self, name: &str, key: &str, how: &str, extensions: &str) -> Result<()> {
        self.openssl(&format!(
            "req -newkey {key} -nodes -keyout {name}.key -out {name}.csr -subj /CN={name}"
        ))
        .await?;
        let mut command =
            format!("x509 -req -in {name}.csr -CA authority.crt -CAkey authority.key -out {name}.crt {how}");
        if !extensions.is_empty() {
            fs::write(self.directory.join(format!("{name}.ext")), extensions)?;
            command += &format!(" -extfile {name}.ext");
        }
        self.openssl(&(command + " -CAcreateserial")).await
    }

    /// Attempts a TLS handshake with `openssl s_client` and the extra arguments `words`. It does not check whether the handshake succeeds.
    async fn connect(&self, port: u16, words: &str) -> Result<()> {
        let mut command = Command::new("openssl");
        command.args(["s_client", "-brief", "-connect", &self.at(port).to_string()]);
        command.args(words.split_whitespace()).current_dir(&self.directory);
        command.stdin(std::process::Stdio::null()).kill_on_drop(true);
        timeout(SOON, command.output()).await.context("openssl s_client does not end")??;
        Ok(())
    }

    /// Waits until one line of the node's log contains all `words`.
    async fn says(&self, what: &str, words: &[&str]) -> Result<()> {
        self.cluster.logs(0, words).await.map(drop).with_context(|| what.to_owned())
    }
}

async fn openssl(directory: &Path, words: &str) -> Result<()> {
    let mut command = Command::new("openssl");
    let done = command.args(words.split_whitespace()).current_dir(directory).output().await?;
    ensure!(done.status.success(), "openssl {words}: {}", String::from_utf8_lossy(&done.stderr));
    Ok(())
}

const EC: &str = "ec -pkeyopt ec_paramgen_curve:prime256v1";
const OF_CLIENT: &str = "extendedKeyUsage=clientAuth\n";

#[test]
fn rejected_client_certificate_is_logged_with_its_cause() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        plant.sign("version-1", EC, "-days 9", "").await?;
        plant.sign("expired", EC, "-days -1", OF_CLIENT).await?;
        plant.sign("for-servers", EC, "-days 9", "extendedKeyUsage=serverAuth\n").await?;
        plant.sign("sub-authority", EC, "-days 9", "basicConstraints=critical,CA:TRUE\n").await?;
        plant.sign("hashed-with-sha-1", EC, "-days 9 -sha1", OF_CLIENT).await?;
        plant.sign("short", "rsa:1024", "-days 9", OF_CLIENT).await?;
        // Certificates of other CAs: one with another name, and one with the same name.
        Authority::new(plant.directory.join("namesake-of")).await?;
        fs::create_dir(plant.directory.join("stranger-of"))?;
        let files = "-keyout stranger-of/authority.key -out stranger-of/authority.crt";
        plant.openssl(&format!("req -x509 -newkey {EC} -nodes {files} -subj /CN=other")).await?;
        for name in ["stranger", "namesake"] {
            plant.sign(name, EC, "-days 9", OF_CLIENT).await?;
            let other = format!("-CA {name}-of/authority.crt -CAkey {name}-of/authority.key -CAcreateserial");
            let files = format!("-in {name}.csr -extfile {name}.ext -out {name}.crt");
            plant.openssl(&format!("x509 -req {files} {other}")).await?;
        }
        let cases = [
            ("version-1", &["X.509 version 1", "-extfile", "quartet cert client NAME"][..]),
            ("expired", &["its certificate has expired on", "quartet cert client"]),
            ("for-servers", &["no clientAuth", "quartet cert client"]),
            ("sub-authority", &["CA:TRUE", "quartet cert client"]),
            ("hashed-with-sha-1", &["SHA-1", "-sha256"]),
            ("short", &["has 1024 bits", "2048"]),
            ("stranger", &["is not signed by a CA in listener.2.client_authority"]),
            ("namesake", &["another CA of the same name"]),
        ];
        for (name, words) in cases {
            // Without `SECLEVEL=0`, OpenSSL itself would refuse to present the weak certificates.
            let shows = format!("-cert {name}.crt -key {name}.key -cipher DEFAULT@SECLEVEL=0");
            plant.connect(MUTUAL, &shows).await?;
            let subject = format!("CN={name}");
            let line = [&[subject.as_str(), "client=127.", "WARN"], words].concat();
            plant.says(name, &line).await?;
        }
        plant.connect(MUTUAL, "").await?;
        plant.says("none", &["it shows no certificate", "listener.2.client_certificate"]).await?;

        // `quartet cert show` reports such a defect too, without any connection.
        let shown = quartet(["cert", "show", &file(&plant, "version-1.crt")]).await?.expect_code(0)?;
        ensure!(shown.stdout.contains("X.509 version 1") && shown.stdout.contains("-extfile"), "{shown:?}");
        Ok(())
    })
}

fn file(plant: &Plant, name: &str) -> String {
    plant.directory.join(name).display().to_string()
}

#[test]
fn tls_protocol_cipher_and_trust_mismatches_are_logged_with_their_cause() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let connect = b"\x10\x0d\0\x04MQTT\x04\x02\0\x3c\0\x01a";
        for (what, bytes, words) in [
            ("MQTT without TLS", &connect[..], "it speaks MQTT without TLS"),
            ("HTTP without TLS", b"GET /mqtt HTTP/1.1\r\n\r\n", "it speaks HTTP without TLS"),
        ] {
            let mut socket = TcpStream::connect(plant.at(TLS)).await?;
            socket.write_all(bytes).await?;
            plant.says(what, &[words, "WARN"]).await?;
        }
        plant.connect(plant.cluster.address(0).port(), "").await?;
        plant
            .says("TLS without a listener for it", &["speaks TLS to a listener without it", "tls = true"])
            .await?;
        plant.connect(TLS, "-tls1_1 -cipher DEFAULT@SECLEVEL=0").await?;
        plant.says("TLS 1.1", &["it speaks no TLS 1.2 or 1.3"]).await?;
        plant.connect(TLS, "-tls1_2 -cipher AES128-SHA").await?;
        plant.says("an old cipher", &["it offers nothing that this node accepts", "ECDHE"]).await?;

        let other = Authority::new(plant.directory.join("other")).await?;
        let other = other.certificate();
        plant.connect(TLS, &format!("-verify_return_error -CAfile {}", other.display())).await?;
        plant.says("a client of another CA", &["does not trust the CA of listener.3.certificate"]).await?;
        let own = plant.authority.certificate();
        let host = "-verify_return_error -verify_hostname mqtt.example.org";
        plant.connect(TLS, &format!("{host} -CAfile {}", own.display())).await?;
        plant.says("another host", &["does not accept listener.3.certificate", "localhost"]).await
    })
}
