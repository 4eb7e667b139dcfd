//! `quartet site rejoin`.

use std::fs;
use std::io::{BufWriter, Write};
use std::path::Path;

use anyhow::Context;
use clap::Args;
use quartet_admin::members;
use quartet_admin::sites::{OriginalKey, ReplacedCluster, SavedMessage};
use quartet_configuration::{Config, Overrides};
use quartet_link::message_json::MessageJson;
use quartet_operators::admin::address;
use quartet_replica::{Predecessor, StoppedDisk, TailItem};
use quartet_units::words;

use crate::commands::calendar::date_and_time;
use crate::commands::config_file::ConfigFile;
use crate::commands::ownership;
use crate::commands::shell::quoted;
use crate::new_file;

/// Prepare a node of a lost site to join the cluster that has replaced its own
///
/// Run it on each old node while the node is stopped. It saves the messages that the new cluster lacks into a
/// file with one JSON object per line, and moves the old data aside. Nothing is deleted. At its next start
/// the node joins as a standby.
///
/// Exit codes: 0 done, now or before; 1 the node runs, or no cluster has replaced its own.
///
/// Examples:
///   quartet site rejoin --config /etc/quartet/quartet.toml
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    config: ConfigFile,
}

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let config = Config::load(&arguments.config.path()?, Overrides::of_process(&[]))?;
    ownership::check(&config.node.data_dir)?;
    let said = leave_old_cluster(&config).await?;
    Ok(writeln!(anstream::stdout(), "{}\nstart this node now", said.join("\n"))?)
}

/// Returns the lines for the operator.
pub(crate) async fn leave_old_cluster(config: &Config) -> anyhow::Result<Vec<String>> {
    let Some(disk) = StoppedDisk::open(&config.for_node().replica)? else {
        return Ok(vec!["the old data is set aside already".to_owned()]);
    };
    let fork = match disk.fence()? {
        Some(fork) => fork,
        None => ask_members(config, &disk).await?,
    };
    let aside = disk.retired_dir();
    let file = aside.join("lost-messages.jsonl");
    let mut said = save(&disk, &fork, &file)
        .with_context(|| format!("{} cannot be written; make room, and try again", file.display()))?;
    disk.retire()?;
    let and_saved = if file.exists() { " and you have published or copied lost-messages.jsonl" } else { "" };
    said.push(format!(
        "the old data is in {}; delete it when the node has joined{and_saved}",
        quoted(&aside)
    ));
    if fork.promoted_site.is_empty() {
        said.push(format!(
            "the cluster was recovered without this node, so it waits for: quartet cluster add {} HOST:PORT",
            config.node.name
        ));
    }
    Ok(said)
}

/// For a node that has not run since its site was lost.
async fn ask_members(config: &Config, disk: &StoppedDisk) -> anyhow::Result<Predecessor> {
    let (own, cluster_id) = (address::of(config)?, disk.content.identity().cluster_id);
    let known = Vec::from_iter(
        disk.members()?.into_iter().map(|member| (Some(member.name), own.beside(member.peer_address))),
    );
    let mut replaced = members::ask(&known)
        .await
        .into_iter()
        .flat_map(|member| member.status)
        .flat_map(|node| node.predecessors);
    let ReplacedCluster { term, index, date, promoted_site, .. } =
        replaced.find(|old| old.cluster_id == format!("{cluster_id:032x}")).context(
            "no member says that the cluster of this node is replaced, so nothing was changed; start the \
             node as it is, or check the network",
        )?;
    Ok(Predecessor { cluster_id, term, index, date, promoted_site })
}

fn save(disk: &StoppedDisk, fork: &Predecessor, file: &Path) -> anyhow::Result<Vec<String>> {
    let unfinished = file.with_extension("unfinished");
    fs::create_dir_all(disk.retired_dir())?;
    fs::remove_file(&unfinished).ok();
    let (mut out, mut said, mut saved) =
        (BufWriter::new(new_file::create(&unfinished, new_file::PRIVATE)?), Vec::new(), 0);
    disk.content.lost_tail(fork, |item| {
        match item {
            TailItem::Missing(entries) => said.push(format!(
                "warning: the log no longer has the entries {} to {}, so their messages are not saved; \
                 another old node may have them",
                entries.start(),
                entries.end()
            )),
            TailItem::Message { key, date, client_id, http_user, original_key, message } => {
                let [client_id, http_user] =
                    [client_id, http_user].map(|name| Some(name?.as_str().to_owned()));
                let message = serde_json::to_value(MessageJson::from(&*message))?;
                let original_key = original_key.map(|(hash, scope)| match scope {
                    quartet_broker::KeyScope::Mqtt { user, key } => {
                        OriginalKey::Mqtt { user: user.as_str().to_owned(), key: key.as_str().to_owned() }
                    }
                    _ => OriginalKey::Http(format!("{:032x}", u128::from_be_bytes(hash.0))),
                });
                serde_json::to_writer(
                    &mut out,
                    &SavedMessage {
                        key,
                        time: date_and_time(date),
                        client_id,
                        http_user,
                        original_key,
                        message,
                    },
                )?;
                writeln!(out)?;
                saved += 1;
            }
        }
        anyhow::Ok(())
    })?;
    out.into_inner()?.sync_all()?;
    fs::rename(unfinished, file)?;
    said.push(format!(
        "saved {} from after {} UTC that the new cluster lacks",
        words::count(saved, "message"),
        date_and_time(fork.date)
    ));
    said.extend(
        (saved > 0)
            .then(|| format!("read them, and publish them with: quartet site publish {}", quoted(file))),
    );
    Ok(said)
}
