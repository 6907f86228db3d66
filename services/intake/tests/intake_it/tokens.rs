//! Tokens signed by identity providers: which are accepted, and which principal they map to.

use contracts::{facts::ActorType, problem::Code};
use serde_json::{Value, json};
use testkit::{
    issuer::{KeyServer, SigningKey, key_set},
    principals::token,
};

use super::{
    cases::echo,
    gate::{AUDIENCE, Gate, at, claims, keys, provider, with, without},
    process::{caller_of, submitted_over_nats},
};

#[tokio::test]
async fn valid_token_authenticates_the_principal_in_its_claims() {
    let keys = keys();
    let gate = Gate::with_keys(&key_set(&keys)).await;
    for key in &keys {
        gate.submit(&key.token(&claims())).await.ok();
    }
    let [rsa, _, ed] = &keys;
    let pss = json!({ "alg": "PS256", "kid": "rsa" }).to_string();
    gate.submit(&rsa.sign_token(&pss, &claims().to_string()))
        .await
        .ok();

    let actor = gate.actor(&ed.token(&claims())).await;
    assert_eq!([&actor["id"], &actor["type"]], ["kc:maria", "user"]);
    let grants = actor["grants"].as_array().unwrap();
    assert!(grants.contains(&json!("intent.submit")));

    // Distinct subjects map to distinct principals, whatever characters they contain.
    for (sub, id) in [
        ("auth0|123", "kc:auth0+7C123"),
        ("auth0+7C123", "kc:auth0+2B7C123"),
        ("a@example.com", "kc:a@example.com"),
        ("ä b", "kc:+C3+A4+20b"),
    ] {
        let actor = gate.actor(&ed.token(&with("sub", json!(sub)))).await;
        assert_eq!(actor["id"], id);
    }

    for (case, good) in [
        ("two audiences", with("aud", json!(["other", AUDIENCE]))),
        (
            "fractions",
            with(
                "iat",
                json!(at(-1)).as_f64().map(|at| json!(at + 0.5)).unwrap(),
            ),
        ),
        ("within the skew", with("exp", json!(at(-30)))),
        ("no `nbf`, `iat` and `jti`", {
            let mut few = without("nbf");
            for name in ["iat", "jti"] {
                few.as_object_mut().unwrap().remove(name);
            }
            few
        }),
    ] {
        let response = gate.submit(&ed.token(&good)).await;
        assert_eq!(response.status, 201, "{case}: {response:#?}");
    }
    for typ in ["at+jwt", "application/at+JWT", "jwt"] {
        let header = json!({ "alg": "EdDSA", "kid": "ed", "typ": typ }).to_string();
        gate.submit(&ed.sign_token(&header, &claims().to_string()))
            .await
            .ok();
    }
    // Tokens from the principals file remain valid too.
    gate.submit(&token("sam")).await.ok();
}

#[tokio::test]
async fn only_mapped_claims_confer_grants_and_agents_cannot_vote() {
    let keys = keys();
    let gate = Gate::with_keys(&key_set(&keys)).await;
    let ed = &keys[2];
    let roles = |roles: Value| with("realm_access", json!({ "roles": roles }));
    for (case, few) in [
        (
            "other roles",
            roles(json!(["admin", "intent.submit", "submitter"])),
        ),
        ("no roles", without("realm_access")),
        ("roles as an object", roles(json!({ "cp-submit": true }))),
        ("non-string roles", roles(json!([7, null, ["cp-submit"]]))),
    ] {
        let response = gate.submit(&ed.token(&few)).await;
        assert_eq!(response.status, 403, "{case}: {response:#?}");
    }
    // A single space-separated string, as in the `scope` claim, also works.
    gate.submit(&ed.token(&roles(json!("openid cp-submit"))))
        .await
        .ok();

    for (kind, may_vote) in [("person", true), ("job", true), ("bot", false)] {
        let mut claims = roles(json!(["cp-submit", "cp-vote"]));
        claims["kind"] = json!(kind);
        claims["groups"] = json!(["treasury", "execution.approve"]);
        let actor = gate.actor(&ed.token(&claims)).await;
        let grants = actor["grants"].as_array().unwrap();
        assert_eq!(
            grants.contains(&json!("execution.approve")),
            may_vote,
            "{actor}"
        );
        assert!(grants.contains(&json!("approve.refunds")), "{actor}");
    }
    let mut bot = roles(json!(["cp-vote"]));
    bot["kind"] = json!("bot");
    let response = gate
        .call("/v1/execution.approve", &ed.token(&bot), &json!({}))
        .await;
    response.is(Code::Forbidden);
    assert_eq!(
        serde_json::to_value(ActorType::Agent).unwrap(),
        gate.actor(&ed.token(&with("kind", json!("bot")))).await["type"]
    );
}

/// Each ID is prefixed with the provider's name, which keeps the principals distinct.
#[tokio::test]
async fn two_providers_have_no_principal_in_common() {
    let (one, other) = (SigningKey::ed25519("k", 1), SigningKey::ed25519("k", 2));
    let servers = [
        KeyServer::start(&key_set([&one])).await,
        KeyServer::start(&key_set([&other])).await,
    ];
    let gate = Gate::open(&json!([
        provider("one", "https://one", &json!({ "url": servers[0].url() })),
        provider("two", "https://two", &json!({ "url": servers[1].url() })),
    ]))
    .await;
    let of = |issuer: &str| with("iss", json!(issuer));
    let first = gate.actor(&one.token(&of("https://one"))).await;
    let second = gate.actor(&other.token(&of("https://two"))).await;
    assert_eq!([&first["id"], &second["id"]], ["one:maria", "two:maria"]);
    let forged = one.token(&of("https://two"));
    gate.rejects("another provider's key", &forged, "signature")
        .await;
}

/// The broker knows only the principals in the principals file. The subject identifies them, so no token is sent.
#[tokio::test]
async fn nats_callers_are_the_principals_from_the_file() {
    let keys = keys();
    let gate = Gate::with_keys(&key_set(&keys)).await;
    gate.process.line("serving operations over NATS").await;
    let sam = caller_of(&gate.world, "sam").await;
    assert_eq!(submitted_over_nats(&sam, "k").await, 201);
}

/// The grants of such a principal cannot be determined later, when the schedule runs.
#[tokio::test]
async fn principal_known_only_from_a_provider_cannot_own_a_schedule() {
    let keys = keys();
    let gate = Gate::with_keys(&key_set(&keys)).await;
    let hourly = json!({
        "scheduleId": "hourly", "cron": "@hourly", "text": "Say hello", "draft": echo(),
    });
    let token = keys[0].token(&claims());
    let response = gate.call("/v1/schedule.create", &token, &hourly).await;
    response.is(Code::OwnerUnknown);
}
