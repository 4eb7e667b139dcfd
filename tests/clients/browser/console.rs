//! Tests the web console in Chromium. The tests are the scripts in `console/`; each starts its own `quartet dev`.

use anyhow::{Result, ensure};
use quartet_tests::{Dev, LIMIT, package, quartet_binary, story, tell};
use tokio::process::Command;

use crate::clients::browser::modules;

fn run(script: &str) -> Result<()> {
    story(3 * LIMIT, async {
        let home = tempfile::tempdir()?;
        let ports = Dev::prepare(&home.path().join("dev"), &[])?;
        let output = Command::new("node")
            .arg(package().join("clients/browser/console").join(script))
            .arg(quartet_binary()?)
            .arg(ports.address().port().to_string())
            .env("NODE_PATH", modules("browser").await?)
            .kill_on_drop(true)
            .output()
            .await?;
        tell(format_args!("{}", String::from_utf8_lossy(&output.stdout)));
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    })
}

#[test]
fn every_view_works_under_load_while_a_node_is_killed() -> Result<()> {
    run("views.cjs")
}

#[test]
fn console_enforces_roles_protects_its_cookie_and_shows_hostile_names_safely() -> Result<()> {
    run("guards.cjs")
}

#[test]
fn many_sessions_are_searched_and_ranked() -> Result<()> {
    run("sessions.cjs")
}

#[test]
fn waiting_publishers_are_shown_and_the_console_itself_is_refused() -> Result<()> {
    run("waiting.cjs")
}

#[test]
fn it_works_behind_nginx_and_a_single_sign_on() -> Result<()> {
    run("proxies.cjs")
}

#[test]
fn users_bans_tokens_and_the_audit_trail() -> Result<()> {
    run("users.cjs")
}

#[test]
fn tenants_with_their_users_streams_and_metrics() -> Result<()> {
    run("tenants.cjs")
}

#[test]
fn streams_queues_and_delayed_messages() -> Result<()> {
    run("history.cjs")
}

#[test]
fn topics_explanations_new_links_and_a_node_that_dies() -> Result<()> {
    run("answers.cjs")
}

#[test]
fn devices_are_steered_and_erased_also_by_their_tenant() -> Result<()> {
    run("devices.cjs")
}

#[test]
fn no_slip_of_the_operator_makes_a_change_and_the_acl_has_a_way_back() -> Result<()> {
    run("slips.cjs")
}

#[test]
fn people_sign_in_with_openid_connect() -> Result<()> {
    run("single_sign_on.cjs")
}

#[test]
fn queued_messages_handshakes_and_retained_topics_follow_the_acl() -> Result<()> {
    run("messages.cjs")
}
