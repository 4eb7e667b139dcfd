//! The script commands for streams, work queues and delayed messages.

use quartet_broker::{
    ChangeLink, ClusterCommand, CollectorRules, Command, Delivery, History, JobKey, LinkChange, Mark,
    PublishDue, StreamRules, WorkRules,
};
use quartet_packet::{TopicFilter, matches};

use super::Stage;
use crate::scripts::line::{Line, Outcome};

impl Stage {
    pub(super) fn collect(&self, line: &Line) -> Outcome<Command> {
        let filter = TopicFilter::try_from(line.word(2)?).map_err(|error| error.to_string())?;
        let small =
            |name, default| line.option(name).map(|number| number.map_or(default, |number| number as u32));
        let rules = match line.word(0)? {
            "stream" => CollectorRules::Stream(StreamRules {
                filters: vec![filter],
                keep: small("keep", u32::MAX)?,
                maximum: line.option("maximum")?.unwrap_or(u64::MAX),
            }),
            _ => CollectorRules::Queue(WorkRules {
                filter,
                key: JobKey::parse(line.text("key").unwrap_or("none")).ok_or("no such key")?,
                window: small("window", 20)? as u16,
                one_in_doubt: line.has("one_in_doubt"),
                attempts: small("attempts", u32::MAX)?,
                pause: small("pause", 1)?,
                timeout: small("timeout", u32::MAX)?,
                dead_letters: line.text("dead").and_then(|topic| topic.try_into().ok()),
            }),
        };
        let name =
            rules.kind().internal_link_name(line.word(1)?).as_str().try_into().map_err(|_| "no name")?;
        Ok(ClusterCommand::ChangeLink(ChangeLink {
            name,
            read_at: self.broker.index(),
            change: LinkChange::Collect(rules),
        })
        .into())
    }

    pub(super) fn history(&mut self, line: &Line) -> Outcome<Command> {
        if !line.has("again") {
            let mut request =
                self.broker.disk_reads().history_requests(None).next().ok_or("nobody reads the past")?;
            let until = request.unread.end;
            request.unread.end = until.min(request.unread.start + request.count);
            let all = request.unread.clone().map(|at| Delivery {
                mark: Mark::Position(at),
                ..self.spilled[&(request.backlog, at)].clone()
            });
            let items = all
                .filter(|item| {
                    item.link_time >= request.since
                        && matches(&request.filter, &self.store[&item.handle].topic)
                })
                .collect();
            self.history = Some(History { request, until, items });
        }
        Ok(ClusterCommand::History(self.history.clone().ok_or("there was none")?).into())
    }

    pub(super) fn due(&mut self, line: &Line) -> Command {
        if !line.has("again") {
            let messages = self
                .broker
                .disk_reads()
                .due_messages()
                .map(|due| (due.due, due.handle, self.store[&due.handle].clone()));
            self.due = PublishDue { messages: messages.collect() };
        }
        ClusterCommand::PublishDue(self.due.clone()).into()
    }
}
