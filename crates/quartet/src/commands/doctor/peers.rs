//! Checks that the host names of the other seed nodes resolve, and that the expected nodes answer there.

use futures::future::join_all;
use quartet_admin::nodes::GetNode;
use quartet_admin::{ANSWER_TIMEOUT, Address, Error};
use quartet_configuration::Config;
use quartet_configuration::cluster::Seed;
use quartet_operators::admin::address;
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::finding::{Finding, Severity};

/// Checks all peers at once.
pub(super) async fn check(config: &Config) -> Vec<Finding> {
    // Ignore an unusable certificate of this node here: the certificate check reports it.
    let own = address::of(config).ok();
    let others = config.cluster.seeds.iter().filter(|seed| seed.name != config.node.name);
    join_all(others.map(|seed| one(seed, own.as_ref()))).await
}

async fn one(seed: &Seed, own: Option<&Address>) -> Finding {
    let Seed { name, address } = seed;
    let what = format!("peer {name}");
    let found = match timeout(ANSWER_TIMEOUT, lookup_host(address)).await {
        Ok(Ok(mut addresses)) => addresses.next().ok_or_else(|| "no address".to_owned()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no answer within {ANSWER_TIMEOUT:?}")),
    };
    if let Err(error) = found {
        let remedy =
            "correct its name in cluster.seeds, or the names that this machine knows (DNS, /etc/hosts)";
        return Finding::new(what, Severity::Bad, format!("{address} is not found: {error}"), remedy);
    }
    let Some(own) = own else {
        let found = format!("{address} cannot be asked without this node's certificate");
        return Finding::new(what, Severity::Unknown, found, "");
    };
    match own.beside(address.clone()).ask(GetNode {}).await {
        Ok(status) if status.name == *name => Finding::good(what, format!("answers at {address}")),
        Ok(status) => {
            let found = format!("{} answers at {address}", status.name);
            Finding::new(what, Severity::Bad, found, "give every node the same cluster.seeds")
        }
        Err(error) => Finding::new(what, Severity::Poor, error.to_string(), remedy(&error)),
    }
}

fn remedy(error: &Error) -> &'static str {
    match error {
        Error::Refused(_) => "start it: a new cluster is formed when all seeds answer",
        Error::Silent(..) => "open its port in the firewalls between the two machines",
        Error::Tls(_) | Error::NoTls(_) | Error::Untrusted(..) | Error::CertificateRefused(..) => {
            "give all nodes certificates of one CA, or none"
        }
        _ => "check whether a quartet node of this release listens there",
    }
}
