//! `approval.list` and its feed: the pending approvals that a caller can vote on, and changes to them.

use contracts::plan::{Mode, Start};
use domain::execution::intake::Submission;
use policy::defaults::default_bundle;
use serde_json::Value;

use super::{
    in_process::{Caller, Feed, Projector, READER, REQUESTER, STRANGER, VOTER, World},
    queries::{execution_ids, items},
    story::{Story, actor, echo, submission},
};

/// Creates a world whose blocks are open at the current time.
async fn world() -> World {
    let world = World::new();
    world.story.use_system_time();
    world.story.activate(&default_bundle()).await;
    world
}

async fn list(caller: &Caller, world: &World, query: &str) -> Value {
    let end = world.story.end().await;
    caller
        .ok(&format!("/v1/approvals?atLeast={end}{query}"))
        .await
}

async fn by(story: &Story, who: &str) -> String {
    let submission = Submission {
        actor: actor(who, &["intent.submit"]),
        ..submission(Start::Auto, Mode::Assist, &echo())
    };
    story.submitted_as(&submission).await.to_string()
}

#[tokio::test]
async fn list_shows_the_approvals_that_the_caller_can_vote_on() {
    let world = world().await;
    let by_sam = by(&world.story, "sam").await;
    let by_ann = by(&world.story, "ann").await;
    let done = world.story.submitted(Mode::Autonomous, &echo()).await;
    let projector = world.projector().await;
    let [voter, requester, reader] = [VOTER, REQUESTER, READER].map(|name| projector.caller(name));
    let of_voter = list(&voter, &world, "").await;
    assert_eq!(execution_ids(&of_voter), std::slice::from_ref(&by_sam));
    assert_eq!(of_voter["total"], 1);
    let item = &of_voter["items"][0];
    assert_eq!(item["stepId"], "say");
    assert_eq!(item["mayVote"], true);
    assert_eq!(item["actorId"], "sam");
    let execution = reader.ok(&format!("/v1/executions/{by_sam}")).await;
    assert_eq!(
        item["approval"],
        execution["execution"]["steps"][0]["approval"]
    );
    // Requesters do not vote on their own requests.
    assert_eq!(
        execution_ids(&list(&requester, &world, "").await),
        std::slice::from_ref(&by_ann)
    );
    // A caller who cannot vote sees nothing without `all`.
    assert_eq!(list(&reader, &world, "").await["total"], 0);
    let all = list(&reader, &world, "&all=true").await;
    assert_eq!(execution_ids(&all), [by_sam.clone(), by_ann.clone()]);
    assert!(items(&all).iter().all(|it| it["mayVote"] == false));
    let all = list(&voter, &world, "&all=true").await;
    let may: Vec<_> = items(&all).iter().map(|it| it["mayVote"] == true).collect();
    assert_eq!(may, [true, false]);
    let one = list(&voter, &world, &format!("&executionId={by_ann}&all=true")).await;
    assert_eq!(execution_ids(&one), std::slice::from_ref(&by_ann));
    let stranger = projector.caller(STRANGER);
    assert_eq!(list(&stranger, &world, "&all=true").await["total"], 0);
    assert!(!execution_ids(&all).contains(&done.to_string()));
    // The list is paginated.
    let first = list(&voter, &world, "&all=true&limit=1").await;
    let next = first["nextCursor"].as_str().unwrap();
    let second = list(&voter, &world, &format!("&all=true&limit=1&cursor={next}")).await;
    assert_eq!(
        [execution_ids(&first), execution_ids(&second)].concat(),
        execution_ids(&all)
    );
    assert!(second.get("nextCursor").is_none());

    // An approval is removed from the list once the caller has voted.
    world.story.approve(by_sam.parse().unwrap(), "say").await;
    assert_eq!(list(&voter, &world, "").await["total"], 0);
    projector.stop().await;
}

/// An expired block cannot be voted on, even if its expiry is not in the log yet.
#[tokio::test]
async fn expired_approvals_are_not_listed() {
    let world = World::with_policy().await;
    by(&world.story, "sam").await;
    let (projector, caller) = world.projector_for(VOTER).await;
    assert_eq!(list(&caller, &world, "&all=true").await["total"], 0);
    projector.stop().await;
}

async fn assert_next(feed: &mut Feed, kind: &str, execution: &str) {
    let (_, event) = feed.next().await.unwrap();
    assert_eq!(event["type"], format!("controlPlane.{kind}"));
    assert_eq!(event["correlationid"], execution);
}

async fn feed(projector: &Projector, name: &'static str) -> Feed {
    let mut feed = projector
        .caller(name)
        .open("/v1/approvals/events", None)
        .await;
    feed.begun().await;
    feed
}

#[tokio::test]
async fn feed_reports_changes_to_the_callers_pending_approvals() {
    let world = world().await;
    let before = by(&world.story, "sam").await;
    let projector = world.projector().await;
    list(&projector.caller(VOTER), &world, "").await;
    let mut of_voter = feed(&projector, VOTER).await;
    let mut of_requester = feed(&projector, REQUESTER).await;
    // Wait for each event in turn, because events of different executions have no defined order.
    let by_sam = by(&world.story, "sam").await;
    assert_next(&mut of_voter, "execution.step.blocked", &by_sam).await;
    let by_ann = by(&world.story, "ann").await;
    world.story.approve(before.parse().unwrap(), "say").await;
    assert_next(&mut of_voter, "execution.approved", &before).await;
    world.story.cancel(by_sam.parse().unwrap()).await;
    assert_next(&mut of_voter, "execution.cancel.requested", &by_sam).await;
    assert_next(&mut of_voter, "execution.failed", &by_sam).await;
    assert_next(&mut of_requester, "execution.step.blocked", &by_ann).await;
    projector.stop().await;
}
