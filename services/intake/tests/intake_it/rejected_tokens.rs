//! Invalid tokens, each with the reason expected in the response.

use auth::identity::TOKEN_BYTES_MAX;
use ring::hmac;
use serde_json::{Value, json};
use testkit::issuer::{SigningKey, compact, encode_base64url, key_set};

use super::{
    cases::merged,
    gate::{AUDIENCE, Gate, ISSUER, at, claims, keys, with, without},
};

/// The modulus of an RSA key that is too short.
const WEAK_MODULUS: &str = "uRxa3dQT1htTflyhlQRNTYeioU6h3KJpNcbLogeTLZAQo9vrivVHey8i_nF24_Gu9qAJvK4XKOR2\
                            kkED3bqGSp4Ixa0TGGVmq5G_JypihJ5fimH4PcaerPco8gzM7fNxKt5bTpp9K8Wv4YT23FS5eZRw\
                            m64MHINtFfCGYyoWHfk";

/// The case name, its token, and the expected reason.
type Case = (&'static str, String, &'static str);

const FORM: &str = "three base64url parts";

/// Returns a header for the key `ed`, with these fields overridden.
fn header(changed: Value) -> String {
    let usual = json!({ "alg": "EdDSA", "kid": "ed", "typ": "JWT" });
    merged(usual, changed).to_string()
}

/// Returns correctly signed tokens with invalid claims.
fn invalid_claims() -> Vec<Case> {
    let [_, _, ed] = keys();
    let set = |claim, value| ed.token(&with(claim, value));
    let unset = |claim| ed.token(&without(claim));
    let (early, audience) = ("not valid yet", "different audience");
    let principal = "does not specify a principal";
    let workspace = "does not specify a workspace";
    let kind = "a user, a service or an agent";
    vec![
        ("expired", set("exp", json!(at(-61))), "has expired"),
        ("not yet", set("nbf", json!(at(120))), early),
        ("issued in the future", set("iat", json!(at(120))), early),
        (
            "valid for a year",
            set("exp", json!(at(31_536_000))),
            "lifetime exceeds the maximum",
        ),
        ("no expiration", unset("exp"), "no expiration time"),
        (
            "malformed exp",
            set("exp", json!("tomorrow")),
            "not a number",
        ),
        ("malformed nbf", set("nbf", json!({})), "not a number"),
        ("early", set("iat", json!(-5)), "not a number"),
        ("audience", set("aud", json!("other")), audience),
        ("audience prefix", set("aud", json!("control")), audience),
        (
            "non-string audience",
            set("aud", json!([AUDIENCE, 7])),
            audience,
        ),
        ("no audience", unset("aud"), audience),
        ("issuer", set("iss", json!("https://evil")), "issuer"),
        ("nearly", set("iss", json!(format!("{ISSUER}/"))), "issuer"),
        ("no issuer", unset("iss"), "issuer"),
        ("nobody", unset("sub"), principal),
        ("empty", set("sub", json!("")), principal),
        ("several", set("sub", json!(["a"])), principal),
        (
            "long",
            set("sub", json!("x".repeat(126))),
            "principal name in the token is too long",
        ),
        (
            "local",
            set("sub", json!("local")),
            "must use a local token",
        ),
        ("nowhere", unset("workspace"), workspace),
        (
            "malformed workspace",
            set("workspace", json!("A B")),
            workspace,
        ),
        (
            "elsewhere",
            set("workspace", json!("elsewhere")),
            "not allowed for its issuer",
        ),
        ("no type", unset("kind"), kind),
        ("unknown type", set("kind", json!("admin")), kind),
    ]
}

/// Returns tokens with valid claims and an unacceptable signature.
fn invalid_signatures() -> Vec<Case> {
    let [rsa, p256, ed] = keys();
    let good = claims().to_string();
    let valid = ed.token(&claims());
    let (signed, _) = valid.rsplit_once('.').unwrap();
    let (head, _) = signed.split_once('.').unwrap();
    let forged = encode_base64url(with("sub", json!("root")).to_string().as_bytes());
    let zeros = |count| encode_base64url(&vec![0; count]);
    let stranger = SigningKey::ed25519("ed", 77);
    let own_key = header(json!({ "jwk": stranger.public(), "jku": "https://evil" }));
    let unsigned = compact(r#"{"alg":"none"}"#, &good, |_| Vec::new());
    let alg = |alg: Value| ed.sign_token(&header(json!({ "alg": alg })), &good);
    let secret = |secret: &[u8], kid: &str| {
        let header = header(json!({ "alg": "HS256", "kid": kid }));
        compact(&header, &good, |signed| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
            hmac::sign(&key, signed).as_ref().to_vec()
        })
    };
    let mismatch = "cannot be used with its algorithm";
    let public_key = rsa.public().to_string();
    let sign_as = |key: &SigningKey, alg: &str, kid: &str| {
        key.sign_token(&header(json!({ "alg": alg, "kid": kid })), &good)
    };
    vec![
        (
            "forged",
            format!("{head}.{forged}.{}", zeros(64)),
            "signature",
        ),
        ("untrusted key", stranger.token(&claims()), "signature"),
        ("zeros", format!("{signed}.{}", zeros(64)), "signature"),
        ("too short", format!("{signed}.{}", zeros(3)), "signature"),
        (
            "embedded key",
            stranger.sign_token(&own_key, &good),
            "signature",
        ),
        (
            "truncated signature",
            valid[..valid.len() - 6].to_owned(),
            "signature",
        ),
        ("none", format!("{unsigned}{}", zeros(1)), "not allowed"),
        ("no signature", unsigned, FORM),
        (
            "the public key as a secret",
            secret(public_key.as_bytes(), "rsa"),
            "not allowed",
        ),
        (
            "secret from the key set",
            secret(&[7; 32], "oct"),
            "not allowed",
        ),
        ("RS384", alg(json!("RS384")), "not allowed"),
        ("capitals", alg(json!("EDDSA")), "not allowed"),
        (
            "no algorithm",
            ed.sign_token(r#"{"kid":"ed"}"#, &good),
            "not allowed",
        ),
        ("several", alg(json!(["EdDSA"])), FORM),
        (
            "RSA key with ES256",
            sign_as(&rsa, "ES256", "rsa"),
            mismatch,
        ),
        (
            "P-256 key with RS256",
            sign_as(&p256, "RS256", "p256"),
            mismatch,
        ),
        ("a weak key", sign_as(&rsa, "RS256", "weak"), mismatch),
    ]
}

fn unknown_keys() -> Vec<Case> {
    let [_, _, ed] = keys();
    let named = |kid: &str| ed.sign_token(&header(json!({ "kid": kid })), &claims().to_string());
    [
        (
            "encryption key",
            SigningKey::ed25519("enc", 9).token(&claims()),
        ),
        ("another", named("other")),
        ("a path", named("../../../../etc/passwd")),
        ("a query", named("' OR 1=1 --")),
        ("a URL", named("https://evil/keys")),
        ("nothing", named("\u{0}")),
        ("a long key ID", named(&"k".repeat(300))),
    ]
    .map(|(case, token)| (case, token, "unknown key (`kid`)"))
    .into()
}

fn malformed_tokens() -> Vec<Case> {
    let [_, _, ed] = keys();
    let good = claims().to_string();
    let valid = ed.token(&claims());
    let parts: Vec<&str> = valid.split('.').collect();
    let (head, payload, signature) = (parts[0], parts[1], parts[2]);
    let signed = |changed: Value| ed.sign_token(&header(changed), &good);
    let of = |claims: &str| ed.sign_token(&header(json!({})), claims);
    let twice = good.replacen('{', r#"{"sub":"root","#, 1);
    let long = with("pad", json!("x".repeat(TOKEN_BYTES_MAX)));
    vec![
        (
            "critical",
            signed(json!({ "crit": ["b64"], "b64": false })),
            "critical",
        ),
        (
            "logout token",
            signed(json!({ "typ": "logout+jwt" })),
            "type (`typ`) is not allowed",
        ),
        ("non-string key ID", signed(json!({ "kid": 7 })), FORM),
        (
            "duplicate key ID",
            ed.sign_token(r#"{"alg":"EdDSA","kid":"ed","kid":"rsa"}"#, &good),
            FORM,
        ),
        ("duplicate claim", of(&twice), FORM),
        ("not an object", of("[]"), FORM),
        ("not JSON", of("{"), FORM),
        ("too deep", of(&"[".repeat(2000)), FORM),
        ("too long", ed.token(&long), "exceeds the limit"),
        (
            "truncated token",
            format!("{head}.{}", &payload[..40]),
            FORM,
        ),
        ("padded", format!("{head}.{payload}==.{signature}"), FORM),
        ("bad base64", format!("{head}.{payload}!.{signature}"), FORM),
        (
            "standard base64",
            format!("{head}.{payload}+/.{signature}"),
            FORM,
        ),
        ("nothing", ".".repeat(48), FORM),
        ("five parts", format!("{valid}.{head}.{payload}"), FORM),
    ]
}

#[tokio::test]
async fn invalid_token_is_rejected_with_the_reason() {
    let mut set = key_set(&keys());
    let published = set["keys"].as_array_mut().unwrap();
    published.push(json!({ "kty": "RSA", "kid": "weak", "n": WEAK_MODULUS, "e": "AQAB" }));
    published.push(json!({ "kty": "oct", "kid": "oct", "k": encode_base64url(&[7; 32]) }));
    let order_four = encode_base64url(&[0; 32]);
    published.push(json!({ "kty": "OKP", "crv": "Ed25519", "kid": "point", "x": order_four }));
    let mut to_encrypt = SigningKey::ed25519("enc", 9).public();
    to_encrypt["use"] = json!("enc");
    published.push(to_encrypt);
    let gate = Gate::with_keys(&set).await;
    for reason in [
        "an RSA key must have at least 2048 bits",
        "the key contains secret material: publish only the public key",
        "is an insecure small-order point",
    ] {
        gate.process.line(reason).await;
    }

    let mut cases = invalid_claims();
    cases.extend(invalid_signatures());
    cases.extend(unknown_keys());
    cases.extend(malformed_tokens());
    for (case, token, reason) in &cases {
        gate.rejects(case, token, reason).await;
    }
    for wanted in [
        "has expired",
        "different audience",
        "signature",
        "unknown key (`kid`)",
    ] {
        let (_, token, reason) = cases.iter().find(|(_, _, it)| *it == wanted).unwrap();
        gate.until_logged(reason, async || drop(gate.submit(token).await))
            .await;
    }
    let log = gate.process.output().join("\n");
    for (case, token, _) in &cases {
        assert!(
            !log.contains(token.as_str()),
            "{case}: the log contains a token"
        );
    }
    assert!(
        !log.contains('\u{0}'),
        "the log contains unescaped caller input"
    );
    let [_, _, ed] = keys();
    gate.submit(&ed.token(&claims())).await.ok();
}
