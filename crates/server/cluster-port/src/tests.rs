//! Tests of how the cluster port authenticates or refuses each kind of caller.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType};
use rustls::client::ClientConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tonic::codegen::{Service, http::Uri};

use super::acceptor::{Acceptor, UNIDENTIFIED};
use super::caller::Caller;
use super::connector::{ClientTls, Connector};
use super::socket::GrpcSocket;
use quartet_edge::tls::holder::HolderRole;
use quartet_edge::tls::{Certificates, ClusterFiles, TlsConfigs};
use quartet_metrics::Metrics;
use quartet_metrics::cluster_port::ClusterRefusal;

/// A CA; its certificate is `ca.pem` in its directory.
struct Authority {
    directory: tempfile::TempDir,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("signed");
        fs::write(directory.path().join("ca.pem"), certificate.pem()).expect("written");
        Self { directory, issuer: Issuer::new(params, key) }
    }

    /// Issues a cluster port certificate for `name` in this role, writes it to files, and returns their paths.
    fn issue_to(&self, role: HolderRole, name: &str) -> ClusterFiles {
        let mut params = CertificateParams::default();
        let uri = role.uri(name).map(|uri| SanType::URI(uri.try_into().expect("ASCII")));
        params.subject_alt_names = uri.into_iter().collect();
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("signed").pem();
        let file = |extension| self.path().join(format!("{name}.{extension}"));
        fs::write(file("crt"), certificate).expect("written");
        fs::write(file("key"), key.serialize_pem()).expect("written");
        ClusterFiles { certificate: file("crt"), key: file("key"), authority: self.path().join("ca.pem") }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }
}

/// A CA, and a port that trusts it.
struct Port {
    authority: Authority,
    address: SocketAddr,
    inside: mpsc::Receiver<io::Result<GrpcSocket>>,
    metrics: Arc<Metrics>,
}

impl Port {
    async fn open(tls: bool) -> Self {
        let authority = Authority::new();
        let metrics = Arc::new(Metrics::default());
        let identity = tls.then(|| {
            let files = authority.issue_to(HolderRole::Node, "node-1");
            Certificates::new(Arc::clone(&metrics)).load(files.of_node("node-1")).expect("good files")
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let (accepted, inside) = mpsc::channel(4);
        tokio::spawn(
            Acceptor::new(identity, None, Arc::clone(&metrics))
                .accept(quartet_host::net::TcpListener::Real(listener), accepted),
        );
        Self { authority, address, inside, metrics }
    }

    /// Connects with a certificate. Returns the caller that the port sees, or the client's error.
    async fn show(&mut self, client: Arc<ClientConfig>) -> Result<Caller, String> {
        let uri: Uri = format!("http://{}", self.address).parse().expect("an address");
        let serve = async {
            let mut socket = self.inside.recv().await.expect("open").expect("a socket");
            socket.write_all(b"settings").await.expect("written");
            socket.flush().await.expect("written");
            (socket.connection.caller.clone(), socket)
        };
        let mut connector = Connector::to_any(ClientTls::Once(client));
        tokio::select! {
            biased;
            Err(error) = connector.call(uri.clone()) => Err(error.to_string()),
            (caller, _socket) = serve => Ok(caller),
        }
    }

    async fn show_new(&mut self, role: HolderRole, name: &str) -> Result<Caller, String> {
        let files = self.authority.issue_to(role, name);
        self.show(client(&files)).await
    }
}

fn client(files: &ClusterFiles) -> Arc<ClientConfig> {
    TlsConfigs::read(&files.of_operator()).expect("good files").client
}

#[tokio::test]
async fn callers_are_identified_by_their_certificate() {
    let mut port = Port::open(true).await;
    let certified = |nodes: &[&str], operator| {
        let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
        Ok(Caller::Certified { nodes, operator })
    };
    assert_eq!(port.show_new(HolderRole::Node, "node-2").await, certified(&["node-2"], None));
    assert_eq!(port.show_new(HolderRole::Operator, "alice").await, certified(&[], Some("alice".into())));
    assert_eq!(port.show_new(HolderRole::Client, "sensor").await, certified(&[], None));
}

#[tokio::test]
async fn callers_without_a_valid_certificate_are_refused() {
    let mut port = Port::open(true).await;
    let refused = |port: &Port| port.metrics.cluster_port.times_refused(ClusterRefusal::Certificate);
    // The client trusts the port, but the port does not trust the client.
    let other = Authority::new();
    let mut foreign = other.issue_to(HolderRole::Operator, "mallory");
    foreign.authority = port.authority.path().join("ca.pem");
    let error = port.show(client(&foreign)).await.expect_err("another CA");
    assert!(error.contains("UnknownCA") || error.contains("DecryptError"), "{error}");
    assert_eq!(refused(&port), 1);

    let good = port.authority.issue_to(HolderRole::Operator, "alice");
    let mut nobody = ClientConfig::clone(&client(&good));
    nobody.client_auth_cert_resolver = Arc::new(NoCertificate);
    let error = port.show(Arc::new(nobody)).await.expect_err("no certificate");
    assert!(error.contains("CertificateRequired"), "{error}");
    assert_eq!(refused(&port), 2);
}

#[derive(Debug)]
struct NoCertificate;

impl rustls::client::ResolvesClientCert for NoCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[rustls::SignatureScheme]) -> Option<Arc<rustls::sign::CertifiedKey>> {
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

#[tokio::test]
async fn tls_or_plaintext_mismatch_with_the_port_gives_the_client_an_error() {
    let port = Port::open(true).await;
    let mut plain = TcpStream::connect(port.address).await.expect("open");
    plain.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("sent");
    assert_eq!(plain.read_u8().await.expect("an answer"), 0x15, "an alert of TLS");
    assert_eq!(plain.read_to_end(&mut Vec::new()).await.ok().map(|rest| rest < 100), Some(true));
    assert_eq!(port.metrics.cluster_port.times_refused(ClusterRefusal::Plain), 1);

    let mut port = Port::open(false).await;
    let files = port.authority.issue_to(HolderRole::Operator, "alice");
    let error = port.show(client(&files)).await.expect_err("no TLS there");
    assert!(error.contains("InvalidContentType"), "{error}");
    assert_eq!(port.metrics.cluster_port.times_refused(ClusterRefusal::Tls), 1);
    let mut plain = TcpStream::connect(port.address).await.expect("open");
    plain.write_all(b"P").await.expect("sent");
    assert!(plain.read_u8().await.is_err(), "a port without certificate and key admits nobody");
}

#[tokio::test]
async fn silent_connections_are_closed_when_there_are_too_many() {
    let mut port = Port::open(true).await;
    let mut silent = Vec::new();
    for _ in 0..UNIDENTIFIED + 10 {
        silent.push(TcpStream::connect(port.address).await.expect("open"));
    }
    assert_eq!(silent[0].read(&mut [0]).await.expect("closed in order"), 0, "the oldest goes");
    assert!(port.show_new(HolderRole::Node, "node-2").await.is_ok());
    assert!(port.metrics.cluster_port.times_refused(ClusterRefusal::Crowded) >= 10);
}
