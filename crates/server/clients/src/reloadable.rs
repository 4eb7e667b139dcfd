//! The client-related settings that a configuration reload replaces, held as one value.
//!
//! A connection keeps the settings that applied when it was accepted, because its CONNACK has announced some of them.

use std::sync::Arc;
use std::time::Duration;

use quartet_connection::{AdmissionPolicy, Config};
use quartet_packet::Utf8String;

use quartet_configuration::for_node::NodeConfig;
use quartet_edge::listener::Listener;

pub struct ReloadableConfig {
    /// A connection configuration for each kind of listener, indexed by: admission (client certificates, anonymous allowed, or neither),
    /// whether `$SYS` is visible, and whether the user name replaces the client id.
    connection: [[[Arc<Config>; 2]; 2]; 3],
    /// The connection configuration for operators who connect through the HTTP API.
    pub(crate) operator_connection: Arc<Config>,
    /// The server reference that MQTT 5.0 clients receive when this node stops.
    pub(crate) server_reference: Option<Utf8String>,
    /// How long a client may make no progress in receiving pending output before it is disconnected.
    pub(crate) write_timeout: Duration,
    /// How long clients are served as before after a stop was requested.
    pub drain_wait: Duration,
    /// How long a stop may take before the process ends anyway.
    pub shutdown_timeout: Duration,
}

impl ReloadableConfig {
    /// How long a client may finish its handshakes when the node stops. A fifth of the stop leaves time for its other steps.
    pub fn wind_down_timeout(&self) -> Duration {
        self.shutdown_timeout / 5
    }

    pub(crate) fn new(config: &NodeConfig) -> Self {
        let connection = |admission| {
            [false, true].map(|system_topics| {
                [false, true].map(|user_as_client_id| {
                    Arc::new(Config {
                        admission,
                        system_topics,
                        user_as_client_id,
                        ..(*config.connection).clone()
                    })
                })
            })
        };
        let anonymous = AdmissionPolicy::Credentials { anonymous: true };
        let others = AdmissionPolicy::Credentials { anonymous: false };
        Self {
            connection: [AdmissionPolicy::Identified, anonymous, others].map(connection),
            operator_connection: Arc::new(Config {
                admission: AdmissionPolicy::Identified,
                system_topics: true,
                authentication_methods: Vec::new(),
                // Do not cap the Keep Alive of console connections, because browsers delay the timers of hidden tabs.
                maximum_keep_alive: 0,
                ..(*config.connection).clone()
            }),
            // The conversion cannot fail: loading the configuration checked that the text is short and has no control characters.
            server_reference: config
                .server_reference
                .as_deref()
                .and_then(|text| Utf8String::try_from(text).ok()),
            write_timeout: config.limits.write_timeout,
            drain_wait: config.drain_wait,
            shutdown_timeout: config.limits.shutdown_timeout,
        }
    }

    /// Returns an arbitrary connection configuration, for reading the limits that are the same on all listeners.
    pub fn any_connection(&self) -> &Config {
        &self.connection[0][0][0]
    }

    /// The configuration of a connection through this listener.
    pub(crate) fn connection(&self, listener: &Listener) -> &Arc<Config> {
        let [certified, anonymous, others] = &self.connection;
        let admitted = match (&listener.tls, listener.anonymous) {
            (Some(tls), _) if tls.asks_clients() => certified,
            // Here too the node decides about each client, also about one without credentials.
            _ if listener.closes_with_first_user => certified,
            (_, true) => anonymous,
            (_, false) => others,
        };
        &admitted[usize::from(listener.system_topics)][usize::from(listener.user_as_client_id)]
    }
}
