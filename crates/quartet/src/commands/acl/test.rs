//! `quartet acl test`: checks whether the ACL allows a client's action, and prints the rule that decides.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use quartet_acl::{Decision, Subject};
use quartet_admin::Error;
use quartet_admin::settings::GetSettings;
use quartet_admin::tenants::{GetTenant, ListTenants};
use quartet_admin::users::GetUser;
use quartet_admin::work_queues::GetWorkQueue;
use quartet_broker::{
    Capability, ClientRights, NEWEST_CLUSTER_VERSION, Namespace, QUEUE_PREFIX, queue_named_by,
};
use quartet_packet::{Topic, TopicFilter};
use serde_json::json;

use crate::commands::style::{BAD, GOOD};
use crate::commands::target::Target;

/// Test whether a client may do something, and print the line of the ACL that decides
///
/// Exit codes: 0 allowed; 1 denied, or an error.
///
/// Examples:
///   quartet acl test ann desk publish presses/press-1/command
///   quartet acl test - screen subscribe 'presses/#'
///   quartet acl test ann desk receive secret --file acl.txt
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// User name of the client; - for a client without one
    #[arg(value_name = "USER")]
    user: String,

    /// Client id
    #[arg(value_name = "CLIENT")]
    client_id: String,

    /// The action to test
    #[arg(value_name = "ACTION")]
    action: ClientAction,

    /// Topic; for subscribe a topic filter, also with `$share/`, `$stream/` or `$queue/`
    #[arg(value_name = "TOPIC")]
    topic: String,

    /// Test the ACL in this file; no cluster is needed, and no topic counts as that of a tenant
    #[arg(long, value_name = "FILE", conflicts_with_all = ["dir", "address"])]
    file: Option<PathBuf>,

    /// Treat the user as a member of this group, in addition to its groups in the cluster; may be repeated
    #[arg(long = "group", value_name = "NAME")]
    groups: Vec<String>,

    /// The client's tenant, if it differs from its user's tenant. Write CLIENT and TOPIC as the client sees them, without the tenant's
    /// prefix
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,

    #[command(flatten)]
    target: Target,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ClientAction {
    Publish,
    Receive,
    Subscribe,
}

pub(crate) async fn run(mut arguments: Arguments) -> anyhow::Result<ExitCode> {
    let mut groups: Vec<Box<str>> = arguments.groups.iter().map(|group| group.as_str().into()).collect();
    let (mut jobs, mut cluster_version) = (None, NEWEST_CLUSTER_VERSION);
    let mut has_certificates = false;
    let list = match &arguments.file {
        Some(file) => super::read(file)?,
        None => {
            let (member, _, mut list) = super::in_force(&arguments.target).await?;
            match member.address.ask(GetUser { name: arguments.user.clone() }).await {
                Ok(user) if arguments.user != "-" => {
                    groups.extend(user.groups.into_iter().map(Box::from));
                    arguments.tenant = arguments.tenant.take().or(user.tenant);
                }
                Ok(_) | Err(Error::Absent(_)) => {}
                Err(error) => bail!("{} {error}", member.name),
            }
            let namespace = arguments.tenant.as_deref().map(Namespace);
            if let Ok(filter) = TopicFilter::try_from(arguments.topic.as_str())
                && let Some(filter) =
                    namespace.map_or(Some(filter.clone()), |tenant| tenant.stored_filter(&filter))
                && let Some(name) = queue_named_by(&filter)
            {
                match member.address.ask(GetWorkQueue { name: name.to_owned() }).await {
                    Ok(queue)
                        if !filter.is_shared()
                            || queue
                                .former_filters
                                .iter()
                                .chain([&queue.filter])
                                .any(|one| one == filter.pattern()) =>
                    {
                        let stored = TopicFilter::try_from(queue.filter.as_str()).ok();
                        jobs = namespace.map_or(stored.clone(), |tenant| tenant.seen_filter(&stored?));
                    }
                    Ok(_) | Err(Error::Absent(_)) => {}
                    Err(error) => bail!("{} {error}", member.name),
                }
            }
            let settings = member.ask(GetSettings {}).await?.settings;
            has_certificates = settings
                .iter()
                .any(|one| one.key == "sparkplug_aware" && one.value.as_deref() == Some("true"));
            cluster_version = member
                .status
                .iter()
                .find_map(|status| status.cluster_version.try_into().ok())
                .unwrap_or(cluster_version);
            let is_open =
                settings.iter().any(|one| one.key == "open_tenants" && one.value.as_deref() == Some("true"));
            if arguments.tenant.is_none() && !is_open && Capability::SafeDefaults.is_in(cluster_version) {
                // A wildcard matches every tenant, so any one stands for all.
                let any = member.ask(ListTenants { limit: 1, ..ListTenants::default() }).await?.tenants.pop();
                if let Some(any) = any {
                    list.add_tenant(&any.name);
                    for name in arguments.possible_tenants(jobs.as_ref()) {
                        match member.address.ask(GetTenant { name }).await {
                            Ok(tenant) => list.add_tenant(&tenant.name),
                            Err(Error::Absent(_)) => {}
                            Err(error) => bail!("{} {error}", member.name),
                        }
                    }
                }
            }
            list
        }
    };
    let subject = arguments.subject().in_groups(&groups);
    let rights = || ClientRights { list: &list, subject, cluster_version };
    let (is_of_queue, decision) = (jobs.is_some(), arguments.ask(rights(), jobs)?);
    let denial = arguments
        .denial_of_certificates(rights())
        .filter(|_| has_certificates && decision.allowed && !is_of_queue);
    let is_allowed = decision.allowed && denial.is_none();
    let (word, style) = if is_allowed { ("allowed", GOOD) } else { ("denied", BAD) };
    let reason = denial.unwrap_or_else(|| list.reason(decision));
    arguments.target.output.print(&json!({ "allowed": is_allowed, "reason": reason }), |_| {
        format!("{style}{word}{style:#} {reason}")
    })?;
    Ok(if is_allowed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

impl Arguments {
    fn subject(&self) -> Subject<'_> {
        let user = if self.user == "-" { "" } else { &self.user };
        Subject { tenant: self.tenant.as_deref(), ..Subject::new(user, &self.client_id) }
    }

    /// The levels that can name the tenant of the topic, after any prefix such as `$share/NAME/$aws/`, or of a work queue's topics.
    fn possible_tenants(&self, jobs: Option<&TopicFilter>) -> Vec<String> {
        let levels = jobs.map_or(self.topic.as_str(), TopicFilter::as_str).split('/').take(4);
        levels.filter(|level| Namespace(level).is_valid()).map(str::to_owned).collect()
    }

    /// Why a Sparkplug Aware cluster would deny the action, though the ACL allows its topic.
    fn denial_of_certificates(&self, rights: ClientRights<'_>) -> Option<String> {
        let filter = TopicFilter::try_from(self.topic.as_str()).ok()?;
        match self.action {
            ClientAction::Publish => self
                .topic
                .starts_with("$sparkplug/")
                .then(|| "by the setting sparkplug_aware: only the cluster publishes there".to_owned()),
            ClientAction::Subscribe if !filter.is_shared() => None,
            ClientAction::Receive | ClientAction::Subscribe => {
                Some(format!("for its birth, {}", rights.list.reason(rights.denied_birth(&filter)?)))
            }
        }
    }

    /// Evaluates the ACL for the action and the topic. If the topic names a work queue, `jobs` is that queue's topic filter.
    fn ask(&self, rights: ClientRights<'_>, jobs: Option<TopicFilter>) -> anyhow::Result<Decision> {
        let topic =
            || Topic::try_from(self.topic.as_str()).with_context(|| format!("topic {:?}", self.topic));
        Ok(match self.action {
            ClientAction::Publish => match quartet_connection::without_key(&topic()?) {
                Some(real) => {
                    writeln!(
                        anstream::stderr(),
                        "this judges {:?}, the topic behind the idempotency key",
                        real.as_str()
                    )?;
                    rights.publish(&real)
                }
                None => rights.publish(&topic()?),
            },
            ClientAction::Receive => rights.receive(&topic()?),
            ClientAction::Subscribe => {
                let filter = TopicFilter::try_from(self.topic.as_str())
                    .with_context(|| format!("filter {:?}", self.topic))?;
                let queue = self.topic.strip_prefix(QUEUE_PREFIX);
                let jobs = jobs.or_else(|| queue?.split_once('/')?.1.try_into().ok());
                if let (Some(name), None) = (queue, &jobs) {
                    bail!(
                        "the topics of the work queue {name:?} decide, and are not known; write $queue/NAME/FILTER"
                    );
                }
                rights.subscribe(&filter, jobs.as_ref())
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use quartet_acl::AccessList;

    use super::*;

    #[test]
    fn decision_names_the_matching_acl_line_or_the_default() {
        let list = AccessList::parse("allow user ann all a/#\ndeny everyone all a/secret\n").expect("a list");
        let ask = |user: &str, action, topic: &str| {
            let target = Target::default();
            let (user, client_id, topic) = (user.to_owned(), "c".to_owned(), topic.to_owned());
            let arguments = Arguments {
                tenant: None,
                user,
                client_id,
                action,
                topic,
                file: None,
                groups: Vec::new(),
                target,
            };
            let rights = ClientRights {
                list: &list,
                subject: arguments.subject(),
                cluster_version: NEWEST_CLUSTER_VERSION,
            };
            arguments.ask(rights, None).map(|decision| (decision.allowed, list.reason(decision)))
        };
        let said = |allowed, why: &str| (allowed, why.to_owned());
        assert_eq!(
            ask("ann", ClientAction::Publish, "a/b").expect("a topic"),
            said(true, "by line 1: allow user ann all a/#")
        );
        assert_eq!(
            ask("ann", ClientAction::Receive, "a/secret").expect("a topic"),
            said(false, "by line 2: deny everyone all a/secret")
        );
        assert_eq!(
            ask("-", ClientAction::Subscribe, "#").expect("a filter"),
            said(false, "by default: no rule matches")
        );
        assert!(ask("ann", ClientAction::Publish, "a/#").is_err());
    }
}
