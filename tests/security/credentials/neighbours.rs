//! One address is not one client: devices with an old password, and others that come in from the same address.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Connect, Version, story, unique};
use tokio::time::Instant;

use crate::security::credentials::{Known, LIMIT, answer, passwd};

/// After a change of passwords hundreds of devices come again and again with what they know. Half of them share their user with
/// clients that are right. Those come in all the same, and soon.
#[test]
fn devices_with_an_old_password_keep_nobody_out() -> Result<()> {
    const DEVICES: usize = 200;
    const GOOD: usize = 40;
    /// "A few seconds" on a machine that runs other tests beside this one.
    const SOON: Duration = Duration::from_secs(15);
    story(LIMIT, async {
        let mut known = Known::start(1).await?;
        let (address, passwords) = (known.cluster.address(0), known.passwords());
        let users: String = (0..GOOD).map(|user| format!("good-{user}:right\n")).collect();
        let hashing = Instant::now();
        passwd(&[&passwords, std::path::Path::new("--batch")], &users).await?;
        // Each client's first try costs one hash, so a slow machine gets the time for two hashes for each client.
        let soon = SOON.max(hashing.elapsed() * u32::try_from(2 * (DEVICES + GOOD) / GOOD)?);
        known.cluster.node(0).signal(nix::sys::signal::Signal::SIGHUP)?;
        quartet_tests::eventually("the users are known", LIMIT, || async {
            let last = format!("good-{}", GOOD - 1);
            let login = Connect::clean(Version::V5, unique("c")).with_login(&last, "right");
            Ok((answer(address, &login).await? == 0).then_some(()))
        })
        .await?;

        let over = Arc::new(AtomicBool::new(false));
        let devices: Vec<_> = (0..DEVICES)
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
        // They are all at it.
        let begun = Instant::now();
        let good: Vec<_> = (0..GOOD)
            .map(|user| {
                tokio::spawn(async move {
                    // "ann" is new on this node too, under an id of her own.
                    let (user, password) = if user == 0 {
                        ("ann".to_owned(), "secret")
                    } else {
                        (format!("good-{user}"), "right")
                    };
                    let connect = Connect::clean(Version::V5, unique("good")).with_login(&user, password);
                    while !matches!(answer(address, &connect).await, Ok(0)) {
                        ensure!(begun.elapsed() < soon, "{user} is kept out for {soon:?}");
                        tokio::time::sleep(Duration::from_millis(200)).await;
                    }
                    anyhow::Ok(())
                })
            })
            .collect();
        for client in good {
            client.await??;
        }
        over.store(true, Ordering::Relaxed);
        for device in devices {
            ensure!(device.await?? > 0, "a device did not try");
        }
        Ok(())
    })
}
