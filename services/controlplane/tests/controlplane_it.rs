//! End-to-end tests of the CLI from an operator's perspective, using real processes and a real broker.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "controlplane_it/access_log.rs"]
mod access_log;
#[path = "controlplane_it/agent.rs"]
mod agent;
#[path = "controlplane_it/agent_batches.rs"]
mod agent_batches;
#[path = "controlplane_it/agent_budgets.rs"]
mod agent_budgets;
#[path = "controlplane_it/agent_calls.rs"]
mod agent_calls;
#[path = "controlplane_it/agent_listing.rs"]
mod agent_listing;
#[path = "controlplane_it/agent_plans.rs"]
mod agent_plans;
#[path = "controlplane_it/agent_rate_limits.rs"]
mod agent_rate_limits;
#[path = "controlplane_it/agent_versions.rs"]
mod agent_versions;
#[path = "controlplane_it/api_examples.rs"]
mod api_examples;
#[path = "controlplane_it/auditing.rs"]
mod auditing;
#[path = "controlplane_it/authoring.rs"]
mod authoring;
#[path = "controlplane_it/authority.rs"]
mod authority;
#[path = "controlplane_it/backups.rs"]
mod backups;
#[path = "controlplane_it/benchmark.rs"]
mod benchmark;
#[path = "controlplane_it/bounds.rs"]
mod bounds;
#[path = "controlplane_it/caller_steps.rs"]
mod caller_steps;
#[path = "controlplane_it/causes.rs"]
mod causes;
#[path = "controlplane_it/client_sign_in.rs"]
mod client_sign_in;
#[path = "controlplane_it/cluster_setup.rs"]
mod cluster_setup;
#[path = "controlplane_it/coding_hook.rs"]
mod coding_hook;
#[path = "controlplane_it/connections.rs"]
mod connections;
#[path = "controlplane_it/contexts.rs"]
mod contexts;
#[path = "controlplane_it/demo_runs.rs"]
mod demo_runs;
#[path = "controlplane_it/doctor_checks.rs"]
mod doctor_checks;
#[path = "controlplane_it/drafting.rs"]
mod drafting;
#[path = "controlplane_it/encryption.rs"]
mod encryption;
#[path = "controlplane_it/erasure.rs"]
mod erasure;
#[path = "controlplane_it/every_error.rs"]
mod every_error;
#[path = "controlplane_it/every_operation.rs"]
mod every_operation;
#[path = "controlplane_it/evidence_export.rs"]
mod evidence_export;
#[path = "controlplane_it/files.rs"]
mod files;
#[path = "controlplane_it/gateway.rs"]
mod gateway;
#[path = "controlplane_it/hook_enrollment.rs"]
mod hook_enrollment;
#[path = "controlplane_it/input_rules.rs"]
mod input_rules;
#[path = "controlplane_it/installing.rs"]
mod installing;
#[path = "controlplane_it/invariants.rs"]
mod invariants;
#[path = "controlplane_it/isolation.rs"]
mod isolation;
#[path = "controlplane_it/masked_secrets.rs"]
mod masked_secrets;
#[path = "controlplane_it/observability.rs"]
mod observability;
#[path = "controlplane_it/operations.rs"]
mod operations;
#[path = "controlplane_it/operator_mode.rs"]
mod operator_mode;
#[path = "controlplane_it/ownership.rs"]
mod ownership;
#[path = "controlplane_it/policy_commands.rs"]
mod policy_commands;
#[path = "controlplane_it/projects.rs"]
mod projects;
#[path = "controlplane_it/queries.rs"]
mod queries;
#[path = "controlplane_it/reference_pages.rs"]
mod reference_pages;
#[path = "controlplane_it/released.rs"]
mod released;
#[path = "controlplane_it/remote_audit.rs"]
mod remote_audit;
#[path = "controlplane_it/remote_users.rs"]
mod remote_users;
#[path = "controlplane_it/restore_drill.rs"]
mod restore_drill;
#[path = "controlplane_it/revocation.rs"]
mod revocation;
#[path = "controlplane_it/schema_validation.rs"]
mod schema_validation;
#[path = "controlplane_it/self_recovery.rs"]
mod self_recovery;
#[path = "controlplane_it/service_commands.rs"]
mod service_commands;
#[path = "controlplane_it/sides.rs"]
mod sides;
#[path = "controlplane_it/skills.rs"]
mod skills;
#[path = "controlplane_it/spreadsheets.rs"]
mod spreadsheets;
#[path = "controlplane_it/stage.rs"]
mod stage;
#[path = "controlplane_it/stalling.rs"]
mod stalling;
#[path = "controlplane_it/store_encryption.rs"]
mod store_encryption;
#[path = "controlplane_it/submit_and_wait.rs"]
mod submit_and_wait;
#[path = "controlplane_it/submitting.rs"]
mod submitting;
#[path = "controlplane_it/summaries.rs"]
mod summaries;
#[path = "controlplane_it/supervision.rs"]
mod supervision;
#[path = "controlplane_it/tasks.rs"]
mod tasks;
#[path = "controlplane_it/time_flags.rs"]
mod time_flags;
#[path = "controlplane_it/transports.rs"]
mod transports;
#[path = "controlplane_it/two_workspaces.rs"]
mod two_workspaces;
#[path = "controlplane_it/typos.rs"]
mod typos;
#[path = "controlplane_it/users.rs"]
mod users;
#[path = "controlplane_it/values.rs"]
mod values;
#[path = "controlplane_it/workspaces.rs"]
mod workspaces;

use harness::{cli, conformance, mock, provider, world};
