//! A relay has the broker reload its users between accepting a connection and receiving its credentials.

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
};
use worker::{Limits, Worker};

use super::{USERS, broker};

#[tokio::test]
async fn a_login_survives_two_reloads_of_the_broker() {
    let server = broker(&USERS.replace("users:", "timeout: 60\n  users:")).await;
    let address = server.url().replace("nats://", "");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("nats://{}", listener.local_addr().unwrap());
    let relay = async {
        let mut rejected = Vec::new();
        for _ in 0..2 {
            let (mut client, _) = listener.accept().await.unwrap();
            let mut upstream = BufReader::new(TcpStream::connect(&address).await.unwrap());
            let mut sent = String::new();
            upstream.read_line(&mut sent).await.unwrap();
            server.process().reload();
            upstream.read_line(&mut sent).await.unwrap();
            assert!(sent.contains("Authorization Violation"), "{sent}");
            client.write_all(sent.as_bytes()).await.unwrap();
            rejected.push(client);
        }
        let (mut client, _) = listener.accept().await.unwrap();
        let mut upstream = TcpStream::connect(&address).await.unwrap();
        copy_bidirectional(&mut client, &mut upstream).await
    };
    tokio::select! {
        worker = Worker::connect(&url, "worker", "secret", Limits::default()) => assert!(worker.is_ok(), "{worker:?}"),
        ended = relay => panic!("the connection ended: {ended:?}"),
    }
}
