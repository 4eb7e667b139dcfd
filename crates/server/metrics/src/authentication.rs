//! The metrics of authentication.

use std::fmt;
use std::sync::Arc;

use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue, LabelValueEncoder};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use quartet_connection::ClientIdentity;
use quartet_host::durations::DurationHistogram;
use quartet_packet::ReasonCode;

use crate::label::{self, Always};
use crate::{CountGauge, Histogram};

/// The counters of client authentication. Clones share the same counters.
#[derive(Clone, Debug, Default)]
pub struct AuthenticationMetrics {
    answers: Family<OfAnswer, Counter>,
    /// Clients refused without a check, after too many wrong credentials from their address or for their user.
    pub held_off: Counter,
    /// The number of expensive password hashes computed.
    pub hashes: Counter,
    /// The number of clients that currently wait for their password to be hashed.
    pub hashes_waiting: CountGauge,
    /// The number of passwords that are accepted without hashing, because this node or another has already verified them.
    pub verified: CountGauge,
    /// How often a changed authentication file was rejected as unusable.
    pub files_refused: Counter,
    /// Single sign-ons that failed because the provider refuses the cluster's client id or secret.
    pub oidc_client_refusals: Counter,
    /// The duration of checks of user name, password or token.
    pub lasted: Arc<DurationHistogram>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfAnswer {
    by: DecidedBy,
    outcome: Outcome,
}

/// The authentication source that accepted or refused a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DecidedBy {
    /// The listener's settings decided: the client sent no credentials, or there is nothing to check them with.
    Nobody,
    /// The client's certificate.
    Certificate,
    /// The user accounts in the cluster's replicated state.
    Users,
    /// The password file.
    PasswordFile,
    /// A JWT.
    Jwt,
    /// The external HTTP login service.
    Http,
    /// A SCRAM exchange.
    Scram,
    /// No authentication source knew the client.
    Unknown,
}

/// The result of a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The client may connect.
    Accepted,
    /// The credentials are wrong.
    Refused,
    /// The credentials could not be checked: there were too many logins at once, or too many earlier failures.
    NotNow,
}

impl EncodeLabelValue for DecidedBy {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl EncodeLabelValue for Outcome {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl Outcome {
    /// Converts the result of an authentication check to its metric label.
    pub fn of(answer: &Result<ClientIdentity, ReasonCode>) -> Self {
        match answer {
            Ok(_) => Self::Accepted,
            Err(reason) => Self::of_refusal(*reason),
        }
    }

    /// The outcome of a refusal with this code.
    pub fn of_refusal(reason: ReasonCode) -> Self {
        use ReasonCode::{
            ConnectionRateExceeded, ImplementationSpecificError, ServerBusy, ServerUnavailable,
        };
        match reason {
            ConnectionRateExceeded | ServerBusy | ServerUnavailable | ImplementationSpecificError => {
                Self::NotNow
            }
            _ => Self::Refused,
        }
    }
}

impl AuthenticationMetrics {
    /// Counts a login.
    pub fn answered(&self, by: DecidedBy, outcome: Outcome) {
        self.answers.get_or_create(&OfAnswer { by, outcome }).inc();
    }

    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register(
            "authentications",
            "Results of authentication, by check and outcome",
            Always(self.answers.clone()),
        );
        registry.register(
            "auth_seconds",
            "Time to check a user name, password or token",
            Histogram(self.lasted.read()),
        );
        registry.register(
            "authentications_held_off",
            "Logins refused without checking the credentials, because too many earlier logins had failed",
            self.held_off.clone(),
        );
        registry.register("password_hashes", "Expensive password hashes computed", self.hashes.clone());
        registry.register(
            "password_hashes_waiting",
            "Logins that wait for the node to hash and check their password",
            self.hashes_waiting.clone(),
        );
        registry.register(
            "verified_passwords",
            "Cached password checks, which let this node accept a login without hashing the password again",
            self.verified.clone(),
        );
        registry.register(
            "authentication_files_refused",
            "Changed files of [authentication] that cannot be used; the previous ones stay in force",
            self.files_refused.clone(),
        );
        registry.register(
            "oidc_client_refusals",
            "Single sign-ons that failed because the provider refuses the client secret, which may have expired",
            self.oidc_client_refusals.clone(),
        );
    }
}
