//! Direct access to the servers of a test, without the log in between.

use async_nats::Client;
use bytes::Bytes;
use serde_json::Value;
use testkit::nats::{DATA_DIRECTORY, NatsServer, ServerOptions};

use crate::backends::World;

impl World {
    pub fn server(&self) -> &NatsServer {
        let Self::One { server, .. } = self else {
            panic!("this test requires a single server");
        };
        server
    }

    pub fn server_mut(&mut self) -> &mut NatsServer {
        let Self::One { server, .. } = self else {
            panic!("this test requires a single server");
        };
        server
    }
}

pub async fn server_with(config: String) -> NatsServer {
    let options = ServerOptions {
        config,
        sync_always: false,
    };
    NatsServer::start(options).await
}

/// Starts a server whose file store is limited to `size`, such as `10MB`.
pub async fn server_with_store(size: &str) -> NatsServer {
    let store = format!("store_dir: \"{DATA_DIRECTORY}\", max_file_store: {size}");
    server_with(format!("jetstream {{ {store} }}\n")).await
}

/// Sends a request that the broker must accept, and returns its JSON response.
pub async fn request(client: &Client, subject: &str, body: impl Into<Bytes>) -> Value {
    let response = client.request(subject.to_owned(), body.into()).await;
    let response: Value = serde_json::from_slice(&response.unwrap().payload).unwrap();
    assert!(response.get("error").is_none(), "{subject}: {response}");
    response
}

pub async fn stream_info(client: &Client, stream: &str) -> Value {
    request(client, &format!("$JS.API.STREAM.INFO.{stream}"), "").await
}

pub async fn stream_config(client: &Client, stream: &str) -> Value {
    stream_info(client, stream).await["config"].take()
}

pub async fn update_stream(client: &Client, stream: &str, config: &Value) {
    let subject = format!("$JS.API.STREAM.UPDATE.{stream}");
    request(client, &subject, config.to_string()).await;
}
