//! Copies the broker's output to its log file, and detects failures that only a restart clears.
//!
//! The output is read from a pipe because the log file cannot record the failure when the disk is full.

use std::{fs::File, future::pending, time::Duration};

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::ChildStderr,
    sync::mpsc,
    task::JoinHandle,
    time::timeout,
};

/// How long to wait for the remaining output of a process that has exited. The pipe stays open if the process was a
/// wrapper script whose child is still running.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

/// The messages that report a storage failure, each as its beginning and a part of the rest. Matching the beginning
/// ensures that a client cannot cause a restart with a user name or subject that the broker logs.
const STORAGE_FAILURES: [(&str, &str); 6] = [
    ("[ERR] Filestore [CONTROL_PLANE", "Critical write error"),
    ("[ERR] JetStream stream '", "critical write error"),
    ("[ERR] JetStream failed to store a msg", "no space left"),
    ("[ERR] JetStream out of ", "will be DISABLED"),
    ("[ERR] JetStream file resource limits exceeded", "server"),
    ("[ERR] JetStream resource limits exceeded", "server"),
];

pub(super) struct BrokerOutput {
    failures: mpsc::Receiver<String>,
    task: JoinHandle<()>,
}

impl BrokerOutput {
    pub fn copy(output: ChildStderr, log: File) -> Self {
        let (sender, failures) = mpsc::channel(1);
        let task = tokio::spawn(async move {
            let mut lines = BufReader::new(output).split(b'\n');
            let mut log = tokio::fs::File::from_std(log);
            while let Ok(Some(mut line)) = lines.next_segment().await {
                if let Some(failure) = storage_failure(&String::from_utf8_lossy(&line)) {
                    // Only the first failure matters.
                    let _ = sender.try_send(failure.to_owned());
                }
                line.push(b'\n');
                // Lines are lost while the disk is full.
                let _ = log.write_all(&line).await;
                let _ = log.flush().await;
            }
        });
        Self { failures, task }
    }

    /// Waits until the broker reports a storage failure, and returns its message.
    pub async fn storage_failure(&mut self) -> String {
        match self.failures.recv().await {
            Some(failure) => failure,
            None => pending().await,
        }
    }

    /// Waits until the log file has the last output of a broker that has exited.
    pub async fn finish(self) {
        let _ = timeout(FINISH_TIMEOUT, self.task).await;
    }
}

/// Returns the message of a log line if it reports a storage failure.
fn storage_failure(line: &str) -> Option<&str> {
    // A line starts with the process ID, the date and the time.
    let entry = line.splitn(4, ' ').nth(3)?;
    let is_match = |(start, part): &(&str, &str)| entry.starts_with(start) && entry.contains(part);
    let is_failure = STORAGE_FAILURES.iter().any(is_match);
    if !is_failure {
        return None;
    }
    entry.strip_prefix("[ERR] ")
}
