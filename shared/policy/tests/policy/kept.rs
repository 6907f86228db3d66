//! Verdicts are cached by the facts that they depend on. If the cache key omitted a fact, a step could pass with
//! another step's verdict.

use contracts::{
    facts::{ActorType, Facts, Misfit, Sighting, StepFacts, TextSignal, Unread},
    manifest::{DeclaredRisk, Effect},
    plan::Mode,
};
use policy::{engine::Engine, evaluation::evaluate_plan};
use serde_json::json;

use crate::{
    verdicts::lines,
    world::{bundle, engine, facts, plan},
};

#[test]
fn cached_verdict_is_not_reused_for_different_facts() {
    const POLICIES: &str = r#"
        @id("all") permit (principal, action, resource);
        @id("eve") forbid (principal == User::"eve", action, resource);
        @id("service") forbid (principal is Service, action, resource);
        @id("guest") forbid (principal, action, resource) when { principal.grants.contains("guest") };
        @id("mail") forbid (principal, action, resource) when { context has channel && context.channel == "mail" };
        @id("money") forbid (principal, action, resource) when { context.flow.movesMoney };
        @id("much") forbid (principal, action, resource) when { context has amount && context.amount.minor > 1250 };
        @id("secret") forbid (principal, action, resource) when { context.usesSecrets };
        @id("mine") forbid (principal, action, resource) when { resource.publisher == "core" };
        @id("read") forbid (principal, action, resource) when { resource.effect == Effect::"read" };
        @id("risk") forbid (principal, action, resource) when { resource.declaredRisk == Risk::"high" };
        @id("label") forbid (principal, action, resource) when { resource.labels.contains("x") };
    "#;
    let amount = json!({ "amount": { "minor": 1250, "currency": "EUR" } });
    let plan = plan(&[("a", "refunds/refund", amount)]);
    let step = |facts: &mut Facts, change: fn(&mut StepFacts)| {
        facts.steps.values_mut().for_each(change);
    };
    let mut base = facts("do it", &plan);
    base.flow.moves_money = false;
    let sighting = Sighting {
        signal: TextSignal::HiddenText,
        input: None,
        words: "U+202E".to_owned(),
        unreadable: false,
    };
    let changes: [&dyn Fn(&mut Facts); 20] = [
        &|facts| facts.version += 1,
        &|facts| facts.actor.id = "eve".parse().unwrap(),
        &|facts| facts.actor.kind = ActorType::Service,
        &|facts| _ = facts.actor.grants.insert("guest".to_owned()),
        &|facts| facts.channel = Some("mail".to_owned()),
        &|facts| facts.mode = Mode::Assist,
        &|facts| _ = facts.signals.insert(TextSignal::HiddenText),
        &|facts| facts.sightings.push(sighting.clone()),
        &|facts| facts.flow.moves_money = true,
        &|facts| step(facts, |step| step.publisher = "core".to_owned()),
        &|facts| step(facts, |step| step.effect = Effect::Read),
        &|facts| step(facts, |step| step.declared_risk = DeclaredRisk::High),
        &|facts| step(facts, |step| _ = step.labels.insert("x".to_owned())),
        &|facts| step(facts, |step| step.uses_secrets = true),
        &|facts| step(facts, |step| step.inputs_known = false),
        &|facts| step(facts, |step| step.amount = None),
        &|facts| step(facts, |step| step.amount.as_mut().unwrap().minor += 1),
        &|facts| {
            step(facts, |step| {
                step.signals.insert(TextSignal::SecretRequest);
            });
        },
        &|facts| {
            step(facts, |step| {
                step.sightings.push(Sighting {
                    signal: TextSignal::SecretRequest,
                    input: Some("/text".to_owned()),
                    words: "password".to_owned(),
                    unreadable: false,
                });
            });
        },
        &|facts| {
            step(facts, |step| {
                step.unread_amount.push(Unread {
                    input: "/amount".to_owned(),
                    found: Misfit::Text,
                });
            });
        },
    ];
    let kept = engine(&bundle(POLICIES));
    let judged = |engine: &Engine, facts: &Facts| lines(&evaluate_plan(Some(engine), facts, &plan));
    let first = judged(&kept, &base);
    for (index, change) in changes.into_iter().enumerate() {
        let mut other = base.clone();
        change(&mut other);
        let anew = judged(&engine(&bundle(POLICIES)), &other);
        assert_ne!(anew, first, "change {index} does not affect the verdict");
        // The first call evaluates the step, and the second hits the cache.
        assert_eq!(
            [judged(&kept, &other), judged(&kept, &other)],
            [anew.clone(), anew]
        );
        assert_eq!(judged(&kept, &base), first, "{index}");
    }
    // Evaluate more verdicts than the cache holds.
    for number in 0..100 {
        let mut other = base.clone();
        other.actor.id = format!("user-{number}").parse().unwrap();
        assert_eq!(judged(&kept, &other), first);
    }
    assert_eq!(judged(&kept, &base), first);
}
