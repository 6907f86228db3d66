//! A mock identity provider: signing keys, tokens, and a key set served over HTTP. The keys protect nothing, so
//! every run uses the same ones.

use std::{
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use ring::{
    rand::SystemRandom,
    rsa::PublicKeyComponents,
    signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _,
        RSA_PKCS1_SHA256, RSA_PSS_SHA256, RsaKeyPair,
    },
};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::http::listen;

const RSA: &str = include_str!("../keys/rsa.pem");
const P256: &str = include_str!("../keys/p256.pem");

/// A signing key of the provider.
pub struct SigningKey {
    /// The key ID (`kid`) in key sets and token headers.
    pub id: String,
    pair: Pair,
}

enum Pair {
    Rsa(Box<RsaKeyPair>),
    P256(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl SigningKey {
    pub fn rsa(id: &str) -> Self {
        Self::with_pair(
            id,
            RsaKeyPair::from_pkcs8(&der(RSA)).map(|it| Pair::Rsa(Box::new(it))),
        )
    }

    pub fn p256(id: &str) -> Self {
        let signing = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let pair = EcdsaKeyPair::from_pkcs8(signing, &der(P256), &SystemRandom::new());
        Self::with_pair(id, pair.map(Pair::P256))
    }

    /// Creates a deterministic Ed25519 key. Each seed yields a different key.
    pub fn ed25519(id: &str, seed: u8) -> Self {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[seed; 32]);
        Self::with_pair(id, pair.map(Pair::Ed25519))
    }

    fn with_pair<E: std::fmt::Display>(id: &str, pair: Result<Pair, E>) -> Self {
        match pair {
            Ok(pair) => Self {
                id: id.to_owned(),
                pair,
            },
            Err(error) => panic!("invalid key `{id}`: {error}"),
        }
    }

    /// Returns the public key as a key set entry.
    pub fn public(&self) -> Value {
        let mut key = match &self.pair {
            Pair::Rsa(pair) => {
                let PublicKeyComponents::<Vec<u8>> { n, e } = pair.public().into();
                json!({ "kty": "RSA", "n": encode_base64url(&n), "e": encode_base64url(&e) })
            }
            Pair::P256(pair) => {
                let (x, y) = pair
                    .public_key()
                    .as_ref()
                    .get(1..)
                    .unwrap_or_default()
                    .split_at(32);
                json!({ "kty": "EC", "crv": "P-256", "x": encode_base64url(x), "y": encode_base64url(y) })
            }
            Pair::Ed25519(pair) => {
                let x = encode_base64url(pair.public_key().as_ref());
                json!({ "kty": "OKP", "crv": "Ed25519", "x": x })
            }
        };
        if let Value::Object(fields) = &mut key {
            fields.insert("kid".to_owned(), json!(self.id));
            fields.insert("use".to_owned(), json!("sig"));
        }
        key
    }

    /// Returns the usual algorithm for this key type.
    pub fn algorithm(&self) -> &'static str {
        match &self.pair {
            Pair::Rsa(_) => "RS256",
            Pair::P256(_) => "ES256",
            Pair::Ed25519(_) => "EdDSA",
        }
    }

    /// Signs a token with these claims.
    pub fn token(&self, claims: &Value) -> String {
        let header = json!({ "alg": self.algorithm(), "kid": self.id, "typ": "JWT" });
        self.sign_token(&header.to_string(), &claims.to_string())
    }

    /// Signs a token with this header and these claims, even if they are invalid.
    pub fn sign_token(&self, header: &str, claims: &str) -> String {
        let is_pss = header.contains("PS256");
        compact(header, claims, |signed| self.sign(is_pss, signed))
    }

    fn sign(&self, is_pss: bool, signed: &[u8]) -> Vec<u8> {
        let random = SystemRandom::new();
        match &self.pair {
            Pair::Rsa(pair) => {
                let padding: &dyn ring::signature::RsaEncoding = if is_pss {
                    &RSA_PSS_SHA256
                } else {
                    &RSA_PKCS1_SHA256
                };
                let mut signature = vec![0; pair.public().modulus_len()];
                match pair.sign(padding, &random, signed, &mut signature) {
                    Ok(()) => signature,
                    Err(error) => panic!("cannot sign: {error}"),
                }
            }
            Pair::P256(pair) => match pair.sign(&random, signed) {
                Ok(signature) => signature.as_ref().to_vec(),
                Err(error) => panic!("cannot sign: {error}"),
            },
            Pair::Ed25519(pair) => pair.sign(signed).as_ref().to_vec(),
        }
    }
}

/// Builds a token in compact form with any signature function.
pub fn compact(header: &str, claims: &str, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> String {
    let signed = format!(
        "{}.{}",
        encode_base64url(header.as_bytes()),
        encode_base64url(claims.as_bytes())
    );
    let signature = sign(signed.as_bytes());
    format!("{signed}.{}", encode_base64url(&signature))
}

pub fn encode_base64url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Returns the JSON key set that contains these keys.
pub fn key_set<'a>(keys: impl IntoIterator<Item = &'a SigningKey>) -> Value {
    let keys: Vec<_> = keys.into_iter().map(SigningKey::public).collect();
    json!({ "keys": keys })
}

fn der(pem: &str) -> Vec<u8> {
    let lines = pem.lines().filter(|line| !line.starts_with("-----"));
    match STANDARD.decode(lines.collect::<String>()) {
        Ok(der) => der,
        Err(error) => panic!("invalid PEM: {error}"),
    }
}

/// An HTTP server that returns the same response to every request until the test changes it.
pub struct KeyServer {
    pub address: SocketAddr,
    response: Arc<Mutex<String>>,
    requests: Arc<AtomicUsize>,
}

impl KeyServer {
    pub async fn start(keys: &Value) -> Self {
        let (listener, address) = listen().await;
        let server = Self {
            address,
            response: Arc::default(),
            requests: Arc::default(),
        };
        server.serve_keys(keys);
        let (reply, counter) = (Arc::clone(&server.response), Arc::clone(&server.requests));
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                counter.fetch_add(1, Ordering::SeqCst);
                let reply = reply.lock().unwrap_or_else(PoisonError::into_inner).clone();
                tokio::spawn(async move {
                    let _ = stream.read(&mut [0; 4096]).await;
                    let _ = stream.write_all(reply.as_bytes()).await;
                });
            }
        });
        server
    }

    pub fn url(&self) -> String {
        format!("http://{}/keys", self.address)
    }

    pub fn serve_keys(&self, keys: &Value) {
        self.respond_with(
            "200 OK",
            "content-type: application/json\r\n",
            &keys.to_string(),
        );
    }

    /// Sets the response. Each header is a complete line that ends with `\r\n`.
    pub fn respond_with(&self, status: &str, headers: &str, body: &str) {
        let length = body.len();
        let text = format!(
            "HTTP/1.1 {status}\r\n{headers}content-length: {length}\r\nconnection: close\r\n\r\n{body}"
        );
        *self.response.lock().unwrap_or_else(PoisonError::into_inner) = text;
    }

    /// Returns the number of requests received so far.
    pub fn request_count(&self) -> usize {
        self.requests.load(Ordering::SeqCst)
    }
}
