//! `ask`: calls any operation by name with JSON input. Intended for scripts and for operations that have no
//! dedicated command.
//!
//! * [`input`]: reads the JSON input of this and other commands

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use client::failure::Failure;
use contracts::registry::{OperationName, Role, routing};
use serde_json::Value;
use terminal::{input::InputText, session::Global};

/// The identities in a context created by `up`. The default is the first one that is allowed to call the operation.
const PEOPLE: [Role; 3] = [Role::Admin, Role::Submitter, Role::Approver];

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Operation name, such as `plan.verify`; `contracts openapi` lists all operations
    #[arg(value_parser = operations(), hide_possible_values = true)]
    operation: OperationName,
    /// Operation input: a file, `-` for standard input, or inline JSON
    #[arg(value_name = "FILE|JSON", default_value = "{}")]
    input: String,
    /// Idempotency key: a request that is repeated with the same key runs only once
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let session = global.session(usually(args.operation).as_str())?;
    let input = InputText::argument(&args.input, "input")?.object()?;
    let asked = session
        .api
        .ask_once(args.operation, &input, args.key.as_deref());
    let output: Value = asked.await?;
    session.screen.answer(&output, || format!("{output:#}"));
    Ok(())
}

fn usually(operation: OperationName) -> Role {
    let may = |role: &Role| role.grants().contains(&operation.entry().grant);
    PEOPLE.into_iter().find(may).unwrap_or(Role::Admin)
}

/// Parses an operation name. All names are declared as possible values, which enables shell completion and
/// suggestions for typos.
fn operations() -> impl TypedValueParser<Value = OperationName> {
    let names = OperationName::ALL
        .into_iter()
        .map(|operation| PossibleValue::new(operation.short()).alias(operation.entry().key));
    PossibleValuesParser::new(names)
        .try_map(|name| routing::operation(&name).ok_or("unknown operation"))
}
