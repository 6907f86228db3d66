//! A simulated world that follows from a seed. The real services, two processes of each, run on a
//! log in memory, in one thread and in virtual time. People ask, workers fail, and everything that
//! can go wrong on the way does.
//!
//! The rules are checked after every event. At the end everything must have ended, replay must
//! agree, and the read model must say what the log says.
//!
//! There is deliberately no model of the services. The code that runs here is the code that runs in
//! production, with another clock, another source of randomness, and another implementation of
//! `Journal`.
//!
//! * [`script`], [`draw`], [`chance`]: a history before it happens, from a seed or from a file
//! * [`world`], [`processes`], [`people`], [`workers`], [`shop`]: the participants
//! * [`wire`], [`sea`]: what happens to messages, to processes and to time
//! * [`audit`], [`read_model`], [`seen`]: the rules that must hold, and what is seen of the world
//! * [`oracle`]: the promises that must hold for effects; [`features`]: which of them met in one execution
//! * [`run`], [`shrink`], [`coverage`], [`transcript`]: many worlds, and the reports on them

pub mod audit;
pub mod chance;
pub mod coverage;
pub mod draw;
pub mod features;
pub mod oracle;
pub mod people;
#[cfg(feature = "failpoints")]
#[cfg(feature = "planted")]
pub mod planted;
pub mod processes;
pub mod read_model;
pub mod run;
pub mod script;
pub mod sea;
pub mod seen;
pub mod shop;
pub mod shrink;
pub mod transcript;
pub mod wire;
pub mod workers;
pub mod world;
