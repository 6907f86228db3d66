//! The classification of commands, files and tools.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "shell/bash.rs"]
mod bash;
#[path = "shell/definitions.rs"]
mod definitions;
#[path = "shell/scripts.rs"]
mod scripts;

use shell::{Classifier, effect::Classification, knowledge::Knowledge, site::Site};

const PROJECT: &str = "/home/user/project";

fn classify(knowledge: &Knowledge, script: &str) -> Classification {
    Classifier::new(knowledge, &Site::example(), Some(PROJECT)).script(script)
}
