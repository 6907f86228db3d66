//! The reuse of idle connections.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    thread,
    time::Duration,
};

use outbound::{Options, Tls};

/// Starts a server that responds with the number of the request's connection.
fn serve() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for (number, stream) in listener.incoming().flatten().enumerate() {
            thread::spawn(move || {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let response = format!("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n{number}");
                for _ in lines.filter(String::is_empty) {
                    (&stream).write_all(response.as_bytes()).unwrap();
                }
            });
        }
    });
    url
}

#[tokio::test]
async fn a_connection_that_the_server_may_have_closed_is_not_reused() {
    let url = serve();
    let client = Options::unguarded(Tls::default())
        .client(&url.parse().unwrap())
        .unwrap();
    let connection = async || client.get(&url).send().await.unwrap().text().await.unwrap();
    assert_eq!(connection().await, "0");
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(2)).await;
    tokio::time::resume();
    assert_eq!(connection().await, "1");
}
