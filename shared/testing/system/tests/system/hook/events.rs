//! `hook`, with events in the formats that the agents document. `shared/testing/check/hook.py` runs the real agents.

mod agent;
mod confirmations;
mod editors;
mod formats;
mod offline;
mod presets;
mod report;
mod sessions;
