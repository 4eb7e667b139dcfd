//! Runs a connection's authentication one step at a time, without blocking the rest of the connection task.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use quartet_broker::{Broker, CloseReason, Revocation};
use quartet_connection::{
    AuthenticationResult, AuthenticationStep, ClientCredentials, ConnectRefusal, Input,
};
use quartet_packet::{ReasonCode, Utf8String};

use super::Task;
use crate::context::ClientContext;
use quartet_authentication::{Exchange, LoginRequest};

#[derive(Default)]
pub(super) enum Authenticating {
    /// No authentication is in progress.
    #[default]
    No,
    /// The client has to answer a challenge.
    AtClient(Box<dyn Exchange>),
    /// The node is checking the credentials, or computing the next step of an AUTH exchange.
    AtMechanism(BoxFuture<'static, (Option<Box<dyn Exchange>>, AuthAnswer)>),
}

pub(super) enum AuthAnswer {
    /// The result of the credential check, or of a step of the AUTH exchange.
    Of(AuthenticationResult),
    /// The credentials were not checked, because the node stayed unable to accept clients for too long.
    Refused(ConnectRefusal),
    /// The credentials were not checked, because the client is banned.
    Banned,
}

/// Waits for the result of the running authentication step. Never returns if none is running.
pub(super) async fn wait(authenticating: &mut Authenticating) -> AuthAnswer {
    let Authenticating::AtMechanism(thinking) = authenticating else { return std::future::pending().await };
    let (exchange, answer) = thinking.await;
    *authenticating = match &answer {
        AuthAnswer::Of(AuthenticationResult::Continue { .. }) => {
            exchange.map_or(Authenticating::No, Authenticating::AtClient)
        }
        AuthAnswer::Of(AuthenticationResult::Success { .. } | AuthenticationResult::Failure(_))
        | AuthAnswer::Refused(_)
        | AuthAnswer::Banned => Authenticating::No,
    };
    answer
}

impl Task {
    /// Starts checking the credentials of a CONNECT. Returns an input for the connection if the check is deferred or refused.
    pub(super) fn identify(&mut self, credentials: ClientCredentials) -> Option<Input<'static>> {
        if let Some(login) = &self.arrival.http_login {
            let answer = AuthAnswer::Of(login.identify(&credentials));
            self.authenticating = Authenticating::AtMechanism(Box::pin(async { (None, answer) }));
            return None;
        }
        let client_id = credentials.client_id.clone();
        let secrets =
            (credentials.user_name.as_ref().map(Utf8String::as_str), credentials.password.as_deref());
        self.arrival.login_line =
            Some(self.context.connect_lines.join((client_id.as_str(), secrets), self.id.serial));
        let user = credentials.user_name.clone().filter(|_| self.arrival.peer.certificate.is_none());
        let mut login =
            LoginRequest { peer: self.arrival.peer.clone(), credentials, anonymous: self.arrival.anonymous };
        let on_trial = self.arrival.closes_with_first_user.then(|| Arc::clone(&self.mailbox));
        self.check(client_id, user, move |context| async move {
            if let Some(mailbox) = on_trial {
                login.anonymous = !context.authentication.knows_users();
                if login.anonymous && login.peer.certificate.is_none() {
                    mailbox.proofs.note_lack_of_users();
                }
            }
            (None, context.authentication.identify(login).await)
        })
    }

    /// Passes the client's next message of an enhanced authentication exchange to the mechanism, such as SCRAM.
    pub(super) fn authenticate(&mut self, step: AuthenticationStep) -> Option<Input<'static>> {
        let begun = match std::mem::take(&mut self.authenticating) {
            Authenticating::AtClient(exchange) if !step.begins => Some(exchange),
            Authenticating::No | Authenticating::AtClient(_) | Authenticating::AtMechanism(_) => None,
        };
        let (is_first, peer) = (begun.is_none() && !self.connection.had_connack(), self.arrival.peer.clone());
        let work = move |context: Arc<ClientContext>| async move {
            let Some(mut exchange) = begun.or_else(|| context.authentication.begin(&step.method, &peer))
            else {
                return (None, AuthenticationResult::Failure(ReasonCode::BadAuthenticationMethod));
            };
            let answer = exchange.step(step.data).await;
            (Some(exchange), answer)
        };
        if is_first {
            return self.check(self.connection.client_id().cloned().unwrap_or_default(), None, work);
        }
        let work = work(Arc::clone(&self.context));
        self.authenticating = Authenticating::AtMechanism(Box::pin(
            work.map(|(exchange, answer)| (exchange, AuthAnswer::Of(answer))),
        ));
        None
    }

    /// Starts a client's first credential check, but only once this node can accept the client: hashing is expensive, and until then the
    /// node's users may be outdated. A banned client is rejected without a check. Returns an input for the connection if the CONNECT is
    /// deferred or refused.
    fn check<F>(
        &mut self,
        client_id: Utf8String,
        user: Option<Utf8String>,
        work: impl FnOnce(Arc<ClientContext>) -> F + Send + 'static,
    ) -> Option<Input<'static>>
    where
        F: Future<Output = (Option<Box<dyn Exchange>>, AuthenticationResult)> + Send,
    {
        let mut held = None;
        if let Some(refusal) = self.context.refusal_before_login(&client_id) {
            held = self.context.reserve_waiting_slot();
            if held.is_none() {
                return Some(Input::ConnectRefused(refusal));
            }
        }
        let verdict = held.is_some().then_some(Input::ConnectDeferred);
        let (context, address) = (Arc::clone(&self.context), self.arrival.peer.address.ip());
        self.checked_since = std::time::Instant::now();
        self.authenticating = Authenticating::AtMechanism(Box::pin(async move {
            if let Some(_held) = held
                && let Err(refusal) = context.wait_until_accepting(&client_id).await
            {
                return (None, AuthAnswer::Refused(refusal));
            }
            let user = user.as_ref().map_or("", Utf8String::as_str);
            let is_banned = |broker: &Broker| {
                // With tenants, ignore client id bans here: the tenant that the id belongs to is known only after authentication.
                let client_id = if broker.registry().tenants().is_empty() { client_id.as_str() } else { "" };
                broker.registry().bans().of(client_id, user, Some(address), broker.date()).is_some()
            };
            if context.replica.read(is_banned) {
                return (None, AuthAnswer::Banned);
            }
            let (exchange, answer) = work(context).await;
            (exchange, AuthAnswer::Of(answer))
        }));
        verdict
    }

    /// Passes the result of an authentication step to the connection's state machine.
    pub(super) fn authenticated(&mut self, answer: AuthAnswer) {
        if let AuthAnswer::Of(AuthenticationResult::Success { identity, .. }) = &answer
            && identity.secret.is_none()
            && self.arrival.peer.certificate.is_none()
            && !identity.principal.0.is_empty()
        {
            self.mailbox.proofs.note_user(&identity.principal.0, self.checked_since);
        }
        self.input(match answer {
            AuthAnswer::Of(answer) => Input::AuthenticationResult(answer),
            AuthAnswer::Refused(refusal) => Input::ConnectRefused(refusal),
            AuthAnswer::Banned => Input::Closed(CloseReason::Revoked(Revocation::Banned)),
        });
    }
}
