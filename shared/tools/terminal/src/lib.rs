//! Input and output that all commands share.
//!
//! * [`session`]: the global options, and the API session that they select
//! * [`screen`]: tables and text for people, JSON for scripts
//! * [`input`]: JSON and YAML from files, arguments or standard input
//! * [`listener`]: options of commands that listen on a port
//! * [`stop`]: shutdown on a signal

pub mod input;
pub mod listener;
pub mod prompt;
pub mod screen;
pub mod session;
pub mod stop;
