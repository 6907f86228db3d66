//! Invariants that hold for every history that the deciders can write.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical,
    event::{Event, EventName},
    events::{
        executor::{StepBlocked, StepStarted},
        intake::Resolution,
    },
    facts::StepVerdict,
    ids::{PrincipalId, StepId},
    plan::{Mode, RiskTier, Verdict},
    record::RecordedEvent,
};
use domain::execution::{Execution, StepState};
use proptest::prelude::*;
use serde_json::{Map, Value, json};

use super::kit::{
    Registry, World, draft, given_running,
    histories::{self, Setup, Stimulus},
    registry,
};

const SEED: u64 = 7;

fn run_history(setup: &Setup, stimuli: &[Stimulus]) -> World {
    stimuli
        .iter()
        .fold(histories::begin(setup), histories::apply)
}

proptest! {
    #![proptest_config(histories::config(500, SEED))]

    /// Checks every decision in the history: it leads to a legal state, produces no events when repeated, and
    /// resumes correctly from any prefix of its events. An idle process has only future timers.
    #[test]
    fn every_generated_history_is_consistent(
        setup in histories::setup(),
        stimuli in histories::stimuli(),
    ) {
        let world = run_history(&setup, &stimuli);
        check_history(&world);
        let world = histories::settle(world);
        histories::assert_not_stuck(&world);
    }

    #[test]
    fn every_history_can_run_to_completion(
        setup in histories::setup(),
        stimuli in histories::stimuli(),
    ) {
        let world = histories::finish(run_history(&setup, &stimuli));
        prop_assert!(world.execution().is_finished());
        check_history(&world);
    }
}

fn check_history(world: &World) {
    assert_eq!(Execution::fold(&world.log), world.state);
    let mut history = History::default();
    for (envelope, recorded) in world.envelopes.iter().zip(&world.log) {
        assert_eq!(&RecordedEvent::decode(envelope).unwrap(), recorded);
        let event = &recorded.event;
        let json = event.to_json().unwrap();
        assert_eq!(&Event::from_json(event.name(), json).unwrap(), event);
        let (mut writers, source) = (event.name().writers().iter(), &recorded.attributes.source);
        assert!(writers.any(|it| it.source() == **source), "{recorded:?}");
        history.apply(recorded);
    }
}

/// An independent model of what is allowed to run, maintained without the fold.
#[derive(Default)]
struct History {
    ended: bool,
    mode: Mode,
    requester: Option<PrincipalId>,
    needs: BTreeMap<StepId, Vec<StepId>>,
    verdicts: BTreeMap<StepId, StepVerdict>,
    proposals: BTreeMap<StepId, u64>,
    blocks: BTreeMap<StepId, (StepBlocked, BTreeSet<PrincipalId>)>,
    attempts: BTreeMap<StepId, StepStarted>,
    completed: BTreeSet<StepId>,
    /// The steps whose next attempt has a new idempotency key.
    reopened: BTreeSet<StepId>,
}

impl History {
    fn apply(&mut self, recorded: &RecordedEvent) {
        let event = &recorded.event;
        let may_follow = [
            EventName::RetryRequested,
            EventName::StepReported,
            EventName::StepCompleted,
            EventName::StepResolved,
            EventName::StepCorrected,
            EventName::StepReopened,
        ];
        assert!(
            !self.ended || may_follow.contains(&event.name()),
            "`{}` was recorded after the execution finished",
            event.name()
        );
        match event {
            Event::IntentReceived(event) => self.requester = Some(event.actor.id.clone()),
            Event::PlanCompiled(event) => {
                for step in &event.plan.steps {
                    // A step with an unknown outcome is also compensated, although it never completed.
                    let needs = step.needs.iter().filter(|_| step.undoes.is_none());
                    let needs = needs.cloned().collect();
                    self.needs.insert(step.id.clone(), needs);
                }
            }
            Event::PlanVerified(event) => self.verdicts = event.steps.clone(),
            Event::ExecutionStarted(event) => self.mode = event.mode,
            Event::StepProposed(event) => {
                self.proposals
                    .insert(event.step_id.clone(), recorded.version());
            }
            Event::StepJudged(event)
                if self.proposals.get(&event.step_id) == Some(&event.answers) =>
            {
                self.verdicts
                    .insert(event.step_id.clone(), event.verdict.clone());
            }
            Event::StepBlocked(event) => {
                let opened = (event.as_ref().clone(), BTreeSet::new());
                self.blocks.insert(event.step_id.clone(), opened);
            }
            Event::ExecutionApproved(event) => {
                if let Some((block, votes)) = self.blocks.get_mut(&event.step_id)
                    && block.block_id == event.block_id
                    && recorded.time() < block.expires_at
                    && Some(&event.by.id) != self.requester.as_ref()
                {
                    votes.insert(event.by.id.clone());
                }
            }
            Event::StepStarted(event) => self.started(event),
            Event::StepCompleted(event) => {
                assert!(
                    self.completed.insert(event.step_id.clone()),
                    "a step completed twice with one idempotency key"
                );
                assert!(self.attempts.contains_key(&event.step_id));
            }
            Event::StepResolved(event) if event.resolution == Resolution::Done => {
                assert!(
                    self.completed.insert(event.step_id.clone()),
                    "a completed step was resolved"
                );
            }
            Event::StepReopened(event) => {
                self.completed.remove(&event.step_id);
                self.blocks.remove(&event.step_id);
                self.reopened.insert(event.step_id.clone());
            }
            Event::StepCorrected(event) => {
                self.blocks.remove(&event.step_id);
            }
            Event::PlanRejected(event) => self.ended = event.is_final,
            Event::ExecutionCompleted(_) | Event::ExecutionFailed(_) => self.ended = true,
            Event::RetryRequested(_) => self.ended = false,
            _ => {}
        }
    }

    fn started(&mut self, event: &StepStarted) {
        let id = &event.step_id;
        assert!(
            !self.completed.contains(id),
            "a completed step was started again"
        );
        assert!(
            self.needs[id]
                .iter()
                .all(|need| self.completed.contains(need))
        );
        let last = self.attempts.insert(id.clone(), event.clone());
        assert_eq!(
            event.attempt,
            last.as_ref().map_or(1, |last| last.attempt + 1)
        );
        if let Some(last) = last {
            let is_same = event.idempotency_key == last.idempotency_key;
            assert_ne!(is_same, self.reopened.remove(id));
            assert!(!event.takeover || event.owner != last.owner);
        }
        if event.takeover {
            return;
        }
        let verdict = &self.verdicts[id];
        assert_ne!(verdict.verdict, Verdict::Blocked);
        let requires_approval = verdict.verdict == Verdict::Assist
            || verdict.tier >= RiskTier::High
            || self.mode == Mode::Assist;
        if requires_approval {
            let (block, votes) = &self.blocks[id];
            assert!(u32::try_from(votes.len()).unwrap() >= block.approval.quorum);
        }
    }
}

/// Checks that the generated cases reach each kind of state, because an invariant proves nothing about states that
/// are never reached.
#[test]
fn the_random_histories_reach_every_kind_of_state() {
    use proptest::{strategy::ValueTree, test_runner::TestRunner};

    let mut runner = TestRunner::new(histories::config(0, SEED));
    let mut reached: BTreeMap<String, u32> = BTreeMap::new();
    for _ in 0..300 {
        let strategy = (histories::setup(), histories::stimuli());
        let (setup, stimuli) = strategy.new_tree(&mut runner).unwrap().current();
        let world = run_history(&setup, &stimuli);
        for recorded in &world.log {
            let takeover = matches!(&recorded.event, Event::StepStarted(event) if event.takeover);
            let name = recorded.event.name().to_string();
            let key = if takeover { "takeover".into() } else { name };
            *reached.entry(key).or_default() += 1;
        }
    }
    // Workers cause the first two, and only longer searches reach the others.
    let written_otherwise = [
        EventName::StepReported,
        EventName::StepAccepted,
        EventName::StepCompensated,
        EventName::StepReopened,
        // The tests in `callers`, `revocation` and `concurrency`, and the simulation, cover these.
        EventName::CallerReported,
        EventName::VoteLapsed,
        EventName::StepQueued,
        // The tests in `teams` cover this one.
        EventName::ApproversChanged,
        // The tests in `questions` cover these.
        EventName::QuestionAsked,
        EventName::QuestionAnswered,
        // The replay tests and the simulation cover these.
        EventName::BatchStarted,
        EventName::BatchFinished,
        // The tests of tasks and the simulation cover this one.
        EventName::StepAnswered,
        // The notifier's tests cover this one.
        EventName::StepCompared,
        // The tests in `accounts` cover this one.
        EventName::ConnectionRequested,
        // The tests in `caller_steps` cover these.
        EventName::StepOffered,
        EventName::StepClaimed,
    ];
    for name in EventName::ALL {
        let of_an_execution = name.aggregate() == contracts::subject::AggregateKind::Execution;
        if of_an_execution && !written_otherwise.contains(&name) {
            assert!(
                reached.contains_key(name.as_str()),
                "`{name}` is never reached: {reached:#?}"
            );
        }
    }
    assert!(reached.contains_key("takeover"), "{reached:#?}");
}

/// Returns the value with the fields of each object reordered.
fn reordered(value: &Value, order: &mut impl FnMut(usize) -> usize) -> Value {
    match value {
        Value::Object(fields) => {
            let mut left: Vec<_> = fields.iter().collect();
            let mut map = Map::new();
            while !left.is_empty() {
                let (key, item) = left.remove(order(left.len()));
                map.insert(key.clone(), reordered(item, order));
            }
            Value::Object(map)
        }
        Value::Array(items) => items.iter().map(|item| reordered(item, order)).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

fn wide() -> Vec<Value> {
    vec![
        json!({
            "id": "z",
            "uses": "ops/refund",
            "needs": ["m", "b"],
            "with": {
                "order": { "$from": "/steps/b/output/name" },
                "minor": 12,
                "key": { "$secret": "bank" },
            },
            "retry": { "maxAttempts": 2, "backoffMs": 1, "backoffMsMax": 9 },
            "timeoutMs": 1000,
        }),
        json!({ "id": "m", "uses": "shared/act", "with": { "b": { "y": 1, "x": [0.25] }, "a": null } }),
        json!({ "id": "b", "uses": "ops/lookup", "with": { "order": "A-1" } }),
        json!({ "id": "e", "uses": "core.echo/echo" }),
    ]
}

proptest! {
    #![proptest_config(histories::config(64, SEED))]

    #[test]
    fn plan_bytes_do_not_depend_on_the_order_of_keys_steps_or_skills(
        keys in any::<u64>(),
        steps in Just(wide()).prop_shuffle(),
        skills in Just(vec!["ops", "shared", "alpha", "zeta"]).prop_shuffle(),
    ) {
        let mut registry = Registry::empty();
        for key in skills {
            registry.install(key, "1.0.0", &registry::ops());
        }
        let mut state = keys;
        let mut order = move |count: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            usize::try_from(state >> 33).unwrap() % count
        };
        let shuffled = reordered(&draft(&steps), &mut order);
        let mut plain = Registry::empty();
        plain.install("shared", "1.0.0", &registry::ops());
        plain.install("ops", "1.0.0", &registry::ops());
        let expected = plain.compile(&draft(&wide())).unwrap();
        let actual = registry.compile(&shuffled).unwrap();
        prop_assert_eq!(actual.hash, expected.hash);
        prop_assert_eq!(
            canonical::to_bytes(&actual.plan).unwrap(),
            canonical::to_bytes(&expected.plan).unwrap()
        );
        prop_assert_eq!(actual.pins, expected.pins);
        prop_assert_eq!(actual.facts_digest, expected.facts_digest);
    }

    #[test]
    fn compiling_arbitrary_json_never_panics(noise in noise()) {
        if let Err(error) = Registry::empty().compile(&noise) {
            prop_assert!(!error.findings.is_empty());
            for finding in &error.findings {
                prop_assert!(finding.path.is_empty() || finding.path.starts_with('/'));
            }
        }
    }
}

/// Generates JSON that loosely resembles a draft.
fn noise() -> impl Strategy<Value = Value> {
    let word = prop::sample::select(vec![
        "steps",
        "id",
        "uses",
        "needs",
        "with",
        "a",
        "b",
        "core.echo/echo",
        "$from",
        "$secret",
        "/steps/a/output",
        "retry",
        "timeoutMs",
        "when",
        "",
        "~/",
    ]);
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        word.clone().prop_map(Value::from),
    ];
    let value = leaf.prop_recursive(5, 40, 5, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::vec((word.clone(), inner), 0..5).prop_map(|fields| {
                fields
                    .into_iter()
                    .map(|(key, item)| (key.to_owned(), item))
                    .collect()
            }),
        ]
    });
    prop_oneof![
        value.clone(),
        prop::collection::vec(value, 1..4).prop_map(|steps| draft(&steps)),
    ]
}

#[test]
fn a_zero_backoff_retries_in_the_next_decision_without_a_redelivery() {
    // A retry without a backoff is the only wait that is due as soon as it starts.
    let mut without_backoff = super::kit::step("a");
    without_backoff["retry"] = json!({ "maxAttempts": 2, "backoffMs": 0, "backoffMsMax": 0 });
    let world = given_running(&[without_backoff])
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"]);
    let StepState::RetryWait { at } = &world.step("a").state else {
        panic!("{:?}", world.step("a"));
    };
    assert_eq!(*at, super::kit::at(0));
    world.when_woken(1).then(["a started #2"]).then_idempotent();
}
