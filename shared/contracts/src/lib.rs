//! The contracts between the services, and between them and their callers: identifiers, the
//! subjects and envelopes of the log, one type per event, the operations with their errors, and the
//! registry that lists them all.
//!
//! Deliberately absent: decisions (in `domain`) and anything that reads or writes a socket.
//!
//! * [`ids`], [`time`]: identifiers that prove their form, instants in milliseconds
//! * [`canonical`]: RFC 8785 JSON and SHA-256, for everything that is hashed
//! * [`subject`], [`envelope`]: where an event is stored, and how it looks on the wire
//! * [`position`], [`record`]: the positions of readers, and events as they are read back
//! * [`event`], [`events`]: the closed set of events, one module per writer
//! * [`plan`], [`facts`], [`limit`], [`bundle`], [`manifest`], [`notice`], [`hold`], [`schedule`]:
//!   documents that events carry
//! * [`draft`]: the form of a plan draft, for whoever writes one
//! * [`operations`], [`problem`]: commands and queries, and their error answers
//! * [`registry`]: all of them in one table, with grants, errors, capabilities
//! * [`size`]: size limits of inputs and results
//! * [`wording`]: text for people

pub mod bundle;
pub mod canonical;
pub mod draft;
pub mod envelope;
pub mod event;
pub mod events;
pub mod facts;
pub mod hold;
pub mod ids;
pub mod limit;
pub mod manifest;
pub mod notice;
pub mod operations;
pub mod plan;
pub mod position;
pub mod problem;
pub mod progress;
pub mod record;
pub mod registry;
pub mod schedule;
pub mod size;
pub mod subject;
mod text;
pub mod time;
pub mod wording;
