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

const BLOCKED_STEPS: &str = "/v1/events?type=execution.step.blocked";

/// The number of an execution's waiting steps among which a new one is searched.
const STEPS_MAX: u32 = 50;

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The minimum time between two desktop notifications, so that a burst of calls causes at most two.
const NOTIFICATION_INTERVAL: Duration = Duration::from_secs(10);

const TITLE: &str = "A call is waiting for approval";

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
    async fn follow(&mut self) -> Result<(), Failure> {
        let api = Api::new(self.context, Role::Admin.as_str(), ApiTransport::Http)?;
        let mut feed = Feed::endless(&api, BLOCKED_STEPS.to_owned(), false);
        let mut last = None;
        while let Some(event) = feed.next().await? {
            let input = json!({ "all": true, "executionId": event.string_field("executionId"), "limit": STEPS_MAX });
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
            notify(tool, context, page).await;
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

/// Without a desktop, the line in the terminal remains.
async fn notify(tool: String, context: Context, page: String) {
    if cfg!(target_os = "macos") {
        let script = [
            "on run argv",
            "display notification (item 2 of argv) with title (item 1 of argv)",
            "end run",
        ];
        let mut arguments: Vec<_> = script.into_iter().flat_map(|it| ["-e", it]).collect();
        arguments.extend([TITLE, &tool]);
        output_of("osascript", &arguments).await;
        return;
    }
    match output_of(
        "notify-send",
        &["--action=default=Open", "--", TITLE, &tool],
    )
    .await
    {
        Some(output) if output.stdout.starts_with(b"default") => {
            // The browser may have no session yet.
            let link = crate::owner_link::owner_link(&context).await;
            let link = link.map(|it| it.replacen('#', &format!("?next={page}#"), 1));
            browser::open(&link.unwrap_or_else(|| format!("{}{page}", context.url)));
        }
        // Versions before 0.7.10 have no actions.
        Some(output) if !output.status.success() => {
            output_of("notify-send", &["--", TITLE, &tool]).await;
        }
        Some(_) | None => {}
    }
}

async fn output_of(program: &str, arguments: &[&str]) -> Option<Output> {
    let mut command = Command::new(program);
    let command = command.args(arguments).stdin(Stdio::null());
    command.kill_on_drop(true).output().await.ok()
}
