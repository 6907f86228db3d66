//! Writes a new skill project. It includes a copy of the SDK, which therefore matches this binary.

use std::{fs, path::Path};

use anyhow::Context as _;
use contracts::ids::SkillKey;

use super::Language;

/// Relative paths, and the contents of those files.
type Files = &'static [(&'static str, &'static str)];

macro_rules! embed {
    ($directory:literal, $($name:literal),+ $(,)?) => {
        &[$(($name, include_str!(concat!("../../../../sdk/", $directory, "/", $name)))),+]
    };
}

const PYTHON_TEMPLATE: Files = embed![
    "python/template",
    "requirements.txt",
    "skill.py",
    "test_skill.py"
];
const PYTHON_SDK: Files = embed![
    "python",
    "README.md",
    "pyproject.toml",
    "src/control_plane/__init__.py",
    "src/control_plane/broker_url.py",
    "src/control_plane/chunks.py",
    "src/control_plane/client.py",
    "src/control_plane/errors.py",
    "src/control_plane/flows.py",
    "src/control_plane/frameworks.py",
    "src/control_plane/local.py",
    "src/control_plane/local_call.py",
    "src/control_plane/masking.py",
    "src/control_plane/memory.py",
    "src/control_plane/openai_agents.py",
    "src/control_plane/operations.py",
    "src/control_plane/pausing.py",
    "src/control_plane/py.typed",
    "src/control_plane/results.py",
    "src/control_plane/signature.py",
    "src/control_plane/skill.py",
    "src/control_plane/tools.py",
    "src/control_plane/values.py",
    "src/control_plane/worker.py"
];
const TYPESCRIPT_TEMPLATE: Files = embed![
    "typescript/template",
    "main.ts",
    "package.json",
    "skill.test.ts",
    "skill.ts",
    "tsconfig.json"
];
const TYPESCRIPT_SDK: Files = embed![
    "typescript",
    "package.json",
    "dist/broker-url.d.ts",
    "dist/broker-url.js",
    "dist/client.d.ts",
    "dist/client.js",
    "dist/errors.d.ts",
    "dist/errors.js",
    "dist/index.d.ts",
    "dist/index.js",
    "dist/json.d.ts",
    "dist/json.js",
    "dist/local.d.ts",
    "dist/local.js",
    "dist/memory.d.ts",
    "dist/memory.js",
    "dist/model-output.d.ts",
    "dist/model-output.js",
    "dist/operations.d.ts",
    "dist/operations.js",
    "dist/pausing.d.ts",
    "dist/pausing.js",
    "dist/skill.d.ts",
    "dist/skill.js",
    "dist/tools.d.ts",
    "dist/tools.js",
    "dist/updates.d.ts",
    "dist/updates.js",
    "dist/values.d.ts",
    "dist/values.js",
    "dist/worker.d.ts",
    "dist/worker.js"
];

/// The skill key in the templates.
const TEMPLATE_KEY: &str = "example.skill";

const GITIGNORE: &str = ".calls.*\n.control-plane/\n.venv/\n__pycache__/\nnode_modules/\n";

pub fn write(directory: &Path, key: &SkillKey, language: Language) -> anyhow::Result<()> {
    let write = |file: &Path, text: &str| {
        fs::create_dir_all(file.with_file_name(""))
            .and_then(|()| fs::write(file, text))
            .with_context(|| format!("cannot write `{}`", file.display()))
    };
    let (template, sdk) = match language {
        Language::Python => (PYTHON_TEMPLATE, PYTHON_SDK),
        Language::Typescript => {
            // Copy the SDK instead of linking it, which would also install its development tools.
            write(&directory.join(".npmrc"), "install-links=true\n")?;
            (TYPESCRIPT_TEMPLATE, TYPESCRIPT_SDK)
        }
    };
    for (name, text) in template {
        write(
            &directory.join(name),
            &text.replace(TEMPLATE_KEY, key.as_str()),
        )?;
    }
    for (name, text) in sdk {
        write(&directory.join("vendor").join(name), text)?;
    }
    write(&directory.join(".gitignore"), GITIGNORE)
}
