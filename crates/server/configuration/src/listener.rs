//! `[[listener]]`: a socket where clients connect.

use std::net::SocketAddr;

use quartet_broker::NetworkError;
use quartet_broker::{Namespace, TENANT_NAMES};
use quartet_websocket::Origins;

use super::choice::Choice;
use super::field::{Field, FieldError, text};
use super::key::Applies::NextConnection;
use super::layers::Value;
use super::reader::ConfigReader;
use super::section::Section;
use quartet_edge::listener::{Listener, ListenerTls, Network, Protocol, WebSocketRules};
use quartet_edge::tls::{self, ClientCertificate, ClientNameKind, PemFile};

/// Settings of one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The address to listen on. It is not a host name, because a name may resolve to changing or multiple addresses.
    pub address: SocketAddr,
    /// Settings of WebSockets; `None` for plain MQTT.
    pub websocket: Option<WebSocket>,
    pub(crate) anonymous: Anonymous,
    pub(crate) sys: Permission,
    pub(crate) use_username_as_client_id: bool,
    pub(crate) tenant: Option<String>,
    pub(crate) require_tenant: Option<bool>,
    /// The listener's certificate, and its rules for client certificates. `None` without TLS.
    pub tls: Option<ListenerTls>,
    /// The networks of the load balancers whose PROXY headers are trusted. `None` if clients connect directly.
    pub(crate) proxies: Option<Vec<Network>>,
}

/// Settings of WebSockets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebSocket {
    pub(crate) path: Option<String>,
    pub(crate) origins: Origins,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Permission {
    Allow,
    Deny,
}

/// Whether a listener admits clients without credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anonymous {
    Allow,
    Deny,
    UntilFirstUser,
}

impl Choice for Anonymous {
    const EXPECTED: &'static str = "write \"allow\", \"deny\" or \"until-first-user\"";
    const NAMES: &'static [(&'static str, Self)] =
        &[("allow", Self::Allow), ("deny", Self::Deny), ("until-first-user", Self::UntilFirstUser)];
}

impl Choice for Permission {
    const EXPECTED: &'static str = "write \"allow\" or \"deny\"";
    const NAMES: &'static [(&'static str, Self)] = &[("allow", Self::Allow), ("deny", Self::Deny)];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Framing {
    Mqtt,
    WebSocket,
}

impl Choice for Framing {
    const EXPECTED: &'static str = "write \"mqtt\" or \"websocket\"";
    const NAMES: &'static [(&'static str, Self)] = &[("mqtt", Self::Mqtt), ("websocket", Self::WebSocket)];
}

impl Choice for ClientCertificate {
    const EXPECTED: &'static str = "write \"none\", \"optional\" or \"required\"";
    const NAMES: &'static [(&'static str, Self)] =
        &[("none", Self::None), ("optional", Self::Optional), ("required", Self::Required)];
}

/// Which field of a client's certificate gives its user name. With `None`, the credentials in CONNECT name the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct UserName(Option<ClientNameKind>);

impl Choice for UserName {
    const EXPECTED: &'static str = "write \"cn\", \"dns\", \"uri\", \"email\" or \"credentials\"";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("cn", Self(Some(ClientNameKind::Common))),
        ("dns", Self(Some(ClientNameKind::Dns))),
        ("uri", Self(Some(ClientNameKind::Uri))),
        ("email", Self(Some(ClientNameKind::Email))),
        ("credentials", Self(None)),
    ];
}

/// Whether each connection begins with a PROXY header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProxyProtocol {
    Off,
    Required,
}

impl Choice for ProxyProtocol {
    const EXPECTED: &'static str = "write \"off\" or \"required\"";
    const NAMES: &'static [(&'static str, Self)] = &[("off", Self::Off), ("required", Self::Required)];
}

impl Field for Network {
    const EXPECTED: &'static str = "write an IP network or address, as \"10.0.0.0/8\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        text(value)?.trim().parse().map_err(|why| match why {
            NetworkError::Malformed => FieldError::WrongKind,
            NetworkError::PrefixTooLong(_) | NetworkError::HostBits(..) => {
                FieldError::Invalid(why.to_string())
            }
        })
    }

    fn toml(&self) -> String {
        format!("\"{self}\"")
    }
}

impl Config {
    /// Converts this section to the form that the running node uses.
    pub(super) fn listener(&self) -> Listener {
        let protocol = match self.websocket.clone() {
            None => Protocol::Mqtt,
            Some(WebSocket { path, origins }) => Protocol::WebSocket(WebSocketRules { path, origins }),
        };
        Listener {
            address: self.address,
            protocol,
            anonymous: self.anonymous != Anonymous::Deny,
            closes_with_first_user: self.anonymous == Anonymous::UntilFirstUser,
            system_topics: self.sys == Permission::Allow,
            user_as_client_id: self.use_username_as_client_id,
            tenant: self.tenant.as_deref().map(Into::into),
            requires_tenant: self.require_tenant == Some(true),
            overlooks_tenants: self.tenant.is_none()
                && self.require_tenant.is_none()
                && (self.tls.is_some() || self.proxies.is_some() || !self.address.ip().is_loopback()),
            tls: self.tls.clone(),
            proxies: self.proxies.clone(),
        }
    }
}

/// The maximum number of listeners of one node. Each costs a socket and a task, and more than a few are likely a mistake.
const MAXIMUM_LISTENERS: usize = 16;

/// The maximum number of networks in `trusted_proxies`. It is limited because each accepted socket is compared with all of them.
const MAXIMUM_PROXIES: usize = 64;

/// Reads all listeners; at least one is required, and a witness has none.
pub(super) fn read(reader: &mut ConfigReader, is_witness: bool) -> Vec<Config> {
    let count = reader.count("listener");
    if count > 0 && is_witness {
        reader.problem("node.role", "node.role = \"witness\" serves no clients; remove each [[listener]]");
    }
    if count == 0 && !is_witness {
        let text = "there is no listener, so no client could connect; write [[listener]] and \
                    address = \"127.0.0.1:1883\"";
        reader.problem("listener", text);
    }
    if count > MAXIMUM_LISTENERS {
        let text = format!("{count} listeners are more than the {MAXIMUM_LISTENERS} a node has; remove some");
        reader.problem("listener.0", text);
    }
    let paths = (0..count.min(MAXIMUM_LISTENERS)).map(|index| format!("listener.{index}"));
    paths.filter_map(|path| read_one(reader, &path)).collect()
}

#[rustfmt::skip]
fn read_one(reader: &mut ConfigReader, path: &str) -> Option<Config> {
    let mut section = reader.section(path);
    let address: Option<SocketAddr> = section.key("address", NextConnection,
        "The address to listen on. An IPv6 address accepts no IPv4 clients: `[::]` and `0.0.0.0` may be two listeners with the same port.")
        .required("address = \"127.0.0.1:1883\"");
    let framing = section.key("protocol", NextConnection, "Plain MQTT, or MQTT in WebSockets.").or(Framing::Mqtt);
    let framed = (framing == Framing::WebSocket, "is for a WebSocket; write protocol = \"websocket\"");
    let websocket_path = section.key("path", NextConnection,
        "The path of WebSocket requests, without a query. If it is not set, every path is accepted.").only_if(framed)
        .optional_if(|path: &String| {
            let visible = path.bytes().all(|byte| byte.is_ascii_graphic());
            match path.starts_with('/') && visible && !path.contains(['?', '#']) {
                true => Ok(()),
                false => Err("write what stands in a URL behind host and port, without a query, as \"/mqtt\"".to_owned()),
            }
        });
    let origins = |list: &Vec<String>| Origins::from_list(list.iter().map(String::as_str));
    let allowed_origins = section.key("allowed_origins", NextConnection,
        "The web pages whose scripts may connect by WebSocket. Empty: the pages of the node's own host. `*`: all pages.").only_if(framed)
        .or_if(Vec::new(), |list| origins(list).map(drop).map_err(|error| error.to_string()));
    let origins = origins(&allowed_origins).unwrap_or(Origins::OwnHost);
    let websocket = framed.0.then_some(WebSocket { path: websocket_path, origins });
    let anonymous = section.key("anonymous", NextConnection,
        "Whether clients may connect without user name and password. Wrong credentials are refused either way. With \
         `until-first-user` they may until the cluster gets its first user, and not again when that user is removed.").or(Anonymous::Deny);
    let use_username_as_client_id = section.key("use_username_as_client_id", NextConnection,
        "Whether the user's name replaces the client id, so that no client can use another user's id. Each user then has one session, and \
         clients without a user name are refused.").or(false);
    let tenant = section.key("tenant", NextConnection,
        "The tenant of all clients of this listener. Users of another tenant are refused. If the tenant does not exist, all clients are \
         refused.")
        .optional_if(|name: &String| Namespace(name).is_valid().then_some(()).ok_or_else(|| format!("write {TENANT_NAMES}")));
    let require_tenant = section.key("require_tenant", NextConnection,
        "Whether a client without a tenant is refused, such as a client whose certificate belongs to no user. If this key is not set, such \
         clients are admitted, and a cluster with tenants shows a notice in its status.").optional();
    let behind_proxy = section.peek("proxy_protocol") == Some(ProxyProtocol::Required);
    // By default only local clients may read `$SYS`. A loopback listener behind a load balancer has remote clients too.
    let sys = match address.is_some_and(|address| address.ip().is_loopback()) && !behind_proxy {
        true => Permission::Allow,
        false => Permission::Deny,
    };
    let sys = section.key("sys", NextConnection,
        "Whether clients may read `$SYS` and `$events`. On a loopback address the default is `allow`.").or(sys);
    let tls = read_tls(&mut section, path);
    let proxied = section.key("proxy_protocol", NextConnection,
        "Whether each connection begins with a PROXY header (version 1 or 2), which has the client's address.").or(ProxyProtocol::Off);
    let proxied = (proxied == ProxyProtocol::Required, "is for the PROXY protocol; write proxy_protocol = \"required\"");
    let proxies = section.key("trusted_proxies", NextConnection,
        "With `proxy_protocol`: the balancers that may connect. All other machines are refused.").only_if(proxied)
        .required_if("trusted_proxies = [\"10.0.0.0/8\"]", |networks: &Vec<Network>| match networks.len() {
            0..=MAXIMUM_PROXIES => Ok(()),
            count => Err(format!("{count} networks are more than {MAXIMUM_PROXIES}; write larger ones")),
        });
    let proxies = proxied.0.then(|| proxies.unwrap_or_default());
    if anonymous != Anonymous::Deny && tls.as_ref().is_some_and(|tls| tls.identity.is_none()) {
        let text = format!(
            "{path}.anonymous = {:?} accepts a certificate alone, and {path}.identity = \"credentials\" needs a user name and a \
             password besides; remove one of them", anonymous.name()
        );
        reader.problem(&format!("{path}.anonymous"), text);
    }
    Some(Config { address: address?, websocket, anonymous, sys, use_username_as_client_id, tenant, require_tenant, tls, proxies })
}

/// Reads a listener's TLS settings. Returns `None` if TLS is off, or if the certificate or its key is not configured.
#[rustfmt::skip]
fn read_tls(section: &mut Section<'_>, path: &str) -> Option<ListenerTls> {
    let is_on = section.key("tls", NextConnection, "Whether the listener speaks TLS 1.3 and 1.2, also under WebSockets (`wss`).").or(false);
    let tls = (is_on, "is for TLS; write tls = true");
    let asked = section.peek("client_certificate").unwrap_or(ClientCertificate::None);
    let clients = (asked != ClientCertificate::None, "is for clients with certificates; write client_certificate = \"required\"");
    let file = |key: &str, path_of_file| PemFile { setting: format!("{path}.{key}"), path: path_of_file };
    let certificate = section.key("certificate", NextConnection,
        "With `tls`: PEM file of the listener's certificate, and its intermediate certificates. A changed file applies to new connections \
         without a restart. Changed files of `key` and `client_authority` need no restart either.")
        .only_if(tls).required_file("certificate = \"server.crt\"");
    let chain = section.key("certificate_chain", NextConnection,
        "With `tls`: PEM file with the intermediate certificates, if `certificate` lacks them. Unrelated certificates are ignored. A \
         changed file applies to new connections without a restart.").only_if(tls).file();
    let key = section.key("key", NextConnection, "With `tls`: PEM file of the certificate's private key, not encrypted.")
        .only_if(tls).required_file("key = \"server.key\"");
    let authority = section.key("client_authority", NextConnection,
        "With client certificates: PEM file of the CAs that sign them.")
        .only_if(tls).only_if(clients).required_file("client_authority = \"clients-ca.crt\"");
    let client_certificate = section.key("client_certificate", NextConnection,
        "Whether clients present a certificate. A presented certificate is always verified.").only_if(tls).or(ClientCertificate::None);
    let revocation_list = section.key("client_revocation_list", NextConnection,
        "With client certificates: file of revocation lists (PEM or DER), one from each CA in the chain of a client's certificate. A \
         changed file applies to new connections without a restart.").only_if(tls).only_if(clients).file();
    let UserName(identity) = section.key("identity", NextConnection,
        "The field of a client certificate that gives the user name: the common name (`cn`), or a subject alternative name (`dns`, `uri` \
         or `email`), of which there must be exactly one of that type. With `credentials`, the user name comes from a password or token \
         login, which the client needs in addition to its certificate.").only_if(tls).only_if(clients)
        .or_if(UserName(Some(ClientNameKind::Common)), |name| match (name, client_certificate) {
            (UserName(None), ClientCertificate::Optional) => Err("a certificate that may be left out proves nothing beside a password; \
                write client_certificate = \"required\"".to_owned()),
            _ => Ok(()),
        });
    let config = tls::Config {
        certificate: file("certificate", certificate?),
        chain: chain.map(|path| file("certificate_chain", path)),
        key: file("key", key?),
        authority: authority.map(|path| file("client_authority", path)),
        revocation_list: revocation_list.map(|path| file("client_revocation_list", path)),
        client_certificate,
        // Clients may name any protocol or none (ALPN): the listener speaks only one.
        protocols: &[],
        purpose: tls::Purpose::Hosts,
    };
    Some(ListenerTls { config, identity })
}
