//! With `QUARTET_TEST_TENANTS=1`, two tenants run each case concurrently on one cluster, with the same client ids and topics. If their
//! isolation failed, a client would be taken over or get a message twice.

use std::net::SocketAddr;

use anyhow::Result;
use quartet_tests::{Cluster, ClusterOptions, until};

/// A tenant with its own listener on each node.
#[derive(Clone, Copy)]
pub(crate) struct Tenant {
    pub(crate) name: &'static str,
    /// The offset of this tenant's listener port from the node's default MQTT port.
    ports_above: u16,
}

/// The two test tenants. One name is a prefix of the other, to catch a prefix comparison that forgets the `/` after a tenant's name.
pub(crate) const TENANTS: [Tenant; 2] =
    [Tenant { name: "acme", ports_above: 100 }, Tenant { name: "acme-2", ports_above: 200 }];

impl Tenant {
    /// Returns the address of this tenant's listener, given the node's default MQTT address.
    pub(crate) fn address(self, node: SocketAddr) -> SocketAddr {
        SocketAddr::new(node.ip(), node.port() + self.ports_above)
    }
}

/// Whether `QUARTET_TEST_TENANTS` asks for the cases to be run as tenants.
pub(crate) fn are_wanted() -> bool {
    std::env::var_os("QUARTET_TEST_TENANTS").is_some()
}

/// Starts a three-node cluster and waits until it accepts clients. With `QUARTET_TEST_TENANTS`, it also adds the tenants and their
/// listeners.
pub(crate) async fn start_cluster() -> Result<Cluster> {
    if !are_wanted() {
        return Cluster::start_with(ClusterOptions::patient()).await;
    }
    let mut cluster = Cluster::prepare(&ClusterOptions::patient())?;
    for tenant in TENANTS {
        for node in 0..cluster.size() {
            let (address, name) = (tenant.address(cluster.address(node)), tenant.name);
            let keys = format!("address = \"{address}\"\nanonymous = \"allow\"\ntenant = \"{name}\"");
            cluster.configure(node, &format!("[[listener]]\n{keys}\n"))?;
        }
    }
    cluster.restart_all().await?;
    for Tenant { name, .. } in TENANTS {
        // Retry, because tenants need the newest cluster version, which a new cluster reaches shortly after it starts to accept clients.
        let add = || async { cluster.run(0, &["tenant", "add", name]).await?.expect_code(0).map(|_| true) };
        until("the tenant is added", add).await?;
    }
    // Connect to each node. A CONNECT goes through the log, so afterwards every node has applied the new tenants.
    cluster.serves().await?;
    Ok(cluster)
}
