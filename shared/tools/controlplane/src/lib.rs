//! The `controlplane` CLI: argument parsing and output. The work is done by `client`, `ops`, `audit`, `local`,
//! `bench` and the adapters.
//!
//! * [`commands`]: one module per command. No command imports another.
//! * [`arguments`]: arguments that several commands share
//! * [`bundle_files`], [`manifests`], [`offline_files`]: the files that several commands read or write
//! * [`base_version`]: the version that exported files are based on
//! * `help`: the list of commands; `prefixes`: shortened execution IDs
//! * [`output`]: output that several commands share; `subject_search`: the data about a person
//! * `stopped_calls`: what a hold, a revocation or a cancellation has achieved
//! * `offline_erasure`: erases in a stopped data directory
//! * `on_demand`: starts a stopped project; `owner_link`: signs its owner in to the console
//! * `workers`: the options of the commands that serve skills

pub mod arguments;
pub mod base_version;
pub mod bundle_files;
pub mod commands;
mod help;
mod local_time;
pub mod manifests;
mod offline_erasure;
pub mod offline_files;
mod on_demand;
pub mod output;
mod owner_link;
mod prefixes;
mod stopped_calls;
mod subject_search;
mod workers;
