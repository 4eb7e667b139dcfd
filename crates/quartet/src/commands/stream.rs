//! `quartet stream …`: subcommands that manage streams, which store the history of topics for replay.

mod purge;

use std::process::ExitCode;

use anyhow::ensure;
use clap::{Args, Subcommand};
use quartet_admin::streams::{
    AddStream, ChangeStream, GetStream, ListStreams, RemoveStream, Stream, StreamChange, StreamItems,
    StreamValues,
};
use quartet_units::words;

use super::items::ItemFlags;
use super::plan::PlanFlags;
use super::table::{Align, Cell, Table, facts};
use super::target::Target;

/// Keep the history of topics, so that clients and links can replay it.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add a stream, which keeps all messages that match its filters from now on
    ///
    /// Each message gets a position. A client replays the history with a filter such as $stream/plant@1h/plant/#, or with quartet sub
    /// --stream (docs/streams.md).
    ///
    /// Examples:
    ///   quartet stream add plant --filter 'plant/#' --keep 7d --maximum 50GiB
    #[command(verbatim_doc_comment, mut_arg("filter", |filter| filter.required(true)))]
    Add(Values),
    /// List the streams
    List(Target),
    /// Show a stream: its rules, its positions and its size
    Show(Named),
    /// Change the filters or the limits of a stream; if that deletes messages, you need --force
    ///
    /// Examples:
    ///   quartet stream change plant --keep 30d
    ///   quartet stream change plant --add filter 'yard/#'
    #[command(verbatim_doc_comment)]
    Change {
        #[command(flatten)]
        items: ItemFlags,
        #[command(flatten)]
        values: Values,
    },
    Purge(purge::Arguments),
    /// Remove a stream; if it still has messages, you need --force
    Remove {
        #[command(flatten)]
        plan: PlanFlags,
        #[command(flatten)]
        stream: Named,
    },
}

#[derive(Args, Debug)]
pub(crate) struct Named {
    /// Name of the stream or work queue
    pub(super) name: String,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Args, Debug)]
pub(crate) struct Values {
    /// Topic filter of the messages to keep; may be repeated
    #[arg(long)]
    filter: Vec<String>,
    /// Retention time: a duration, or forever. A new stream needs this or --maximum
    #[arg(long, value_name = "SPAN")]
    keep: Option<String>,
    /// Maximum size of the stream, or unlimited; beyond it the oldest messages are deleted
    #[arg(long, value_name = "SIZE")]
    maximum: Option<String>,
    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    stream: Named,
}

impl Values {
    fn parts(self) -> (Named, StreamValues) {
        (self.stream, StreamValues { filters: self.filter, keep: self.keep, maximum: self.maximum })
    }
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Add(values) => {
            let (plan, (Named { name, target }, body)) = (values.plan, values.parts());
            target.print(&plan.ask(&target, AddStream { name, body }).await?, details)
        }
        Command::Change { items, values } => {
            let plan = values.plan;
            let (Named { name, target }, values) = values.parts();
            let body =
                StreamChange { values, add: filters(items.added())?, remove: filters(items.removed())? };
            let changed = plan.ask(&target, ChangeStream { name, body }).await?;
            target.print(&changed, details)
        }
        Command::Purge(arguments) => purge::run(arguments).await,
        Command::List(target) => {
            target.print(&target.newest().await?.ask(ListStreams {}).await?, |all| list(&all.streams))
        }
        Command::Show(Named { name, target }) => {
            target.print(&target.newest().await?.ask(GetStream { name }).await?, details)
        }
        Command::Remove { plan, stream: Named { name, target } } => {
            target.print(&plan.ask(&target, RemoveStream { name }).await?, |stream| {
                format!(
                    "the stream {} is removed, with {}",
                    stream.name,
                    words::count(stream.messages, "message")
                )
            })
        }
    }
}

fn filters<'a>(items: impl Iterator<Item = (&'a str, &'a str)>) -> anyhow::Result<Option<StreamItems>> {
    let mut filters = Vec::new();
    for (option, item) in items {
        ensure!(["filter", "filters"].contains(&option), "{option:?} is no list of a stream; write filter");
        filters.push(item.to_owned());
    }
    Ok(if filters.is_empty() { None } else { Some(StreamItems { filters }) })
}

fn list(streams: &[Stream]) -> String {
    if streams.is_empty() {
        return "there are no streams; quartet stream add --help shows how to add one".to_owned();
    }
    let (left, right) = (Align::Left, Align::Right);
    let columns = [
        ("stream", left),
        ("messages", right),
        ("size", right),
        ("since", left),
        ("keeps", left),
        ("filters", left),
    ];
    let mut table = Table::new(&columns).dropping(&["since", "keeps"]);
    for stream in streams {
        let since = stream.first_time.clone().unwrap_or("-".to_owned());
        let cells = [
            stream.name.clone(),
            stream.messages.to_string(),
            words::size(stream.bytes),
            since,
            limits(stream),
            stream.filters.join(" "),
        ];
        table.row(cells.map(Cell::plain).into());
    }
    table.to_string()
}

fn limits(stream: &Stream) -> String {
    let time =
        stream.keep_seconds.map_or("for ever".to_owned(), |seconds| words::span(u64::from(seconds) * 1000));
    stream.maximum_bytes.map_or(time.clone(), |most| format!("{time}, {} at most", words::size(most)))
}

fn details(stream: &Stream) -> String {
    let at = |position: u64, time: &Option<String>| {
        time.as_ref().map_or("-".to_owned(), |time| format!("position {position}, {time}"))
    };
    facts(&[
        ("stream", stream.name.clone()),
        ("filters", stream.filters.join(" ")),
        ("keeps", limits(stream)),
        ("has", format!("{}, {}", words::count(stream.messages, "message"), words::size(stream.bytes))),
        ("oldest", at(stream.first_position, &stream.first_time)),
        ("newest", at(stream.next_position - 1, &stream.last_time)),
        (
            "evicted",
            format!(
                "{} (deleted early, at the disk budget or a quota)",
                words::count(stream.given_way, "message")
            ),
        ),
    ])
}
