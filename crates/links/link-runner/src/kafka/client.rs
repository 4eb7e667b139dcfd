//! What all clients of librdkafka need: settings, the reason of a failure, and threads on which their calls may block.

use quartet_kafka_ffi::{Event, poll};

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::{ClientConfig, ClientContext};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::Runner;
use crate::error::{Failure, KafkaFailure, LibraryError, SecretError, joined};
use crate::timeouts::CONNECT_TIMEOUT;
use crate::tls::{self, Check};

/// Longest wait of one call. It is shorter than the runner's own, so that the error has Kafka's reason.
pub(super) const CALL_TIMEOUT: Duration = CONNECT_TIMEOUT;

const LONGEST_REASON: usize = 380;
/// Most brokers whose errors are shown. More would not fit into `LONGEST_REASON`.
const SHOWN_BROKERS: usize = 3;

/// The library names one of its own settings.
const ADVICE: &str = ", verify that ssl.ca.location is correctly configured or root CA certificates are installed (install ca-certificates package)";

/// Most clients of this process. One that hangs past its time-outs keeps its threads, and the link goes on with a new one.
static CLIENTS: Semaphore = Semaphore::const_new(2 * quartet_broker::MAX_LINKS);

pub(super) fn settings(runner: &Runner, sasl: &str) -> Result<ClientConfig, SecretError> {
    let (mut settings, url, definition) = (ClientConfig::new(), &runner.plan.url, &runner.plan.definition);
    let login = url.user.as_ref().zip(runner.password()?);
    let protocol = format!(
        "{}{}",
        if login.is_some() { "sasl_" } else { "" },
        if url.tls { "ssl" } else { "plaintext" }
    );
    settings
        .set("bootstrap.servers", url.host_list())
        .set("client.id", &runner.stream)
        .set("security.protocol", protocol)
        .set("socket.nagle.disable", "true")
        .set("socket.keepalive.enable", "true")
        .set("socket.connection.setup.timeout.ms", "5000")
        .set("reconnect.backoff.max.ms", "1000")
        // New partitions are used soon.
        .set("topic.metadata.refresh.interval.ms", "10000")
        .set("enable.metrics.push", "false")
        .set_log_level(RDKafkaLogLevel::Warning);
    if let Some((user, password)) = login {
        settings.set("sasl.mechanism", sasl).set("sasl.username", user).set("sasl.password", password);
    }
    if url.tls {
        // Only for its errors, which name the secret and do not quote it.
        tls::config(runner, Check::AuthorityAndHost)?;
        settings.set(
            "ssl.ca.pem",
            runner.secret(&definition.authority_secret)?.unwrap_or_else(authorities_of_machine),
        );
        for (name, secret) in
            [("ssl.certificate.pem", &definition.certificate_secret), ("ssl.key.pem", &definition.key_secret)]
        {
            settings.extend(runner.secret(secret)?.map(|pem| (name.to_owned(), pem)));
        }
    }
    Ok(settings)
}

/// The machine's trusted CAs as PEM. As for other targets, `SSL_CERT_FILE` and `SSL_CERT_DIR` apply.
fn authorities_of_machine() -> String {
    let pem = |der: &[u8]| String::from_utf8(openssl::x509::X509::from_der(der).ok()?.to_pem().ok()?).ok();
    rustls_native_certs::load_native_certs().certs.iter().filter_map(|certificate| pem(certificate)).collect()
}

/// The last error of each broker. A call itself only says that it has timed out.
#[derive(Clone, Default)]
pub(super) struct BrokerErrors(Arc<Mutex<BTreeMap<String, String>>>);

impl BrokerErrors {
    pub(super) fn is_known(&self) -> bool {
        !self.0.lock().is_empty()
    }

    /// Takes the errors of a consumer that reads nothing. Unlike a producer, it does not report them by itself.
    pub(super) fn hear(consumer: &BaseConsumer<Self>) {
        while let Some(polled) = poll(consumer, Duration::ZERO) {
            // The link needs no group.
            if let Event::Error(code, why) = polled.event
                && code != RDKafkaErrorCode::GroupAuthorizationFailed
            {
                consumer.context().error(KafkaError::Global(code), &why);
            }
        }
    }

    /// The failure of a call, with the brokers' last errors.
    pub(super) fn explain(&self, doing: &str, error: &KafkaError) -> Failure {
        let own = match error {
            KafkaError::Transaction(error) => error.string(),
            other => other.rdkafka_error_code().map_or_else(|| other.to_string(), |code| code.to_string()),
        };
        let all = joined(std::mem::take(&mut *self.0.lock()).into_values());
        let text = Some(all).filter(|text| !text.is_empty()).map_or_else(
            || format!("{doing}: {own}"),
            |broker_errors| {
                if broker_errors.contains(&own) {
                    broker_errors
                } else {
                    format!("{broker_errors}; {doing}: {own}")
                }
            },
        );
        // The remedy has to fit into the link's error.
        let text: String = text.chars().take(LONGEST_REASON).collect();
        KafkaFailure::Call(LibraryError::of_kafka(text)).into()
    }
}

impl ClientContext for BrokerErrors {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::info!(target: "librdkafka", facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        // That one follows the others, and says nothing more.
        if error.rdkafka_error_code() != Some(RDKafkaErrorCode::AllBrokersDown) {
            let (mut all, broker) = (self.0.lock(), reason.split_once(": ").unwrap_or_default().0);
            let broker = broker.rsplit_once('/').unwrap_or_default().0;
            if all.len() >= SHOWN_BROKERS && !all.contains_key(broker) {
                all.pop_first();
            }
            all.insert(broker.to_owned(), reason.replace(ADVICE, ""));
        }
    }
}

impl ConsumerContext for BrokerErrors {}

/// A client whose calls block, and whose end does too. A call that is given up takes the client with it.
pub(super) struct Blocking<T: Send + 'static>(Option<(T, SemaphorePermit<'static>)>);

impl<T: Send + 'static> Blocking<T> {
    pub(super) async fn start(
        make: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> Result<Self, Failure> {
        let permit = CLIENTS.try_acquire().map_err(|_| KafkaFailure::TooManyClients)?;
        tokio::task::spawn_blocking(move || make().map(|client| Self(Some((client, permit)))))
            .await
            .map_err(|_| ended())?
    }

    pub(super) async fn call<R: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut T) -> Result<R, Failure> + Send + 'static,
    ) -> Result<R, Failure> {
        let mut moved = Self(self.0.take());
        let task = move || (moved.0.as_mut().ok_or_else(ended).and_then(|(client, _)| work(client)), moved);
        let result;
        (result, *self) = tokio::task::spawn_blocking(task).await.map_err(|_| ended())?;
        result
    }
}

impl<T: Send + 'static> Drop for Blocking<T> {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(drop_elsewhere);
    }
}

/// If no thread can be made, the client is dropped here.
pub(super) fn drop_elsewhere(client: impl Send + 'static) {
    std::thread::Builder::new().name("links".to_owned()).spawn(move || drop(client)).ok();
}

fn ended() -> Failure {
    KafkaFailure::ClientEnded.into()
}
