//! Sends admin requests to the other nodes. As with the CLI, each node is asked to answer only for itself, so requests cannot loop.

use futures::future::join_all;
use quartet_admin::{Address, Error, Forward, Operation};
use tonic::Status;

use super::service::{Service, refused};

impl Forward for Service {
    async fn at_leader<O: Operation>(&self, request: O) -> Result<O::Answer, Status> {
        let status = self.replica().status();
        let leader = status.members.into_iter().find(|member| Some(member.node) == status.leader);
        let leader = leader.ok_or_else(|| refused("no node is the leader; try again in a moment"))?;
        let address =
            self.address()?.of_member(&leader.name, &leader.peer_address).in_cluster(&self.cluster_id());
        address.ask(request).await.map_err(|error| failed(&leader.name, error))
    }
}

impl Service {
    /// The names and addresses of all members.
    pub(super) fn nodes(&self) -> Result<Vec<(String, Address)>, Status> {
        let (own, members) = (self.address()?, self.replica().status().members);
        Ok(members
            .iter()
            .map(|member| (member.name.clone(), own.of_member(&member.name, &member.peer_address)))
            .collect())
    }

    /// Asks all members at once. Returns the name of each, with its answer if it gave one.
    pub(super) async fn ask_all<O: Operation + Clone>(
        &self,
        request: O,
    ) -> Result<Vec<(String, Option<O::Answer>)>, Status> {
        let (names, addresses): (Vec<_>, Vec<_>) = self.nodes()?.into_iter().unzip();
        let asked: Vec<_> = addresses.iter().map(|address| address.ask(request.clone())).collect();
        Ok(names.into_iter().zip(join_all(asked).await.into_iter().map(Result::ok)).collect())
    }

    /// The address of this node, with its certificate.
    pub(super) fn address(&self) -> Result<Address, Status> {
        self.reload.address().map(Address::for_node).map_err(|fault| Status::internal(fault.to_string()))
    }
}

/// Converts the error of a request that was sent on to the node `name` into the status for the operator.
pub(super) fn failed(name: &str, error: Error) -> Status {
    match error {
        Error::Declined(why) | Error::Unfinished(why) | Error::Absent(why) => refused(why),
        error => Status::unavailable(format!("{name} {error}; try again")),
    }
}
