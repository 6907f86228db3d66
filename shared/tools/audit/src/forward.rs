//! Forwards a workspace's events as JSON Lines, for a SIEM, and resumes where the previous run stopped.
//!
//! The cursor advances only after a page is on disk, so there are no gaps. Before a page is appended to a file, the
//! cursor file records the page's bounds and the file's length. After a crash, the same page is fetched again and
//! only its missing bytes are appended, so there are no duplicates either.
//!
//! * `cursor_file`: the saved progress
//! * `output`: the file or standard output

mod cursor_file;
mod output;

use std::path::PathBuf;

use client::{failure::Failure, retry::RetryLimits};
use contracts::{canonical::decimal, operations::event::ListInput, time::Timestamp};
use domain::trace::Payloads;
use replay::export::Item;
use terminal::session::Session;

use self::cursor_file::{CursorFile, PendingWrite};
use crate::{
    event_json::{describe_unreadable, to_cloud_event},
    remote::{Filter, Page},
};

pub struct ForwardOptions {
    /// The file to append to, instead of standard output.
    pub output: Option<PathBuf>,
    pub cursor_file: Option<PathBuf>,
    /// Applies only if the cursor file does not exist yet.
    pub since: Option<Timestamp>,
    pub payloads: Payloads,
    /// Whether to keep waiting for new events.
    pub follows: bool,
}

/// Forwards events up to the current end of the log, and returns their number. With `follows`, it returns only on
/// failure.
pub async fn run(session: &Session, options: &ForwardOptions) -> Result<u64, Failure> {
    let mut saved = CursorFile::open(options.cursor_file.clone(), options.since)?;
    let filter = Filter {
        since: saved.progress.since,
        ..Filter::default()
    };
    let mut input = ListInput {
        cursor: saved.progress.cursor.clone(),
        up_to: saved.progress.pending.as_ref().map(|it| it.up_to.clone()),
        ..filter.into_input()
    };
    let mut limits = RetryLimits::FIRST_REQUEST;
    let mut forwarded = 0;
    let mut is_recovering = input.up_to.is_some();
    loop {
        let page = Page::fetch(session, &input, limits).await;
        let page = page.map_err(|failure| saved.explain(failure))?;
        let (lines, count) = encode_lines(page.items, options.payloads)?;
        forwarded += count;
        match &options.output {
            None => output::write_stdout(&lines)?,
            Some(_) if lines.is_empty() => {}
            Some(path) => {
                let file = output::OutputFile::open(path)?;
                let offset = match &saved.progress.pending {
                    Some(pending) => pending.offset,
                    None => file.length()?,
                };
                let up_to = page.end.clone();
                saved.begin_write(PendingWrite { up_to, offset })?;
                file.complete(offset, &lines)?;
            }
        }
        saved.advance(&page.cursor)?;
        // An interrupted run's snapshot ends in the past, so continue with a new one.
        let was_recovering = std::mem::take(&mut is_recovering);
        if !page.has_more && !was_recovering && !options.follows {
            return Ok(forwarded);
        }
        input.cursor = Some(page.cursor);
        input.up_to = (page.has_more && !was_recovering).then_some(page.end);
        input.wait = options.follows.then_some(true);
        limits = if options.follows {
            RetryLimits::FOREVER
        } else {
            RetryLimits::IN_PROGRESS
        };
    }
}

/// Encodes one line per event, and returns the lines and their number.
fn encode_lines(items: Vec<Item>, payloads: Payloads) -> Result<(Vec<u8>, u64), Failure> {
    let mut lines = Vec::new();
    let mut count = 0;
    for message in items
        .into_iter()
        .filter_map(Item::into_message)
        .filter(|it| it.entry.stub().is_none())
    {
        let event = to_cloud_event(&message.entry, payloads).unwrap_or_else(|cause| {
            // A decoding error can quote the payload.
            let cause = match payloads {
                Payloads::Full => &cause,
                Payloads::Masked => "cannot decode the event",
            };
            describe_unreadable(&message.entry, cause)
        });
        let line = serde_json::to_vec(&event).map_err(anyhow::Error::new)?;
        lines.extend(decimal::untag_bytes(line));
        lines.push(b'\n');
        count += 1;
    }
    Ok((lines, count))
}
