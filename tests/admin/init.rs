//! Tests that `quartet init` rejects unworkable arguments, and makes private keys readable only by their owner. The commands in
//! `docs/production.md` run the generated files.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, ensure};
use quartet_tests::{LIMIT, quartet, story};

const NODES: &str = "--node a=10.0.0.1 --node b=[fd00::2] --node c=c.example";

#[test]
fn init_writes_nothing_for_invalid_arguments_and_never_overwrites_files() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let into = home.path().join("my cluster");
        let place = into.display().to_string();
        let init =
            async |flags: &str| quartet(["init", "--into", &place].into_iter().chain(flags.split(' '))).await;
        for (flags, code, words) in [
            ("--host h", 2, "--node is missing"),
            (NODES, 2, "--host is missing"),
            ("--host h --node a=10.0.0.1 --node b=10.0.0.2", 2, "even number"),
            ("--host h --node a=10.0.0.1:2883", 2, "without a port"),
            ("--host h --compose --kubernetes", 2, "cannot be used with"),
            ("--host h --node a=h --package nowhere.deb", 1, "no such file"),
        ] {
            let refused = init(flags).await?.expect_code(code)?;
            ensure!(refused.stderr.contains(words) && !into.exists(), "{flags}: {}", refused.stderr);
        }

        let flags = format!("{NODES} --host mqtt.example");
        let said = init(&flags).await?.expect_code(0)?.stdout;
        ensure!(said.contains("my cluster/b' [fd00::2]:") && said.contains("2883"), "{said}");
        ensure!(said.contains("quartet-backup.timer"), "{said}");
        for secret in ["", "a", "a/a.key", "certs/authority.key"] {
            ensure!(
                fs::metadata(into.join(secret))?.permissions().mode() & 0o077 == 0,
                "others may read {secret:?}"
            );
        }
        let key = fs::read(into.join("certs/authority.key"))?;
        init(&flags).await?.expect_code(1)?;
        ensure!(key == fs::read(into.join("certs/authority.key"))?);
        Ok(())
    })
}

#[test]
fn init_gives_listeners_the_supplied_certificate_and_renewal_does_not_replace_it() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let public = quartet_tests::Authority::new(home.path().join("ca"))
            .await?
            .issue("web", "/CN=web", "DNS:*.example.org")
            .await?;
        for (name, platform, copy) in
            [("m", NODES, "a"), ("c", "--compose", "node-1"), ("k", "--kubernetes", "certs")]
        {
            let into = home.path().join(name);
            let init = format!(
                "init --into {} {platform} --certificate {} --key {} --host a.example.org --host",
                into.display(),
                public.certificate.display(),
                public.key.display()
            );
            quartet(init.split(' ').chain(["b.example"])).await?.expect_code(1)?;
            quartet(init.split(' ').chain(["b.example.org"])).await?.expect_code(0)?;
            let authority = fs::read_to_string(into.join("certs/authority.pem"))?;
            for step in ["renew", "rotate add", "rotate switch", "rotate finish", "renew"] {
                quartet(format!("cert {step} --cluster {}", into.display()).split(' '))
                    .await?
                    .expect_code(0)?;
            }
            ensure!(fs::read(into.join(copy).join("public.pem"))? == fs::read(&public.certificate)?);
            ensure!(!fs::read_to_string(into.join(copy).join("authority.pem"))?.contains(&authority));
        }
        ensure!(fs::read_to_string(home.path().join("m/a/quartet.toml"))?.matches("public.pem").count() == 2);
        Ok(())
    })
}
