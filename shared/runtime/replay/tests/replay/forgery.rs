//! Forged histories in which every event is consistent with its predecessor.

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    event::{Event, EventName, Service},
    events::{RULES_VERSION, intake::PolicyActivationRequested},
    position::StreamId,
    record::{Cause, seal},
    subject::AggregateId,
};
use domain::{catalogue::Catalogue, execution::Execution, policy::Policy};
use host::aggregate::Aggregate as _;
use policy::verifier::{Budgets, PolicyEvaluator};
use replay::{export::Line, report::DifferenceKind};

use crate::{
    cases,
    copies::{Copy, recorded, subject},
    deciders::{World, ada, aggregate_id, workspace},
    documents::{bundle, with_large_amount},
};

const HOUR_MS: u64 = 60 * 60 * 1000;

/// Replaces a plan's verdict with the one that the verifier would have given for the catalog at `sequence`.
fn forge_verdict(copy: &mut Copy, aggregate: &AggregateId, sequence: u64) {
    let mut catalogue = Catalogue::empty();
    let mut state = Execution::empty();
    for line in &copy.lines {
        let event = recorded(line);
        if line.stream == StreamId::Catalogue.name() {
            if line.sequence <= sequence {
                catalogue.apply(line.sequence, &event);
            }
        } else if event.subject.aggregate == *aggregate {
            if event.event.name() == EventName::PlanVerified {
                break;
            }
            state = state.evolve(&event);
        }
    }
    let before = recorded(copy.line(aggregate, EventName::PlanVerified));
    let verdict = PolicyEvaluator::default()
        .decide_execution(
            &state,
            &catalogue,
            before.time(),
            (
                &Budgets::new(),
                &domain::task::Task::default(),
                &domain::task::identical::Inspected::new(),
            ),
        )
        .unwrap()
        .events
        .remove(0);
    assert!(matches!(verdict, Event::PlanVerified(_)));
    assert_ne!(verdict, before.event);
    let cause = Cause {
        id: before.attributes.causation,
        traceparent: before.attributes.traceparent.clone(),
        tracestate: None,
    };
    let (head, time) = (Execution::head(&state), before.time());
    let (sealed, _) = seal(aggregate, head, verdict, Service::Verifier, &cause, time).unwrap();
    copy.substitute(&sealed);
}

/// Checks that replay reports the forgery, even with only the services' timestamps.
async fn check(copy: &Copy, message: &str) {
    for copy in [copy.clone(), copy.without_stored_times()] {
        let report = copy.replay_with_exit_code(1).await;
        let named = report.differences.iter().any(|found| {
            found.what == DifferenceKind::Catalogue
                && found.place.event == EventName::PlanVerified.as_str()
                && found.message.contains(message)
        });
        assert!(named, "{report}");
    }
}

async fn untouched(world: &World) -> Copy {
    let copy = world.export().await;
    copy.replay_with_exit_code(0).await;
    copy
}

#[tokio::test]
async fn a_verdict_from_a_replaced_bundle_is_detected() {
    for skew_ms in [0, HOUR_MS, 24 * HOUR_MS] {
        let mut world = World::new(1).await;
        let sequence = world.export().await.lines.len() as u64;
        world.activate(with_large_amount(10)).await;
        world.pass(HOUR_MS);
        world.step_clock(Service::Verifier, i64::try_from(skew_ms).unwrap());
        let id = cases::refund(&mut world, "a").await;
        let mut copy = untouched(&world).await;
        forge_verdict(&mut copy, &aggregate_id(id), sequence);
        check(&copy, "was stored long before the decision").await;
    }
}

/// Everything happens within a second, so the clocks prove nothing.
#[tokio::test]
async fn a_verdict_from_an_older_catalog_than_its_plan_is_detected() {
    let mut world = World::new(1).await;
    let sequence = world.export().await.lines.len() as u64;
    world.activate(with_large_amount(10)).await;
    let id = cases::refund(&mut world, "a").await;
    let mut copy = untouched(&world).await;
    forge_verdict(&mut copy, &aggregate_id(id), sequence);
    check(&copy, "an earlier event used catalog").await;
}

#[tokio::test]
async fn a_verdict_from_a_bundle_activated_later_is_detected() {
    let mut world = World::new(1).await;
    let id = cases::refund(&mut world, "a").await;
    world.pass(HOUR_MS);
    world.activate(with_large_amount(10)).await;
    let mut copy = untouched(&world).await;
    let end = copy.header.positions.get(StreamId::Catalogue);
    forge_verdict(&mut copy, &aggregate_id(id), end);
    check(&copy, "was stored long after the decision").await;
}

#[tokio::test]
async fn a_deleted_execution_or_skill_withdrawal_is_detected() {
    let mut world = World::new(1).await;
    let id = cases::echo(&mut world, 1).await;
    world.disable_skill().await;
    world.install("1.0.1").await;
    cases::echo(&mut world, 2).await;
    let copy = world.export().await;
    let execution = aggregate_id(id);
    let of_execution = |line: &Line| subject(line).aggregate == execution;
    let of_withdrawal = |line: &Line| subject(line).event == EventName::SkillDisabled;
    let gone: [&dyn Fn(&Line) -> bool; 2] = [&of_execution, &of_withdrawal];
    for is_gone in gone {
        let mut copy = copy.clone();
        let lines: Vec<Line> = copy.lines.extract_if(.., |line| is_gone(line)).collect();
        copy.reseal();

        let report = copy.replay_with_exit_code(1).await;
        let (first, last) = (&lines[0], &lines[lines.len() - 1]);
        let missing = format!(
            "`{}` is missing sequence numbers {} to {}",
            first.stream, first.sequence, last.sequence
        );
        let found = report.differences.iter().find(|found| {
            found.what == DifferenceKind::Missing && found.place.sequence == first.sequence
        });
        assert_eq!(found.unwrap().message, missing, "{report}");
    }
}

#[test]
fn a_bundle_with_the_hash_of_another_bundle_is_rejected() {
    let at = "2026-03-02T08:00:00Z".parse().unwrap();
    let mut lax = bundle();
    lax.thresholds.insert("anything".to_owned(), 1);
    let decide = |bundle: Bundle, hash: Digest| {
        let requested = PolicyActivationRequested {
            hash,
            bundle,
            message: None,
            by: ada(),
            requested_at: at,
            rules: RULES_VERSION,
        };
        let aggregate = AggregateId::policy(workspace());
        let cause = Cause::default();
        let event = requested.into();
        let (_, recorded) = seal(&aggregate, None, event, Service::Intake, &cause, at).unwrap();
        PolicyEvaluator::default()
            .decide_activations(&Policy::fold([&recorded]), at)
            .remove(0)
    };
    let own = lax.hash().unwrap();
    let decision = decide(lax.clone(), own);
    assert!(matches!(decision, Event::PolicyActivated(_)));
    let Event::PolicyRefused(refused) = decide(lax, bundle().hash().unwrap()) else {
        panic!("the bundle was activated");
    };
    assert_eq!(refused.findings[0].code, "BUNDLE_HASH_MISMATCH");
}
