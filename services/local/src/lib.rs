//! A complete control plane on one machine.
//!
//! * [`up`]: starts and supervises the broker and the services, behind one gateway
//! * [`demo`]: runs example intents on such a control plane

pub mod demo;
pub mod up;
