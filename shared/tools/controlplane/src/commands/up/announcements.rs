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
    time::{Instant, sleep},
};

use crate::output::approval::render_brief;

const BLOCKED_STEPS: &str = "/v1/events?type=execution.step.blocked";

/// The number of an execution's waiting steps among which a new one is searched.
const STEPS_MAX: u32 = 50;

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The minimum time between two desktop notifications, so that a burst of calls causes only one.
const NOTIFICATION_INTERVAL: Duration = Duration::from_secs(10);

const TITLE: &str = "A call is waiting for approval";

struct Announcer<'a> {
    context: &'a Context,
    global: &'a GlobalArgs,
    /// False if a script has started the control plane.
    has_desktop: bool,
    notified_at: Option<Instant>,
    /// Has only the newest notification, whose process waits for a click.
    notification: JoinSet<()>,
}

pub async fn run(context: &Context, global: &GlobalArgs, is_in_background: bool) -> Infallible {
    let mut announcer = Announcer {
        context,
        global,
        has_desktop: is_in_background || (io::stdout().is_terminal() && !global.screen().is_json()),
        notified_at: None,
        notification: JoinSet::new(),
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
            // `up` shows its own request to confirm an edit.
            let is_edit = |it: &ApprovalSummary| {
                it.step_id.as_str() == "edit"
                    && it
                        .uses
                        .as_ref()
                        .is_some_and(|it| is_reserved(it.key.as_str()))
            };
            let is_new = |it: &&ApprovalSummary| {
                event.string_field("stepId") == Some(it.step_id.as_str()) && !is_edit(it)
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
        let is_due = self
            .notified_at
            .is_none_or(|it| it.elapsed() >= NOTIFICATION_INTERVAL);
        if is_due && self.has_desktop {
            self.notified_at = Some(Instant::now());
            self.notification = JoinSet::new();
            // Other users can see a process's arguments, and a locked screen shows the text, so it has no inputs.
            let tool = item.uses.as_ref().zip(item.action.as_ref());
            let tool = tool.map(|(skill, action)| format!("{}/{action}", skill.key));
            self.notification
                .spawn(notify(tool.unwrap_or_default(), self.context.clone(), page));
        }
    }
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
            let link = crate::commands::open::owner_link(&context).await;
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
