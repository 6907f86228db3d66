//! Runs a replay, optionally with a progress line.

use std::{
    io::{self, IsTerminal as _, Write as _},
    time::Duration,
};

use client::failure::Failure;
use replay::{Options, Progress, ReplayError, Report, Selection, Source};
use terminal::screen::Screen;
use tokio::time::Instant;

/// The progress update interval: frequent enough to show movement, but slow enough to read.
pub const UPDATE_INTERVAL: Duration = Duration::from_millis(500);

/// Replays the selection and shows progress.
pub async fn replay_with_progress(
    source: Source,
    selection: &Selection,
    options: &Options,
    screen: Screen,
) -> Result<Report, Failure> {
    let mut meter = ProgressMeter::new(screen);
    let report = run_replay(source, selection, options, &mut |it| meter.show(it)).await;
    meter.clear();
    report
}

/// Replays the selection without showing progress.
pub async fn replay_silently(source: Source, selection: &Selection) -> Result<Report, Failure> {
    run_replay(source, selection, &Options::default(), &mut |_| {}).await
}

pub async fn run_replay(
    source: Source,
    selection: &Selection,
    options: &Options,
    progress: &mut (dyn FnMut(Progress) + Send),
) -> Result<Report, Failure> {
    let report = replay::run_with_options(source, selection, options, progress).await;
    report.map_err(|error| {
        if let ReplayError::Remote(error) = error {
            error
                .downcast()
                .map_or_else(Failure::Inconclusive, |failure| *failure)
        } else if error.is_unreachable() {
            Failure::unreachable("cannot read the log", error)
        } else {
            Failure::Inconclusive(Box::new(error))
        }
    })
}

/// A progress indicator on standard error, shown only if that is a terminal.
pub struct ProgressMeter {
    screen: Screen,
    started: Instant,
    /// The time of the next update. `None` if progress is disabled.
    next_update: Option<Instant>,
    is_shown: bool,
}

impl ProgressMeter {
    fn new(screen: Screen) -> Self {
        let begun = Instant::now();
        Self {
            screen,
            started: begun,
            next_update: io::stderr().is_terminal().then(|| begun + UPDATE_INTERVAL),
            is_shown: false,
        }
    }

    fn show(&mut self, progress: Progress) {
        let now = Instant::now();
        if self.next_update.is_none_or(|due| now < due) {
            return;
        }
        self.next_update = Some(now + UPDATE_INTERVAL);
        self.is_shown = true;
        let text = progress.render(now - self.started);
        if self.screen.is_json() {
            self.screen.with_notes_to_stderr().note("replay", &text);
        } else {
            let _ = write!(io::stderr().lock(), "\r\u{1b}[K{text}");
        }
    }

    /// Clears the progress line.
    fn clear(&self) {
        if self.is_shown && !self.screen.is_json() {
            let _ = write!(io::stderr().lock(), "\r\u{1b}[K");
        }
    }
}
