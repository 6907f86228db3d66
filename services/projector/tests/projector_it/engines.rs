//! The threads that compute policy explanations, and the cache of bundles that they use.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
    mpsc,
};

use auth::principals::Principal;
use contracts::{bundle::Bundle, canonical::Digest};
use policy::defaults::default_bundle;
use projector::query::policy::engines::{
    self, CONCURRENT_EVALUATIONS_MAX, ENGINES_MAX, Engines, TEXT_BYTES_MAX,
};

use super::story::{actor, workspace};

/// Returns a bundle with this much padding. Each number gives a different bundle.
fn numbered(number: usize, padding: usize) -> (Digest, String) {
    let mut bundle: Bundle = default_bundle();
    let number = i64::try_from(number).unwrap();
    bundle.thresholds.insert("number".to_owned(), number);
    bundle.policies.insert(
        "padding.cedar".to_owned(),
        format!("// {}", " ".repeat(padding)),
    );
    let json = serde_json::to_string(&bundle).unwrap();
    (bundle.hash().unwrap(), json)
}

pub fn principal(name: &str) -> Principal {
    Principal {
        actor: actor(name, &[]),
        workspace: workspace(),
    }
}

async fn loads(engines: &Engines, (hash, json): (Digest, String)) -> bool {
    let bundle = engines::Bundle::Recorded {
        hash,
        json: Some(json),
    };
    let ann = principal("ann");
    let turn = engines.acquire_for_explanation(&ann).await.unwrap();
    let loaded = engines.evaluate(turn, Some(bundle), |engine| engine.is_some());
    loaded.await.unwrap()
}

/// The first evaluation would block forever if it ran on the service's thread.
#[tokio::test]
async fn evaluations_have_bounded_concurrency_and_run_off_the_service_thread() {
    let engines = Arc::new(Engines::default());
    let (began, mut all_began) = tokio::sync::mpsc::unbounded_channel();
    let (release, waits) = mpsc::channel::<()>();
    let waits = Arc::new(Mutex::new(waits));
    let (running, most) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let queries = 4 * CONCURRENT_EVALUATIONS_MAX;
    let mut tasks = Vec::new();
    for number in 0..queries {
        let requester = principal(&format!("asks-{number}"));
        let (engines, began, waits) = (Arc::clone(&engines), began.clone(), Arc::clone(&waits));
        let (running, most) = (Arc::clone(&running), Arc::clone(&most));
        tasks.push(tokio::spawn(async move {
            let evaluate = move |_: Option<&policy::engine::Engine>| {
                most.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                began.send(()).unwrap();
                waits.lock().unwrap().recv().unwrap();
                running.fetch_sub(1, Ordering::SeqCst);
            };
            let turn = engines.acquire_for_explanation(&requester).await.unwrap();
            engines.evaluate(turn, None, evaluate).await.unwrap();
        }));
    }
    for _ in 0..CONCURRENT_EVALUATIONS_MAX {
        all_began.recv().await.unwrap();
    }
    for _ in 0..queries {
        release.send(()).unwrap();
    }
    for task in tasks {
        task.await.unwrap();
    }
    assert_eq!(most.load(Ordering::SeqCst), CONCURRENT_EVALUATIONS_MAX);
}

/// Queries from one principal are serialized, but do not delay another principal's query.
#[tokio::test]
async fn one_principals_queries_do_not_starve_another() {
    let engines = Arc::new(Engines::default());
    let (began, mut has_begun) = tokio::sync::mpsc::unbounded_channel();
    let (release, waits) = mpsc::channel::<()>();
    let waits = Arc::new(Mutex::new(waits));
    let mut tasks = Vec::new();
    for _ in 0..8 {
        let (engines, began, waits) = (Arc::clone(&engines), began.clone(), Arc::clone(&waits));
        tasks.push(tokio::spawn(async move {
            let evaluate = move |_: Option<&policy::engine::Engine>| {
                began.send(()).unwrap();
                waits.lock().unwrap().recv().unwrap();
            };
            let turn = engines.acquire_for_explanation(&principal("ann")).await?;
            engines.evaluate(turn, None, evaluate).await
        }));
    }
    has_begun.recv().await.unwrap();
    let sam = principal("sam");
    let other = async {
        engines
            .evaluate(engines.acquire_for_explanation(&sam).await?, None, |_| ())
            .await
    };
    other
        .await
        .expect("another principal gets a turn while the first query is evaluated");
    for _ in 0..8 {
        release.send(()).unwrap();
    }
    for task in tasks {
        task.await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn most_recently_used_bundles_stay_cached() {
    let engines = Engines::default();
    let hash = |number| numbered(number, 0).0;
    for number in 0..ENGINES_MAX {
        assert!(loads(&engines, numbered(number, 0)).await);
    }
    // The first bundle was just used, so it is not the next to be evicted.
    assert!(engines.cached(&hash(0)).is_some());
    assert!(loads(&engines, numbered(ENGINES_MAX, 0)).await);
    assert!(engines.cached(&hash(1)).is_none());
    for number in [0, 2, ENGINES_MAX] {
        assert!(engines.cached(&hash(number)).is_some(), "{number}");
    }
    // A bundle that is loaded twice counts once.
    for _ in 0..ENGINES_MAX {
        assert!(loads(&engines, numbered(2, 0)).await);
    }
    assert!(engines.cached(&hash(0)).is_some());
}

#[tokio::test]
async fn large_bundles_evict_others_by_size() {
    let engines = Engines::default();
    let large = 900 * 1024;
    let fit = TEXT_BYTES_MAX / large;
    assert!(fit < ENGINES_MAX);
    for number in 0..=fit {
        assert!(loads(&engines, numbered(number, large)).await);
    }
    assert!(engines.cached(&numbered(0, large).0).is_none());
    assert!(engines.cached(&numbered(fit, large).0).is_some());
}

#[tokio::test]
async fn bundle_that_fails_to_load_yields_no_engine_and_is_not_cached() {
    let engines = Engines::default();
    let (hash, _) = numbered(0, 0);
    for json in ["{", "{\"policies\":{\"a.cedar\":\"permit\"}}"] {
        assert!(!loads(&engines, (hash, json.to_owned())).await, "{json}");
        assert!(engines.cached(&hash).is_none());
    }
}
