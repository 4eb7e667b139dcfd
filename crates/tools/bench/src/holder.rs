//! A client of the scenario `connections`: it holds its connection, and with `--reconnect` opens it again.

use std::rc::Rc;
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};

use crate::clients::PlannedClient;
use crate::fault::ClientFault;
use crate::load_connection::{LoadConnection, SessionUse};
use crate::load_state::LoadState;
use crate::options::Options;

/// The pause after a failed attempt to reconnect.
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Holder {
    pub(crate) client: PlannedClient,
    pub(crate) options: Rc<Options>,
    pub(crate) state: Rc<LoadState>,
    /// Limits how many clients try to reconnect at the same time.
    pub(crate) window: Rc<Semaphore>,
}

impl Holder {
    /// Holds the connection until `stop` resolves. A client that is disconnected at that moment is counted as a failure.
    pub(crate) async fn run(self, mut connection: LoadConnection, mut stop: oneshot::Receiver<()>) {
        loop {
            let fault = tokio::select! {
                Err(fault) = hold(&mut connection) => fault,
                _ = &mut stop => return connection.close().await,
            };
            drop(connection);
            connection = tokio::select! {
                again = Box::pin(self.come_back()), if self.options.reconnect => again,
                _ = &mut stop, if self.options.reconnect => return self.state.fault(&fault),
                else => return self.state.fault(&fault),
            };
        }
    }

    async fn come_back(&self) -> LoadConnection {
        let lost = self.state.now();
        let _permit = self.window.acquire().await;
        loop {
            if let Ok(connection) =
                LoadConnection::open(&self.options, &self.client, SessionUse::AsOptions).await
            {
                self.state.away.borrow_mut().record(self.state.now() - lost);
                return connection;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Keeps the connection alive, and discards incoming packets. Returns only when the connection fails.
async fn hold(connection: &mut LoadConnection) -> Result<(), ClientFault> {
    loop {
        connection.ready().await?;
        connection.handle_arrived(|_, _| {})?;
        connection.flush().await?;
    }
}
