//! Erases data while the services run (`shared/docs/internals/event-log.md`, "Erasure").
//!
//! * `state`: what all processes share; `overlay`: applies it to reads and appends
//! * `hiding`: makes data unreadable
//! * `sweeper`: deletes its bytes from the `broker` and the `stored` files; `padding`: fills the broker's blocks
//! * `due`: what a sweep covers; `pace`: the waiting times

mod broker;
mod due;
mod hiding;
mod overlay;
mod pace;
mod padding;
mod state;
mod stored;
mod sweeper;

pub(super) use self::overlay::Overlay;
pub use self::{hiding::Freeze, sweeper::Sweeper};
