//! Tests external identity providers: JWTs from a real OpenID Connect server, and an HTTP login service over TLS.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Authority, Client, Cluster, ClusterOptions, LIMIT, SOON, package, story, until};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use super::{NOT_AUTHORIZED, WRONG_PASSWORD, expect_thrown_out, login, until_registry};
use crate::clients::browser::modules;
use crate::security::credentials::{answer, answer_or_close};

/// A running `identity_server.cjs` (OpenID Connect server and HTTP login service), which listens on the test cluster's IP address.
struct IdentityServer {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    url: String,
    authority: PathBuf,
}

impl IdentityServer {
    async fn start(cluster: &Cluster) -> Result<Self> {
        let address = SocketAddr::new(cluster.address(0).ip(), 8443);
        let authority = Authority::new(cluster.directory().join("issuer")).await?;
        let issued = authority.issue("server", "/CN=issuer", &format!("IP:{}", address.ip())).await?;
        let mut command = Command::new("node");
        command
            .arg(package().join("security/users/identity_server.cjs"))
            .args([address.ip().to_string(), address.port().to_string()]);
        command
            .args([issued.certificate, issued.key, authority.certificate()])
            .env("NODE_PATH", modules("oidc").await?);
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let lines = BufReader::new(process.stdout.take().context("no output")?).lines();
        let mut server =
            Self { process, lines, url: format!("https://{address}"), authority: authority.certificate() };
        server.tell("keys first").await?;
        Ok(server)
    }

    async fn tell(&mut self, command: &str) -> Result<String> {
        self.process.stdin.as_mut().context("no input")?.write_all(format!("{command}\n").as_bytes()).await?;
        timeout(SOON, self.lines.next_line())
            .await??
            .with_context(|| format!("the server has ended at {command:?}"))
    }
}

#[test]
fn oidc_logins_keep_working_through_key_rotation_and_an_issuer_outage() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let mut issuer = IdentityServer::start(&cluster).await?;
        let (IdentityServer { url, authority, .. }, address) = (&issuer, cluster.address(0));
        cluster.configure(0, &format!(
            "[authentication.jwt]\njwks_url = \"{url}/.well-known/openid-configuration\"\nauthority = {authority:?}\n\
             algorithms = [\"RS256\"]\naudience = \"mqtt\"\nissuer = \"{url}\"\njwks_refresh = \"1h\"\n"
        ))?;
        cluster.restart_all().await?;
        let with = |token: &str| login("press", "any", token);
        let first = issuer.tell("token").await?;
        Client::connect(address, &with(&first)).await?;
        ensure!(
            cluster.session("press").await?.to_string().contains("press-7"),
            "its user is not the token's subject"
        );

        // The first token that is signed with an unknown key makes the node fetch the issuer's keys again.
        issuer.tell("keys second first").await?;
        let second = issuer.tell("token").await?;
        ensure!((answer(address, &with(&second)).await?, answer(address, &with(&first)).await?) == (0, 0));
        issuer.tell("keys third second").await?;
        ensure!(answer(address, &with(&issuer.tell("token").await?)).await? == 0);
        ensure!(answer(address, &with(&first)).await? == WRONG_PASSWORD, "a withdrawn key counts");

        issuer.tell("keys fourth second").await?;
        let fourth = issuer.tell("token").await?;
        issuer.tell("down").await?;
        cluster.kill(0)?;
        cluster.restart_all().await?;
        Client::connect(address, &with(&second)).await?;
        ensure!(answer_or_close(address, &with(&fourth)).await?.is_none(), "an outage is no wrong password");
        until("the status tells", || async {
            Ok(cluster.run(0, &["status"]).await?.stdout.contains("the last good keys still count"))
        })
        .await?;
        issuer.tell("keys fourth second").await?;
        let client = Client::connect(address, &with(&fourth)).await?;
        cluster.healthy().await?;

        until_registry(&cluster).await?;
        for words in [&["user", "add", "press-7", "--no-secret"][..], &["user", "disable", "press-7"]] {
            cluster.run(0, words).await?.expect_code(0)?;
        }
        expect_thrown_out(client).await?;
        ensure!(answer(address, &with(&fourth)).await? == NOT_AUTHORIZED);

        // The issuer withdraws all its keys. The first token's unknown key makes the node fetch them again, after which no token is
        // accepted.
        issuer.tell("withdraw").await?;
        for token in [&first, &fourth] {
            ensure!(answer_or_close(address, &with(token)).await?.is_none());
        }
        Ok(())
    })
}

#[test]
fn http_login_service_is_used_only_if_its_certificate_is_from_a_trusted_ca() -> Result<()> {
    story(LIMIT, async {
        for is_trusted in [true, false] {
            let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
            let server = IdentityServer::start(&cluster).await?;
            let authority =
                if is_trusted { format!("authority = {:?}\n", server.authority) } else { String::new() };
            cluster.configure(
                0,
                &format!("[authentication.http]\nurl = \"{}/check\"\n{authority}", server.url),
            )?;
            cluster.restart_all().await?;
            for (user, password, code) in
                [("ann", "secret", 0), ("ann", "guess", WRONG_PASSWORD), ("bob", "secret", WRONG_PASSWORD)]
            {
                let answered = answer_or_close(cluster.address(0), &login(user, user, password)).await?;
                ensure!(answered == is_trusted.then_some(code), "{user} with {password}: {answered:02x?}");
            }
            if !is_trusted {
                cluster.logs(0, &["certificate", "authority"]).await?;
            }
        }
        Ok(())
    })
}
