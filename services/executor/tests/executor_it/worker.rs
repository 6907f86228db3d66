//! A worker that does not deduplicate. It counts every call by its key.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use journal::{
    Journal,
    request::{Reply, Requests, skill_subject},
};
use serde_json::{Value, json};

use super::pipeline::workspace;

#[derive(Clone, Default)]
pub struct Worker {
    calls: Arc<Mutex<BTreeMap<String, Vec<Value>>>>,
    in_flight: Arc<Mutex<(usize, usize)>>,
}

impl Worker {
    /// Serves `shop`. Each call has the duration `takes`. Replies `inProgress` to the first `busy` calls for
    /// each key.
    pub async fn serve(journal: &Arc<dyn Journal>, takes: Duration, busy: usize) -> Self {
        let worker = Self::default();
        let mut requests = shop_calls(journal).await;
        let serving = worker.clone();
        tokio::spawn(async move {
            while let Some(request) = requests.next().await {
                let body: Value = serde_json::from_slice(&request.payload).unwrap();
                let key = body["idempotencyKey"].as_str().unwrap().to_owned();
                let calls = {
                    let mut all = serving.calls.lock().unwrap();
                    let calls = all.entry(key).or_default();
                    calls.push(body.clone());
                    calls.len()
                };
                {
                    let mut in_flight = serving.in_flight.lock().unwrap();
                    in_flight.0 += 1;
                    in_flight.1 = in_flight.1.max(in_flight.0);
                }
                let serving = serving.clone();
                tokio::spawn(async move {
                    tokio::time::sleep(takes).await;
                    serving.in_flight.lock().unwrap().0 -= 1;
                    let result = if calls <= busy {
                        json!({ "inProgress": true })
                    } else {
                        json!({ "output": { "did": body["action"], "with": body["inputs"] } })
                    };
                    // The caller may have died in the meantime.
                    let _ = request.respond(reply(&result)).await;
                });
            }
        });
        worker
    }

    /// Returns the number of calls for each key.
    pub fn counts(&self) -> Vec<usize> {
        self.calls.lock().unwrap().values().map(Vec::len).collect()
    }

    /// Returns the peak number of concurrent calls.
    pub fn widest(&self) -> usize {
        self.in_flight.lock().unwrap().1
    }
}

/// Subscribes to the calls to `shop`.
pub async fn shop_calls(journal: &Arc<dyn Journal>) -> Box<dyn Requests> {
    let subject = skill_subject(&workspace(), "shop");
    journal.serve(&subject, "shop").await.unwrap()
}

pub fn reply(payload: &Value) -> Reply {
    Reply {
        headers: Vec::new(),
        payload: payload.to_string().into(),
    }
}
