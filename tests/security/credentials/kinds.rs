//! Tests logins with user name and password, using raw packets on every node, `mosquitto_pub` and paho.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, Version, story, unique};
use tokio::process::Command;

use crate::security::credentials::{Known, LIMIT, answer, end, paho, run};

#[test]
fn correct_passwords_are_accepted_and_wrong_ones_rejected_in_every_mqtt_version() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(3).await?;
        let cluster = &known.cluster;
        for (node, version) in [Version::V31, Version::V311, Version::V5].into_iter().enumerate() {
            let address = cluster.address(node);
            let connect = || Connect::clean(version, unique("c"));
            let (wrong, nobody) = if version.is_v5() { (0x86, 0x87) } else { (4, 5) };
            for (connect, code) in [
                (connect().with_login("ann", "secret"), 0),
                (connect().with_login("bob", "secret"), 0),
                (connect().with_login("eve", "secret"), 0),
                (connect().with_login("ann", "Secret"), wrong),
                (connect().with_login("zoe", "secret"), wrong),
                (Connect { user_name: Some("ann".to_owned()), ..connect() }, wrong),
                (connect(), nobody),
            ] {
                let answered = answer(address, &connect).await?;
                ensure!(
                    answered == code,
                    "{version}: 0x{answered:02x} in place of 0x{code:02x} for {connect:?}"
                );
            }
        }

        // A session belongs to its user: another user with the same client id is rejected on every node.
        let id = unique("session");
        let ann = Connect::kept(Version::V5, &id).with_login("ann", "secret");
        let mut client = Client::connect(cluster.address(0), &ann).await?;
        let bob = Connect::kept(Version::V5, &id).with_login("bob", "secret");
        for node in 0..3 {
            let code = answer(cluster.address(node), &bob).await?;
            ensure!(code == 0x87, "bob was answered 0x{code:02x} by node {node}");
        }
        client.ping().await
    })
}

#[test]
fn password_login_works_with_mosquitto_pub_and_paho() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        let address = known.cluster.address(0);
        let (host, port) = (address.ip().to_string(), address.port().to_string());
        for version in ["mqttv311", "mqttv5"] {
            let publish = |more: &[&str]| {
                let mut command = Command::new("mosquitto_pub");
                command
                    .args(["-h", &host, "-p", &port, "-V", version, "-q", "1", "-t", "t", "-m", "m"])
                    .args(more);
                command
            };
            run(&mut publish(&["-u", "ann", "-P", "secret"]), "").await?;
            for login in [&["-u", "ann", "-P", "guess"][..], &[]] {
                let output = end(&mut publish(login), "").await?;
                ensure!(!output.status.success(), "{version}: {login:?} came in");
            }
        }
        paho("login.py", &[host, port]).await
    })
}
