//! A broker in operator mode, whose users authenticate with JWT credentials.

use std::fs;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use nkeys::KeyPair;
use serde_json::{Value, json};
use testkit::nats::{NatsServer, ServerOptions};
use worker::{Limits, Worker};

use crate::{
    deployment::installing::broker_config,
    world::{World, directory},
};

fn jwt(issuer: &KeyPair, subject: &KeyPair, mut nats: Value) -> String {
    nats["version"] = json!(2);
    let header = json!({ "typ": "JWT", "alg": "ed25519-nkey" });
    let claims =
        json!({ "iss": issuer.public_key(), "sub": subject.public_key(), "iat": 1, "nats": nats });
    let signed = [header, claims]
        .map(|it| URL_SAFE_NO_PAD.encode(it.to_string()))
        .join(".");
    let signature = issuer.sign(signed.as_bytes()).unwrap();
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

/// Returns a `.creds` file for a new user of the account.
fn credentials(account: &KeyPair) -> String {
    let user = KeyPair::new_user();
    let claims = json!({ "type": "user", "subs": -1, "data": -1, "payload": -1 });
    format!(
        "-----BEGIN NATS USER JWT-----\n{}\n------END NATS USER JWT------\n\n\
         -----BEGIN USER NKEY SEED-----\n{}\n------END USER NKEY SEED------\n",
        jwt(account, &user, claims),
        user.seed().unwrap()
    )
}

#[tokio::test]
async fn services_and_workers_connect_with_jwt_credentials() {
    let operator = KeyPair::new_operator();
    let (system, account) = (KeyPair::new_account(), KeyPair::new_account());
    let limits = json!({
        "subs": -1, "data": -1, "payload": -1, "conn": -1,
        "mem_storage": -1, "disk_storage": -1, "streams": -1, "consumer": -1,
    });
    let config = format!(
        "operator: {}\nsystem_account: {system_key}\nresolver: MEMORY\n\
         resolver_preload: {{\n{system_key}: {}\n{}: {}\n}}\n",
        jwt(&operator, &operator, json!({ "type": "operator" })),
        jwt(&operator, &system, json!({ "type": "account" })),
        account.public_key(),
        jwt(
            &operator,
            &account,
            json!({ "type": "account", "limits": limits })
        ),
        system_key = system.public_key(),
    );
    let server = NatsServer::start(ServerOptions {
        config,
        sync_always: true,
    })
    .await;
    let url = server.url();

    let directory = directory();
    let passwords = directory.path().join("passwords");
    let passwords = passwords.to_str().unwrap();
    broker_config(passwords, &[]);
    for file in fs::read_dir(passwords).unwrap() {
        fs::write(file.unwrap().path(), credentials(&account)).unwrap();
    }
    let world = World::up_with(&["--nats-url", &url, "--nats-passwords", passwords]).await;
    world.run_hello();

    for (issuer, is_accepted) in [(&account, true), (&KeyPair::new_account(), false)] {
        let credentials = credentials(issuer);
        let worker =
            Worker::connect(&url, "worker", credentials.trim_end(), Limits::default()).await;
        assert_eq!(worker.is_ok(), is_accepted);
    }
}
