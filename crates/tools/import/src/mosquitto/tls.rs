//! Translates the TLS options of a Mosquitto listener: its files, and where the user name of a client with a certificate comes from.

use super::certificates::{self, CertificateHolder};
use super::lines::{Line, Section};
use super::rules::Rules;
use super::security::Security;
use super::{Import, old_certificates};
use crate::Outcome;
use crate::installation::Keys;

/// The TLS configuration lines of one Mosquitto listener.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tls<'a> {
    certificate: &'a Line,
    key: &'a Line,
    /// The line that requires certificates of clients.
    pub(super) required: Option<&'a Line>,
    /// The line that takes the user name from the certificate.
    pub(super) identity: Option<&'a Line>,
}

impl<'a> Tls<'a> {
    /// Collects the TLS lines of `listener`. `None` if it does not use TLS.
    pub(super) fn of(listener: &Section<'a>) -> Result<Option<Self>, String> {
        let required = listener.turned_on("require_certificate")?;
        let [certificate, key] = ["certfile", "keyfile"].map(|option| listener.get(option));
        let Some((certificate, key)) = certificate.zip(key) else {
            // Incomplete TLS options are an error. Otherwise the listener would be imported without encryption or client certificates.
            return match certificate.or(key).or(required) {
                Some(line) => Err(line.fault("TLS needs both certfile and keyfile for this listener")),
                None => Ok(None),
            };
        };
        let identity = listener
            .turned_on("use_identity_as_username")?
            .or(listener.turned_on("use_subject_as_username")?);
        Ok(Some(Self { certificate, key, required, identity }))
    }

    /// Finds a TLS line that would make the listener grant more access in Quartet than in Mosquitto. Returns the line and the reason.
    pub(super) fn obstacle(&self, rules: &Rules<'_>) -> Option<(&'a Line, &'static str)> {
        let identity = self.identity?;
        if self.required.is_none() {
            return Some((identity, "without require_certificate it refuses every client"));
        }
        let why = "here the user is the common name alone, which may have other rights in the ACL. Change the names there, \
                   write use_identity_as_username true and import again";
        (identity.option == "use_subject_as_username" && !rules.access_lists.is_empty())
            .then_some((identity, why))
    }

    /// Imports the listener's certificate, key, CA and revocation files, and adds their configuration entries to `keys`.
    pub(super) fn add_files(
        &self,
        listener: &Section<'_>,
        port: u16,
        keys: &mut Keys,
        import: &mut Import<'_>,
    ) -> Result<(), String> {
        // Copies of the files are named after the port. Add a number if needed, because two listeners may use the same port on different
        // addresses.
        let mut stems =
            (1..).map(|nth| if nth == 1 { format!("tls/{port}") } else { format!("tls/{port}-{nth}") });
        let stem = stems.find(|stem| import.tls_stems.insert(stem.clone())).unwrap_or_default();
        keys.push(("tls", true.into()));
        let own = import.file(self.certificate)?;
        for (line, key, ending) in [(self.certificate, "certificate", "crt"), (self.key, "key", "key")] {
            keys.push((key, certificates::carry(line, key, format!("{stem}.{ending}"), import)?.into()));
        }
        certificates::note_defect(self.certificate, &own, CertificateHolder::Server, import);
        let named = ["cafile", "capath"].map(|option| listener.get(option));
        let authorities = certificates::authorities(named, import)?;
        let mut uses = Vec::new();
        if certificates::lacks_chain(&own, authorities.as_deref().unwrap_or_default()) {
            uses.push("certificate_chain");
        }
        if let Some(line) = self.required {
            let authorities =
                authorities.as_ref().ok_or_else(|| line.fault("name the clients' authority with cafile"))?;
            old_certificates::name(listener, &own, authorities, import);
            keys.push(("client_certificate", "required".into()));
            uses.push("client_authority");
            if let Some(line) = listener.get("crlfile") {
                let key = "client_revocation_list";
                keys.push((key, certificates::carry(line, key, format!("{stem}.crl"), import)?.into()));
            }
        }
        match authorities.filter(|_| !uses.is_empty()) {
            Some(bytes) => {
                let name = format!("{stem}.authorities.crt");
                let path = certificates::carry_authorities(named, bytes, &uses.join(" and "), name, import)?;
                keys.extend(uses.into_iter().map(|key| (key, path.as_str().into())));
            }
            None => named
                .into_iter()
                .flatten()
                .for_each(|line| line.say(Outcome::Same, "not needed, since clients show no certificate")),
        }
        Ok(())
    }

    /// Configures whether a client with a certificate gets its user name from the certificate or from its credentials.
    pub(super) fn add_identity(&self, rules: &Rules<'_>, keys: &mut Keys, security: &mut Security) {
        const SAME_NAME: &str = "A client that also sends another user name is refused";
        let Some(required) = self.required else { return };
        let more = match self.identity {
            Some(line) if line.option == "use_identity_as_username" => {
                security.has_certified_users = true;
                line.say(Outcome::Differs, format!("identity = \"cn\", the default. {SAME_NAME}"));
                String::new()
            }
            Some(line) => {
                line.say(Outcome::Differs, format!("the user is the common name alone. {SAME_NAME}"));
                String::new()
            }
            None if rules.is_open && !security.has_passwords() => {
                format!(". The common name is the client's user. {SAME_NAME}")
            }
            None => {
                keys.push(("identity", "credentials".into()));
                let needed = if rules.is_open { ": a password is needed too" } else { "" };
                format!(", identity = \"credentials\"{needed}")
            }
        };
        required.say(
            Outcome::Differs,
            format!("client_certificate = \"required\"{more}. {}", old_certificates::WARNING),
        );
    }
}
