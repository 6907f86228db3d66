//! Users, workspaces and revocation.

pub mod remote_users;
pub mod revocation;
pub mod users;
pub mod workspaces;
