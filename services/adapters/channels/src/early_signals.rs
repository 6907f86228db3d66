//! Keeps a signal that arrives before the request with its `key`, because senders do not guarantee the order of events.

use std::time::Duration;

use contracts::{
    ids::{ExecutionId, SignalName},
    problem::{Code, Problem},
    time::Timestamp,
};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shared_state::StoreError;

use crate::channel::Channel;

const LIFETIME: Duration = Duration::from_hours(72);

/// The size of all signals that a channel keeps, as JSON.
const BYTES_MAX: usize = 256 * 1024;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Kept {
    /// The first idempotency key of its request.
    key: String,
    name: SignalName,
    data: Value,
    received_at: Timestamp,
    /// A signal remains while there is room, because its request can be denied and sent again.
    is_delivered: bool,
}

impl Channel {
    /// Returns `false` if the signal cannot be kept, so that its sender must try again.
    pub(crate) async fn keep_signal(
        &self,
        key: &str,
        name: &SignalName,
        data: &Value,
    ) -> Result<bool, Problem> {
        let new = Kept {
            key: key.to_owned(),
            name: name.clone(),
            data: data.clone(),
            received_at: System.now(),
            is_delivered: false,
        };
        let kept = self.change_signals(|all| add(all, &new)).await?;
        Ok(kept == Some(true))
    }

    /// Sends the signals that have waited for a request.
    pub(crate) async fn deliver_signals(
        &self,
        key: &str,
        execution: ExecutionId,
    ) -> Result<(), Problem> {
        let take = |all: &mut Vec<Kept>| {
            let own = all.iter().filter(|it| it.key == key);
            own.cloned().collect::<Vec<_>>()
        };
        for signal in self.change_signals(take).await?.unwrap_or_default() {
            let sent = self.send_signal(json!(execution), &signal.name, &signal.data);
            match sent.await {
                Err(problem) if problem.status >= 500 || problem.status == 429 => {
                    return Err(problem);
                }
                Err(problem) => self.warn(&format!("cannot send a signal: {}", problem.detail)),
                Ok(()) => {}
            }
            let mark = |all: &mut Vec<Kept>| {
                for same in all.iter_mut().filter(|it| **it == signal) {
                    same.is_delivered = true;
                }
            };
            self.change_signals(mark).await?;
        }
        Ok(())
    }

    /// Returns `None` if the channel has no shared state.
    async fn change_signals<T>(
        &self,
        edit: impl Fn(&mut Vec<Kept>) -> T,
    ) -> Result<Option<T>, Problem> {
        let Some(store) = &self.signals else {
            return Ok(None);
        };
        let now = System.now();
        let edit_list = |stored: &mut Option<Vec<Kept>>| {
            let mut all = stored.take().unwrap_or_default();
            all.retain(|it| Duration::from_millis(now.since_ms(it.received_at)) < LIFETIME);
            let result = edit(&mut all);
            *stored = Some(all).filter(|it| !it.is_empty());
            result
        };
        let key = format!("signals/{}/{}", self.api.workspace, self.name);
        let changed = store.update(&key, Some(LIFETIME), edit_list).await;
        changed.map(Some).map_err(|it| unavailable(&it))
    }
}

fn add(all: &mut Vec<Kept>, new: &Kept) -> bool {
    if let Some(earlier) = all
        .iter()
        .find(|it| it.key == new.key && it.name == new.name)
    {
        return earlier.data == new.data;
    }
    let has_room = |all: &[Kept]| json!([all, [new]]).to_string().len() <= BYTES_MAX;
    if !has_room(all) {
        all.retain(|it| !it.is_delivered);
    }
    let is_kept = has_room(all);
    all.extend(is_kept.then(|| new.clone()));
    is_kept
}

fn unavailable(error: &StoreError) -> Problem {
    Problem::new(Code::ServiceUnavailable, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_delivered_signal_makes_room_for_another() {
        let signal = |key: &str, is_delivered| Kept {
            key: key.to_owned(),
            name: "paid".parse().unwrap(),
            data: json!("x".repeat(BYTES_MAX / 3)),
            received_at: Timestamp::from_millis(0),
            is_delivered,
        };
        let mut all = vec![signal("a", true), signal("b", false)];
        assert!(add(&mut all, &signal("c", false)));
        assert!(!add(&mut all, &signal("d", false)));
        assert!(add(&mut all, &signal("b", false)));
        let keys: Vec<_> = all.iter().map(|it| it.key.as_str()).collect();
        assert_eq!(keys, ["b", "c"]);
    }
}
