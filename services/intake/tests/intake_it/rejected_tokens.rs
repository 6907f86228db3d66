//! Invalid tokens, each with the reason expected in the response.

use auth::identity::TOKEN_BYTES_MAX;
use ring::hmac;
use serde_json::{Value, json};
use testkit::issuer::{SigningKey, compact, encode_base64url, key_set};

use crate::gate::{AUDIENCE, Gate, ISSUER, at, claims, keys, with, without};

/// The modulus of an RSA key that is too short.
const WEAK_MODULUS: &str = "uRxa3dQT1htTflyhlQRNTYeioU6h3KJpNcbLogeTLZAQo9vrivVHey8i_nF24_Gu9qAJvK4XKOR2\
                            kkED3bqGSp4Ixa0TGGVmq5G_JypihJ5fimH4PcaerPco8gzM7fNxKt5bTpp9K8Wv4YT23FS5eZRw\
                            m64MHINtFfCGYyoWHfk";

/// The case name, its token, and the expected reason.
type Case = (&'static str, String, &'static str);

const FORM: &str = "three base64url parts";

/// Returns a header for the key `ed`, with these fields overridden.
fn header(changed: Value) -> String {
    let mut header = json!({ "alg": "EdDSA", "kid": "ed", "typ": "JWT" });
    let Value::Object(changed) = changed else {
        panic!("not an object: {changed}")
    };
    for (name, value) in changed {
        header[name] = value;
    }
    header.to_string()
}

/// Returns correctly signed tokens with invalid claims.
fn claims_that_are_wrong() -> Vec<Case> {
    let cases = [
        ("expired", with("exp", json!(at(-61))), "has expired"),
        ("not yet", with("nbf", json!(at(120))), "not valid yet"),
        (
            "issued in the future",
            with("iat", json!(at(120))),
            "not valid yet",
        ),
        (
            "valid for a year",
            with("exp", json!(at(31_536_000))),
            "lifetime exceeds the maximum",
        ),
        ("no expiration", without("exp"), "no expiration time"),
        (
            "malformed exp",
            with("exp", json!("tomorrow")),
            "not a number",
        ),
        ("malformed nbf", with("nbf", json!({})), "not a number"),
        ("early", with("iat", json!(-5)), "not a number"),
        (
            "audience",
            with("aud", json!("other")),
            "different audience",
        ),
        (
            "audience prefix",
            with("aud", json!("control")),
            "different audience",
        ),
        (
            "non-string audience",
            with("aud", json!([AUDIENCE, 7])),
            "different audience",
        ),
        ("no audience", without("aud"), "different audience"),
        ("issuer", with("iss", json!("https://evil")), "issuer"),
        ("nearly", with("iss", json!(format!("{ISSUER}/"))), "issuer"),
        ("no issuer", without("iss"), "issuer"),
        ("nobody", without("sub"), "does not specify a principal"),
        (
            "empty",
            with("sub", json!("")),
            "does not specify a principal",
        ),
        (
            "several",
            with("sub", json!(["a"])),
            "does not specify a principal",
        ),
        (
            "long",
            with("sub", json!("x".repeat(126))),
            "principal name in the token is too long",
        ),
        (
            "local",
            with("sub", json!("local")),
            "must use a local token",
        ),
        (
            "nowhere",
            without("workspace"),
            "does not specify a workspace",
        ),
        (
            "malformed workspace",
            with("workspace", json!("A B")),
            "does not specify a workspace",
        ),
        (
            "elsewhere",
            with("workspace", json!("elsewhere")),
            "not allowed for its issuer",
        ),
        ("no type", without("kind"), "a user, a service or an agent"),
        (
            "unknown type",
            with("kind", json!("admin")),
            "a user, a service or an agent",
        ),
    ];
    let [_, _, ed] = keys();
    let signed = |(case, claims, reason): (_, Value, _)| (case, ed.token(&claims), reason);
    cases.into_iter().map(signed).collect()
}

/// Returns tokens with valid claims and an unacceptable signature.
fn signatures_that_do_not_count() -> Vec<Case> {
    let [rsa, p256, ed] = keys();
    let good = claims().to_string();
    let valid = ed.token(&claims());
    let (signed, _) = valid.rsplit_once('.').unwrap();
    let (head, _) = signed.split_once('.').unwrap();
    let forged = encode_base64url(with("sub", json!("root")).to_string().as_bytes());
    let zeros = |count| encode_base64url(&vec![0; count]);
    let stranger = SigningKey::ed25519("ed", 77);
    let own_key = header(json!({ "jwk": stranger.public(), "jku": "https://evil" }));
    let none = encode_base64url(br#"{"alg":"none"}"#);
    let alg = |alg: Value| ed.sign_token(&header(json!({ "alg": alg })), &good);
    let secret = |secret: &[u8], kid: &str| {
        let header = header(json!({ "alg": "HS256", "kid": kid }));
        compact(&header, &good, |signed| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
            hmac::sign(&key, signed).as_ref().to_vec()
        })
    };
    let public_key = rsa.public().to_string();
    let unfit = |key: &SigningKey, alg: &str, kid: &str| {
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
        (
            "none",
            format!("{none}.{}.{}", encode_base64url(good.as_bytes()), zeros(1)),
            "not allowed",
        ),
        (
            "no signature",
            format!("{none}.{}.", encode_base64url(good.as_bytes())),
            FORM,
        ),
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
            unfit(&rsa, "ES256", "rsa"),
            "cannot be used with its algorithm",
        ),
        (
            "P-256 key with RS256",
            unfit(&p256, "RS256", "p256"),
            "cannot be used with its algorithm",
        ),
        (
            "a weak key",
            unfit(&rsa, "RS256", "weak"),
            "cannot be used with its algorithm",
        ),
    ]
}

fn keys_that_are_not_known() -> Vec<Case> {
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

fn forms_that_are_none() -> Vec<Case> {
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

    let mut cases = claims_that_are_wrong();
    cases.extend(signatures_that_do_not_count());
    cases.extend(keys_that_are_not_known());
    cases.extend(forms_that_are_none());
    for (case, token, reason) in &cases {
        gate.refuses(case, token, reason).await;
    }
    for wanted in [
        "has expired",
        "different audience",
        "signature",
        "unknown key (`kid`)",
    ] {
        let (_, token, reason) = cases.iter().find(|(_, _, it)| *it == wanted).unwrap();
        gate.until_said(reason, async || drop(gate.submit(token).await))
            .await;
    }
    let said = gate.process.output().join("\n");
    for (case, token, _) in &cases {
        assert!(
            !said.contains(token.as_str()),
            "{case}: the log contains a token"
        );
    }
    assert!(
        !said.contains('\u{0}'),
        "the log contains unescaped caller input"
    );
    let [_, _, ed] = keys();
    gate.submit(&ed.token(&claims())).await.ok();
}
