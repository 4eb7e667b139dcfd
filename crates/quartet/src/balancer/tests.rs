//! Tests of the load balancer with real sockets on loopback.

use std::time::Instant;

use quartet_test_ports::free_address;

use super::*;

/// Longest wait for something that must happen.
const DEADLINE: Duration = Duration::from_secs(10);

async fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    (listener, address)
}

/// Starts a balancer for these nodes, all marked as serving. Returns it with its listening address.
async fn balancer(addresses: &[SocketAddr]) -> (Arc<Balancer>, SocketAddr) {
    let balancer = Arc::new(Balancer::new(addresses.iter().copied()));
    for place in 0..addresses.len() {
        balancer.set_serving(place, true);
    }
    let (listener, address) = listener().await;
    tokio::spawn(Arc::clone(&balancer).run(listener));
    (balancer, address)
}

/// A node that sends its name to each client, then ends the connection.
async fn node_that_sends(name: &'static [u8]) -> SocketAddr {
    let (listener, address) = listener().await;
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            client.write_all(name).await.expect("written");
        }
    });
    address
}

async fn read_all(address: SocketAddr) -> Vec<u8> {
    let mut client = TcpStream::connect(address).await.expect("the balancer accepts");
    let mut received = Vec::new();
    timeout(DEADLINE, client.read_to_end(&mut received)).await.expect("in time").expect("ended in order");
    received
}

#[tokio::test]
async fn connections_are_distributed_round_robin() {
    let (_balancer, address) =
        balancer(&[node_that_sends(b"1").await, node_that_sends(b"2").await, node_that_sends(b"3").await])
            .await;
    let mut received = Vec::new();
    for _ in 0..6 {
        received.extend(read_all(address).await);
    }
    assert_eq!(received, b"123123");
}

#[tokio::test]
async fn unreachable_node_is_skipped_without_disconnecting_the_client() {
    let (balancer, address) = balancer(&[free_address(), node_that_sends(b"2").await]).await;
    for _ in 0..4 {
        assert_eq!(read_all(address).await, b"2");
    }
    assert_eq!(balancer.counts.skipped.load(Ordering::Relaxed), 2);
    assert_eq!(balancer.counts.disconnected.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_node_that_does_not_serve_is_tried_last() {
    let (balancer, address) = balancer(&[node_that_sends(b"1").await, node_that_sends(b"2").await]).await;
    balancer.set_serving(0, false);
    for _ in 0..3 {
        assert_eq!(read_all(address).await, b"2");
    }
    balancer.set_serving(1, false);
    let received = [read_all(address).await, read_all(address).await].concat();
    assert!(received.contains(&b'1'), "if no node serves, each is tried in turn");
}

#[tokio::test]
async fn client_is_disconnected_and_counted_when_no_node_is_reachable() {
    let (balancer, address) = balancer(&[free_address(), free_address()]).await;
    assert_eq!(read_all(address).await, b"");
    assert_eq!(balancer.counts.disconnected.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn client_that_half_closes_still_gets_the_answer() {
    let (nodes, node) = listener().await;
    let (_balancer, address) = balancer(&[node]).await;
    let mut client = TcpStream::connect(address).await.expect("accepted");
    client.write_all(b"question").await.expect("written");
    client.shutdown().await.expect("half closed");
    let (mut node, _) = nodes.accept().await.expect("connected");
    let mut question = Vec::new();
    node.read_to_end(&mut question).await.expect("the client's end is passed on");
    node.write_all(b"answer").await.expect("written");
    drop(node);
    let mut answer = Vec::new();
    timeout(DEADLINE, client.read_to_end(&mut answer)).await.expect("in time").expect("ended in order");
    assert_eq!((question.as_slice(), answer.as_slice()), (&b"question"[..], &b"answer"[..]));
}

#[tokio::test]
async fn reset_by_the_node_ends_the_client_connection_at_once() {
    let (nodes, node) = listener().await;
    // An end that waited for this time-out would miss the deadline on any machine.
    let balancer = Arc::new(Balancer { linger: 1000 * DEADLINE, ..Balancer::new([node]) });
    let (clients, address) = listener().await;
    tokio::spawn(Arc::clone(&balancer).run(clients));
    let mut client = TcpStream::connect(address).await.expect("accepted");
    client.write_all(b"a CONNECT nobody reads").await.expect("written");
    let (mut node, _) = nodes.accept().await.expect("connected");
    node.readable().await.expect("it is there");
    node.write_all(b"refused").await.expect("written");
    // Closing with unread bytes resets the connection, as a killed process does.
    drop(node);
    let mut received = Vec::new();
    let end = timeout(DEADLINE, client.read_to_end(&mut received)).await.expect("in time");
    assert!(end.is_err() || received == b"refused" || received.is_empty(), "{received:?}");
    drop(client);
    wait_until_idle(&balancer).await;
}

#[tokio::test]
async fn a_reset_by_the_client_ends_the_connection_to_the_node() {
    let (nodes, node) = listener().await;
    let (balancer, address) = balancer(&[node]).await;
    let client = TcpStream::connect(address).await.expect("accepted");
    let (mut node, _) = nodes.accept().await.expect("connected");
    node.write_all(b"never read").await.expect("written");
    client.readable().await.expect("it is there");
    drop(client);
    let mut received = Vec::new();
    let _end = timeout(DEADLINE, node.read_to_end(&mut received)).await.expect("the node's socket ends");
    wait_until_idle(&balancer).await;
}

#[tokio::test]
async fn idle_client_is_dropped_after_its_node_has_closed_the_connection() {
    let (nodes, node) = listener().await;
    let (balancer, address) = balancer(&[node]).await;
    let _silent = TcpStream::connect(address).await.expect("accepted");
    drop(nodes.accept().await.expect("connected"));
    wait_until_idle(&balancer).await;
}

/// Waits until the balancer has no connection.
async fn wait_until_idle(balancer: &Balancer) {
    let started = Instant::now();
    while balancer.counts.open.load(Ordering::Relaxed) > 0 {
        assert!(started.elapsed() < DEADLINE, "a connection stays open");
        sleep(Duration::from_millis(5)).await;
    }
}
