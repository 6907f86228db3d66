//! Sets up hosts that run the Debian packages. Nothing here logs in to a host: the operator copies the bundles.
//!
//! * [`directory`]: the operator's settings and secrets, from which everything else is derived
//! * [`init`]: creates what that directory lacks; `authority`: issues certificates
//! * `bundle`: one host's files; `contents`: generates them
//! * [`join`]: installs a bundle; `units`: starts and reloads what uses it
//! * [`install`]: creates the streams and attaches the storage

mod authority;
mod bundle;
mod contents;
pub mod directory;
pub mod init;
pub mod install;
pub mod join;
mod units;
