//! Differential test with random dynamic security files: compares Mosquitto running that plugin with the Quartet node imported from it.

use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Version, size, tell};
use rand::prelude::*;
use serde_json::{Value, json};

use super::device::{Broker, Device};
use super::hashes;
use super::rights::{Facts, What, probe};
use super::setup::{PASSWORDS, TOPICS};
use crate::admin::import::stage::{Stage, on_stage};

const USERS: [&str; 4] = ["ann", "bob", "cy", "di"];
const ROLES: [&str; 4] = ["one", "two", "three", "four"];
const WILDCARDS: [&str; 5] = ["#", "plant/#", "+/ann/#", "plant/+/state", "+"];
const KINDS: [&str; 4] =
    ["publishClientSend", "publishClientReceive", "subscribeLiteral", "subscribePattern"];

#[test]
fn the_import_allows_nothing_that_the_plugin_denies() -> Result<()> {
    let (mut kept, mut all) = (0, 0);
    for seed in 0..size(6, 200) {
        on_stage(async |stage| {
            compare(seed, stage).await.map(|(after, before)| (kept, all) = (kept + after, all + before))
        })
        .with_context(|| format!("seed {seed}"))?;
    }
    tell(format!(
        "dynamic security: the node allows {kept} of the {all} things that Mosquitto allows, and no others"
    ));
    ensure!(all > 100 && 2 * kept > all, "too little is allowed for a comparison");
    Ok(())
}

/// Compares both brokers for the file of `seed`. Returns the number of actions that the node allows, and the number that Mosquitto allows.
async fn compare(seed: u64, stage: &mut Stage) -> Result<(usize, usize)> {
    let file = draw(&mut StdRng::seed_from_u64(seed), &hashes(stage).await?[0]);
    stage.write("dynamic-security.json", file.to_string())?;
    let plugin = stage.shell("ls /usr/lib/*/mosquitto_dynamic_security.so").await?;
    stage
        .start_mosquitto(&format!(
            "allow_anonymous true\nplugin {}\nplugin_opt_config_file dynamic-security.json\n",
            plugin.trim()
        ))
        .await?;
    stage.import("mosquitto.conf", 1).await?.expect_code(0)?;
    stage.start_nodes(1).await?;
    let (old, new) = (stage.old().ip(), stage.node(1).ip());
    let (old, new) = (Broker::new(stage, old, old, &[]).await?, Broker::new(stage, new, new, &[]).await?);
    let (mut before, mut after) = (Facts::new(), Facts::new());
    // Try each set of filters in turn and merge the results. Only whether some subscription delivers a message is compared.
    for (pass, filters) in WILDCARDS.iter().map(std::slice::from_ref).chain([&TOPICS[..]]).enumerate() {
        let (devices, pass) = (devices(filters), pass.to_string());
        before.extend(probe(&old, &devices, &pass).await.context("at Mosquitto")?);
        after.extend(probe(&new, &devices, &pass).await.context("at the node")?);
    }
    [&mut before, &mut after].into_iter().for_each(|facts| facts.retain(|fact| fact.what != What::Granted));
    let admitted = |facts: &Facts| {
        Vec::from_iter(facts.iter().filter(|fact| fact.what == What::Admitted).map(|fact| fact.from))
    };
    let more = Vec::from_iter(after.difference(&before).take(5));
    ensure!(
        more.is_empty() && admitted(&before) == admitted(&after),
        "the node allows {more:?}, and admits {:?} for {:?}:\n{file}\n{}",
        admitted(&after),
        admitted(&before),
        fs::read_to_string(stage.file("new/node-1/access-list"))?
    );
    Ok((after.len(), before.len()))
}

/// The test clients: one for each user, an anonymous one, one with a wrong password, and one whose client id differs from its user name.
fn devices(filters: &[&str]) -> Vec<Device> {
    let [right, wrong] = [PASSWORDS[0], PASSWORDS[1]].map(Some);
    let odd = [("nobody", None, None), ("guess", Some("ann"), wrong), ("other", Some("di"), right)];
    let device = |(id, user, password)| Device {
        port: 1883,
        is_tls: false,
        is_mounted: false,
        version: Version::V5,
        id,
        user,
        password,
        certificate: None,
        will: TOPICS[0],
        filters: filters.iter().map(ToString::to_string).collect(),
    };
    USERS.map(|user| (user, Some(user), right)).into_iter().chain(odd).map(device).collect()
}

/// Generates a random dynamic security file. All users get the password hash `hash`, which is given in password-file format.
fn draw(random: &mut StdRng, hash: &str) -> Value {
    let [_, _, iterations, salt, password] = hash.split('$').collect::<Vec<_>>()[..] else {
        unreachable!("a hash has five parts")
    };
    let some = |random: &mut StdRng, field: &str, names: &[&str]| -> Vec<Value> {
        let drawn = names.iter().map(|name| {
            (random.random_bool(0.4), json!({ field: name, "priority": random.random_range(-1..2) }))
        });
        drawn.filter_map(|(is_in, entry)| is_in.then_some(entry)).collect()
    };
    let rule = |random: &mut StdRng| {
        let topic = if random.random_bool(0.6) { WILDCARDS.choose(random) } else { TOPICS.choose(random) };
        json!({ "acltype": KINDS.choose(random), "topic": topic, "allow": random.random_bool(0.7), "priority": random.random_range(-1..2) })
    };
    let roles =
        ROLES.map(|name| json!({ "rolename": name, "acls": Vec::from_iter((0..6).map(|_| rule(random))) }));
    let groups = ["g", "h"].map(|name| json!({ "groupname": name, "roles": some(random, "rolename", &ROLES), "clients": some(random, "username", &USERS) }));
    let clients = USERS.map(|name| {
        let mut client = json!({ "username": name, "password": password, "salt": salt, "iterations": iterations.parse::<u32>().ok() });
        client["roles"] = some(random, "rolename", &ROLES).into();
        client["disabled"] = random.random_bool(0.1).into();
        if random.random_bool(0.3) {
            client["clientid"] = name.into();
        }
        client
    });
    let defaults = json!({
        "publishClientSend": random.random_bool(0.3),
        "publishClientReceive": random.random_bool(0.8),
        "subscribe": random.random_bool(0.3),
        "unsubscribe": true,
    });
    json!({ "defaultACLAccess": defaults, "clients": clients, "groups": groups, "roles": roles, "anonymousGroup": "g" })
}
