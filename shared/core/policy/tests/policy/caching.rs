//! Verdicts are cached by the facts that they depend on. If the cache key omitted a fact, a step could pass with
//! another step's verdict.

use contracts::{
    facts::{ActorType, Facts, Misfit, Sighting, StepFacts, TextSignal, Unread},
    manifest::{DeclaredRisk, Effect},
    plan::Mode,
};
use policy::{engine::Engine, evaluation::evaluate_plan};

use crate::{
    fixtures::{bundle, engine, euros, facts, plan},
    verdicts::lines,
};

/// Returns the facts of the only step.
fn step(facts: &mut Facts) -> &mut StepFacts {
    facts.steps.values_mut().next().unwrap()
}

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
    let plan = plan(&[("a", "refunds/refund", euros(1250))]);

    let mut base = facts("do it", &plan);
    base.flow.moves_money = false;
    let sighting = Sighting {
        signal: TextSignal::HiddenText,
        input: None,
        words: "U+202E".to_owned(),
        unreadable: false,
    };
    let in_input = Sighting {
        signal: TextSignal::SecretRequest,
        input: Some("/text".to_owned()),
        words: "password".to_owned(),
        unreadable: false,
    };
    let unread = Unread {
        input: "/amount".to_owned(),
        found: Misfit::Text,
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
        &|facts| step(facts).publisher = "core".to_owned(),
        &|facts| step(facts).effect = Effect::Read,
        &|facts| step(facts).declared_risk = DeclaredRisk::High,
        &|facts| _ = step(facts).labels.insert("x".to_owned()),
        &|facts| step(facts).uses_secrets = true,
        &|facts| step(facts).inputs_known = false,
        &|facts| step(facts).amount = None,
        &|facts| step(facts).amount.as_mut().unwrap().minor += 1,
        &|facts| _ = step(facts).signals.insert(TextSignal::SecretRequest),
        &|facts| step(facts).sightings.push(in_input.clone()),
        &|facts| step(facts).unread_amount.push(unread.clone()),
    ];
    let cached = engine(&bundle(POLICIES));
    let evaluate =
        |engine: &Engine, facts: &Facts| lines(&evaluate_plan(Some(engine), facts, &plan));
    let first = evaluate(&cached, &base);
    for (index, change) in changes.into_iter().enumerate() {
        let mut other = base.clone();
        change(&mut other);
        let uncached = evaluate(&engine(&bundle(POLICIES)), &other);
        assert_ne!(
            uncached, first,
            "change {index} does not affect the verdict"
        );
        // The first call evaluates the step, and the second hits the cache.
        assert_eq!(
            [evaluate(&cached, &other), evaluate(&cached, &other)],
            [uncached.clone(), uncached]
        );
        assert_eq!(evaluate(&cached, &base), first, "{index}");
    }
    // Evaluate more verdicts than the cache holds.
    for number in 0..100 {
        let mut other = base.clone();
        other.actor.id = format!("user-{number}").parse().unwrap();
        assert_eq!(evaluate(&cached, &other), first);
    }
    assert_eq!(evaluate(&cached, &base), first);
}
