//! `ask`: calls any operation by name with JSON input. Intended for scripts and for operations that have no
//! dedicated command.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use client::{failure::Failure, input::InputText};
use contracts::registry::{OperationName, Role, routing};
use serde_json::Value;
use terminal::session::GlobalArgs;

/// The roles of the identities that `up` creates. By default, `ask` uses the first role that is allowed to call the
/// operation.
const DEFAULT_ROLES: [Role; 4] = [
    Role::Admin,
    Role::Submitter,
    Role::Approver,
    Role::AgentHost,
];

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Operation name, such as `plan.verify`; `contracts openapi` lists all operations
    #[arg(value_parser = operation_parser(), hide_possible_values = true)]
    operation: OperationName,
    /// Operation input: a file, `-` for standard input, or inline JSON
    #[arg(value_name = "FILE|JSON", default_value = "{}")]
    input: String,
    /// Idempotency key: a request that is repeated with the same key runs only once
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session(default_role(args.operation).as_str())?;
    let input = InputText::read_argument(&args.input, "input")?.object()?;
    let request = session
        .api
        .call_with_key(args.operation, &input, args.key.as_deref());
    let output: Value = request.await?;
    session
        .screen
        .print_result(&output, || format!("{output:#}"));
    Ok(())
}

fn default_role(operation: OperationName) -> Role {
    let is_allowed = |role: &Role| role.grants().contains(&operation.entry().grant);
    DEFAULT_ROLES
        .into_iter()
        .find(is_allowed)
        .unwrap_or(Role::Admin)
}

/// Parses an operation name. All names are declared as possible values, which enables shell completion and
/// suggestions for typos.
fn operation_parser() -> impl TypedValueParser<Value = OperationName> {
    let names = OperationName::ALL
        .into_iter()
        .map(|operation| PossibleValue::new(operation.short_name()).alias(operation.entry().key));
    PossibleValuesParser::new(names)
        .try_map(|name| routing::operation(&name).ok_or("unknown operation"))
}
