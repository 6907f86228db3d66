//! Requests to intake. Unless a caller is specified, `sam` sends them.

use contracts::{problem::Code, registry::OperationName};
use harness::conformance::{check_answer, check_problem};
use serde_json::Value;
use testkit::{
    http::{self, Headers, Response},
    principals::token,
};

use super::in_process::World;

impl World {
    /// Sends a request as `who`, with additional headers, and validates the response.
    pub async fn call_with(
        &self,
        who: &str,
        operation: &str,
        input: &Value,
        headers: &Headers<'_>,
    ) -> Response {
        let path = format!("/v1/{operation}");
        let response = http::post_json(self.address, &path, &token(who), headers, input).await;
        check_registered(operation, &response);
        response
    }

    pub async fn call(&self, who: &str, operation: &str, input: &Value) -> Response {
        self.call_with(who, operation, input, &[]).await
    }

    /// Posts JSON to any path.
    pub async fn post(&self, who: &str, path: &str, input: &Value) -> Response {
        http::post_json(self.address, path, &token(who), &[], input).await
    }

    /// Posts arbitrary bytes. Only the `Authorization` header is added.
    pub async fn send(
        &self,
        who: &str,
        path: &str,
        headers: &Headers<'_>,
        body: &[u8],
    ) -> Response {
        let bearer = format!("Bearer {}", token(who));
        let headers = [&[("authorization", bearer.as_str())], headers].concat();
        http::post(self.address, path, &headers, body).await
    }

    pub async fn submit(&self, input: &Value) -> Response {
        self.submit_as("sam", input).await
    }

    pub async fn submit_as(&self, who: &str, input: &Value) -> Response {
        self.call(who, "intent.submit", input).await
    }

    /// Submits an intent with an idempotency key.
    pub async fn submit_once(&self, key: &str, input: &Value) -> Response {
        let key = [("idempotency-key", key)];
        self.call_with("sam", "intent.submit", input, &key).await
    }

    pub async fn compile(&self, who: &str, input: &Value) -> Response {
        self.call(who, "plan.compile", input).await
    }

    pub async fn approve(&self, who: &str, input: &Value) -> Response {
        self.call(who, "execution.approve", input).await
    }

    pub async fn reject(&self, who: &str, input: &Value) -> Response {
        self.call(who, "execution.reject", input).await
    }

    pub async fn cancel(&self, who: &str, input: &Value) -> Response {
        self.call(who, "execution.cancel", input).await
    }

    pub async fn verify(&self, input: &Value) -> Response {
        self.call("sam", "plan.verify", input).await
    }

    pub async fn start(&self, input: &Value) -> Response {
        self.call("sam", "execution.start", input).await
    }

    pub async fn install(&self, input: &Value) -> Response {
        self.call("sam", "skill.install", input).await
    }

    pub async fn disable(&self, input: &Value) -> Response {
        self.call("sam", "skill.disable", input).await
    }

    pub async fn activate(&self, input: &Value) -> Response {
        self.call("sam", "policy.activate", input).await
    }
}

/// Asserts that a response matches its published schema, and that the registry lists its error code for the
/// operation.
#[track_caller]
pub fn check_registered(operation: &str, response: &Response) {
    let name = OperationName::parse(&format!("controlPlane.{operation}")).unwrap();
    let Some(code) = response.body["code"].as_str() else {
        check_answer(name, &response.body);
        return;
    };
    check_problem(&response.body);
    let code: Code = code.parse().unwrap();
    let registered = name.entry().all_errors().any(|error| error == code);
    assert!(
        registered,
        "`{operation}` returned {code}, which the registry does not list"
    );
}
