//! Tests a password file that changes while the node runs, and a flood of wrong passwords.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{Client, Connect, Version, eventually, story, unique};

use crate::security::credentials::{Known, LIMIT, answer, answer_or_close, passwd};

/// How long to wait for the node to notice a changed file. This is ample even on a loaded machine.
const SOON: Duration = Duration::from_secs(60);

fn login(user: &str, password: &str) -> Connect {
    Connect::clean(Version::V5, unique("c")).with_login(user, password)
}

/// A changed password takes effect within seconds. An invalid file is reported in the log, also on SIGHUP, and the previous passwords stay
/// in force.
#[test]
fn changed_password_file_is_reloaded_and_an_invalid_one_is_ignored() -> Result<()> {
    story(LIMIT, async {
        let mut known = Known::start(1).await?;
        let (address, passwords) = (known.cluster.address(0), known.passwords());
        let mut before = Client::connect(address, &login("ann", "secret")).await?;
        passwd(&[&passwords, Path::new("ann"), Path::new("--stdin")], "changed\n").await?;
        passwd(&[&passwords, Path::new("bob"), Path::new("--delete")], "").await?;
        // The node may pick up the two edits in one reload or in two, so wait for the effect of the second.
        eventually("the new password counts, and who was removed is", SOON, || async {
            let log = known.cluster.log(0)?;
            let is_seen = log.contains("have changed and are read again");
            Ok((is_seen && answer(address, &login("bob", "secret")).await? == 0x86).then_some(()))
        })
        .await?;
        for (password, expected) in [("changed", 0), ("secret", 0x86)] {
            let code = answer(address, &login("ann", password)).await?;
            ensure!(code == expected, "ann was answered 0x{code:02x}");
        }
        before.ping().await?;

        let good = fs::read_to_string(&passwords)?;
        fs::write(&passwords, format!("{good}zoe:secret\n"))?;
        known.cluster.node(0).signal(Signal::SIGHUP)?;
        eventually("the log tells of the fault", SOON, || async {
            let log = known.cluster.log(0)?;
            Ok((log.contains("not reloaded") && log.contains("\"zoe\": it is no hash")).then_some(()))
        })
        .await?;
        let code = answer(address, &login("ann", "changed")).await?;
        ensure!(code == 0, "ann was answered 0x{code:02x}");
        Ok(())
    })
}

/// Clients guess passwords as fast as they can. Connected clients are unaffected, a user who logged in before gets in again at once, and
/// few of the guesses are even checked.
#[test]
fn flood_of_wrong_passwords_is_throttled_without_locking_out_valid_clients() -> Result<()> {
    const GUESSERS: usize = 16;
    const GUESSES: usize = 40;
    story(LIMIT, async {
        let known = Known::start(1).await?;
        let address = known.cluster.address(0);
        let mut healthy = Client::connect(address, &login("ann", "secret")).await?;
        healthy.subscribe(1, &[("t", 1)]).await?;
        let guessers: Vec<_> = (0..GUESSERS)
            .map(|guesser| {
                tokio::spawn(async move {
                    let mut looked_at = 0;
                    for guess in 0..GUESSES {
                        let user = if guesser % 2 == 0 { "ann" } else { "nobody" };
                        let guess = login(user, &format!("{guesser}-{guess}"));
                        match answer_or_close(address, &guess).await? {
                            // The node closed without checking this password, because of too many guesses or a lack of capacity.
                            None => {}
                            Some(0x86) => looked_at += 1,
                            Some(code) => bail!("a guess was answered 0x{code:02x}"),
                        }
                    }
                    anyhow::Ok(looked_at)
                })
            })
            .collect();
        for id in 1..=50 {
            healthy.publish("t", id.to_string(), 1, id).await?;
            ensure!(healthy.take().await?.payload == id.to_string().as_bytes());
            let code = answer(address, &login("ann", "secret")).await?;
            ensure!(code == 0, "ann came back and was answered 0x{code:02x}");
        }
        let mut looked_at = 0;
        for guesser in guessers {
            looked_at += guesser.await??;
        }
        ensure!(looked_at < GUESSERS * GUESSES / 4, "{looked_at} guesses were looked at");
        Ok(())
    })
}
