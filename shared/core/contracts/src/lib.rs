//! The contracts among the services and with their clients: identifiers, the subjects and envelopes of the event
//! log, one type per event, the operations and their errors, and a registry of all of these.
//!
//! This crate deliberately contains no decision logic (see `domain`) and no network I/O.
//!
//! * [`ids`], [`time`]: validated identifiers, and timestamps with millisecond precision
//! * [`canonical`]: RFC 8785 JSON and SHA-256, for all hashed data
//! * [`subject`], [`envelope`]: where an event is stored, and its wire format
//! * [`position`], [`record`]: reader positions, and events as read from the log
//! * [`event`], [`events`]: the closed set of events, one module per writer
//! * [`plan`], [`facts`], [`limit`], [`bundle`], [`manifest`], [`notice`], [`hold`], [`schedule`], [`task`],
//!   [`visible`]: documents contained in events
//! * [`rule`]: the rules that are compiled to a bundle; [`path_bounds`]: their folders, for the host of a tool;
//!   [`pattern`]: the actions that they name
//! * [`erasure`]: the tombstone of an erased history; [`retention`]: retention rules and legal holds
//! * [`draft`]: the schema of a plan draft, for authors; [`template`]: the syntax of an action's summary
//! * [`operations`], [`problem`]: commands and queries, and their error responses
//! * [`step_error`]: the error codes of failed attempts, and their properties
//! * [`registry`]: a table of all operations, with their grants, errors and capabilities
//! * [`caller`]: how a principal calls operations, and receives outcomes and views, over NATS
//! * [`confirmation`]: an end user's consent to a call, which can replace an approval
//! * [`connection`]: a user's own account at a tool; [`requester`]: what a worker learns about its caller
//! * [`question`]: a running tool's request for input; [`runner`]: the process that runs a project's tools
//! * [`shared_state`]: where replicas keep what must stay out of the log
//! * [`size`], [`object`]: size limits for inputs, results and stored payloads
//! * [`pointer`](mod@pointer): JSON Pointers; [`truncate`]: length limits for untrusted text
//! * [`wording`]: helpers for user-facing text; [`masked`]: the placeholder for secrets; [`currency`]: ISO codes

pub mod batch;
pub mod bundle;
pub mod caller;
pub mod cancellation;
pub mod canonical;
pub mod concurrency;
pub mod confirmation;
pub mod connection;
pub mod currency;
pub mod draft;
pub mod duration;
pub mod envelope;
pub mod erasure;
pub mod event;
pub mod events;
pub mod facts;
pub mod hold;
pub mod ids;
mod join;
pub mod limit;
pub mod manifest;
pub mod masked;
pub mod notice;
pub mod object;
pub mod operations;
pub mod path_bounds;
pub mod pattern;
pub mod plan;
pub mod pointer;
pub mod position;
pub mod presence;
pub mod principal;
pub mod problem;
pub mod progress;
pub mod question;
pub mod record;
pub mod registry;
pub mod requester;
pub mod restore;
pub mod retention;
pub mod rule;
pub mod runner;
pub mod schedule;
pub mod selection;
pub mod server_queue;
pub mod shared_state;
pub mod size;
pub mod step_error;
pub mod subject;
pub mod task;
pub mod template;
mod text;
pub mod time;
pub mod truncate;
pub mod visible;
pub mod wording;
