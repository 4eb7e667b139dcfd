//! Tests the fault-injecting proxy between two sockets of the test process, which acts as both node 1 and node 2.

use quartet_test_ports::free_address;

use super::*;

/// The timeout for bytes that are expected to arrive.
const SOON: Duration = Duration::from_secs(5);
/// How long a test waits to confirm that blocked bytes do not arrive.
const QUIET: Duration = Duration::from_millis(150);

struct TwoNodes {
    wires: Wires,
    proxy: SocketAddr,
    node: TcpListener,
    processes: Processes,
}

impl TwoNodes {
    async fn new() -> Self {
        let node = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = node.local_addr().expect("bound");
        let proxies = [free_address(), free_address()];
        // Both nodes get the test's process id. The proxy picks the first match, so all connections appear to come from node 1.
        let own = Some(std::process::id());
        let processes = Processes::new(vec![own, own]);
        let wires = Wires::serve(&proxies, &[address, address], &processes);
        Self { wires, proxy: proxies[1], node, processes }
    }

    /// Both ends of a connection from node 1 to node 2.
    async fn connect(&self) -> (TcpStream, TcpStream) {
        let here = self.reach().await;
        let accepted = timeout(SOON, self.node.accept()).await.expect("in time");
        (here, accepted.expect("accepted").0)
    }

    /// Connects to the proxy, which may not listen yet.
    async fn reach(&self) -> TcpStream {
        let until = Instant::now() + SOON;
        loop {
            match TcpStream::connect(self.proxy).await {
                Ok(stream) => return stream,
                Err(error) => assert!(Instant::now() < until, "{error}"),
            }
            sleep(RETRY_WAIT).await;
        }
    }

    /// Sets the traffic from node index `from` to `state`, and opens all other directions.
    fn cut(&self, from: usize, state: WireState) {
        self.wires.set(|sender, _| if sender == from { state } else { WireState::Open });
    }
}

async fn receives(stream: &mut TcpStream, within: Duration) -> Option<u8> {
    timeout(within, stream.read_u8()).await.ok().and_then(Result::ok)
}

#[tokio::test]
async fn blocking_one_direction_leaves_the_other_open_and_loses_no_bytes() {
    let nodes = TwoNodes::new().await;
    let (mut here, mut there) = nodes.connect().await;
    here.write_u8(1).await.expect("sent");
    assert_eq!(receives(&mut there, SOON).await, Some(1));
    nodes.cut(0, WireState::Silent);
    here.write_u8(2).await.expect("sent");
    there.write_u8(3).await.expect("sent");
    assert_eq!(receives(&mut here, SOON).await, Some(3), "the other direction is open");
    assert_eq!(receives(&mut there, QUIET).await, None, "held back");
    nodes.wires.heal();
    assert_eq!(receives(&mut there, SOON).await, Some(2), "an open connection loses nothing");
}

#[tokio::test]
async fn a_refused_direction_resets_old_and_new_connections() {
    let nodes = TwoNodes::new().await;
    let (mut here, mut there) = nodes.connect().await;
    nodes.cut(1, WireState::Refused);
    assert!(timeout(SOON, here.read_u8()).await.expect("in time").is_err());
    assert!(timeout(SOON, there.read_u8()).await.expect("in time").is_err());
    let mut again = nodes.reach().await;
    assert!(timeout(SOON, again.read_u8()).await.expect("in time").is_err());
    nodes.wires.heal();
    let (mut here, mut there) = nodes.connect().await;
    here.write_u8(1).await.expect("sent");
    assert_eq!(receives(&mut there, SOON).await, Some(1));
}

#[tokio::test]
async fn a_slow_direction_delays_bytes() {
    let nodes = TwoNodes::new().await;
    let (mut here, mut there) = nodes.connect().await;
    nodes.cut(0, WireState::Slow(Duration::from_millis(200)));
    let sent = Instant::now();
    here.write_u8(1).await.expect("sent");
    assert_eq!(receives(&mut there, SOON).await, Some(1));
    assert!(sent.elapsed() >= Duration::from_millis(200));
}

#[tokio::test]
async fn proxy_refuses_connections_while_its_node_is_not_running() {
    let nodes = TwoNodes::new().await;
    drop(nodes.connect().await);
    nodes.processes.send_modify(|processes| processes[1] = None);
    let until = Instant::now() + SOON;
    while TcpStream::connect(nodes.proxy).await.is_ok() {
        assert!(Instant::now() < until, "still accepted");
        sleep(RETRY_WAIT).await;
    }
    nodes.processes.send_modify(|processes| processes[1] = Some(std::process::id()));
    nodes.connect().await;
}
