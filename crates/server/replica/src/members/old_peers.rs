//! Stops a starting node whose cluster still runs on a release before the last one.
//!
//! As a leader, this node would raise the cluster version at once (`replica-core/leader.rs`). That would stop the old nodes, and leave no
//! way back. So it asks first, while its disk is still fit for the old program.

use futures::future::join_all;
use quartet_broker::{FLOOR_CLUSTER_VERSION, NodeId};
use quartet_raft_log::Identity;

use crate::Error;
use crate::config::Config;
use crate::peers::hello::ask;
use crate::view::View;

/// Fails if a member answers with a release that cannot run beside this one. Call it before the member's loop starts.
pub(crate) async fn check(config: &Config, view: &View, identity: &Identity) -> Result<(), Error> {
    let others = {
        let roster = view.roster.read();
        // From the floor on, it is the old node that is refused and stops.
        if roster.cluster_version() >= FLOOR_CLUSTER_VERSION {
            return Ok(());
        }
        let others = roster.members().filter(|(node, _)| *node != NodeId(identity.node_id));
        Vec::from_iter(others.map(|(_, member)| member.clone()))
    };
    let answers = join_all(others.iter().map(|member| ask(config, &member.name, &member.peer_address))).await;
    for answer in answers.into_iter().flatten() {
        if answer.is_of_cluster(identity.cluster_id) && answer.release().is_too_old() {
            return Err(Error::Members {
                what: answer.release().too_old_on(&answer.name),
                remedy: "this node's data is still fit for the old program: go back to it and install each release in turn, or stop \
                         all nodes and replace the program on each",
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::convert::Infallible;
    use std::future::{Ready, ready};
    use std::task::{Context, Poll};

    use quartet_broker::{ClusterCommand, Effects, Upgrade};
    use quartet_raft_log::{MemberRecord, Membership, StoredMembership};
    use tonic::body::Body;
    use tonic::codegen::{BoxFuture, Service, http};
    use tonic::server::{Grpc, UnaryService};
    use tonic::transport::Server;
    use tonic::transport::server::TcpIncoming;
    use tonic::{Request, Response, Status};
    use tonic_prost::ProstCodec;

    use super::*;
    use crate::peers::proto::{HelloRequest, HelloResponse};
    use crate::state::Applier;

    const CLUSTER: u128 = 7;

    /// A node of any release, as far as Hello shows it.
    #[derive(Clone)]
    struct Greeter(HelloResponse);

    impl UnaryService<HelloRequest> for Greeter {
        type Response = HelloResponse;
        type Future = Ready<Result<Response<HelloResponse>, Status>>;

        fn call(&mut self, _: Request<HelloRequest>) -> Self::Future {
            ready(Ok(Response::new(self.0.clone())))
        }
    }

    impl Service<http::Request<Body>> for Greeter {
        type Response = http::Response<Body>;
        type Error = Infallible;
        type Future = BoxFuture<Self::Response, Infallible>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, request: http::Request<Body>) -> Self::Future {
            let greeter = self.clone();
            Box::pin(async move { Ok(Grpc::new(ProstCodec::default()).unary(greeter, request).await) })
        }
    }

    /// Checks a node whose state has the cluster version `in_force`, and whose peer knows the version `knows`.
    async fn check_beside(in_force: u16, knows: u16, cluster_id: u128) -> Result<(), Error> {
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).expect("a port");
        let peer_address = incoming.local_addr().expect("its address").to_string();
        let greeter = Greeter(HelloResponse {
            name: "b".to_owned(),
            cluster_id: cluster_id.to_be_bytes().to_vec().into(),
            release: format!("0.{knows}.0"),
            cluster_version: knows.into(),
            ..HelloResponse::default()
        });
        tokio::spawn(Server::builder().serve_with_incoming(greeter, incoming));

        let peer = MemberRecord { name: "b".to_owned(), peer_address, ..MemberRecord::default() };
        let members = BTreeMap::from([(1, MemberRecord::default()), (2, peer)]);
        let membership = Membership::new(vec![BTreeSet::from([1, 2])], members).expect("a membership");
        let mut applier = Applier::new(0);
        applier.membership = StoredMembership::new(None, membership);
        applier
            .broker
            .apply(ClusterCommand::Upgrade(Upgrade { cluster_version: in_force }), &mut Effects::all());
        let view = View::new();
        view.replace(&applier);
        let identity = Identity { cluster_id: CLUSTER, node_id: 1, name: "a".to_owned() };
        check(&Config::new("a", "unused", Vec::new()), &view, &identity).await
    }

    #[tokio::test]
    async fn node_stops_only_where_it_would_cut_off_older_members() {
        let old = FLOOR_CLUSTER_VERSION - 1;
        let said = check_beside(old, old, CLUSTER).await.expect_err("an old member").to_string();
        assert!(said.contains(&format!("b runs 0.{old}.0, which cannot run beside")), "{said}");
        check_beside(old, FLOOR_CLUSTER_VERSION, CLUSTER).await.expect("a member of the last release");
        check_beside(old, old, CLUSTER + 1).await.expect("a stranger has the address");
        check_beside(FLOOR_CLUSTER_VERSION, old, CLUSTER)
            .await
            .expect("the cluster has left that member behind");
    }
}
