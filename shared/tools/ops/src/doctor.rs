//! `doctor`: checks a control plane, reports problems and suggests fixes. It is read-only.
//!
//! Each group of checks first collects data and then evaluates it with a pure function.
//!
//! * [`setup`], [`finding`]: the inputs and results of the checks
//! * [`addresses`]: whether the API and the services respond; [`services`]: whether each one is connected
//! * [`replica_files`]: whether their configuration files are valid, and the same
//! * [`certificates`]: trust and expiry
//! * [`broker`]: versions, streams, durability; [`disk`]: free space
//! * [`backup`]: the storage and its lag; [`checkpoints`]: the key that signs evidence
//! * [`permissions`]: the permissions of broker users; [`callers`]: whether new principals can use it
//! * [`clocks`]: clock skew
//! * [`access`]: tokens, and the approvers that policies require
//! * [`agents`]: agents that can reach the work of others
//! * [`publishers`]: whether installed skills are still trusted; [`trial`]: whether trial mode is on
//! * [`workers`]: whether a worker is connected for each skill; [`runners`]: why a project's tool is not running
//! * [`notices`]: whether notifications reach their destinations; [`channels`]: whether a project's channels run
//! * [`incidents`]: open incidents; [`restore`]: an unreviewed restore

pub mod access;
pub mod addresses;
pub mod agents;
pub mod backup;
pub mod backup_wait;
pub mod broker;
pub mod callers;
pub mod certificates;
pub mod channels;
pub mod checkpoints;
pub mod clocks;
pub mod disk;
pub mod erasure;
pub mod finding;
pub mod incidents;
pub mod notices;
pub mod permissions;
pub mod planners;
pub mod publishers;
pub mod replica_files;
pub mod restore;
pub mod runners;
pub mod services;
pub mod setup;
pub mod trial;
pub mod workers;
