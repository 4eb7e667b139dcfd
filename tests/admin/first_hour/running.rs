//! Tests commands against a running node: forms that a newcomer might guess, table layout, and explanations in the output.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, LIMIT, Loopback, Version, quartet, quartet_binary, story};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::admin::first_hour::{at_terminal, finish, fits, into_closed_pipe, says};

/// One node with a password file. Its log goes into a closed pipe, which must not stop it.
struct Node {
    _process: Child,
    config: String,
    directory: TempDir,
    loopback: Loopback,
}

impl Node {
    async fn start() -> Result<Self> {
        let (directory, loopback) = (tempfile::tempdir()?, Loopback::take()?);
        let (mqtt, own) = (loopback.port(1883), loopback.port(2883));
        let config = directory.path().join("quartet.toml").display().to_string();
        let text = format!(
            r#"
                node = {{ name = "node-1", data_dir = "data", pid_file = "pid" }}
                listener = [{{ address = "{mqtt}", anonymous = "allow" }}]
                cluster = {{ address = "{own}", seeds = ["node-1={own}"] }}
                authentication.password_file.path = "passwords"
                settings.maximum_session_expiry = "never"
            "#
        );
        fs::write(&config, text)?;
        fs::write(directory.path().join("passwords"), "# nobody\n")?;
        let node = Self {
            _process: into_closed_pipe(&["server", "--config", &config])?,
            config,
            directory,
            loopback,
        };
        node.ask("cluster wait").await?;
        Ok(node)
    }

    fn words<'a>(&'a self, command: &'a str) -> Vec<&'a str> {
        command.split(' ').chain(["--config", &self.config]).collect()
    }

    async fn ask(&self, command: &str) -> Result<String> {
        Ok(quartet(self.words(command)).await?.expect_code(0)?.stdout)
    }

    /// Creates a retained message on `topic`, and an offline session `client` that subscribes to the topic.
    async fn fill(&self, client: &str, topic: &str) -> Result<()> {
        let common = format!("-h {} -q 1 -t {topic}", self.loopback.port(1883).ip());
        let port = self.loopback.port(1883).port();
        quartet(format!("pub {common} -p {port} -r -m hello").split(' ')).await?.expect_code(0)?;
        quartet(format!("sub {common} -p {port} -c -i {client} -C 1").split(' '))
            .await?
            .expect_code(0)
            .map(drop)
    }
}

#[test]
fn command_forms_that_a_newcomer_would_guess_work_and_explain_their_output() -> Result<()> {
    story(LIMIT, async {
        let node = Node::start().await?;
        node.fill("away", "a").await?;
        says(
            &node.ask("status").await?,
            &[
                "healthy",
                "term: elections",
                "applied: log entries",
                "the rules that all nodes follow",
                "nodes need release",
            ],
        )?;
        says(&node.ask("session list").await?, &["away"])?;
        ensure!(node.ask("settings show").await? == node.ask("settings").await?);
        ensure!(node.ask("settings get maximum_sessions").await?.lines().count() == 2);
        says(&node.ask("settings set maximum_session_expiry=60s").await?, &["never -> 1 min"])?;
        says(&node.ask("settings set maximum_session_expiry=never").await?, &["1 min -> never"])?;
        says(&quartet(["config", "check", &node.config]).await?.expect_code(0)?.stdout, &["would start"])?;
        quartet(["config", "check", "-c", &node.config]).await?.expect_code(0)?.says(&["would start"])?;
        says(
            &node.ask("queue add z --filter z/+ --key topic.5 --attempts 5").await?,
            &["warning: no topic of z/+ has the level topic.5", "5; the first retry comes after 1 s"],
        )?;
        says(
            &node.ask("stream add s --filter s/# --keep 7d").await?,
            &["evicted", "0 messages (deleted early"],
        )?;
        for (command, advice) in
            [("settings show nope", "lists all"), ("retained show nope", "retained list")]
        {
            says(&quartet(node.words(command)).await?.expect_code(1)?.stderr, &[advice])?;
        }
        Ok(())
    })
}

#[test]
fn failed_second_start_does_not_change_the_pid_file_of_the_running_node() -> Result<()> {
    story(LIMIT, async {
        let node = Node::start().await?;
        let pid = || fs::read_to_string(node.directory.path().join("pid"));
        let before = pid()?;
        quartet(["server", "-c", &node.config]).await?.expect_code(1)?.says(&["is taken"])?;
        ensure!(pid()? == before);
        Ok(())
    })
}

#[test]
fn reload_says_that_the_password_file_was_read() -> Result<()> {
    story(LIMIT, async {
        let node = Node::start().await?;
        says(&node.ask("reload").await?, &["has read the password file", "passwords: 0 users"])?;
        let mut add = Command::new("sh");
        add.args(["-c", "echo secret | \"$0\" passwd passwords ann --stdin"]).arg(quartet_binary()?);
        finish(add.current_dir(&node.directory)).await?.expect_code(0)?;
        says(&node.ask("reload --json").await?, &["files_read", "passwords: 1 user"])
    })
}

#[test]
fn tables_fit_the_terminal_width_and_are_not_shortened_when_piped() -> Result<()> {
    story(LIMIT, async {
        let node = Node::start().await?;
        let (client, topic) = ("X".repeat(90), "温".repeat(60));
        node.fill(&client, &topic).await?;
        let _connected =
            Client::connect(node.loopback.port(1883), &Connect::clean(Version::V5, "X".repeat(36))).await?;
        for command in
            ["status", "settings", "session list", "client connections", "retained list", "subscription list"]
        {
            let (words, whole) = (node.words(command), node.ask(command).await?);
            ensure!(!whole.contains("not shown"), "{whole}");
            for columns in [40, 80] {
                let shown = at_terminal(columns, "", &words).await?.expect_code(0)?.stdout;
                // Check only the table's width. The sentences below it may be longer, because the terminal wraps them.
                fits(shown.split("no access list").next().unwrap_or_default(), columns)?;
                ensure!(
                    shown.matches(['X', '温']).count() == whole.matches(['X', '温']).count(),
                    "text is lost:\n{shown}"
                );
            }
            ensure!(into_closed_pipe(&words)?.wait().await?.success(), "{command} fails at a closed pipe");
        }
        says(&node.ask("subscription list").await?, &[&client, &topic])?;
        says(&at_terminal(80, "", &node.words("status")).await?.stdout, &["not shown: term", "sessions"])?;
        ensure!(at_terminal(500, "", &node.words("settings")).await?.stdout == node.ask("settings").await?);
        Ok(())
    })
}
