//! Isolation checks for a workspace: its live feeds and inboxes must receive nothing from another workspace, and
//! the broker must deny its users access to other subjects.

use contracts::caller::CALLER_INBOX_PREFIX;
use journal::permissions::caller_name;
use testkit::user_client::{ReceivedMessage, UserClient};
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};

use crate::{
    api::sides::{Ids, ROLES, Side},
    support::transports::{PATIENCE, Plane},
};

/// The live feeds and inboxes of a workspace: everything that receives data without a further request.
pub struct Listeners {
    /// Feeds for this workspace, each with its path.
    feeds: Vec<(&'static str, watch::Receiver<String>)>,
    /// Feeds for executions that belong to the other workspace or do not exist. They must stay empty.
    silent: Vec<watch::Receiver<String>>,
    inboxes: Vec<mpsc::UnboundedReceiver<ReceivedMessage>>,
}

/// Opens a live feed and collects everything that it sends from now on.
async fn collect_feed(
    plane: &Plane,
    workspace: &str,
    who: &str,
    path: &str,
) -> watch::Receiver<String> {
    let mut response = plane.feed(workspace, who, path).await;
    assert_eq!(response.status(), 200, "{path}");
    let (sender, received) = watch::channel(String::new());
    tokio::spawn(async move {
        while let Ok(Some(chunk)) = response.chunk().await {
            let text = String::from_utf8_lossy(&chunk);
            sender.send_modify(|all| all.push_str(&text));
        }
    });
    received
}

impl Listeners {
    pub async fn of(plane: &Plane, side: &Side) -> Self {
        let mut listeners = Self {
            feeds: Vec::new(),
            silent: Vec::new(),
            inboxes: Vec::new(),
        };
        let workspace = side.workspace;
        for (role, path) in [
            ("admin", "/v1/events"),
            ("approver", "/v1/approvals/events"),
        ] {
            let feed = collect_feed(plane, workspace, &side.person(role), path).await;
            listeners.feeds.push((path, feed));
        }
        for (role, _) in ROLES {
            let person = plane.person(workspace, &side.person(role));
            // The subscription is limited to this workspace's account. Other accounts receive responses on the
            // same subjects.
            let answers = format!("{CALLER_INBOX_PREFIX}.>");
            listeners.inboxes.push(person.guest.listen(&answers).await);
        }
        listeners
    }

    /// Opens feeds from the start of the log for an execution of the other workspace and for one that does not
    /// exist.
    pub async fn listen_to(&mut self, plane: &Plane, side: &Side, theirs: &Ids) {
        for ids in [theirs, &side.nowhere()] {
            let path = format!("/v1/events?after=v1&executionId={}", ids.execution);
            let feed = collect_feed(plane, side.workspace, &side.person("admin"), &path).await;
            self.silent.push(feed);
        }
    }

    /// Waits until each feed has sent this workspace's marker, and the first feed has also sent `execution`. Then
    /// checks everything that was received.
    pub async fn check_isolation(&mut self, side: &Side, other: &Side, execution: &str) {
        for (number, (path, feed)) in self.feeds.iter_mut().enumerate() {
            // Not every execution needs approval, so only the first feed must mention it.
            let has_marker = feed.wait_for(|text| {
                text.contains(side.marker) && (number > 0 || text.contains(execution))
            });
            let waited = timeout(PATIENCE, has_marker).await;
            assert!(
                waited.is_ok_and(|text| text.is_ok()),
                "{path} did not report the last execution"
            );
        }
        let (theirs, own) = (other.executions.borrow(), side.executions.borrow());
        for (path, feed) in &self.feeds {
            let feed = feed.borrow();
            side.check_no_leak(other, &feed, path);
            assert!(theirs.iter().all(|ids| !feed.contains(&ids.execution)));
        }
        let feed = self.feeds[0].1.borrow();
        assert!(feed.contains("data:"), "{}", *feed);
        let reported = own.iter().filter(|ids| feed.contains(&ids.execution));
        assert!(
            reported.count() > own.len() / 2,
            "the feed reported too few executions"
        );
        for feed in &self.silent {
            let feed = feed.borrow();
            assert!(!feed.contains("data:"), "{}", *feed);
        }
        assert!(!self.silent.is_empty());
        drop(feed);
        let mut answers = 0;
        for inbox in &mut self.inboxes {
            while let Ok(heard) = inbox.try_recv() {
                let text = format!(
                    "{} {:?} {}",
                    heard.subject,
                    heard.headers,
                    String::from_utf8_lossy(&heard.payload)
                );
                side.check_no_leak(other, &text, &"an inbox on NATS");
                answers += 1;
            }
        }
        assert!(
            answers > 10,
            "the inboxes received only {answers} responses"
        );
        let marked = side.marked.borrow();
        assert!(marked.contains("an inbox on NATS"), "{marked:#?}");
    }
}

/// Checks that the broker denies every user of a workspace access to the other workspace's subjects.
pub async fn is_refused_by_the_broker(plane: &Plane, side: &Side, other: &Side) {
    let (their, them) = (other.workspace, other.person("submitter"));
    for (role, _) in ROLES {
        let me = side.person(role);
        let person = plane.person(side.workspace, &me);
        let user = caller_name(&person.workspace, &person.id);
        let mut guest = plane.guest(&user, CALLER_INBOX_PREFIX).await;
        check_foreign_subjects(&mut guest, &user, their, &them).await;
        // A user's name in its own workspace grants no permissions in the other one.
        for subject in [
            format!("cp.api.{their}.{me}.execution.list"),
            format!("cp.inbox.{their}.{me}"),
        ] {
            assert!(!guest.may_publish(&subject).await, "{user}: {subject}");
        }
        let own = format!("cp.inbox.{}.{me}", side.workspace);
        assert!(guest.may_publish(&own).await, "{user}: {own}");
    }
}

pub async fn check_foreign_subjects(guest: &mut UserClient, user: &str, their: &str, them: &str) {
    for subject in [
        format!("cp.api.{their}.>"),
        format!("cp.api.{their}.{them}.>"),
        format!("cp.inbox.{their}.>"),
        format!("cp.refused.{their}.>"),
        format!("controlPlane.{their}.>"),
        format!("events.{their}.>"),
        format!("cp.skill.{their}.>"),
        "_INBOX_intake.>".to_owned(),
        "_INBOX_executor.>".to_owned(),
        "_R_.>".to_owned(),
        "cp.>".to_owned(),
        "$JS.>".to_owned(),
        ">".to_owned(),
    ] {
        assert!(
            !guest.may_subscribe(&subject).await,
            "{user} can subscribe to {subject}"
        );
    }
    for subject in [
        format!("cp.api.{their}.{them}.intent.submit"),
        format!("cp.inbox.{their}.{them}"),
        format!("cp.refused.{their}.{them}.1"),
        format!("controlPlane.{their}.execution.2a.some-id.1.intent.received"),
        format!("events.{their}.execution.2a.some-id.1.intent.received"),
        format!("cp.skill.{their}.desk"),
        "_INBOX.x".to_owned(),
        "_INBOX_intake.x".to_owned(),
        "$JS.API.STREAM.MSG.GET.CONTROL_PLANE_00".to_owned(),
        "$SRV.PING".to_owned(),
    ] {
        assert!(
            !guest.may_publish(&subject).await,
            "{user} can publish to {subject}"
        );
    }
}
