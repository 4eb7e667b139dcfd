//! An attack that guesses passwords for an existing user and for unknown users. Each guess asks the node for an expensive hash.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, Version, unique};

/// The password file, with `ann` as its only user.
pub(super) const FILE: &str =
    "ann:$argon2id$v=19$m=19456,t=2,p=1$niiEUGJo/JSaHfrmvu1ANQ$Cub0B8BqYrlPBDiwyQctORXXhCWoSyoBqgEIF1J482s\n";

pub(super) async fn run(at: SocketAddr, tries: Arc<AtomicU64>) -> Result<()> {
    loop {
        for user in ["ann".to_owned(), unique("nobody")] {
            let connect = Connect::clean(Version::V5, unique("guess")).with_login(user, unique("password"));
            ensure!(Client::connect_once(at, &connect).await.is_err(), "a guess was let in");
            super::again(&tries).await;
        }
    }
}
