//! Checks whether certificates, keys, CAs and revocation lists can be used, and for how long.

use quartet_configuration::Config;
use quartet_edge::tls::{self, TlsConfigs};
use x509_parser::time::ASN1Time;

use super::finding::{Finding, Severity};

/// Checks the TLS files of every MQTT listener, of the cluster port and of the HTTP port.
pub(super) fn check(config: &Config) -> Vec<Finding> {
    config.tls_identities().flat_map(|files| judge(&files)).collect()
}

/// Checks one set of TLS files: the certificate's validity, an overdue revocation list, and properties that some clients reject. The last
/// have the severity `Unknown`, because the clients in use are not known here.
fn judge(files: &tls::Config) -> Vec<Finding> {
    let what = &files.certificate.setting;
    let read = match TlsConfigs::read(files) {
        Ok(read) => read,
        Err(fault) => {
            let remedy = "until then the node does not start";
            return vec![Finding::new(what, Severity::Bad, fault.to_string(), remedy)];
        }
    };
    let overdue = read.overdue(files, ASN1Time::now());
    let good = !overdue.iter().any(|one| one.setting == *what);
    let good = good.then(|| Finding::good(what, read.validity.to_string()));
    let poor = overdue.into_iter().map(|one| Finding::new(one.setting, Severity::Poor, one.text, one.remedy));
    let doubtful = read.doubtful(files);
    let doubtful = doubtful.map(|one| Finding::new(one.setting, Severity::Unknown, one.text, one.remedy));
    good.into_iter().chain(poor).chain(doubtful).collect()
}
