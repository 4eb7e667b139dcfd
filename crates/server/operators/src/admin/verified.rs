//! Tells the other nodes which passwords have been verified, so that clients that reconnect after a failover need no expensive hash. A node
//! that has just started is sent the whole set.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use quartet_admin::users::{Done, TellVerified};
use quartet_admin::{Address, Error, Perform};
use quartet_replica::tick;
use tonic::Status;

use super::actor::Actor;
use super::service::Service;
use quartet_authentication::verified_passwords::{Verified, VerifiedPasswords};

/// How often this node checks whether another node has restarted.
const LOOK: Duration = Duration::from_secs(1);

/// How long newly verified passwords are collected before they are sent together.
const GATHER: Duration = Duration::from_millis(100);

/// The maximum number of verified passwords sent in one call, which makes about 700 KB.
const PART: usize = 8192;

impl Perform<TellVerified> for Service {
    async fn perform(&self, request: TellVerified) -> Result<Done, Status> {
        if Actor::now().is_some() {
            return Err(Status::permission_denied("only nodes tell this"));
        }
        let bytes =
            STANDARD.decode(request.body).map_err(|_| Status::invalid_argument("the body is no base64"))?;
        self.handle.context.authentication.verified().learn(bytes.as_chunks().0);
        Ok(Done {})
    }
}

/// Keeps sending verified passwords to the other nodes, until the future is dropped.
pub async fn tell(service: Arc<Service>) {
    let verified = service.handle.context.authentication.verified();
    // The nodes that are up to date, each with its boot (the run of its process). They only need newly verified passwords.
    let mut in_step = HashMap::new();
    loop {
        tokio::select! {
            () = tick(LOOK) => {}
            () = verified.has_untold.notified() => tokio::time::sleep(GATHER).await,
        }
        if verified.page(None, 1).is_empty() {
            continue;
        }
        let (untold, status) = (verified.take_untold(), service.replica().status());
        let alive = status
            .members
            .iter()
            .filter(|member| member.name != status.name && matches!(member.boot, Some((_, true))));
        let told = alive.map(|member| {
            let news = (in_step.get(&member.node) == Some(&member.boot)).then_some(&untold);
            let service = &service;
            async move {
                if news.is_none_or(|news| !news.is_empty()) {
                    send(
                        &service.address().ok()?.of_member(&member.name, &member.peer_address),
                        verified,
                        news,
                    )
                    .await
                    .ok()?;
                }
                Some((member.node, member.boot))
            }
        });
        in_step = join_all(told.collect::<Vec<_>>()).await.into_iter().flatten().collect();
    }
}

/// Sends the newly verified passwords `news` to a node, or all verified passwords if `news` is `None`.
async fn send(to: &Address, verified: &VerifiedPasswords, news: Option<&Vec<Verified>>) -> Result<(), Error> {
    let request = |part: &[Verified]| TellVerified { body: STANDARD.encode(part.as_flattened()) };
    for part in news.into_iter().flat_map(|news| news.chunks(PART)).map(request).collect::<Vec<_>>() {
        to.ask(part).await?;
    }
    let mut part = if news.is_none() { verified.page(None, PART) } else { Vec::new() };
    while !part.is_empty() {
        to.ask(request(&part)).await?;
        part = verified.page(part.last(), PART);
    }
    Ok(())
}
