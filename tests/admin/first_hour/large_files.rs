//! A file without an end, or with a very long line, gives a short error that names the limit, also in little memory.

use anyhow::{Result, ensure};
use quartet_tests::{LIMIT, quartet_binary, story};
use tokio::process::Command;

use super::finish;

#[test]
fn endless_file_ends_at_its_limit_and_not_out_of_memory() -> Result<()> {
    story(LIMIT, async {
        for words in [
            "user import /dev/zero",
            "user import - </dev/zero",
            "apply /dev/zero",
            "acl load /dev/zero",
            "config check --config /dev/zero",
            "cert show /dev/zero",
            "bench compare /dev/zero /dev/zero",
            "pub -t t -m x --cafile /dev/zero",
            "pub -t t -f /dev/zero",
            "site publish /dev/zero",
            "import /dev/zero",
        ] {
            let script = format!("ulimit -d {}; exec \"$0\" {words}", 512 << 10);
            let ended = finish(Command::new("sh").args(["-c", &script]).arg(quartet_binary()?)).await?;
            ensure!(
                matches!(ended.code, Some(1 | 2)) && ended.stderr.contains("has more than the"),
                "{words}: {ended:?}"
            );
        }
        Ok(())
    })
}

#[test]
fn small_file_with_more_entries_than_memory_is_refused() -> Result<()> {
    story(LIMIT, async {
        let file = tempfile::NamedTempFile::new()?;
        for (words, text) in
            [("apply", "[tenants.a]\n".repeat(100_000)), ("user import", "a:b\n".repeat(1_900_000))]
        {
            std::fs::write(&file, text)?;
            let script = format!("ulimit -d {}; exec \"$0\" {words} \"$1\"", 512 << 10);
            let ended =
                finish(Command::new("sh").args(["-c", &script]).arg(quartet_binary()?).arg(file.path()))
                    .await?;
            ended.expect_code(1)?.says(&["for which this process has memory"])?;
        }
        Ok(())
    })
}

#[test]
fn error_quotes_only_the_ends_of_a_long_line() -> Result<()> {
    story(LIMIT, async {
        let file = tempfile::NamedTempFile::new()?;
        let long = "x".repeat(200_000);
        for text in [
            format!("[node]\nname = {long}\n"),
            format!("{long} = 1\n"),
            format!("[log]\nlevel = \"{long}\"\n"),
        ] {
            std::fs::write(&file, text)?;
            for words in [&["config", "check", "--config"][..], &["apply"]] {
                let ended = finish(Command::new(quartet_binary()?).args(words).arg(file.path())).await?;
                let said = ended.stderr.len() + ended.stdout.len();
                ensure!(ended.code != Some(0) && (1..5000).contains(&said), "{words:?} says {said} bytes");
            }
        }
        Ok(())
    })
}
