//! Revoked certificates, and clients that need a certificate and a password.

use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{
    Certificates, Cluster, ClusterOptions, LIMIT, SOON, eventually, quartet, quartet_binary, story, unique,
    until,
};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::timeout;

const PORT: u16 = 8893;

/// A single node whose third listener requires client certificates, and the CA (from `quartet cert`) that issues them.
struct Plant {
    cluster: Cluster,
    certificates: Certificates,
}

impl Plant {
    /// Issues client certificates for `names`, and configures the node without starting it. `listener` has extra keys for the TLS listener,
    /// and `toml` has further sections.
    fn prepare(names: &[&str], listener: &str, toml: &str) -> Result<Self> {
        let options = ClusterOptions { nodes: 1, ..ClusterOptions::default() };
        let cluster = Cluster::prepare(&options)?;
        let certificates = Certificates::begin(&cluster.directory().join("own"))?;
        let ip = cluster.address(0).ip().to_string();
        certificates.cert(&["node", "server", &ip])?;
        for name in names {
            certificates.cert(&["client", name])?;
        }
        let file = |name: &str| certificates.file(name);
        let toml = format!(
            "[[listener]]\naddress = \"{ip}:{PORT}\"\ntls = true\ncertificate = {:?}\nkey = {:?}\nclient_certificate = \
             \"required\"\nclient_authority = {:?}\n{listener}{toml}",
            file("server.pem"),
            file("server.key"),
            file("authority.pem"),
        );
        cluster.configure(0, &toml)?;
        Ok(Self { cluster, certificates })
    }

    fn list(&self) -> PathBuf {
        self.certificates.file("authority.crl")
    }

    fn config(&self) -> String {
        self.cluster.node_directory(0).join("quartet.toml").display().to_string()
    }

    /// Runs `mosquitto_pub` with the certificate of `name`, if any. Returns `None` if the message is accepted, and otherwise the error
    /// output.
    async fn publishes(&self, name: Option<&str>, more: &[&str]) -> Result<Option<String>> {
        let mut command = Command::new("mosquitto_pub");
        let ip = self.cluster.address(0).ip().to_string();
        command.args(["-h", &ip, "-p", &PORT.to_string(), "-q", "1", "-t", &unique("t"), "-m", "x"]);
        command.arg("--cafile").arg(self.certificates.file("authority.pem")).args(more);
        if let Some(name) = name {
            command.arg("--cert").arg(self.certificates.file(&format!("{name}.pem")));
            command.arg("--key").arg(self.certificates.file(&format!("{name}.key")));
        }
        let done = timeout(SOON, command.kill_on_drop(true).output()).await.context("mosquitto_pub")??;
        let said = String::from_utf8_lossy(&done.stderr).into_owned();
        Ok((!done.status.success() || !said.is_empty()).then_some(said))
    }

    async fn says(&self, words: &str) -> Result<()> {
        self.cluster.logs(0, &[words]).await.map(drop)
    }

    async fn reload(&mut self, words: &str) -> Result<()> {
        self.cluster.node(0).clear_log()?;
        self.cluster.node(0).signal(Signal::SIGHUP)?;
        self.says(words).await
    }
}

#[test]
fn a_revoked_certificate_is_refused() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::prepare(&["press-7", "press-8"], "", "")?;
        let list = format!("client_revocation_list = {:?}\n", plant.list());
        plant.cluster.configure(0, &list)?;

        // The configured revocation list does not exist yet. No certificate could be checked, so the configuration is rejected.
        let check = ["config", "check", "--config", &plant.config()].map(str::to_owned);
        let said = quartet(&check).await?.expect_code(1)?.stderr;
        ensure!(said.contains("listener.2.client_revocation_list"), "{said}");
        plant.certificates.cert(&["revoke"])?;
        quartet(&check).await?.expect_code(0)?;
        plant.cluster.restart(0)?;
        plant.cluster.serves().await?;
        for name in ["press-7", "press-8"] {
            let refused = plant.publishes(Some(name), &[]).await?;
            ensure!(refused.is_none(), "{name}: {refused:?}");
        }

        // Revoking a name must revoke both its old and its renewed certificate.
        let stolen = fs::read(plant.certificates.file("press-7.pem"))?;
        let file = plant.certificates.file("press-7.pem").display().to_string();
        plant.certificates.cert(&["renew", &file])?;
        ensure!(fs::read(&file)? != stolen, "it was not renewed");
        plant.certificates.cert(&["revoke", "press-7"])?;
        plant.reload("2 revoked").await?;
        for _ in 0..2 {
            ensure!(plant.publishes(Some("press-7"), &[]).await?.is_some(), "press-7 is revoked and gets in");
            plant.says("its certificate is revoked by listener.2.client_revocation_list").await?;
            plant.cluster.node(0).clear_log()?;
            fs::write(&file, &stolen)?;
        }
        let refused = plant.publishes(Some("press-8"), &[]).await?;
        ensure!(refused.is_none(), "press-8: {refused:?}");

        // A truncated revocation list, or one from another CA, is rejected, and the previous list stays in force.
        let good = fs::read(plant.list())?;
        let other = Certificates::begin(&plant.cluster.directory().join("other"))?;
        other.cert(&["revoke"])?;
        for (bad, words) in [
            (good[..good.len() / 2].to_vec(), "listener.2.client_revocation_list"),
            (fs::read(other.file("authority.crl"))?, "it has no revocation list of the CA"),
        ] {
            fs::write(plant.list(), bad)?;
            plant.reload("the configuration is not reloaded").await?;
            plant.says(words).await?;
            ensure!(plant.publishes(Some("press-7"), &[]).await?.is_some(), "a bad list lets press-7 in");
        }

        // The node also notices a changed revocation list without SIGHUP.
        fs::write(plant.list(), &good)?;
        plant.certificates.cert(&["revoke", "press-8"])?;
        eventually("press-8 is refused", SOON, || async {
            Ok(plant.publishes(Some("press-8"), &[]).await?.map(drop))
        })
        .await
    })
}

/// Revocation lists from `openssl ca` work in PEM and in DER. A list that is past its next update stays in force, with a warning.
#[test]
fn revocation_lists_from_openssl_are_enforced_in_pem_and_der() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::prepare(&["press-7"], "", "")?;
        let own = plant.certificates.file("");
        fs::write(own.join("index"), "")?;
        fs::write(own.join("number"), "01\n")?;
        let head = "[ca]\ndefault_ca = own\n[own]\ndatabase = index\ndefault_md = sha256\n";
        fs::write(own.join("v1.cnf"), head)?;
        fs::write(own.join("v2.cnf"), format!("{head}crlnumber = number\n"))?;
        let openssl = async |words: &str| -> Result<()> {
            let done = Command::new("openssl").args(words.split(' ')).current_dir(&own).output().await?;
            ensure!(done.status.success(), "openssl {words}: {}", String::from_utf8_lossy(&done.stderr));
            Ok(())
        };
        let authority = "-cert authority.pem -keyfile authority.key";
        openssl(&format!("ca -config v2.cnf {authority} -revoke press-7.pem")).await?;
        let list = format!("client_revocation_list = {:?}\n", plant.list());
        plant.cluster.configure(0, &list)?;
        let check = ["config", "check", "--config", &plant.config()].map(str::to_owned);

        openssl(&format!("ca -config v1.cnf {authority} -gencrl -crldays 30 -out authority.crl")).await?;
        let said = quartet(&check).await?.expect_code(1)?.stderr;
        ensure!(said.contains("has version 1") && said.contains("crlnumber"), "{said}");

        openssl(&format!("ca -config v2.cnf {authority} -gencrl -crlsec 1 -out authority.crl")).await?;
        until("the list is overdue", || async {
            let said = quartet(&check).await?.expect_code(0)?.stdout;
            Ok(said.contains("its successor was due on"))
        })
        .await?;
        plant.cluster.restart(0)?;
        plant.cluster.serves().await?;
        plant.says("its successor was due on").await?;
        ensure!(plant.publishes(Some("press-7"), &[]).await?.is_some(), "press-7 is revoked and gets in");

        openssl(&format!("ca -config v2.cnf {authority} -gencrl -crldays 30 -out pem.crl")).await?;
        openssl("crl -in pem.crl -outform DER -out authority.crl").await?;
        plant.reload("1 revoked").await?;
        ensure!(plant.publishes(Some("press-7"), &[]).await?.is_some(), "press-7 is revoked and gets in");
        Ok(())
    })
}

#[test]
fn listener_can_require_both_a_client_certificate_and_a_password() -> Result<()> {
    story(LIMIT, async {
        let listener = "identity = \"credentials\"\n";
        let toml = "[authentication.password_file]\npath = \"passwords\"\n[access]\nfile = \"acl.txt\"\n";
        let mut plant = Plant::prepare(&["press-7"], listener, toml)?;
        // The ACL sees the user who logged in by password (`ann`), not the name in the certificate.
        let rules = "allow user ann publish #\nallow anonymous all #\n";
        fs::write(plant.cluster.node_directory(0).join("acl.txt"), rules)?;
        let passwords = plant.cluster.node_directory(0).join("passwords");
        let mut command = Command::new(quartet_binary()?);
        command.arg("passwd").arg(&passwords).args(["ann", "--stdin"]).stdin(Stdio::piped());
        let mut child = command.spawn()?;
        // Dropping stdin after the write closes it, which lets `quartet passwd` finish.
        child.stdin.take().context("no input")?.write_all(b"correct horse\n").await?;
        ensure!(child.wait().await?.success(), "quartet passwd");
        plant.cluster.restart(0)?;
        plant.cluster.serves().await?;

        let ann = ["-u", "ann", "-P", "correct horse", "-V", "5"];
        let wrong = ["-u", "ann", "-P", "wrong", "-V", "5"];
        let said = plant.publishes(Some("press-7"), &ann).await?;
        ensure!(said.is_none(), "both are right: {said:?}");
        ensure!(plant.publishes(None, &ann).await?.is_some(), "a password alone is enough");
        plant.says("it shows no certificate").await?;
        for (more, words) in [(&["-V", "5"][..], "Not authorized"), (&wrong, "Bad user name or password")] {
            let said = plant.publishes(Some("press-7"), more).await?.unwrap_or_default();
            ensure!(said.to_lowercase().contains(&words.to_lowercase()), "{more:?}: {said:?}");
        }
        Ok(())
    })
}
