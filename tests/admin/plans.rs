//! Compares the plan of each change with what then happens.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Connect, LIMIT, Version, http, story, until};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::apply::{apply, one_node};
use crate::security::users::Plant;
use crate::storage::backlog_operator::leave;

/// Most messages wait on disk.
const CLUSTER: &str = r#"acl = """
allow everyone all #
deny group guests all t/odd
"""
[settings]
queued_in_memory = 16
[streams.s]
filters = ["t/#"]
keep = "7d"
[queues.q]
filter = "t/#"
[links.l]
to = "local://"
topic = "copies"
filters = ["t/#"]
paused = true
[limits.sessions.away]
age = "1d"
[users.shop]
password_file = "password"
[tenants.acme]
[streams."acme:s"]
filters = ["acme/#"]
keep = "7d"
"#;

/// The operation, its request, its body, and its planned loss: cause, messages, and whether that needs force.
type Case = (&'static str, &'static str, &'static str, Option<(&'static str, u64, bool)>);

#[rustfmt::skip]
const CASES: [Case; 51] = [
    ("loadAccessList", "PUT access?", r#"{"text": "allow everyone all #\ndeny user shop receive t/odd"}"#, Some(("denied", 5, false))),
    ("loadAccessList", "PUT access?", r#"{"text": "allow anonymous all #\nallow user shop publish #\nallow user shop receive t/even"}"#, Some(("denied", 5, true))),
    ("loadAccessList", "PUT access?", r#"{"text": "allow everyone all #\ndeny client member all #"}"#, Some(("withheld", 10, false))),
    ("changeUser", "PATCH users/shop?", r#"{"groups": ["guests"]}"#, Some(("denied", 5, false))),
    ("importUsers", "PUT users?", r#"{"users": [{"name": "shop", "groups": ["guests"]}]}"#, Some(("denied", 5, false))),
    ("removeUser", "DELETE users/shop?", "null", Some(("publisher-denied", 1, true))),
    ("disableUser", "POST users/shop/disable?", "null", Some(("publisher-denied", 1, false))),
    ("addBan", "POST bans?", r#"{"kind": "user", "value": "shop"}"#, Some(("publisher-denied", 1, false))),
    ("endSession", "DELETE sessions/away?", "null", Some(("deleted", 10, true))),
    ("endSession", "DELETE sessions/member?", "null", Some(("deleted", 10, true))),
    ("withdrawMessages", "DELETE sessions/away/queue?position=2&last_position=5", "null", Some(("deleted", 4, true))),
    ("removeSubscription", "DELETE sessions/member/subscriptions?filter=%24share/g/t/%23", "null", Some(("deleted", 10, true))),
    ("purgeStream", "DELETE streams/s/messages?filter=t/odd", "null", Some(("deleted", 5, true))),
    ("changeStream", "PATCH streams/s?", r#"{"maximum": "1B"}"#, Some(("trimmed", 10, true))),
    ("changeStream", "PATCH streams/s?", r#"{"keep": "10h"}"#, Some(("shortened", 10, true))),
    ("patchLink", "PATCH links/l?", r#"{"topic": "copys"}"#, Some(("redirected", 10, true))),
    ("removeStream", "DELETE streams/s?", "null", Some(("removed", 10, true))),
    ("removeWorkQueue", "DELETE queues/q?", "null", Some(("removed", 10, true))),
    ("purgeJobs", "POST queues/q/purge?", r#"{"all": true}"#, Some(("deleted", 10, true))),
    ("removeLink", "DELETE links/l?", "null", Some(("removed", 10, true))),
    ("patchLink", "PATCH links/l?", r#"{"where": ". > 3"}"#, Some(("filtered", 3, true))),
    ("putLink", "PUT links/l?", r#"{"to": "local://", "topic": "copies", "filters": ["t/#"], "where": ". > 4"}"#, Some(("filtered", 4, true))),
    ("skipMessages", "POST links/l/skip?count=2", "null", Some(("set-aside", 2, false))),
    ("removeRetained", "DELETE retained?filter=kept", "null", Some(("deleted", 1, true))),
    ("cancelDelayed", "POST delayed/cancel?", r#"{"numbers": [DELAYED]}"#, Some(("deleted", 1, true))),
    ("removeTenant", "DELETE tenants/acme?", "null", Some(("removed", 1, true))),
    // The tenant's queue keeps its message, so the quota only costs later ones.
    ("changeTenant", "PATCH tenants/acme?", r#"{"stored_bytes": "1B"}"#, Some(("over-budget", 0, true))),
    ("changeQueueRule", "PATCH backlog/limits/session/away?", r#"{"messages": "4", "when_full": "drop-oldest"}"#, Some(("over-limit", 6, true))),
    ("changeSettings", "PATCH settings?", r#"{"maximum_queued_messages": "8", "when_queue_full": "drop-oldest"}"#, Some(("over-limit", 4, true))),
    ("changeQueueRule", "PATCH backlog/limits/session/away?", r#"{"age": "2h"}"#, Some(("aged", 0, true))),
    ("changeSettings", "PATCH settings?", r#"{"maximum_queued_age": "2h"}"#, Some(("aged", 0, true))),
    ("removeQueueRule", "DELETE backlog/limits/session/away?", "null", None),
    ("addSubscription", "POST sessions/away/subscriptions?", r#"{"filter": "more", "qos": 1}"#, None),
    ("removeSubscription", "DELETE sessions/away/subscriptions?filter=t/%23", "null", None),
    ("addUser", "POST users?", r#"{"name": "new"}"#, None),
    ("enableUser", "POST users/shop/enable?", "null", None),
    ("setSecret", "POST users/new/secret?", "{}", None),
    ("endSecret", "DELETE users/shop/secret?", "null", None),
    ("removeBan", "DELETE bans/user/eve?", "null", None),
    ("kickClient", "DELETE clients/idle?", "null", None),
    ("addStream", "PUT streams/new?", r#"{"filters": ["new"], "keep": "7d"}"#, None),
    ("addWorkQueue", "PUT queues/new?", r#"{"filter": "new"}"#, None),
    ("changeWorkQueue", "PATCH queues/q?", r#"{"filter": "elsewhere"}"#, None),
    ("addTenant", "POST tenants?", r#"{"name": "other"}"#, None),
    ("disableTenant", "POST tenants/acme/disable?", "null", None),
    ("enableTenant", "POST tenants/acme/enable?", "null", None),
    ("retryRefused", "POST links/l/retry?", "null", None),
    ("clearRefused", "DELETE links/l/refused?", "null", None),
    ("clearDeadLetters", "POST dead-letters/clear?", "{}", None),
    ("pauseLink", "POST links/l/pause?", "null", None),
    ("renameLink", "POST links/l/rename?to=renamed", "null", None),
];

/// Ten messages for each of five receivers, a retained one, a delayed one, and one of the tenant.
const STORED: u64 = 53;

fn shop(client_id: &str) -> Connect {
    Connect::kept(Version::V5, client_id).with_login("shop", "of the shop")
}

fn retained(topic: &str, payload: &str) -> Vec<u8> {
    quartet_tests::frame::publish_with(Version::V5, topic, payload, 0, None, false, true, &[])
}

async fn filled() -> Result<(Plant, Client)> {
    let plant = one_node().await?;
    apply(&plant, CLUSTER, "", 0).await?;
    plant.run("ban add --user eve").await?;
    leave(&plant.cluster, &shop("away"), "t/#").await?;
    leave(&plant.cluster, &Connect::kept(Version::V5, "member"), "$share/g/t/#").await?;
    plant.connect(0, &shop("timer")).await?.publish("$delayed/3600/later", "0", 1, 1).await?;
    let mut client = plant.connect(0, &Connect::clean(Version::V5, "idle")).await?;
    for number in 1..=10 {
        client
            .publish(if number % 2 == 0 { "t/even" } else { "t/odd" }, number.to_string(), 1, number)
            .await?;
    }
    client.send(&retained("kept", "0")).await?;
    client.publish("after/kept", "0", 1, 11).await?;
    plant.ask(0, "POST publish", json!({ "topic": "acme/t", "payload": "0", "qos": 1 }), 200).await?;
    Ok((plant, client))
}

async fn sum(plant: &Plant, path: &str, field: &str) -> Result<u64> {
    let all = plant.ask(0, &format!("GET {path}"), Value::Null, 200).await?;
    Ok(all[path].as_array().context("a list")?.iter().filter_map(|one| one[field].as_u64()).sum())
}

/// Lets the session and the link deliver, and counts what has arrived or is still stored.
async fn survivors(plant: &Plant) -> Result<u64> {
    let get = async |path: &str| plant.ask(0, &format!("GET {path}"), Value::Null, 200).await;
    plant.run("stream add copies --filter copies --keep 7d").await?;
    if let Some(name) = get("links").await?["links"][0]["name"].as_str() {
        plant.run(&format!("link resume {name}")).await?;
    }
    until("the link is empty", || async { Ok(sum(plant, "links", "waiting_messages").await? == 0) }).await?;
    let mut arrived = 0;
    if plant.run("session show away").await.is_ok()
        && let Ok(mut away) = Client::connect_once(plant.cluster.address(0), &shop("away")).await
    {
        arrived = 1;
        while away.take().await?.payload != b"10" {
            arrived += 1;
        }
        away.silence().await?;
    }
    // Jobs and dead letters are in queues too.
    let stored = get("backlog").await?["messages"].as_u64().context("a count")?
        + sum(plant, "streams", "messages").await?
        + get("delayed").await?["total"].as_u64().context("a count")?;
    Ok(arrived + stored + get("retained").await?["messages"].as_array().map_or(0, Vec::len) as u64)
}

async fn plan_and_make(plant: &Plant, (operation, request, body, loss): Case) -> Result<()> {
    let delayed = plant.ask(0, "GET delayed", Value::Null, 200).await?["messages"][0]["number"].to_string();
    let body: Value = body.replace("DELAYED", &delayed).parse()?;
    let trail = plant.run("audit --json").await?;
    let plan = plant.plan(request, body.clone()).await?;
    ensure!(plant.run("audit --json").await? == trail, "{request}: the dry run is a change");
    let losses = plan["losses"]
        .as_array()
        .context("losses")?
        .iter()
        .filter(|it| it["cause"] != "subscriptions-denied")
        .map(|it| json!([it["cause"], it["messages"], it["needs_force"]]));
    ensure!(losses.eq(loss.map(|loss| json!(loss))), "{request}: {plan}");
    let force = matches!(loss, Some((.., true)));
    if force {
        plant.ask(0, request, body.clone(), 409).await?;
    }
    let status = match operation {
        "addBan" | "addUser" | "addTenant" => 201,
        "kickClient" => 202,
        _ => 200,
    };
    let made = plant.ask(0, &format!("{request}&force={force}"), body, status).await?;
    ensure!(made["plan"] == plan, "{request}: {made}");
    Ok(())
}

#[test]
fn each_costly_change_loses_what_its_plan_counts() -> Result<()> {
    story(5 * LIMIT, async {
        for case @ (_, request, _, loss) in CASES {
            let Some((cause, messages, _)) = loss else { continue };
            let (plant, mut client) = filled().await?;
            plan_and_make(&plant, case).await?;
            if cause == "over-limit" {
                // The link and the work queue drop nothing, so the publisher would wait for them.
                plant.run("backlog limit --link l --messages 100").await?;
                plant.run("backlog limit --queue q --messages 100").await?;
                client.publish("t/even", "11", 1, 12).await?;
                // Each of the full queues also evicts one for the new message.
                let dropped = plant
                    .cluster
                    .metric(0, "quartet_messages_undelivered_total{reason=\"queue_full\"}")
                    .await?;
                ensure!(
                    dropped as u64 == messages + if request.contains("settings") { 2 } else { 1 },
                    "{request}: {dropped}"
                );
                continue;
            }
            // These stay until later messages or their due time come, or for good.
            let waits =
                ["shortened", "withheld", "set-aside", "over-budget", "publisher-denied"].contains(&cause);
            let left = survivors(&plant).await.context(request)?;
            ensure!(left == STORED - if waits { 0 } else { messages }, "{request}: {left} are left");
            let filtered = async || plant.cluster.metric(0, "quartet_stored_messages_filtered_total").await;
            let expected = if cause == "filtered" { messages } else { 0 };
            until("the counter has the real drops", || async { Ok(filtered().await? as u64 == expected) })
                .await?;
            if let Some((_, alarm)) = [("denied", "has lost its right"), ("filtered", "leaves out")]
                .iter()
                .find(|(of, _)| *of == cause)
            {
                until("the status shows the loss", || async {
                    Ok(plant.tries("status").await?.stdout.contains(alarm))
                })
                .await?;
            }
        }
        Ok(())
    })
}

#[test]
fn changes_whose_plans_count_nothing_lose_nothing_and_every_route_with_a_plan_has_a_case() -> Result<()> {
    story(LIMIT, async {
        let (plant, _idle) = filled().await?;
        for case in CASES.into_iter().filter(|case| case.3.is_none()) {
            plan_and_make(&plant, case).await?;
        }
        ensure!(survivors(&plant).await? == STORED);
        let api: Value = http::request(plant.cluster.http_address(0), "GET", "/openapi.json", &[], "")
            .await?
            .body
            .parse()?;
        let routes = api["paths"]
            .as_object()
            .context("paths")?
            .values()
            .filter_map(Value::as_object)
            .flat_map(|all| all.values());
        let planned = BTreeSet::from_iter(
            routes
                .filter(|route| route["parameters"].to_string().contains("\"dry_run\""))
                .filter_map(|route| route["operationId"].as_str()),
        );
        ensure!(planned == CASES.iter().map(|case| case.0).chain(["resumeLink"]).collect(), "{planned:?}");
        Ok(())
    })
}

#[test]
fn command_shows_its_plan_in_a_dry_run_and_needs_force_for_a_loss() -> Result<()> {
    story(LIMIT, async {
        let (plant, _idle) = filled().await?;
        let before = plant.run("export").await?;
        for command in [
            "stream change s --maximum 1",
            "session delete away",
            "link change l --where false",
            "link remove l",
            "queue purge q --all",
        ] {
            let said = plant.run(&format!("{command} --dry-run")).await?;
            ensure!(said.contains("needs --force") && said.contains("10 messages"), "{command}: {said}");
            plant.tries(command).await?.expect_code(1)?;
        }
        for command in [
            "acl clear",
            "retained delete #",
            "delayed cancel --filter #",
            "user remove shop",
            "settings set events=true",
            "tenant remove acme --force",
        ] {
            ensure!(
                plant.run(&format!("{command} --dry-run")).await?.ends_with("nothing is changed"),
                "{command}"
            );
        }
        ensure!(plant.run("export").await? == before);
        let warned = plant.tries("stream change s --maximum 1 --force").await?.expect_code(0)?.stderr;
        ensure!(warned.contains("10 messages") && warned.contains("cannot be undone"), "{warned}");
        plant.run("link change l --where true").await?;
        plant.run("link change l --batch 7").await?;
        let warned = plant
            .tries("link add l --replace --to local:// --topic copies --filter t/#")
            .await?
            .expect_code(0)?
            .stderr;
        ensure!(warned.contains("batch = 7") && warned.contains("where = \"true\""), "{warned}");
        ensure!(survivors(&plant).await? == STORED - 10);
        Ok(())
    })
}

/// The losses of a plan: cause, messages, and whether that needs force.
async fn losses(plant: &Plant, request: &str, body: Value) -> Result<Value> {
    let plan = plant.plan(request, body).await?;
    let all = plan["losses"].as_array().context("losses")?.iter();
    Ok(all.map(|it| json!([it["cause"], it["messages"], it["needs_force"]])).collect())
}

#[test]
fn plan_counts_the_messages_that_a_new_body_empties() -> Result<()> {
    story(LIMIT, async {
        let (plant, _idle) = filled().await?;
        for (body, expected) in
            [("{order: .} | .oder", json!([["filtered", 10, true]])), ("{order: .}", json!([]))]
        {
            let found = losses(&plant, "PATCH links/l?", json!({ "body": body })).await?;
            ensure!(found == expected, "{body}: {found}");
        }
        Ok(())
    })
}

#[test]
fn retry_has_a_plan_and_only_its_real_drops_are_counted() -> Result<()> {
    story(LIMIT, async {
        let (plant, _idle) = filled().await?;
        let link = async || plant.ask(0, "GET links/l", Value::Null, 200).await;
        let filtered = async || plant.cluster.metric(0, "quartet_stored_messages_filtered_total").await;
        plant.run("link change l --where .a --force").await?;
        plant.run("link resume l").await?;
        until("all are set aside", || async { Ok(link().await?["set_aside"] == 10) }).await?;
        plant.run("link change l --where .>3").await?;
        plant.run("link pause l").await?;

        let found = losses(&plant, "POST links/l/retry?count=2", Value::Null).await?;
        ensure!(found == json!([["filtered", 2, true]]), "{found}");
        plant
            .tries("link retry l")
            .await?
            .expect_code(1)?
            .says(&["filters out or empties 3 messages", "--force"])?;
        ensure!(link().await?["set_aside"] == 10);

        plant.run("backlog limit --link l --messages 4 --when-full drop-oldest").await?;
        plant
            .tries("link retry l --force")
            .await?
            .expect_code(1)?
            .says(&["may fill the queue", "4 of 10 messages"])?;
        let full = link().await?;
        ensure!(full["set_aside"] == 6 && full["dropped"] == 0 && filtered().await? == 0.0, "{full}");
        plant.run("link resume l").await?;
        until("the three are counted", || async { Ok(filtered().await? == 3.0) }).await
    })
}

#[test]
fn plan_counts_what_a_link_sends_at_qos_0() -> Result<()> {
    story(LIMIT, async {
        let (plant, _idle) = filled().await?;
        let found = losses(&plant, "PATCH links/l?", json!({ "maximum_qos": 0 })).await?;
        ensure!(found == json!([["downgraded", 10, true]]), "{found}");
        ensure!(losses(&plant, "PATCH links/l?", json!({ "maximum_qos": 1 })).await? == json!([]));
        Ok(())
    })
}

#[test]
fn plan_counts_the_messages_of_a_bridge_that_are_all_in_flight() -> Result<()> {
    story(LIMIT, async {
        // The remote broker accepts the connection, and acknowledges nothing.
        let (plant, remote) = (one_node().await?, TcpListener::bind("127.0.0.1:0").await?);
        let file = format!("[links.b]\nto = \"mqtt://{}\"\nfilters = [\"b/#\"]", remote.local_addr()?);
        apply(&plant, &file, "", 0).await?;
        let (mut bridge, _) = remote.accept().await?;
        bridge.read_u8().await?;
        bridge.write_all(&[0x20, 3, 0, 0, 0]).await?;
        plant.connect(0, &Connect::clean(Version::V5, "")).await?.publish("b/1", "in flight", 1, 1).await?;
        let mut sent = Vec::new();
        while !sent.ends_with(b"in flight") {
            sent.push(bridge.read_u8().await?);
        }
        let found = losses(&plant, "PATCH links/b?", json!({ "remote_prefix": "x/" })).await?;
        ensure!(found == json!([["redirected", 1, true]]), "{found}");
        Ok(())
    })
}

#[test]
fn denied_subscription_without_messages_needs_force_and_then_gives_a_notice() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let file =
            |filter: &str| format!("acl = \"allow everyone publish #\\nallow everyone receive {filter}\"");
        apply(&plant, &file("t/#"), "", 0).await?;
        let mut client = plant.connect(0, &Connect::kept(Version::V5, "erp")).await?;
        client.subscribe(1, &[("t/#", 1)]).await?;
        ensure!(apply(&plant, &file("t/1"), "", 1).await?.contains("takes topics from 1 subscription"));
        apply(&plant, &file("tt/#"), "", 1).await?;
        let said = apply(&plant, &file("tt/#"), "--force", 0).await?;
        ensure!(said.contains(r#"denies 1 subscription, such as "t/#" of the session "erp""#), "{said}");
        plant.connect(0, &Connect::clean(Version::V5, "")).await?.publish("t/1", "", 1, 1).await?;
        until("the status has a notice", || async {
            Ok(plant.tries("status --json").await?.json()?["notices"].to_string().contains("rights_changed"))
        })
        .await
    })
}

#[test]
fn plan_counts_what_a_short_expiry_a_taken_client_id_and_an_early_end_of_a_user_cost() -> Result<()> {
    story(LIMIT, async {
        let (plant, _idle) = filled().await?;
        plant.run("user add press").await?;
        for (request, body, expected) in [
            ("PATCH settings?", json!({ "maximum_session_expiry": "3s" }), json!([["shortened", 10, true]])),
            ("PATCH settings?", json!({ "maximum_session_expiry": "2h" }), json!([])),
            ("PATCH settings?", json!({ "session_expiry_before_v5": "3s" }), json!([])),
            ("PATCH users/press?", json!({ "client_ids": ["away"] }), json!([["reassigned", 10, true]])),
            ("PATCH users/shop?", json!({ "client_ids": ["away"] }), json!([])),
            ("PATCH users/shop?", json!({ "until": "10min" }), json!([["publisher-denied", 1, true]])),
            ("PATCH users/shop?", json!({ "until": "2h" }), json!([])),
        ] {
            let found = losses(&plant, request, body.clone()).await?;
            ensure!(found == expected, "{request} {body}: {found}");
        }
        Ok(())
    })
}

#[test]
fn short_age_limit_needs_force_once_a_queue_can_hold_messages_for_an_absent_client() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let short = async || losses(&plant, "PATCH settings?", json!({ "maximum_queued_age": "2s" })).await;
        let mut screen = plant.connect(0, &Connect::clean(Version::V5, "screen")).await?;
        screen.subscribe(1, &[("orders", 1)]).await?;
        ensure!(short().await? == json!([]));
        leave(&plant.cluster, &Connect::kept(Version::V5, "erp"), "orders").await?;
        ensure!(short().await? == json!([["aged", 0, true]]));
        plant.run("settings set maximum_queued_age=2d").await?;
        plant
            .tries("backlog limit --session erp --age 2s")
            .await?
            .expect_code(1)?
            .says(&["erp", "age limit"])?;
        plant.run("backlog limit --session erp --age 3d").await?;
        ensure!(short().await? == json!([]), "the session has a limit of its own");
        plant.run("settings set maximum_queued_age=2s").await?;
        plant.tries("backlog reset --session erp").await?.expect_code(1).map(drop)
    })
}

#[test]
fn new_stream_needs_a_limit_and_one_that_exists_keeps_its_own() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let keep = async |name: &str| {
            anyhow::Ok(
                plant.ask(0, &format!("GET streams/{name}"), Value::Null, 200).await?["keep_seconds"].take(),
            )
        };
        let file = "streams.s.filters = [\"t\"]";
        plant.tries("stream add s --filter t").await?.expect_code(1)?.says(&["--keep", "--maximum"])?;
        plant.ask(0, "PUT streams/s", json!({ "filters": ["t"] }), 400).await?;
        ensure!(apply(&plant, file, "", 1).await?.contains("needs keep or maximum"));

        plant.run("stream add s --filter t --keep 7d").await?;
        plant.run("stream add s --filter t").await?;
        apply(&plant, file, "", 0).await?;
        ensure!(keep("s").await? == 7 * 86_400);

        let sized = "streams.sized = { filters = [\"t\"], maximum = \"1GiB\" }";
        apply(&plant, sized, "", 0).await?;
        apply(&plant, sized, "--dry-run", 0).await?;
        ensure!(keep("sized").await?.is_null());
        Ok(())
    })
}

#[test]
fn file_that_disables_a_user_is_not_held_up_by_its_delayed_message() -> Result<()> {
    story(LIMIT, async {
        let (plant, _idle) = filled().await?;
        let said =
            apply(&plant, &CLUSTER.replace("[users.shop]", "[users.shop]\ndisabled = true"), "", 0).await?;
        ensure!(said.contains("warning: the change denies 1 message"), "{said}");
        ensure!(Client::connect_once(plant.cluster.address(0), &shop("away")).await.is_err());
        Ok(())
    })
}

#[test]
fn denied_viewer_sees_no_payload_and_nobody_sees_a_deleted_one() -> Result<()> {
    story(LIMIT, async {
        let (plant, _idle) = filled().await?;
        let shows = async |path: &str, text: &str| {
            anyhow::Ok(
                plant.ask(0, &format!("GET {path}"), Value::Null, 200).await?.to_string().contains(text),
            )
        };
        let mut worker = plant.connect(0, &Connect::clean(Version::V5, "worker")).await?;
        worker.subscribe(1, &[("$queue/q", 1)]).await?;
        plant.run("link skip l").await?;
        plant.run("link resume l").await?;
        let views = [
            ("retained?values=true", "MA=="),
            ("queues/q/jobs", r#""payload":"1""#),
            ("links/l/refused", r#""payload":"1""#),
        ];
        for (path, text) in views {
            until(path, || shows(path, text)).await?;
        }
        for rules in [
            "allow everyone all #\\ndeny user console:ops all #",
            "allow anonymous all #\\nallow user shop all #",
        ] {
            apply(&plant, &format!("acl = \"{rules}\""), "", 0).await?;
            for (path, text) in views {
                ensure!(!shows(path, text).await?, "{rules}: {path}");
            }
            plant.ask(0, "GET retained/message?topic=kept", Value::Null, 403).await?;
        }
        plant.tries("acl clear").await?.expect_code(1)?.says(&["opens the cluster", "--force"])?;
        plant.run("acl clear --force").await?;
        let mut client = plant.connect(0, &Connect::clean(Version::V5, "careless")).await?;
        client.send(&retained("mistake", "secret")).await?;
        until("the value is shown", || shows("topics", "secret")).await?;
        plant.run("retained delete mistake --force").await?;
        ensure!(!shows("topics", "secret").await? && !shows("topics/tree", "secret").await?);
        Ok(())
    })
}

#[test]
fn rule_against_a_queue_hides_its_jobs_and_one_against_a_birth_hides_its_certificate() -> Result<()> {
    story(LIMIT, async {
        let (plant, mut client) = filled().await?;
        plant.run("settings set sparkplug_aware=true").await?;
        // A rule for `#` does not allow topics that begin with `$`.
        let allowing = "allow everyone all #\\nallow user console:ops receive $sparkplug/#";
        apply(&plant, &format!("acl = \"{allowing}\""), "", 0).await?;
        let mut worker = plant.connect(0, &Connect::clean(Version::V5, "worker")).await?;
        worker.subscribe(1, &[("$queue/q", 1)]).await?;
        client.publish("spBv1.0/g/NBIRTH/e", "birth", 1, 12).await?;
        let certificate = "GET retained/message?topic=$sparkplug/certificates/spBv1.0/g/NBIRTH/e";
        let shows_job = || async {
            let jobs = plant.ask(0, "GET queues/q/jobs", Value::Null, 200).await?;
            anyhow::Ok(jobs.to_string().contains(r#""payload":"1""#))
        };
        until("the job is shown", shows_job).await?;
        until("the certificate is shown", || async {
            Ok(plant.ask(0, certificate, Value::Null, 200).await.is_ok())
        })
        .await?;
        let denials = "deny user console:ops all $queue/q\\ndeny user console:ops all spBv1.0/#";
        apply(&plant, &format!("acl = \"{allowing}\\n{denials}\""), "", 0).await?;
        ensure!(!shows_job().await?);
        plant.ask(0, certificate, Value::Null, 403).await.map(drop)
    })
}

#[test]
fn command_route_and_apply_give_the_same_warnings() -> Result<()> {
    const BEFORE: &str = r#"
        links.hub = { to = "mqtt://127.0.0.1:9", remote_filters = ["in/#"], client_id = "south", paused = true }
        links.erp = { to = "http://127.0.0.1:9", filters = ["a"], headers = ["X-Plant=north"], paused = true }
        streams.s = { filters = ["+"], keep = "7d" }
        queues.q.filter = "jobs/#"
        users.shop = { groups = ["sales"], no_secret = true }
    "#;
    // The command, the route with its body, the file, and a part of the warning.
    #[rustfmt::skip]
    const CHANGES: [[&str; 5]; 7] = [
        ["link change hub --client-id west", "PATCH links/hub?", r#"{"client_id": "west"}"#,
         r#"links.hub = { to = "mqtt://127.0.0.1:9", remote_filters = ["in/#"], client_id = "west" }"#, r#"session "south""#],
        ["link add erp --replace --to http://127.0.0.1:9 --filter a", "PATCH links/erp?", r#"{"remove": {"headers": ["x-plant"]}}"#,
         r#"links.erp = { to = "http://127.0.0.1:9", filters = ["a"] }"#, r#"drops headers: "X-Plant""#],
        ["link add twin --to mqtt://127.0.0.1:9 --remote-filter in/#", "PUT links/twin?",
         r#"{"to": "mqtt://127.0.0.1:9", "remote_filters": ["in/#"]}"#,
         r#"links.twin = { to = "mqtt://127.0.0.1:9", remote_filters = ["in/#"] }"#, "equals the link hub"],
        ["stream change s --filter b", "PATCH streams/s?", r#"{"filters": ["b"]}"#,
         r#"streams.s.filters = ["b"]"#, r#"drops filters: "+""#],
        ["queue change q --key topic.1", "PATCH queues/q?", r#"{"key": "topic.1"}"#,
         r#"queues.q = { filter = "jobs/#", key = "topic.1" }"#, "one job runs at a time"],
        ["user change shop --group hr", "PATCH users/shop?", r#"{"groups": ["hr"]}"#,
         r#"users.shop = { groups = ["hr"], no_secret = true }"#, r#"drops groups: "sales""#],
        ["tenant add acme", "POST tenants?", r#"{"name": "acme"}"#, "[tenants.acme]", "the stream s gets messages of all tenants"],
    ];
    let warnings = |said: String| {
        Vec::from_iter(said.lines().filter_map(|line| line.strip_prefix("warning: ")).map(str::to_owned))
    };
    story(LIMIT, async {
        let plant = one_node().await?;
        apply(&plant, BEFORE, "", 0).await?;
        for [command, request, body, file, expected] in CHANGES {
            let said = warnings(plant.run(&format!("{command} --dry-run")).await?);
            ensure!(said.concat().contains(expected), "{command}: {said:?}");
            let plan = plant.plan(request, body.parse()?).await?;
            ensure!(plan["warnings"] == json!(said), "{request}: {plan}");
            let applied = warnings(apply(&plant, file, "--dry-run", 3).await?);
            ensure!(applied == said, "{file}: {applied:?}");
        }
        // The state after the whole file counts: the stream is narrowed, and the twin of a renamed link has the new name.
        let same = r#"{ to = "http://127.0.0.1:9", filters = ["a"], headers = ["X-Plant=north"] }"#;
        let file =
            format!("links.one = {same}\nlinks.two = {same}\nstreams.s.filters = [\"b\"]\n[tenants.acme]");
        let said = apply(&plant, &file, "--dry-run --prune", 3).await?;
        ensure!(
            said.contains("the link two: it equals the link one,") && !said.contains("gets messages of all"),
            "{said}"
        );
        plant.run("link change erp --add filter b --add header X-Line=2 --remove filter a").await?;
        plant.run("stream change s --add filter b --add filter c --remove filter +").await?;
        ensure!(plant.ask(0, "GET streams/s", Value::Null, 200).await?["filters"] == json!(["b", "c"]));
        plant.ask(0, "PATCH streams/s", json!({ "remove": { "filters": ["b", "c"] } }), 400).await?;
        plant.ask(0, "PATCH streams/s", json!({ "ad": { "filters": ["d"] } }), 400).await?;
        let definition = &plant.ask(0, "GET links/erp", Value::Null, 200).await?["definition"];
        ensure!(
            definition["filters"] == json!(["b"])
                && definition["headers"] == json!(["X-Plant=north", "X-Line=2"])
        );
        Ok(())
    })
}

#[test]
fn plan_counts_the_messages_that_lose_a_column() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let file = r#"
            links.l = { to = "postgresql://app@127.0.0.1:9/plant", filters = ["t"], columns = ["a=.a"], paused = true }
        "#;
        apply(&plant, file, "", 0).await?;
        plant.connect(0, &Connect::clean(Version::V5, "")).await?.publish("t", r#"{"a": 1}"#, 1, 1).await?;
        let found = losses(&plant, "PATCH links/l?", json!({ "columns": ["b=.b"] })).await?;
        ensure!(found == json!([["columns-dropped", 1, true]]), "{found}");
        ensure!(losses(&plant, "PATCH links/l?", json!({ "skip_columns": ["payload"] })).await? == found);
        ensure!(
            losses(&plant, "PATCH links/l?", json!({ "add": { "columns": ["b=.b"] } })).await? == json!([])
        );
        Ok(())
    })
}

#[test]
fn messages_from_before_a_new_tenant_become_dead_letters_and_its_plan_knows_their_room() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let file = r#"
            acl = "default allow\nallow no-tenant anonymous publish acme/t"
            settings = { maximum_queued_messages = 4 }
            tenants.acme = {}
            links.l = { to = "local://", topic = "{topic}/copy", filters = ["+/t"], all_tenants = true, paused = true }
        "#;
        apply(&plant, file, "", 0).await?;
        let mut client = plant.connect(0, &Connect::clean(Version::V5, "")).await?;
        for number in 1..=3 {
            client.publish("own/t", "", 1, number).await?;
        }
        plant.run("link skip l --count 3").await?;
        plant.run("link resume l").await?;
        let link = async || plant.ask(0, "GET links/l", Value::Null, 200).await;
        until("all are set aside", || async { Ok(link().await?["set_aside"] == 3) }).await?;
        plant.run("link pause l").await?;
        for number in 4..=5 {
            client.publish("acme/t", "", 1, number).await?;
        }
        plant.run("tenant remove acme --force").await?;
        until("the tenant is gone", || async { Ok(plant.run("tenant show acme").await.is_err()) }).await?;
        // As the copy that another link makes while the name is free.
        client.publish("acme/t", "x".repeat(2000), 1, 6).await?;

        let adding = async || losses(&plant, "POST tenants?", json!({ "name": "acme" })).await;
        let found = adding().await?;
        ensure!(found == json!([["left-in-link", 3, false], ["no-room-aside", 2, false]]), "{found}");
        plant.run("backlog limit --link l --when-full drop-oldest").await?;
        let found = adding().await?;
        ensure!(found == json!([["left-in-link", 3, false], ["over-limit", 2, true]]), "{found}");

        plant.run("settings set maximum_queued_messages=9").await?;
        plant.run("tenant add acme").await?;
        plant.run("link resume l").await?;
        until("the new tenant gets none", || async { Ok(link().await?["set_aside"] == 6) }).await?;
        ensure!(plant.run("link refused l --json --whole").await?.contains(&"x".repeat(2000)));
        Ok(())
    })
}
