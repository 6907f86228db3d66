//! `hook`, with events in the formats that the agents document. `shared/testing/check/hook.py` runs the real agents.

#[path = "coding_hook/agent.rs"]
mod agent;
#[path = "coding_hook/confirmations.rs"]
mod confirmations;
#[path = "coding_hook/formats.rs"]
mod formats;
#[path = "coding_hook/offline.rs"]
mod offline;
#[path = "coding_hook/presets.rs"]
mod presets;
#[path = "coding_hook/report.rs"]
mod report;
#[path = "coding_hook/sessions.rs"]
mod sessions;
