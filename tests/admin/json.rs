//! Every command that reads or changes a cluster prints only JSON with `--json`.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Connect, Finished, LIMIT, Version, package, story};
use serde_json::Value;

use super::temporary::{Temporary, shell};

/// Commands that are MQTT clients, run nodes, or only work on files. `session` is another name for `client`.
const OTHERS: &str =
    "server dev init chaos session config doctor passwd cert pub sub rr bench completions man import";

/// Each line is a command and, after `=>`, its exit code if that is not 0. A line with `!` prepares the next ones in the shell.
const WALK: &str = r#"
cluster wait
status
cluster status --history
cluster upgrade
healthcheck --config $N1/quartet.toml
reload node-1
settings
settings show strict
settings set maximum_sessions=500
client list
client connections
client show alice
client subscribe alice 'to/#' --qos 1
! $Q pub -p $P -q 1 -r -t to/a -m one && $Q pub -p $P -q 1 -t '$delayed/600/later' -m two
client queue alice
client handshakes alice
subscription list
client withdraw alice --all --force
client unsubscribe alice 'to/#'
client limit alice --rate 10
why alice
trace connected --for 100ms
client kick connected
client delete alice --force
retained list
retained show to/a
retained delete to/a --force
delayed list
delayed cancel --filter later --force
backlog show
backlog limit --session bob --messages 5
backlog limits
backlog reset --session bob
ban add --client-id eve
ban list
ban remove --client-id eve
token add ann --role read
token list
token remove ann
stream add all --filter 'kept/#' --keep 1d
stream change all --keep 2d
stream list
stream show all
! $Q pub -p $P -q 1 -t kept/a -m one
stream purge all --filter kept/a --force
stream remove all --force
queue add jobs --filter 'jobs/#'
queue change jobs --timeout 30s
queue list
queue show jobs
! $Q pub -p $P -q 1 -t jobs/a -m one
queue jobs jobs
queue retry jobs --failed
queue purge jobs --all --force
queue remove jobs
link add copy --filter 'from/#' --to local:// --topic 'copy/{topic}'
link change copy --batch 5
link rename copy moved
link test moved
link pause moved
! $Q pub -p $P -q 1 -t from/a -m one
link skip moved
link resume moved
link list
link show moved
link refused moved
link retry moved
link dismiss moved
link rebirth plant/edge
link remove moved --force
! printf 'default allow\ndeny everyone publish secret\n' >acl
acl load acl --force
acl show
acl test - c publish secret => 1
! $Q pub -p $P -V 311 -q 1 -t secret -m one && until $Q dead-letters list | grep secret; do sleep 0.1; done
dead-letters list
dead-letters show $($Q dead-letters list | awk '/secret/ { print $1 }')
dead-letters retry => 1
dead-letters clear --force
acl clear --force
acl history
acl rollback --force
tenant add acme
tenant change acme --connections 5
tenant disable acme
tenant enable acme
tenant list
tenant show acme
tenant remove acme --force
cluster erase
user add ann --force
user change ann --group staff
user passwd ann
user disable ann
user enable ann
user list
user show ann
user export
! echo bob >users
user import users --secrets -
user remove ann
export
! printf '[streams.plant]\nfilters = ["plant/#"]\nkeep = "1d"\n[users.cy]\n' >cluster.toml
apply cluster.toml --dry-run => 3
apply cluster.toml --secrets -
audit
backup create backup
backup show backup
! : >saved
site publish saved
site prefer
cluster transfer-leader node-1
drain node-3
log dump --config $N3/quartet.toml
log replay --config $N3/quartet.toml
cluster recover --config $N3/quartet.toml => 1
! rm -r $N3/data && ($Q server --config $N3/quartet.toml >/dev/null 2>&1 &)
cluster replace node-3
cluster add node-3 $(sed -n 's/.*"node-3=\([^"]*\).*/\1/p' $N3/quartet.toml)
cluster remove node-3 --force
! while kill -0 $(cat $N3/pid); do sleep 0.1; done; rm -r $N3/data
backup restore backup --config $N3/quartet.toml
! kill -9 $(cat $N1/pid $N1/../node-2/pid) && until $Q status --json | grep "no leader"; do sleep 0.1; done
site promote west --accept-loss
site rejoin --config $N1/quartet.toml
"#;

/// The commands of the reference that have no subcommands.
fn commands() -> Result<BTreeSet<String>> {
    let reference = fs::read_to_string(package().join("../docs/commands.md"))?;
    let headings = reference.lines().filter(|line| line.starts_with('#'));
    let all = Vec::from_iter(
        headings.filter_map(|line| Some(line.split_once("quartet ")?.1.trim_end_matches('`'))),
    );
    let is_leaf = |command: &str| !all.iter().any(|other| other.starts_with(&format!("{command} ")));
    let is_other = |command: &str| OTHERS.split(' ').any(|other| command.split(' ').next() == Some(other));
    Ok(all
        .iter()
        .filter(|command| is_leaf(command) && !is_other(command))
        .map(|command| (*command).to_owned())
        .collect())
}

#[test]
fn every_command_for_a_cluster_prints_only_json() -> Result<()> {
    story(LIMIT, async {
        let dev = Temporary::start("exec $Q dev --temporary --sites standby").await?;
        let port = dev.summary["port"].to_string();
        let address = format!("127.0.0.1:{port}").parse()?;
        drop(Client::connect(address, &Connect::kept(Version::V5, "alice")).await?);
        let _connected = Client::connect(address, &Connect::clean(Version::V5, "connected")).await?;
        let run = async |line: &str| {
            let mut command = shell(line, dev.home.path())?;
            command.env("QUARTET_DEV_DIR", dev.dir()).env("P", &port);
            command.env("N1", dev.dir().join("node-1")).env("N3", dev.dir().join("node-3"));
            anyhow::Ok(Finished::from(command.output().await?))
        };
        let mut left = commands()?;
        ensure!(left.len() > 100, "only {left:?}");
        for line in WALK.lines().filter(|line| !line.is_empty()) {
            if let Some(preparation) = line.strip_prefix("! ") {
                run(preparation).await?.expect_code(0).context(line)?;
                continue;
            }
            let (words, code) = line.split_once(" => ").unwrap_or((line, "0"));
            let command =
                left.iter().find(|command| format!("{words} ").starts_with(&format!("{command} "))).cloned();
            let has_plan = match &command {
                Some(command) => run(&format!("$Q {command} --help")).await?.stdout.contains("  --dry-run"),
                None => false,
            };
            if has_plan && !words.starts_with("apply") {
                let plan =
                    run(&format!("$Q {words} --json --dry-run")).await?.expect_code(0).context(line)?;
                ensure!(
                    words.starts_with("link refused") || plan.json().context(line)?["plan"].is_object(),
                    "{line}: {plan:?}"
                );
            }
            let done = run(&format!("$Q {words} --json")).await?.expect_code(code.parse()?).context(line)?;
            let values = serde_json::Deserializer::from_str(&done.stdout).into_iter();
            let values: Vec<Value> =
                values.collect::<Result<_, _>>().with_context(|| format!("{line}: {done:?}"))?;
            let may_be_empty = ["trace", "link refused"].iter().any(|list| words.starts_with(list));
            ensure!(
                values.iter().all(Value::is_object) && (may_be_empty || !values.is_empty()),
                "{line}: {done:?}"
            );
            left.retain(|other| Some(other) != command.as_ref());
        }
        ensure!(left.is_empty(), "the walk lacks {left:?}");
        Ok(())
    })
}
