//! Finds the secrets that a link would send to another machine where anybody on the way can read them.

use crate::postgres::SslMode;
use crate::{Host, LinkPlan, TargetPlan};

/// A header or a parameter of the URL counts as a secret if its name has one of these words.
const SECRET_WORDS: [&str; 7] = ["auth", "cookie", "key", "passw", "secret", "sig", "token"];

/// A secret, in words that do not give it away, and the host that gets it.
type Exposure<'a> = (String, &'a Host);

impl LinkPlan {
    /// Says which secrets this definition exposes that `before` did not, if any.
    #[must_use]
    pub fn new_exposure(&self, before: Option<&Self>) -> Option<String> {
        let known = before.map(Self::exposures).unwrap_or_default();
        let (mut secrets, mut hosts) = (Vec::new(), Vec::new());
        for (secret, host) in self.exposures().into_iter().filter(|one| !known.contains(one)) {
            let host = host.to_string();
            if !secrets.contains(&secret) {
                secrets.push(secret);
            }
            if !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        if secrets.is_empty() {
            return None;
        }
        let (how, remedy) = match self.url.scheme {
            "postgresql" => ("without TLS, if the server asks for that", "?sslmode=verify-full"),
            "mqtt" if self.url.websocket => ("without TLS", "wss://"),
            "mqtt" => ("without TLS", "mqtts://"),
            "kafka" => ("without TLS", "kafkas://"),
            _ => ("without TLS", "https://"),
        };
        Some(format!("sends {} to {} {how} ({remedy} prevents it)", secrets.join(" and "), hosts.join(", ")))
    }

    fn exposures(&self) -> Vec<Exposure<'_>> {
        let is_plain = match &self.target {
            TargetPlan::Postgres(plan) => {
                !plan.connection.withholds_password
                    && matches!(plan.connection.ssl_mode, SslMode::Disable | SslMode::Allow | SslMode::Prefer)
            }
            _ => !self.url.tls,
        };
        let mut all = Vec::new();
        for host in self.url.hosts.iter().filter(|host| is_plain && !host.is_loopback()) {
            all.extend(self.sent_secrets().into_iter().map(|secret| (secret, host)));
        }
        all
    }

    fn sent_secrets(&self) -> Vec<String> {
        let definition = &self.definition;
        let named = [&definition.password_secret, &definition.url_secret].into_iter().flatten();
        let mut all = Vec::from_iter(named.map(|name| format!("the secret {name}")));
        let TargetPlan::Http(plan) = &self.target else { return all };
        all.extend(plan.secret_headers.iter().map(|(_, name)| format!("the secret {name}")));
        let headers = definition.headers.iter().filter_map(|pair| pair.split_once('='));
        all.extend(
            headers
                .filter(|(name, value)| is_secret(name, value))
                .map(|(name, _)| format!("the header {}", name.trim())),
        );
        let parameters = self.url.parameters().filter(|(name, value)| is_secret(name, value));
        all.extend(parameters.map(|(name, _)| format!("the parameter {name}")));
        all
    }
}

/// A value with a field comes from the message, as that of `Idempotency-Key` does.
fn is_secret(name: &str, value: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_WORDS.iter().any(|word| name.contains(word))
        && !name.contains("idempotency")
        && !value.contains('{')
}
