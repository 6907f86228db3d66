//! Every operation and error on every transport, and the isolation of workspaces.

pub mod api_examples;
pub mod bounds;
pub mod causes;
pub mod every_error;
pub mod every_operation;
pub mod isolation;
pub mod ownership;
pub mod published;
pub mod queries;
pub mod schema_validation;
pub mod sides;
pub mod stalling;
pub mod two_workspaces;
