//! Dry-runs a link (a bridge to another system): shows how it would transform a message, and checks its target from this node.

use std::sync::Arc;

use quartet_admin::Perform;
use quartet_admin::links::{LinkTest, LinkTested, TestLink};
use quartet_broker::{Broker, LogIndex, Message, MessageId, PublishedBy};
use quartet_host::thread::spawn_blocking;
use quartet_link::message_json::MessageJson;
use quartet_link::{LinkDefinition, LinkPlan, Record, TargetPlan};
use quartet_link_runner::{LinkProgress, Trial};
use quartet_packet::{Utf8String, matches};
use serde_json::Value;
use tonic::Status;

use super::links::definition::stored_plan;
use super::links::{look_up, no_such_link};
use super::service::{Service, refused};
use quartet_clients::links::stream_name;

impl Perform<TestLink> for Service {
    async fn perform(&self, TestLink { name, body }: TestLink) -> Result<LinkTested, Status> {
        let (_, link) = look_up(&self.handle, &name)?;
        let stored = link.as_ref().map(|link| link.link.definition.to_string());
        let definition =
            body.definition.as_ref().map(Value::to_string).or(stored).ok_or_else(|| no_such_link(&name))?;
        let first_name =
            link.as_ref().map_or_else(|| name.clone(), |link| link.first_name.as_str().to_owned());
        let mut plan = LinkDefinition::from_json(&definition)
            .and_then(|read| LinkPlan::new(&name, read))
            .and_then(
                |plan| if body.definition.is_some() { plan.check_new().map(|()| plan) } else { Ok(plan) },
            )
            .map_err(|why| Status::invalid_argument(why.to_string()))?;
        let added_at = link.as_ref().map_or(LogIndex(0), |link| link.link.added_at);
        let added_in = link.as_ref().map_or(self.replica().cluster_version(), |link| link.added_in);
        plan.added_as(&first_name, added_at, added_in);
        let mut running = link.as_ref().and_then(|link| stored_plan(&name, &link.link.definition));
        if let Some(running) = &mut running {
            running.added_as(&first_name, added_at, added_in);
        }
        // The test of a webhook sends no request.
        if !body.force
            && !matches!(plan.target, TargetPlan::Http(_))
            && let Some(exposure) = plan.new_exposure(running.as_ref())
        {
            return Err(refused(format!(
                r#"nothing is tested, since the link {exposure}. To accept that, add --force (over HTTP: "force": true)"#
            )));
        }
        let position = link.as_ref().map_or(0, |link| link.last_position + link.queued) + 1;
        let mut record = message(body)
            .map_err(Status::invalid_argument)?
            .map(|message| Record::outside(position, self.replica().read(Broker::date), message));
        // Skip the tenant lookup for a link that reads from Kafka: its record's topic is not an MQTT topic of this cluster.
        if let Some(record) = record.as_mut().filter(|_| plan.definition.from.is_none()) {
            // No real message has the number 0.
            Arc::make_mut(&mut record.message).id =
                self.replica().era().map(|era| MessageId { era, number: 0 });
            record.is_key_judged = self.replica().uses_keys();
            let slot = link.as_ref().map(|link| link.slot);
            record.tenant_since = self.replica().read(|broker| {
                broker.previous_tenant_removed_at(slot, &record.message.topic, record.delivery.time)
            });
        }
        let is_wanted = |record: &Record| {
            plan.definition.from.is_some()
                || plan.filters.iter().any(|filter| matches(filter, &record.message.topic))
        };
        let matches_filters = record.as_ref().is_none_or(is_wanted);
        let stream = link.map_or_else(
            || format!("quartet-{name}"),
            |link| stream_name(self.replica().status().cluster_id, &link),
        );
        let earlier = record
            .as_ref()
            .filter(|_| matches!(plan.target, TargetPlan::Local(_)))
            .and_then(|record| self.republisher_on(record.message.topic.as_str()));
        let runner = self.handle.links.runner(first_name, stream, plan, Arc::new(LinkProgress::new(&name)));
        // Run the trial on a blocking thread, so that clients are not delayed: jq may take a tenth of a second.
        let runtime = tokio::runtime::Handle::current();
        let replica = self.replica().clone();
        let work = move || {
            if let Some(record) = record.as_mut().filter(|_| runner.plan.shape.decodes) {
                super::sparkplug::explain(&replica, &name, record);
            }
            runtime.block_on(runner.try_out(record.as_ref().filter(|_| matches_filters)))
        };
        let Trial { target, outputs } = spawn_blocking(work).await.map_err(refused)?;
        let target = target.map(|found| match earlier {
            Some(link) => format!(
                "{found}; but what the link {link} publishes on this topic is filtered: no message is \
                 republished twice"
            ),
            None => found,
        });
        Ok(LinkTested {
            target_works: target.is_ok(),
            target: quartet_link::one_line(&target.unwrap_or_else(|why| why.to_string())),
            matches_filters,
            refused: outputs.as_ref().err().map(|why| quartet_link::one_line(&why.to_string())),
            outputs: outputs.unwrap_or_default(),
        })
    }
}

impl Service {
    /// Returns the name of a link that may republish messages on `topic` within this cluster, if there is one.
    fn republisher_on(&self, topic: &str) -> Option<String> {
        self.replica().links().iter().find_map(|view| {
            let definition = LinkDefinition::from_json(&view.link.definition)
                .ok()
                .filter(|definition| definition.topic.is_some())?;
            let TargetPlan::Local(plan) = LinkPlan::new(view.name.as_str(), definition).ok()?.target else {
                return None;
            };
            plan.may_publish_on(topic).then(|| view.name.as_str().to_owned())
        })
    }
}

fn message(LinkTest { message, client_id, user, .. }: LinkTest) -> Result<Option<Message>, String> {
    let Some(json) = message else { return Ok(None) };
    let message = serde_json::from_value::<MessageJson>(json)
        .map_err(|error| format!("the message cannot be read: {error}"))?
        .into_message()
        .map_err(|why| why.to_string())?;
    let name = |text: Option<String>| {
        Utf8String::try_from(text.unwrap_or_default()).map_err(|problem| problem.to_string())
    };
    let by = PublishedBy {
        client_id: name(client_id)?,
        user: name(user)?,
        is_republished: false,
        saved_at: None,
        key: None,
    };
    Ok(Some(Message { published_by: Some(by.into()), ..message }))
}
