//! MCP clients: their calls, plans and sign-in.

pub mod batches;
pub mod budgets;
pub mod calls;
mod cancellations;
pub mod client_sign_in;
mod lost_bridge;
pub mod plans;
pub mod rate_limits;
pub mod submit_and_wait;
pub mod typos;
pub mod values;
pub mod versions;
