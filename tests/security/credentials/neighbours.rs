//! Tests that devices that keep failing with an old password do not lock out other clients at the same IP address.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Connect, Version, speed, story, unique};
use tokio::time::Instant;

use crate::security::credentials::{Known, LIMIT, answer, passwd};

/// After a password change, over a hundred devices keep retrying with the old password. Half of them share a user name with a valid client.
/// All valid clients must still get in quickly.
#[test]
fn devices_retrying_an_old_password_do_not_lock_out_valid_clients() -> Result<()> {
    // More than 50 devices must share one user, because that user's logins are throttled after 50 failures.
    let (devices, good) = speed::load((120_u32, 10), (200, 40));
    /// The time within which valid clients should get in: a few seconds, with slack for a small machine.
    const SOON: Duration = Duration::from_secs(15);
    /// A client that is still rejected after this long counts as locked out, even on a busy machine.
    const NEVER: Duration = Duration::from_secs(180);
    story(LIMIT, async {
        let mut known = Known::start(1).await?;
        let (address, passwords) = (known.cluster.address(0), known.passwords());
        let users: String = (0..good).map(|user| format!("good-{user}:right\n")).collect();
        let hashing = Instant::now();
        passwd(&[&passwords, std::path::Path::new("--batch")], &users).await?;
        // Each client's first try costs one hash, so a slow machine gets the time for two hashes for each client.
        let soon = SOON.max(hashing.elapsed() * (2 * (devices + good) / good));
        known.cluster.node(0).signal(nix::sys::signal::Signal::SIGHUP)?;
        quartet_tests::eventually("the users are known", LIMIT, || async {
            let last = format!("good-{}", good - 1);
            let login = Connect::clean(Version::V5, unique("c")).with_login(&last, "right");
            Ok((answer(address, &login).await? == 0).then_some(()))
        })
        .await?;

        let over = Arc::new(AtomicBool::new(false));
        let devices: Vec<_> = (0..devices)
            .map(|device| {
                let over = Arc::clone(&over);
                tokio::spawn(async move {
                    let user = if device % 2 == 0 { "ann".to_owned() } else { format!("device-{device}") };
                    let connect = Connect::clean(Version::V5, unique("device")).with_login(&user, "old");
                    let mut tries = 0;
                    while !over.load(Ordering::Relaxed) {
                        let code = answer(address, &connect).await;
                        ensure!(!matches!(code, Ok(0)), "an old password is right");
                        tries += 1;
                        tokio::time::sleep(Duration::from_millis(500)).await;
                    }
                    anyhow::Ok(tries)
                })
            })
            .collect();
        // Start the valid clients while all the devices keep retrying.
        let begun = Instant::now();
        let good: Vec<_> = (0..good)
            .map(|user| {
                tokio::spawn(async move {
                    // One valid client logs in as "ann", the user that is being throttled. It has its own client id, and this node has not
                    // seen it before.
                    let (user, password) = if user == 0 {
                        ("ann".to_owned(), "secret")
                    } else {
                        (format!("good-{user}"), "right")
                    };
                    let connect = Connect::clean(Version::V5, unique("good")).with_login(&user, password);
                    let mut refused = Duration::ZERO;
                    while !matches!(answer(address, &connect).await, Ok(0)) {
                        refused = begun.elapsed();
                        ensure!(refused < NEVER, "{user} is kept out for {refused:?}");
                        tokio::time::sleep(Duration::from_millis(200)).await;
                    }
                    anyhow::Ok(refused)
                })
            })
            .collect();
        let mut longest = Duration::ZERO;
        for client in good {
            longest = longest.max(client.await??);
        }
        speed::below("old passwords: the last refusal of a right one", longest, soon)?;
        over.store(true, Ordering::Relaxed);
        for device in devices {
            ensure!(device.await?? > 0, "a device did not try");
        }
        Ok(())
    })
}
