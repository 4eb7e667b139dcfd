//! Warnings of `quartet config check`: the node would start, but something should be changed.

use x509_parser::time::ASN1Time;

use super::Config;
use quartet_edge::tls::{self, TlsConfigs};

impl Config {
    /// Returns one line per warning, with the key, what is questionable, and what to do. Unusable files are errors, and are not listed
    /// here.
    pub fn warnings(&self) -> Vec<String> {
        let listeners =
            self.listeners.iter().filter_map(|listener| Some(listener.tls.as_ref()?.config.clone()));
        let cluster = self.cluster.certificates.as_ref().map(|files| files.of_node(&self.node.name));
        let mut warnings: Vec<String> =
            listeners.chain(cluster).flat_map(|files| of_certificates(&files)).collect();
        warnings.extend(self.listeners.iter().filter_map(|listener| listener.listener().exposed_passwords()));
        warnings.extend(self.retired.iter().cloned());
        if self
            .authentication
            .jwt
            .as_ref()
            .is_some_and(|jwt| jwt.audiences.is_empty() && jwt.required_claims.is_empty())
        {
            let text = "authentication.jwt.audience is not set, so tokens with an audience (aud) are refused, and tokens without one \
                        are accepted although they may be for another service of the issuer; write the aud that the issuer uses for this \
                        broker, as audience = \"mqtt\"";
            warnings.push(text.to_owned());
        }
        if let Some(jwt) = &self.authentication.jwt
            && jwt.issuer.as_deref().is_some_and(is_of_all_organisations)
            && jwt.required_claims.iter().all(|claim| claim.name != "tid")
        {
            warnings.push("authentication.jwt.issuer admits every organisation of Entra ID; write the address of yours, or require the claim tid".to_owned());
        }
        warnings
    }
}

fn is_of_all_organisations(issuer: &str) -> bool {
    issuer.contains("{tenantid}")
        || issuer.contains("login.microsoftonline.")
            && issuer.split('/').any(|part| ["common", "organizations"].contains(&part))
}

fn of_certificates(files: &tls::Config) -> Vec<String> {
    let Ok(read) = TlsConfigs::read(files) else { return Vec::new() };
    let found = read.overdue(files, ASN1Time::now()).into_iter().chain(read.doubtful(files));
    found
        .map(|tls::CertificateWarning { setting, text, remedy }| format!("{setting}: {text}; {remedy}"))
        .collect()
}
