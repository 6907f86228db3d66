//! Announces each call that starts to wait for approval: in the terminal of `up`, and on the desktop.

use std::{
    convert::Infallible,
    io::{self, IsTerminal as _},
    process::{Output, Stdio},
    time::Duration,
};

use client::{
    api::{Api, ApiTransport},
    context::Context,
    failure::Failure,
    feed::Feed,
};
use contracts::{
    operations::approval::{ApprovalSummary, ListOutput},
    registry::{OperationName, Role},
};
use serde_json::json;
use skills::entry_point::is_reserved;
use terminal::{browser, session::GlobalArgs};
use tokio::{
    process::Command,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use crate::output::approval::render_brief;

const BLOCKED_STEPS: &str = "/v1/events?type=execution.step.blocked&omitPayloads=true";

/// The page of the console that also lists the calls that wait for other approvers.
const ALL_APPROVALS: &str = "/approvals?all";

/// The number of an execution's waiting steps among which a new one is searched.
const STEPS_MAX: u32 = 50;

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The minimum time between two desktop notifications, so that a burst of calls causes at most two.
const NOTIFICATION_INTERVAL: Duration = Duration::from_secs(10);

struct Announcer<'a> {
    context: &'a Context,
    global: &'a GlobalArgs,
    /// False if a script has started the control plane.
    has_desktop: bool,
    /// Whether nobody sees the output of `up`, which has its own request to confirm an edit.
    is_in_background: bool,
    /// The time of the newest notification, which may still be to come.
    notified_at: Option<Instant>,
    /// The two newest notifications, whose processes wait for a click.
    notifications: [JoinSet<()>; 2],
}

pub async fn run(context: &Context, global: &GlobalArgs, is_in_background: bool) -> Infallible {
    let mut announcer = Announcer {
        context,
        global,
        has_desktop: is_in_background || (io::stdout().is_terminal() && !global.screen().is_json()),
        is_in_background,
        notified_at: None,
        notifications: Default::default(),
    };
    announcer.remind().await;
    let mut has_warned = false;
    loop {
        if let Err(failure) = announcer.follow().await
            && !std::mem::replace(&mut has_warned, true)
        {
            let text = format!(
                "waiting calls may not be announced, so check `controlplane status`: {failure}"
            );
            global.screen().note("warning", &text);
        }
        sleep(RETRY_AFTER).await;
    }
}

impl Announcer<'_> {
    /// Announces the calls that have waited since before this start. `follow` reports a failure.
    async fn remind(&mut self) {
        let Ok(api) = admin(self.context) else { return };
        let Some(waiting) = oldest(&api, self.is_in_background).await else {
            return;
        };
        if let Some(item) = waiting.items.first().filter(|it| !is_edit(it)) {
            self.announce(item, &api);
        }
    }

    async fn follow(&mut self) -> Result<(), Failure> {
        let api = admin(self.context)?;
        let mut feed = Feed::endless(&api, BLOCKED_STEPS.to_owned(), false);
        let mut last = None;
        while let Some(event) = feed.next().await? {
            // In the background, the announcement goes to a file, which no erasure covers.
            let input = json!({
                "all": true, "executionId": event.string_field("executionId"),
                "omitPayloads": self.is_in_background, "limit": STEPS_MAX,
            });
            let waiting: ListOutput = api.call(OperationName::ApprovalList, &input).await?;
            let announces_edits = self.is_in_background;
            let is_new = |it: &&ApprovalSummary| {
                event.string_field("stepId") == Some(it.step_id.as_str())
                    && (announces_edits || !is_edit(it))
            };
            for item in waiting.items.iter().filter(is_new) {
                // Several steps of one plan can start to wait together.
                let current = Some((item.execution_id, item.opened_at));
                if std::mem::replace(&mut last, current) != current {
                    self.announce(item, &api);
                }
            }
        }
        Ok(())
    }

    fn announce(&mut self, item: &ApprovalSummary, api: &Api) {
        let screen = self.global.screen();
        let call = render_brief(item);
        let page = format!("/executions/{}", item.execution_id);
        let link = api.console_url(&page);
        screen.note(
            "waiting",
            &format!("{call}: run `controlplane approve`, or open {link}"),
        );
        let now = Instant::now();
        if !self.has_desktop || self.notified_at.is_some_and(|it| it > now) {
            return;
        }
        let due = self
            .notified_at
            .map_or(now, |it| now.max(it + NOTIFICATION_INTERVAL));
        self.notified_at = Some(due);
        // Other users can see a process's arguments, and a locked screen shows the text, so it has no inputs.
        let tool = match item.uses.as_ref().zip(item.action.as_ref()) {
            _ if is_edit(item) => "An edit of the project file".to_owned(),
            Some((skill, action)) => format!("{}/{action}", skill.key),
            None => String::new(),
        };
        let context = self.context.clone();
        let mut notification = JoinSet::new();
        notification.spawn(async move {
            sleep_until(due).await;
            if !notify(tool, context, page).await {
                screen.note(
                    "warning",
                    "the desktop notification has failed, so check `controlplane status`",
                );
            }
        });
        self.notifications.swap(0, 1);
        self.notifications[1] = notification;
    }
}

fn is_edit(item: &ApprovalSummary) -> bool {
    let is_built_in = item
        .uses
        .as_ref()
        .is_some_and(|it| is_reserved(it.key.as_str()));
    is_built_in && item.step_id.as_str() == "edit"
}

fn admin(context: &Context) -> Result<Api, Failure> {
    Api::new(context, Role::Admin.as_str(), ApiTransport::Http)
}

/// Returns the call that has waited longest, and the number of all.
async fn oldest(api: &Api, omits_payloads: bool) -> Option<ListOutput> {
    let input = json!({ "all": true, "omitPayloads": omits_payloads, "limit": 1 });
    api.call(OperationName::ApprovalList, &input).await.ok()
}

/// Returns false if the desktop has rejected the notification. Without one, the line in the terminal remains.
async fn notify(mut tool: String, context: Context, mut page: String) -> bool {
    let waiting = async { oldest(&admin(&context).ok()?, true).await };
    let mut title = "A call is waiting for approval".to_owned();
    if let Some(total) = waiting.await.map(|it| it.total).filter(|it| *it > 1) {
        title = format!("{total} calls are waiting for approval");
        tool = format!("{tool}, and {} more", total - 1);
        ALL_APPROVALS.clone_into(&mut page);
    }
    if cfg!(target_os = "macos") {
        let script = [
            "on run argv",
            "display notification (item 2 of argv) with title (item 1 of argv)",
            "end run",
        ];
        let mut arguments: Vec<_> = script.into_iter().flat_map(|it| ["-e", it]).collect();
        arguments.extend([title.as_str(), &tool]);
        return output_of("osascript", &arguments)
            .await
            .is_none_or(|it| it.status.success());
    }
    let mut output = output_of(
        "notify-send",
        &["--action=default=Open", "--", &title, &tool],
    )
    .await;
    if output
        .as_ref()
        .is_some_and(|it| it.stdout.starts_with(b"default"))
    {
        // The browser may have no session yet.
        let link = crate::owner_link::owner_link(&context).await;
        let link = link.map(|it| it.replacen('#', &format!("?next={page}#"), 1));
        browser::open(&link.unwrap_or_else(|| format!("{}{page}", context.url)));
    } else if output.as_ref().is_some_and(|it| !it.status.success()) {
        // Versions before 0.7.10 have no actions.
        output = output_of("notify-send", &["--", &title, &tool]).await;
    }
    output.is_none_or(|it| it.status.success())
}

async fn output_of(program: &str, arguments: &[&str]) -> Option<Output> {
    let mut command = Command::new(program);
    let command = command.args(arguments).stdin(Stdio::null());
    command.kill_on_drop(true).output().await.ok()
}
