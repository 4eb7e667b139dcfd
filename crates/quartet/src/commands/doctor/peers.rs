//! Checks that the host names of the other seed nodes resolve, and that the expected nodes answer there.

use std::time::Instant;

use futures::future::join_all;
use quartet_admin::nodes::GetNode;
use quartet_admin::{Address, Error};
use quartet_configuration::Config;
use quartet_configuration::cluster::Seed;
use quartet_host::net::{SLOW_LOOK_UP, look_up};
use quartet_operators::admin::address;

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
    let asked = Instant::now();
    let found = look_up(address).await;
    let took = asked.elapsed();
    if let Err(error) = found {
        let remedy =
            "correct its name in cluster.seeds, or the names that this machine knows (DNS, /etc/hosts)";
        return Finding::new(what, Severity::Bad, error.to_string(), remedy);
    }
    let Some(own) = own else {
        let found = format!("{address} cannot be asked without this node's certificate");
        return Finding::new(what, Severity::Unknown, found, "");
    };
    match own.beside(address.clone()).ask(GetNode {}).await {
        Ok(status) if status.name == *name && took >= SLOW_LOOK_UP => {
            let found = format!("answers at {address}, but the DNS look-up took {:.1} s", took.as_secs_f64());
            Finding::new(what, Severity::Poor, found, "check the name servers in /etc/resolv.conf")
        }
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
        Error::SharedKey(..) => "give all nodes the same shared key",
        _ => "check whether a quartet node of this release listens there",
    }
}
