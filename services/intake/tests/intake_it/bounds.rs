use std::time::Duration;

use contracts::{event::Service, position::StreamId, problem::Code};
use edge::http::{admission::Limits, server::ConnectionLimits};
use journal::delivery::{ConsumerSpec, Purpose};
use serde_json::json;
use testkit::{
    http::{self, Response, read_all},
    principals::token,
    time::{frozen, within},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::{
    cases::{echo, intent},
    in_process::{WORKSPACE, World},
};

fn limits() -> Limits {
    Limits {
        in_flight_max: 3,
        in_flight_per_principal_max: 2,
        per_second_max: 1000,
        burst_max: 1000,
        ..Limits::default()
    }
}

/// Starts a request, waits until it is admitted, and leaves it unfinished.
pub async fn unfinished(world: &World, who: &str) -> TcpStream {
    unfinished_with(world, who, "content-length: 2").await
}

async fn unfinished_with(world: &World, who: &str, length_header: &str) -> TcpStream {
    let mut stream = TcpStream::connect(world.address).await.unwrap();
    let head = format!(
        "POST /v1/intent.submit HTTP/1.1\r\nhost: test\r\nauthorization: Bearer {}\r\n\
         content-type: application/json\r\n{length_header}\r\nexpect: 100-continue\r\n\r\n",
        token(who)
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    // The server sends `100 Continue` when it starts reading the body, which is after it has admitted the request.
    let mut response = [0; 25];
    stream.read_exact(&mut response).await.unwrap();
    assert_eq!(&response, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream
}

/// Submits until the response is not 429.
async fn until_admitted(world: &World) {
    let retrying = async { while world.submit(&intent(echo())).await.status == 429 {} };
    within(10, "admission", retrying).await;
}

/// Asserts that a submission is rejected because of `limit`.
async fn rate_limited(world: &World, who: &str, limit: &str) -> Response {
    let response = world.submit_as(who, &intent(echo())).await;
    response.is(Code::RateLimited).mentions(limit);
    response
}

pub async fn finish(mut stream: TcpStream) {
    stream.write_all(b"{}").await.unwrap();
    let mut response = vec![0; 4096];
    let length = stream.read(&mut response).await.unwrap();
    let response = http::parse(&response[..length]);
    response.is(Code::InvalidInput);
}

#[tokio::test]
async fn concurrent_requests_are_limited_per_principal_and_in_total() {
    let world = World::limited(limits()).await;
    let first = unfinished(&world, "sam").await;
    let second = unfinished(&world, "sam").await;
    let response = rate_limited(&world, "sam", "2 concurrent requests").await;
    assert_eq!(response.header("retry-after"), Some("1"));
    // A second caller takes the last slot, so a third is rejected.
    let third = unfinished(&world, "proxy").await;
    rate_limited(&world, "guest", "3 concurrent requests").await;
    for stream in [first, second, third] {
        finish(stream).await;
    }
    world.submit(&intent(echo())).await.ok();
}

/// A caller that disconnects releases its concurrency slot.
#[tokio::test]
async fn disconnecting_releases_the_concurrency_slot() {
    let world = World::limited(limits()).await;
    for _ in 0..20 {
        let first = unfinished(&world, "sam").await;
        drop(first);
        // Nothing else uses the slot, so it is free as soon as the server detects the disconnect.
        until_admitted(&world).await;
    }
}

#[tokio::test]
async fn requests_are_rate_limited_per_principal() {
    let limits = Limits {
        per_second_max: 1,
        burst_max: 3,
        ..Limits::default()
    };
    let world = World::limited(limits).await;
    frozen(async {
        for _ in 0..3 {
            world.submit(&intent(echo())).await.ok();
        }
        let response = rate_limited(&world, "sam", "1 requests per second").await;
        assert_eq!(response.header("retry-after"), Some("1"));
        // Other callers are not affected.
        world.submit_as("proxy", &intent(echo())).await.ok();
    })
    .await;
}

/// A rejected submission stores nothing, and submissions are accepted again as soon as the backlog shrinks.
#[tokio::test]
async fn submissions_are_rejected_when_the_backlog_is_full() {
    let world = World::with_backlog_limit(3).await;
    let planner = ConsumerSpec::of(Service::Planner, Purpose::Drive);
    let mut planner = world.journal.consume(planner).await.unwrap();
    let submit = async || world.submit(&intent(echo())).await;
    let first = submit().await.ok()["executionId"].clone();
    for _ in 0..2 {
        submit().await.ok();
    }
    let stream = StreamId::Log(0);
    let before = world.journal.last_sequence(stream).await.unwrap();
    let response = rate_limited(&world, "sam", "3 executions are waiting to start").await;
    assert_eq!(response.header("retry-after"), Some("1"));
    assert_eq!(world.journal.last_sequence(stream).await.unwrap(), before);
    // The backlog limit does not apply to requests about an existing execution.
    let cancel = json!({ "executionId": first, "cancelledBy": "sam" });
    world.cancel("sam", &cancel).await.ok();
    planner.next().await.handle.ack().await.unwrap();
    until_admitted(&world).await;
}

#[tokio::test]
async fn request_body_size_is_limited() {
    let world = World::alone().await;
    let mut input = json!({ "workspaceId": WORKSPACE, "text": "hi", "metadata": { "x": "" } });
    let rest = 1024 * 1024 - input.to_string().len();
    input["metadata"]["x"] = json!("x".repeat(rest));
    assert_eq!(input.to_string().len(), 1024 * 1024);
    world.submit(&input).await.ok();
    input["metadata"]["x"] = json!("x".repeat(rest + 1));
    world.submit(&input).await.is(Code::BodyTooLarge);
}

#[tokio::test]
async fn total_size_of_concurrent_bodies_is_limited() {
    let limits = Limits {
        bodies_kib_max: 1024 + 1,
        ..Limits::default()
    };
    let world = World::limited(limits).await;
    // A body of unknown length reserves capacity from the start.
    let first = unfinished(&world, "sam").await;
    let second = unfinished_with(&world, "sam", "transfer-encoding: chunked").await;
    rate_limited(&world, "sam", "1025 KiB of concurrent request bodies").await;
    finish(first).await;
    world.submit(&intent(echo())).await.ok();
    drop(second);
}

/// A slow sender can use up only its own share of the capacity.
#[tokio::test]
async fn size_of_concurrent_bodies_is_limited_per_principal() {
    let limits = Limits {
        bodies_kib_per_principal_max: 1,
        ..Limits::default()
    };
    let world = World::limited(limits).await;
    let first = unfinished(&world, "sam").await;
    rate_limited(
        &world,
        "sam",
        "1 KiB of concurrent request bodies per principal",
    )
    .await;
    finish(first).await;
    world.submit(&intent(echo())).await.ok();
}

/// A body without a `Content-Length` is measured as it arrives.
#[tokio::test]
async fn chunked_body_size_is_limited() {
    let world = World::alone().await;
    let head = format!(
        "POST /v1/intent.submit HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\
         authorization: Bearer {}\r\ncontent-type: application/json\r\n\
         transfer-encoding: chunked\r\n\r\n",
        token("sam")
    );
    let small = intent(echo()).to_string();
    let chunk = |text: &str| format!("{:x}\r\n{text}\r\n", text.len());
    let body = chunk(&small) + "0\r\n\r\n";
    http::raw(world.address, &head, body.as_bytes()).await.ok();
    let mut stream = TcpStream::connect(world.address).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let piece = chunk(&" ".repeat(64 * 1024));
    for _ in 0..contracts::size::REQUEST_BYTES_MAX / (64 * 1024) {
        stream.write_all(piece.as_bytes()).await.unwrap();
    }
    stream.write_all(b"1\r\n").await.unwrap();
    stream.write_all(b" \r\n").await.unwrap();
    http::parse(&read_all(&mut stream).await).is(Code::BodyTooLarge);
}

/// Reads everything until the connection is closed.
async fn until_closed(mut stream: TcpStream) -> String {
    let read = within(10, "a disconnect", read_all(&mut stream)).await;
    String::from_utf8(read).unwrap()
}

#[tokio::test]
async fn client_that_sends_headers_too_slowly_is_disconnected() {
    let bounds = ConnectionLimits {
        head_timeout: Duration::from_millis(200),
        ..ConnectionLimits::default()
    };
    let world = World::bounded(bounds).await;
    for begun in [
        "",
        "POST /v1/intent.submit HTTP/1.1\r\nhost: test\r\nx-slow: ",
    ] {
        let mut stream = TcpStream::connect(world.address).await.unwrap();
        stream.write_all(begun.as_bytes()).await.unwrap();
        assert_eq!(until_closed(stream).await, "");
    }
    // The timeout also applies after a complete request.
    let mut stream = TcpStream::connect(world.address).await.unwrap();
    let head = "GET /v1/ HTTP/1.1\r\nhost: test\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    assert!(until_closed(stream).await.starts_with("HTTP/1.1 404"));
    world.submit(&intent(echo())).await.ok();
}

#[tokio::test]
async fn request_header_size_is_limited() {
    let world = World::alone().await;
    let head = format!(
        "POST /v1/intent.submit HTTP/1.1\r\nhost: test\r\nx-large: {}\r\n\r\n",
        "x".repeat(1_000_000)
    );
    assert_eq!(http::raw(world.address, &head, b"").await.status, 431);
}

/// Unread responses are not buffered indefinitely.
#[tokio::test]
async fn client_that_stops_reading_is_disconnected() {
    let bounds = ConnectionLimits {
        connections_max: 1,
        write_timeout: Duration::from_millis(300),
        ..ConnectionLimits::default()
    };
    let world = World::bounded(bounds).await;
    let mut greedy = TcpStream::connect(world.address).await.unwrap();
    let many = "GET /v1/x HTTP/1.1\r\nhost: test\r\n\r\n".repeat(1000);
    // Writes succeed until the responses have filled every buffer in between.
    let writing = async { while greedy.write_all(many.as_bytes()).await.is_ok() {} };
    within(30, "a disconnect", writing).await;
    // The closed connection has released its slot.
    world.submit(&intent(echo())).await.ok();
}

/// A request that started before shutdown gets a response, and new connections are rejected.
#[tokio::test]
async fn shutdown_completes_in_flight_requests() {
    let world = World::alone().await;
    let stream = unfinished(&world, "sam").await;
    world.shutdown.cancel();
    while TcpStream::connect(world.address).await.is_ok() {
        tokio::task::yield_now().await;
    }
    finish(stream).await;
}
