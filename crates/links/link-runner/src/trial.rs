//! The dry run of `quartet link test`: checks that the target can be used, and shows what the link would send for a message. Nothing is
//! written.

use std::time::Duration;

use quartet_link::error::ContentError;
use quartet_link::message_json::MessageJson;
use quartet_link::{Record, TargetPlan};
use serde_json::{Value, json};

use crate::error::{Failure, TrialRefusal};
use crate::http::HttpTarget;
use crate::timeouts::within;
use crate::{Runner, kafka, mqtt, postgres};

/// Longest wait for the target: an operator waits for the answer.
const TIMEOUT: Duration = Duration::from_secs(12);

/// The result of a link's dry run (`quartet link test`).
#[derive(Debug)]
pub struct Trial {
    /// What was found at the target, or why it cannot be used.
    pub target: Result<String, Failure>,
    /// The rows, records, requests or messages, or why the message would become a dead letter.
    pub outputs: Result<Vec<Value>, TrialRefusal>,
}

impl Runner {
    /// Checks the target, and makes from a record what the link would send.
    pub async fn try_out(&self, record: Option<&Record>) -> Trial {
        let mut outputs =
            record.map_or(Ok(Vec::new()), |record| self.outputs(record)).map_err(TrialRefusal::from);
        let check = async {
            match &self.plan.target {
                TargetPlan::Postgres(plan) => {
                    let found;
                    (found, outputs) = postgres::try_out(self, plan, record).await?;
                    Ok(found)
                }
                TargetPlan::Kafka(plan) => {
                    let of_record =
                        outputs.iter().flatten().take(1).filter_map(|output| output["topic"].as_str());
                    kafka::try_out(
                        self,
                        plan.sasl,
                        plan.topic
                            .constant()
                            .into_iter()
                            .chain(of_record)
                            .take(1)
                            .map(str::to_owned)
                            .collect(),
                    )
                    .await
                }
                TargetPlan::FromKafka(plan) => kafka::try_out(self, plan.sasl, plan.topics.clone()).await,
                TargetPlan::Mqtt(plan) => mqtt::try_out(self, plan).await,
                TargetPlan::Http(plan) => HttpTarget::open(self, plan, &mut Default::default())
                    .await
                    .map(|_| "the server takes a connection; no request was sent".to_owned()),
                TargetPlan::Local(_) => Ok("this cluster".to_owned()),
            }
        };
        Trial { target: within(TIMEOUT, check).await, outputs }
    }

    fn outputs(&self, record: &Record) -> Result<Vec<Value>, ContentError> {
        let (shape, message) = (&self.plan.shape, |message: &_| json!(MessageJson::from(message)));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(match &self.plan.target {
            // These rows of text are a fallback. If the database answers, its rows replace them, because only it knows the column types.
            TargetPlan::Postgres(plan) => {
                let row = |part: &quartet_link::Part<'_>| {
                    let values = plan
                        .columns
                        .iter()
                        .map(|column| Ok((column.name.clone(), column.field.read(part)?.into_text().into())));
                    Ok((Value::Object(values.collect::<Result<_, ContentError>>()?), 0))
                };
                shape.apply(record, row)?.0
            }
            TargetPlan::Kafka(plan) => {
                let records = shape.apply(record, |part| plan.record(part))?.0.into_iter().map(|record| {
                    let headers: Vec<_> = record.headers.iter().map(|(name, value)| (name, text(value))).collect();
                    json!({ "topic": record.topic, "key": record.key, "value": record.value.as_deref().map(text), "headers": headers })
                });
                records.collect()
            }
            TargetPlan::Http(plan) => {
                let shares = shape.apply(record, |part| plan.share(part, &self.stream))?.0;
                let requests = plan.requests(shares, &self.name, &self.stream).into_iter();
                requests
                    .map(|request| {
                        json!({
                            "method": plan.method,
                            "path": request.path,
                            "headers": request.headers,
                            "body": text(&request.body),
                        })
                    })
                    .collect()
            }
            TargetPlan::Mqtt(plan) => plan.message(shape, record)?.iter().map(message).collect(),
            TargetPlan::Local(plan) => plan.messages(shape, record)?.0.iter().map(message).collect(),
            TargetPlan::FromKafka(plan) => {
                plan.local.messages(shape, record)?.0.iter().map(message).collect()
            }
        })
    }
}
