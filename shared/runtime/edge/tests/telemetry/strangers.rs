//! Metrics and spans for rejected callers.

use std::{collections::BTreeSet, sync::Arc};

use auth::principals::{Credential, Document, Principals, token, token_hash};
use axum::{
    Router,
    body::Body,
    extract::State,
    http::{Request, StatusCode, header::AUTHORIZATION},
    routing::get,
};
use contracts::{canonical::Digest, event::Service, facts::ActorType};
use edge::http::{
    HttpRejection,
    admission::{Authenticator, Caller, Limits},
    fallback,
    instrumentation::instrument_routes,
};
use host::{observe, process::Host};
use telemetry::{logging, trace::settings::TraceSettings};
use tower::ServiceExt as _;

use crate::{
    collector::Collector,
    exporting::{TRACE, host},
};

/// A service with one operation, and a collector for its spans.
struct World {
    host: Arc<Host>,
    routes: Router,
    collector: Collector,
}

fn own_token() -> String {
    token(*Digest::of(b"ann").bytes())
}

fn ann() -> Document {
    let credential = Credential {
        id: "ann".parse().unwrap(),
        kind: ActorType::User,
        workspace: "acme".parse().unwrap(),
        roles: BTreeSet::new(),
        grants: BTreeSet::new(),
        token_hash: token_hash(&own_token()),
        added_at: None,
        not_after: None,
    };
    Document {
        principals: vec![credential],
    }
}

async fn world() -> World {
    let mut host = host(Service::Projector);
    let collector = Collector::start([]).await;
    let traces = TraceSettings {
        collector: Some(collector.settings()),
        ..TraceSettings::default()
    };
    host.tracer = logging::tracer(&host.process(), &traces, &host.metrics);
    let host = Arc::new(host);
    let authenticator = Authenticator::new(
        Principals::of(ann()),
        Limits {
            burst_max: 1,
            per_second_max: 1,
            ..Limits::default()
        },
        Arc::clone(&host.ambient),
    );
    let me = async |State(authenticator): State<Arc<Authenticator>>, caller: Caller| {
        let _admitted = authenticator.admit(&caller).await?;
        Ok::<_, HttpRejection>(StatusCode::OK)
    };
    let routes = Router::new()
        .route("/v1/executions", get(me))
        .fallback(fallback)
        .with_state(authenticator);
    World {
        routes: instrument_routes(routes, &host),
        host,
        collector,
    }
}

impl World {
    async fn ask(&self, path: &str, token: Option<&str>) -> StatusCode {
        let mut request = Request::get(path).header("traceparent", TRACE);
        if let Some(token) = token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let request = request.body(Body::empty()).unwrap();
        self.routes.clone().oneshot(request).await.unwrap().status()
    }

    /// Waits for the exporter to finish and returns the number of exported spans.
    async fn spans(self) -> usize {
        self.host.tracer.as_ref().unwrap().finish().await;
        self.collector.spans().len()
    }

    /// Returns the request metrics that are not zero.
    fn counted(&self) -> Vec<String> {
        let journal = Arc::clone(&self.host.journal);
        let text = self
            .host
            .metrics
            .render(true, observe::connection(journal.as_ref()));
        let mut counted: Vec<String> = text
            .lines()
            .filter(|line| line.starts_with("control_plane_request"))
            .filter(|line| line.contains("_total{") || line.contains("_seconds_count{"))
            .filter(|line| !line.ends_with(" 0"))
            .map(str::to_owned)
            .collect();
        counted.sort();
        counted
    }
}

#[tokio::test]
async fn a_rejected_caller_is_counted_but_not_traced() {
    let world = world().await;
    let own = own_token();
    let refused = [
        ("/v1/executions", None, 401),
        ("/v1/executions", Some("made-up"), 401),
        ("/v1/nothing", Some(own.as_str()), 404),
    ];
    for (path, token, status) in refused {
        assert_eq!(world.ask(path, token).await.as_u16(), status, "{path}");
    }
    assert_eq!(
        world.counted(),
        [
            r#"control_plane_requests_turned_away_total{service="projector",interface="http",reason="not_served"} 1"#,
            r#"control_plane_requests_turned_away_total{service="projector",interface="http",reason="unauthenticated"} 2"#,
        ]
        .map(str::to_owned)
    );
    assert_eq!(world.spans().await, 0);
}

#[tokio::test]
async fn an_authenticated_caller_is_traced_until_it_is_rate_limited() {
    let world = world().await;
    let own = own_token();
    testkit::time::frozen(async {
        assert_eq!(world.ask("/v1/executions", Some(&own)).await, 200);
        assert_eq!(world.ask("/v1/executions", Some(&own)).await, 429);
    })
    .await;
    let counted = world.counted();
    assert_eq!(counted.len(), 2, "{counted:?}");
    let limited =
        r#"requests_turned_away_total{service="projector",interface="http",reason="limited"} 1"#;
    let answered = r#"operation="controlPlane.execution.list",interface="http",status="200"} 1"#;
    for line in [limited, answered] {
        assert!(counted.iter().any(|it| it.ends_with(line)), "{counted:?}");
    }
    assert_eq!(world.spans().await, 1);
}
