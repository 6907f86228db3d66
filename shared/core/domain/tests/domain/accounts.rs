//! Tests for steps that run with their user's own account.

use contracts::{
    event::Event,
    events::executor::{StepBlocked, StepStarted},
    facts::{Actor, ActorType},
    ids::ConnectionId,
    subject::AggregateId,
};
use domain::{
    execution::{attempt_outcome::Outcome, steps::is_outdated, waits},
    principal::{
        PrincipalHistory,
        connections::{Change, NewCredential},
    },
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::kit::{
    HOUR, Registry, SECOND, World, actor, after, assist, at, attempt_result, compensable, draft,
    failure, paused, resumed, retried, retrying, step, submission, submitted, workspace,
};

const WAITS: &str = "a waits for sam to connect their `ops` account";
const WAITS_FOR_CONSENT: &str = "a waits for sam to let `portal` use their `ops` account";

fn requested_by(requester: Actor, steps: &[Value]) -> World {
    let mut submission = submission(Some(draft(steps)));
    submission.actor = requester;
    let act = json!({ "input": {}, "output": {}, "effect": "write", "risk": "low" });
    let metadata = json!({ "personalAccounts": true, "actions": { "act": act } });
    submitted(submission).catalogue(|it| it.install("ops", "1.1.0", &metadata))
}

fn personal(steps: &[Value]) -> World {
    requested_by(actor("sam"), steps)
}

fn change(
    registry: &mut Registry,
    user: &str,
    decide: impl Fn(Change<'_>, &PrincipalHistory) -> Vec<Event>,
) {
    let by = actor(user);
    let entry = registry.catalogue.principals().get(&workspace(), &by.id);
    let history = entry.map(|it| it.history.clone()).unwrap_or_default();
    let change = Change {
        user: &by.id,
        skill: &"ops".parse().unwrap(),
        by: &by,
        now: at(0),
    };
    for event in decide(change, &history) {
        registry.append(&AggregateId::principal(workspace(), &by.id), event);
    }
}

fn id(number: u128) -> ConnectionId {
    ConnectionId::of(Uuid::from_u128(number))
}

impl World {
    fn connected(self, user: &str, number: u128, account: Option<&str>) -> Self {
        let credential = NewCredential {
            id: id(number),
            account: account.map(str::to_owned),
        };
        self.catalogue(|it| {
            change(it, user, |change, history| {
                change.add(history, Some(&credential), &[]).unwrap()
            });
        })
    }

    fn allowing_portal(self) -> Self {
        let hosts = [self
            .registry
            .catalogue
            .principals()
            .host(&workspace(), &actor("portal").id)];
        self.catalogue(|it| {
            change(it, "sam", |change, history| {
                change.add(history, None, &hosts).unwrap()
            });
        })
    }

    #[expect(
        clippy::redundant_closure_for_method_calls,
        reason = "the path is not generic over the lifetime"
    )]
    fn disconnected(self) -> Self {
        self.catalogue(|it| change(it, "sam", |change, history| change.revoke(history)))
    }

    fn used_connection(&self) -> ConnectionId {
        self.last::<StepStarted>().connection.unwrap().connection_id
    }
}

#[test]
fn a_call_waits_for_its_own_users_account_and_then_records_it() {
    let started = personal(&[step("a")])
        .started()
        .then(["run 1 started", WAITS])
        .then_idempotent()
        .connected("ann", 1, None)
        .when_timer(1)
        .then_nothing()
        .connected("sam", 2, None)
        .when_timer(1)
        .then(["a started #1"]);
    assert_eq!(started.used_connection(), id(2));
    assert_eq!(waits::connection_recheck_at(&started.state, at(0)), None);
}

#[test]
fn the_wait_ends_after_a_day_and_a_retry_waits_again() {
    let waiting = personal(&[step("a")]).started();
    assert_eq!(
        waits::connection_recheck_at(&waiting.state, at(0)),
        Some(at(24 * HOUR))
    );
    let failed = waiting
        .when_timer_at(1, 24 * HOUR)
        .then(["failed: DEADLINE_EXCEEDED"]);
    retried(failed).when_woken(1).then(["run 2 started", WAITS]);
}

#[test]
fn a_pause_a_hold_and_a_cancellation_apply_while_the_call_waits() {
    let waiting = || personal(&[step("a")]).started();
    let still_paused = paused(waiting())
        .connected("sam", 1, None)
        .when_timer_at(1, 25 * HOUR)
        .then_nothing();
    resumed(still_paused).when_woken(1).then(["a started #1"]);
    waiting()
        .catalogue(|it| it.hold("all"))
        .connected("sam", 1, None)
        .when_timer(1)
        .then(["held: a by all"]);
    waiting()
        .when_cancelled()
        .connected("sam", 1, None)
        .when_woken(1)
        .then(["failed: CANCELLED"]);
}

#[test]
fn an_agent_uses_an_account_only_if_its_user_signed_in() {
    let agent = |client: Option<&str>| {
        let requester = Actor {
            kind: ActorType::Agent,
            client: client.map(str::to_owned),
            ..actor("sam")
        };
        requested_by(requester, &[step("a")])
            .connected("sam", 1, None)
            .started()
    };
    agent(Some("editor")).then(["run 1 started", "a started #1"]);
    let denied = agent(None).then(["run 1 started", "failed: POLICY_BLOCKED"]);
    assert!(denied.failure_message().contains("acts for no user"));
}

#[test]
fn a_host_needs_the_users_permission_which_a_namesake_does_not_inherit() {
    let connected = |requester| requested_by(requester, &[step("a")]).connected("sam", 1, None);
    connected(actor("sam/portal"))
        .started()
        .then(["run 1 started", WAITS_FOR_CONSENT])
        .allowing_portal()
        .when_timer(1)
        .then(["a started #1"]);
    let namesake = Actor {
        name_since: Some(1000),
        ..actor("sam/portal")
    };
    connected(namesake)
        .allowing_portal()
        .catalogue(|it| {
            it.revoke("portal");
            it.declare("portal", Some(&["intent.submit"]));
        })
        .started()
        .then(["run 1 started", WAITS_FOR_CONSENT]);
}

#[test]
fn an_approval_covers_one_account() {
    let reconnected = |account| {
        personal(&[step("a")])
            .with_verdict("a", assist())
            .started()
            .then(["run 1 started", WAITS])
            .connected("sam", 1, Some("work"))
            .when_timer(1)
            .then(["a blocked"])
            .approved("a", "ann")
            .connected("sam", 2, account)
            .when_woken(1)
    };
    assert_eq!(
        reconnected(Some("work"))
            .then(["a started #1"])
            .used_connection(),
        id(2)
    );
    for other in [Some("private"), None] {
        let asked = reconnected(other).then(["a blocked"]).then_idempotent();
        assert!(
            asked
                .last::<StepBlocked>()
                .reason
                .contains("different account")
        );
        asked
            .approved("a", "ann")
            .when_woken(1)
            .then(["a started #1"]);
    }
}

#[test]
fn a_revoked_connection_stops_an_approved_call_and_a_resend() {
    let approved = || {
        personal(&[step("a")])
            .with_verdict("a", assist())
            .connected("sam", 1, None)
            .started()
            .approved("a", "ann")
    };
    approved().disconnected().when_woken(1).then([WAITS]);
    let is_lost = |world: &World| {
        let catalogue = &world.registry.catalogue;
        is_outdated(world.execution(), &world.last(), catalogue, catalogue)
    };
    let running = approved().when_woken(1);
    assert!(!is_lost(&running));
    assert!(is_lost(&running.disconnected()));
}

#[test]
fn an_expired_credential_costs_no_attempt_and_is_not_tried_again() {
    let started = personal(&[step("a")])
        .connected("sam", 1, None)
        .started()
        .when(attempt_result(
            "a",
            1,
            Outcome::Failed(failure("CONNECTION_EXPIRED")),
        ))
        .when_timer(1)
        .then(["a waits for sam to reconnect their `ops` account, whose credential is invalid or has expired"])
        .when_timer_at(1, HOUR)
        .then_nothing()
        .connected("sam", 2, None)
        .when_timer(1)
        .then(["a started #2"]);
    assert_eq!(started.used_connection(), id(2));
}

#[test]
fn repeating_an_unknown_outcome_with_another_account_requires_approval() {
    personal(&[retrying("a", 3)])
        .connected("sam", 1, None)
        .started()
        .after_timeout("a", 1)
        .connected("sam", 2, None)
        .when_timer_at(1, 100 * SECOND)
        .then(["a blocked"]);
}

#[test]
fn compensating_with_another_account_requires_approval() {
    let failed = personal(&[compensable("a"), after("b", &["a"])])
        .connected("sam", 1, Some("work"))
        .started()
        .after_success("a")
        .connected("sam", 2, Some("private"))
        .after_failure("b");
    assert!(
        failed
            .last::<StepBlocked>()
            .reason
            .contains("the call that this one undoes")
    );
}

#[test]
fn the_work_of_a_revoked_user_never_gets_the_account_of_a_namesake() {
    personal(&[step("a")])
        .started()
        .catalogue(|it| {
            it.revoke("sam");
            it.declare("sam", Some(&["intent.submit"]));
            it.lift_numbered("actor:sam", Some(1));
        })
        .connected("sam", 1, None)
        .when_timer(1)
        .then(["failed: POLICY_BLOCKED"]);
}

#[test]
fn a_worker_learns_only_a_verified_user_and_separates_all_requesters() {
    let requester = |name| {
        let mut submission = submission(Some(draft(&[step("a")])));
        submission.actor = actor(name);
        let world = submitted(submission).started();
        world.execution().requester_of(&world.last())
    };
    assert_eq!(requester("sam").user, Some(actor("sam").id));
    assert_eq!(requester("sam/portal").user, None);
    assert_eq!(requester("sam").session, requester("sam").session);
    assert_ne!(requester("sam").session, requester("sam/portal").session);
    assert_ne!(
        requester("ann/portal").session,
        requester("sam/portal").session
    );
}
