//! Shared code for librdkafka producers and consumers: their settings, error reporting, and threads for their blocking calls.
//!
//! Links use librdkafka because they need transactions, which `rskafka` and `samsa` lack, and which `krafka` 0.28 cannot use with Kafka 3.
//! Its calls block and can stall past their time-outs, so each runs on another thread under our own deadline.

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

/// The timeout of one librdkafka call. It is shorter than the link's overall timeout, so that the error carries Kafka's reason.
pub(super) const CALL_TIMEOUT: Duration = CONNECT_TIMEOUT;

const LONGEST_REASON: usize = 380;
/// The maximum number of Kafka brokers whose errors are shown. More would not fit into `LONGEST_REASON`.
const SHOWN_BROKERS: usize = 3;

/// Advice that is removed from librdkafka's error messages, because it names a setting of the library and not of Quartet.
const ADVICE: &str = ", verify that ssl.ca.location is correctly configured or root CA certificates are installed (install ca-certificates package)";

/// Limits the number of librdkafka clients in this process. A client that hangs past its timeouts keeps its threads, while its link
/// continues with a new client.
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
        // librdkafka cannot shorten the system's two hours until the first probe. So idle connections end before a cloud's NAT forgets them.
        .set("connections.max.idle.ms", "180000")
        .set("socket.connection.setup.timeout.ms", "5000")
        .set("reconnect.backoff.max.ms", "1000")
        // Refresh topic metadata every 10 s, so that new partitions are used soon.
        .set("topic.metadata.refresh.interval.ms", "10000")
        .set("enable.metrics.push", "false")
        .set_log_level(RDKafkaLogLevel::Warning);
    if let Some((user, password)) = login {
        settings.set("sasl.mechanism", sasl).set("sasl.username", user).set("sasl.password", password);
    }
    if url.tls {
        // Build a TLS configuration only to validate the secrets, because its errors name a bad secret without quoting the content.
        tls::config(runner, Check::AuthorityAndHost)?;
        let tidy = |pem: String| String::from_utf8_lossy(&quartet_text_file::pem(pem.into())).into_owned();
        settings.set(
            "ssl.ca.pem",
            runner.secret(&definition.authority_secret)?.map_or_else(authorities_of_machine, tidy),
        );
        for (name, secret) in
            [("ssl.certificate.pem", &definition.certificate_secret), ("ssl.key.pem", &definition.key_secret)]
        {
            settings.extend(runner.secret(secret)?.map(|pem| (name.to_owned(), tidy(pem))));
        }
    }
    Ok(settings)
}

/// The machine's trusted CAs as PEM. As for other targets, `SSL_CERT_FILE` and `SSL_CERT_DIR` apply.
fn authorities_of_machine() -> String {
    let pem = |der: &[u8]| String::from_utf8(openssl::x509::X509::from_der(der).ok()?.to_pem().ok()?).ok();
    rustls_native_certs::load_native_certs().certs.iter().filter_map(|certificate| pem(certificate)).collect()
}

/// Collects the last error of each Kafka broker, because a failed librdkafka call itself reports only a timeout.
#[derive(Clone, Default)]
pub(super) struct BrokerErrors(Arc<Mutex<BTreeMap<String, String>>>);

impl BrokerErrors {
    pub(super) fn is_known(&self) -> bool {
        !self.0.lock().is_empty()
    }

    /// Polls an otherwise idle consumer to collect its broker errors. Unlike a producer, a consumer reports them only when polled.
    pub(super) fn hear(consumer: &BaseConsumer<Self>) {
        while let Some(polled) = poll(consumer, Duration::ZERO) {
            // Ignore group authorization errors, because the link does not need the consumer group.
            if let Event::Error(code, why) = polled.event
                && code != RDKafkaErrorCode::GroupAuthorizationFailed
            {
                consumer.context().error(KafkaError::Global(code), &why);
            }
        }
    }

    /// Builds the `Failure` for a failed librdkafka call, including the last errors of the Kafka brokers. `doing` names the operation.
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
        // Truncate the text, so that the remedy appended to it still fits the link's error message.
        let text: String = text.chars().take(LONGEST_REASON).collect();
        KafkaFailure::Call(LibraryError::of_kafka(text)).into()
    }
}

impl ClientContext for BrokerErrors {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::info!(target: "librdkafka", facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        // Skip `AllBrokersDown`: it follows the errors of the individual brokers, and adds no information.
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

/// Runs a librdkafka client's calls and its drop on other threads, because both block. If a call is cancelled, the client is lost and later
/// calls fail.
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

/// Drops a librdkafka client on a new thread, because that may block. If no thread can be spawned, it is dropped on this one.
pub(super) fn drop_elsewhere(client: impl Send + 'static) {
    std::thread::Builder::new().name("links".to_owned()).spawn(move || drop(client)).ok();
}

fn ended() -> Failure {
    KafkaFailure::ClientEnded.into()
}
