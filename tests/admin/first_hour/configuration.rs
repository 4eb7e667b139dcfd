//! Tests the error messages for typical mistakes in a newcomer's first configuration file.

use std::fs;
use std::net::TcpListener;

use anyhow::{Result, ensure};
use quartet_tests::{LIMIT, Loopback, quartet, story};

use crate::admin::first_hour::says;

#[test]
fn toml_syntax_errors_name_their_line_and_cause() -> Result<()> {
    story(LIMIT, async {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("mosquitto.conf").display().to_string();
        let check = async |text: &str| {
            fs::write(&file, text)?;
            anyhow::Ok(quartet(["config", "check", &file]).await?.expect_code(1)?.stderr)
        };
        let mistakes = [
            ("name = node-1 # mine", "text in quotes"),
            ("data_dir = “data”", "typographic quotation mark"),
            ("pid_file = \"pid", "expected `\"`"),
            ("level: debug", ":2:6: this is not TOML: invalid unquoted key"),
            ("name = 1\nname = 2", "duplicate key"),
        ];
        for (line, cause) in mistakes {
            let said = check(&format!("[node]\n{line}\n[log]\nlevel = \"info\"\n")).await?;
            ensure!(said.contains(cause) && said.lines().count() == 1, "{line}: {said}");
        }
        let (lines, causes): (Vec<_>, Vec<_>) = mistakes.into_iter().take(2).unzip();
        says(&check(&lines.join("\n")).await?, &causes)?;
        for text in ["# mine\nmax_keepalive 60\nlistener 1883\n", "#listener\n"] {
            says(&check(text).await?, &[&format!("`quartet import {file}`")])?;
        }
        Ok(())
    })
}

#[test]
fn doctor_reports_all_problems_in_one_run_before_the_first_start() -> Result<()> {
    story(LIMIT, async {
        let (directory, loopback) = (tempfile::tempdir()?, Loopback::take()?);
        let (mqtt, own, peer) = (loopback.port(1883), loopback.port(2883), loopback.port(2884));
        let file = directory.path().join("quartet.toml").display().to_string();
        let text = format!(
            r#"
                node = {{ name = "a", data_dir = "quartet.toml/data" }}
                listener = [{{ address = "{mqtt}" }}]
                cluster = {{ address = "{own}", seeds = ["a={own}", "b={peer}"], certificate = "a.pem", key = "a.key", authority = "a.pem" }}
                authentication.password_file.path = "passwords"
                access.file = "acl"
                log.levl = "info"
            "#
        );
        fs::write(&file, text)?;
        let _taken = TcpListener::bind(mqtt)?;
        let said = quartet(["doctor", &file]).await?.expect_code(1)?.stdout;
        says(
            &said,
            &[
                "is not a directory",
                "is taken",
                "a.pem",
                "peer b",
                "password_file.path",
                "access.file",
                "did you mean level",
            ],
        )?;
        fs::write(&file, "name = a")?;
        says(
            &quartet(["doctor", &file]).await?.expect_code(1)?.stdout,
            &["clock", "text in quotes", "not checked"],
        )
    })
}
