//! Authenticates the client of a connection: one step at a time, while the task goes on with everything else.

use std::sync::Arc;

use futures::future::BoxFuture;
use quartet_connection::{
    AuthenticationResult, AuthenticationStep, ClientCredentials, ConnectRefusal, Input,
};
use quartet_packet::ReasonCode;

use super::Task;
use crate::authentication::{Exchange, LoginRequest};

#[derive(Default)]
pub(super) enum Authenticating {
    /// None is in progress.
    #[default]
    No,
    /// The client has to answer a challenge.
    AtClient(Box<dyn Exchange>),
    /// The mechanism or a check is at work.
    AtMechanism(BoxFuture<'static, (Option<Box<dyn Exchange>>, AuthAnswer)>),
}

pub(super) enum AuthAnswer {
    /// The answer of the mechanism or check.
    Of(AuthenticationResult),
    /// It was not called: the node could not accept clients for too long.
    Refused(ConnectRefusal),
}

/// Waits for the answer; for ever if none is expected.
pub(super) async fn wait(authenticating: &mut Authenticating) -> AuthAnswer {
    let Authenticating::AtMechanism(thinking) = authenticating else { return std::future::pending().await };
    let (exchange, answer) = thinking.await;
    *authenticating = match &answer {
        AuthAnswer::Of(AuthenticationResult::Continue { .. }) => {
            exchange.map_or(Authenticating::No, Authenticating::AtClient)
        }
        AuthAnswer::Of(AuthenticationResult::Success { .. } | AuthenticationResult::Failure(_))
        | AuthAnswer::Refused(_) => Authenticating::No,
    };
    answer
}

impl Task {
    /// Finds out who the client is. Waits while the node could not accept its CONNECT anyway, since password hashes are expensive.
    /// Returns the input that says so.
    pub(super) fn identify(&mut self, credentials: ClientCredentials) -> Option<Input<'static>> {
        if let Some(login) = &self.operator {
            let answer = AuthAnswer::Of(login.identify(&credentials));
            self.authenticating = Authenticating::AtMechanism(Box::pin(async { (None, answer) }));
            return None;
        }
        let mut held = None;
        // Clean Start is judged later, with the whole CONNECT.
        if let Some(refusal) = self.context.refusal(&credentials.client_id, false) {
            held = self.context.hold();
            if held.is_none() {
                return Some(Input::ConnectRefused(refusal));
            }
        }
        let verdict = held.is_some().then_some(Input::ConnectDeferred);
        let login = LoginRequest { peer: self.peer.clone(), credentials, anonymous: self.anonymous };
        let context = Arc::clone(&self.context);
        self.authenticating = Authenticating::AtMechanism(Box::pin(async move {
            if let Some(_held) = held
                && let Err(refusal) = context.wait_until_accepting(&login.credentials.client_id).await
            {
                return (None, AuthAnswer::Refused(refusal));
            }
            (None, AuthAnswer::Of(context.authentication.identify(login).await))
        }));
        verdict
    }

    /// Passes one step of the client to its mechanism.
    pub(super) fn authenticate(&mut self, step: AuthenticationStep) {
        let exchange = match std::mem::take(&mut self.authenticating) {
            Authenticating::AtClient(exchange) if !step.begins => Some(exchange),
            Authenticating::No | Authenticating::AtClient(_) | Authenticating::AtMechanism(_) => {
                self.context.authentication.begin(&step.method, &self.peer)
            }
        };
        self.authenticating = Authenticating::AtMechanism(Box::pin(async move {
            match exchange {
                Some(mut exchange) => {
                    let answer = exchange.step(step.data).await;
                    (Some(exchange), AuthAnswer::Of(answer))
                }
                // Does not happen: the connection refuses methods that are not offered.
                None => {
                    (None, AuthAnswer::Of(AuthenticationResult::Failure(ReasonCode::BadAuthenticationMethod)))
                }
            }
        }));
    }
}
