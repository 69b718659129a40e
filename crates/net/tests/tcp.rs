//! Connections to hosts with silent and closed addresses.

#![cfg(test)]

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use hikyaku_net::tcp::{connect_any, connect_in_turn};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

/// Shorter than the two minutes after which the kernel gives up an address.
const LIMIT: Duration = Duration::from_secs(60);

/// A port that refuses connections until it listens.
fn bound() -> (SocketAddr, TcpSocket) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    (socket.local_addr().unwrap(), socket)
}

/// A listener with a full backlog, for which Linux drops packets.
async fn silent() -> (SocketAddr, TcpListener, TcpStream) {
    let (address, socket) = bound();
    let listener = socket.listen(0).unwrap();
    (
        address,
        listener,
        TcpStream::connect(address).await.unwrap(),
    )
}

async fn reached(addresses: &[SocketAddr]) -> SocketAddr {
    let stream = timeout(LIMIT, connect_any(addresses.to_vec())).await;
    stream.unwrap().unwrap().peer_addr().unwrap()
}

#[tokio::test(crate = "seeded")]
async fn skips_silent_and_closed_addresses() {
    let (silent, closed, (open, socket)) = (silent().await, bound(), bound());
    let _listener = socket.listen(8).unwrap();
    let addresses = [&[silent.0; 5][..], &[closed.0, open]].concat();
    assert_eq!(reached(&addresses).await, open);
}

#[tokio::test(crate = "seeded")]
async fn an_address_that_was_silent_is_tried_last() {
    let ((first, recovering, _filler), (second, socket)) = (silent().await, bound());
    let listener = socket.listen(8).unwrap();
    assert_eq!(reached(&[first, second]).await, second);
    recovering.accept().await.unwrap();
    assert_eq!(reached(&[first, second]).await, second);
    drop(listener);
    assert_eq!(reached(&[first, second]).await, first);
}

#[tokio::test(crate = "seeded")]
async fn a_slow_address_still_wins_after_the_others_have_failed() {
    let ((slow, listener, _filler), closed) = (silent().await, bound());
    let addresses = [slow, closed.0];
    // The backlog has room when the kernel repeats the dropped packet.
    let (address, _) = tokio::join!(biased; reached(&addresses), listener.accept());
    assert_eq!(address, slow);
}

#[tokio::test(crate = "seeded")]
async fn connecting_in_turn_gives_up_an_address_before_it_tries_the_next() {
    let (first, second) = (silent().await, silent().await);
    let recover = async {
        // After the first address's turn. An attempt that was still open would reach it.
        sleep(Duration::from_millis(2_700)).await;
        first.1.accept().await.unwrap();
        sleep(Duration::from_millis(600)).await;
        second.1.accept().await.unwrap();
    };
    let connecting = timeout(LIMIT, connect_in_turn(vec![first.0, second.0]));
    let (stream, ()) = tokio::join!(biased; connecting, recover);
    assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), second.0);
}

#[tokio::test(crate = "seeded")]
async fn fails_when_no_address_is_left() {
    let (first, second) = (bound(), bound());
    let error = connect_any(vec![first.0, second.0]).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
    assert!(connect_any(Vec::new()).await.is_err());
}
