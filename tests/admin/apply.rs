//! Tests `quartet apply`, which makes a cluster match a TOML file, and `quartet export`, which prints such a file. Parsing the file is
//! covered by unit tests.

use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{ClusterOptions, Connect, Dev, LIMIT, Version, story, until};

use crate::security::users::Plant;

const ALL: &str = r#"acl = """
allow everyone all #
"""
[settings]
maximum_session_expiry = "48h"
[streams.orders]
filters = ["orders/#"]
keep = "7d"
[queues.jobs]
filter = "jobs/#"
window = 3
dead_letters = "failed"
[links.erp]
to = "http://127.0.0.1:9/orders"
from_stream = "orders"
paused = true
filters = ["orders/+"]
[limits.links.erp]
bytes = "1024 MiB"
[limits.sessions."a b"]
messages = 5
[users.shop]
groups = ["services"]
password_file = "password"
[users."press.7"]
until = 2099-01-01
scram = true
"#;

pub(crate) async fn one_node() -> Result<Plant> {
    let plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
    fs::write(plant.cluster.directory().join("password"), "of the shop\n")?;
    Ok(plant)
}

/// Runs `quartet apply` on a file with `text`, expects the exit code `code`, and returns stdout followed by stderr.
pub(crate) async fn apply(plant: &Plant, text: &str, flags: &str, code: i32) -> Result<String> {
    let file = plant.cluster.directory().join("cluster.toml");
    fs::write(&file, text)?;
    let done = plant.tries(format!("apply {} {flags}", file.display()).trim()).await?.expect_code(code)?;
    Ok(done.stdout + &done.stderr)
}

#[test]
fn applying_an_export_reproduces_the_cluster_and_reapplying_changes_nothing() -> Result<()> {
    story(LIMIT, async {
        let (one, other) = tokio::try_join!(one_node(), one_node())?;
        ensure!(apply(&one, ALL, "--dry-run", 3).await?.contains("+ streams.orders"));
        ensure!(apply(&one, ALL, "", 1).await?.contains("--secrets"));
        let said = apply(&one, ALL, "--secrets -", 0).await?;
        let secret = said.lines().find_map(|line| line.strip_prefix("press.7:")).context("no secret")?;
        let mut clients = Vec::new();
        for (user, secret) in [("shop", "of the shop"), ("press.7", secret)] {
            clients.push(one.connect(0, &Connect::clean(Version::V5, user).with_login(user, secret)).await?);
        }
        let (exported, trail) = (one.run("export").await?, one.run("audit --json").await?);
        ensure!(
            trail.contains("stream add")
                && ![&exported, &trail, &said].iter().any(|text| text.contains("of the shop"))
        );
        for text in [ALL, &exported, &format!("\u{feff}{}", ALL.replace('\n', " \r\n"))] {
            apply(&one, text, "--prune --dry-run", 0).await?;
            apply(&one, text, "--prune", 0).await?;
        }
        // Only the comparisons of the file's password are recorded.
        let changes =
            |trail: &str| trail.matches("\"action\"").count() - trail.matches("apply compares").count();
        ensure!(changes(&one.run("audit --json").await?) == changes(&trail));
        for client in &mut clients {
            client.ping().await?;
        }
        apply(&other, &exported, "--secrets -", 0).await?;
        ensure!(other.run("export").await? == exported);

        // A key that is removed from a section is reset to its default.
        let fewer = ALL
            .replace("window = 3\ndead_letters = \"failed\"\n", "")
            .replace("messages = 5", "age = \"1d\"");
        apply(&one, &fewer, "", 0).await?;
        apply(&one, &fewer, "--dry-run", 0).await?;
        one.run("user passwd shop --keep-old 1d").await?;
        ensure!(apply(&one, &fewer, "", 0).await?.contains("replaced by hand"));
        apply(&one, "[streams]", "--prune", 0).await?;
        ensure!(one.run("export").await?.ends_with("all #\n\"\"\"\n\n[settings]"));
        Ok(())
    })
}

#[test]
fn link_url_read_from_a_file_is_never_printed_by_apply_or_export() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        fs::write(plant.cluster.directory().join("url"), "http://127.0.0.1:9/sesame\n")?;
        let link = |to: &str| format!("[links.hook]\nfilters = [\"a\"]\n{to}");
        let said = [
            apply(&plant, &link("to_file = \"url\""), "", 0).await?,
            apply(&plant, &link("to_file = \"url\""), "--dry-run", 0).await?,
            plant.run("export").await?,
            apply(&plant, &link("to = \"http://127.0.0.1:9/open\""), "", 0).await?,
            plant.run("export").await?,
        ]
        .concat();
        ensure!(!said.contains("sesame") && said.contains("to_env") && said.contains("/open"), "{said}");
        Ok(())
    })
}

#[test]
fn apply_reports_all_errors_with_line_numbers_and_changes_nothing() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let before = plant.run("export").await?;
        let edits = [
            ("allow", "alow", 2),
            ("48h", "soon", 5),
            ("orders/#", "#/a", 7),
            ("window", "windw", 11),
            ("m = \"orders", "m = \"gone", 15),
            ("= 5", "= 0", 21),
            ("2099-01-01", "\"9d\"", 26),
        ];
        let wrong = edits.iter().fold(ALL.to_owned(), |text, (from, to, _)| text.replace(from, to));
        let said = apply(&plant, &wrong, "--secrets -", 1).await?;
        ensure!(edits.iter().all(|(.., line)| said.contains(&format!("cluster.toml:{line}: "))), "{said}");
        let late = ALL.replace("paused = true", "since = \"position:3\"");
        ensure!(apply(&plant, &late, "--secrets -", 1).await?.contains("cluster.toml:16: "));
        ensure!(plant.run("export").await? == before);
        Ok(())
    })
}

#[test]
fn apply_prunes_only_what_it_created_and_needs_force_to_drop_messages() -> Result<()> {
    story(LIMIT, async {
        let mut plant = one_node().await?;
        let stream = |name: &str| format!("[streams.{name}]\nfilters = [\"{name}\"]\nkeep = \"7d\"\n");
        plant.run("stream add adopted --filter adopted --keep 7d").await?;
        apply(&plant, &["made", "adopted", "again", "moved"].map(stream).concat(), "", 0).await?;
        apply(&plant, &format!("owner = \"other\"\n{}", stream("foreign") + &stream("moved")), "--prune", 0)
            .await?;
        plant.run("link add copy --filter made --to http://127.0.0.1:9/").await?;
        plant.run("link pause copy").await?;
        plant.run("stream remove again").await?;
        plant.run("stream add again --filter again --keep 7d").await?;
        plant.connect(0, &Connect::kept(Version::V5, "away")).await?.subscribe(1, &[("made", 1)]).await?;
        plant.cluster.until_left("away").await?;
        let mut publisher = plant.connect(0, &Connect::clean(Version::V5, "publisher")).await?;
        for (id, topic) in (1..).zip(["made", "made", "made", "$delayed/3600/later"]) {
            publisher.publish(topic, [0; 1000], 1, id).await?;
        }
        plant.run("drain node-1 --force").await?;
        plant.cluster.kill(0).ok();
        plant.cluster.restart_all().await?;

        for (text, flags) in [
            ("[streams]", "--prune"),
            ("[links.copy]\nfilters = [\"made\"]\nto = \"http://127.0.0.1:9/\"\nbody = \"select(.a)\"", ""),
            (&(stream("made") + "maximum = \"1 KiB\""), ""),
            ("acl = \"allow everyone all later\"", ""),
            ("acl = \"allow everyone all made\"", ""),
            ("[limits.sessions.away]\nmessages = 1\nwhen_full = \"drop-oldest\"", ""),
            ("[settings]\nmaximum_queued_messages = 1\nwhen_queue_full = \"drop-oldest\"", ""),
        ] {
            let said = apply(&plant, text, flags, 1).await?;
            ensure!(said.contains("Accept that with --force"), "{said}");
        }
        apply(&plant, "acl = \"allow everyone all #\"\n[limits.sessions.away]\nmessages = 1", "", 0).await?;
        ensure!(plant.run("export").await?.contains("streams.made"));
        apply(&plant, "[streams]", "--prune --force", 0).await?;
        let left = plant.run("export").await?;
        let sections = Vec::from_iter(left.lines().filter(|line| line.starts_with('[')));
        ensure!(
            sections
                == [
                    "[settings]",
                    "[streams.adopted]",
                    "[streams.again]",
                    "[streams.foreign]",
                    "[streams.moved]",
                    "[links.copy]"
                ],
            "{left}"
        );
        Ok(())
    })
}

#[test]
fn rerunning_a_killed_apply_keeps_the_secrets_it_had_generated() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let [file, secrets] =
            ["first.toml", "secrets"].map(|name| plant.cluster.directory().join(name).display().to_string());
        let text = String::from_iter(
            (0..100).map(|n| format!("[streams.s{n}]\nfilters = [\"{n}\"]\nkeep = \"7d\"\n[users.u{n}]\n")),
        );
        fs::write(&file, &text)?;
        let words = format!("apply {file} --secrets {secrets}");
        tokio::select! {
            done = plant.run(&words) => drop(done?),
            begun = until("a stream is made", || async { Ok(plant.run("stream list").await?.contains("s0")) }) => begun?,
        }
        let written = fs::read_to_string(&secrets)?;
        plant.run(&format!("{words} --if-changed")).await?;
        apply(&plant, &text, "--dry-run", 0).await?;
        let (user, secret) =
            written.lines().last().and_then(|line| line.split_once(':')).context("no secret")?;
        plant.connect(1, &Connect::clean(Version::V5, user).with_login(user, secret)).await?;
        ensure!(apply(&plant, "[users]", "--prune --dry-run", 3).await?.contains("200 gone"));
        plant.run("user disable u7").await?;
        ensure!(apply(&plant, "[users]", "--prune", 1).await?.contains("users.u7: it is disabled"));
        apply(&plant, "[users]", "--prune --force", 0).await?;
        ensure!(plant.run("audit --json --search u99").await?.matches("100 users").count() == 2);
        Ok(())
    })
}

#[test]
fn of_two_concurrent_applies_only_one_succeeds_with_a_secret_and_it_is_valid() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let file = plant.cluster.directory().join("cluster.toml");
        fs::write(&file, "[users.press]\n[users.shop]\npassword_file = \"password\"")?;
        let words = format!("apply {} --secrets -", file.display());
        let runs = <[_; 2]>::from(tokio::try_join!(plant.tries(&words), plant.tries(&words))?);
        let secrets = Vec::from_iter(
            runs.iter()
                .filter(|run| run.code == Some(0))
                .filter_map(|run| run.stdout.trim().strip_prefix("press:")),
        );
        ensure!(secrets.len() == 1, "{runs:?}");
        plant
            .connect(0, &Connect::clean(Version::V5, "press").with_login("press", secrets[0]))
            .await
            .map(drop)
    })
}

#[test]
fn restarting_dev_with_an_apply_file_keeps_manual_changes() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let file = home.path().join("cluster.toml");
        fs::write(&file, "[users.press]\ndisabled = false\n")?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--apply", &file.to_string_lossy()])?;
        dev.start().await?;
        until("the file is applied", || async { Ok(dev.output()?.contains("applied: 1 new")) }).await?;
        dev.run(&["user", "disable", "press"]).await?.expect_code(0)?;
        dev.interrupt().await?;
        dev.start().await?;
        until("the file is known", || async { Ok(dev.output()?.contains("applied already")) }).await?;
        fs::write(&file, "[users.press]\nnote = \"Hall 2\"\n")?;
        until("the edit is applied", || async { Ok(dev.output()?.contains("1 different")) }).await?;
        ensure!(dev.run(&["export"]).await?.stdout.ends_with("disabled = true\nnote = \"Hall 2\"\n"));
        Ok(())
    })
}
