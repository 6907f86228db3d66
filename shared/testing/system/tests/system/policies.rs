//! Policies and skills, and how views present their calls.

pub mod authoring;
pub mod input_rules;
pub mod masked_secrets;
pub mod policy_commands;
pub mod skills;
pub mod summaries;
