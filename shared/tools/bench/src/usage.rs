//! CPU time and memory of the child processes, by name.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::Context as _;

/// A substring of the configuration path that identifies the baseline's broker in a command line.
const FLOOR_BROKER: &str = "/broker/floor/";

/// The resources that a process has used since it started.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ProcessUsage {
    /// The user and kernel CPU time of all threads.
    pub cpu_ms: f64,
    /// The current resident memory.
    pub memory_mib: f64,
}

#[derive(Debug, Clone, Default)]
pub struct Usage {
    pub children: BTreeMap<String, ProcessUsage>,
    /// The usage of this process, which generates the load.
    pub own: ProcessUsage,
}

impl Usage {
    /// Reads resource usage from `/proc`, so it works only on Linux.
    pub fn now() -> anyhow::Result<Self> {
        let own = std::process::id();
        let mut usage = Self::default();
        let processes =
            fs::read_dir("/proc").context("cannot read `/proc`: the benchmark requires Linux")?;
        for process in processes.flatten() {
            let Some(stat) = Stat::read(&process.path()) else {
                continue;
            };
            if process.file_name().to_str() == Some(&own.to_string()) {
                usage.own = stat.usage;
            } else if stat.parent == own {
                let name = name(&process.path())
                    .or_else(|| instance_name(&process.path()))
                    .unwrap_or(stat.command);
                let sum = usage.children.entry(name).or_default();
                sum.cpu_ms += stat.usage.cpu_ms;
                sum.memory_mib += stat.usage.memory_mib;
            }
        }
        Ok(usage)
    }

    /// Returns the CPU time used since an earlier reading, by process name. A new process is counted from its
    /// start.
    pub fn since(&self, before: &Self) -> BTreeMap<String, f64> {
        let earlier = |name: &str| before.children.get(name).map_or(0.0, |used| used.cpu_ms);
        let children = self.children.iter();
        children
            .map(|(name, used)| (name.clone(), used.cpu_ms - earlier(name)))
            .collect()
    }
}

/// The contents of `/proc/<pid>/stat`, as described in proc(5).
struct Stat {
    command: String,
    parent: u32,
    usage: ProcessUsage,
}

impl Stat {
    /// Returns `None` if the process has exited in the meantime.
    fn read(process: &Path) -> Option<Self> {
        let text = fs::read_to_string(process.join("stat")).ok()?;
        let (before, after) = text.rsplit_once(')')?;
        let (_, command) = before.split_once('(')?;
        let fields: Vec<&str> = after.split_whitespace().collect();
        let number = |index: usize| fields.get(index)?.parse::<f64>().ok();
        let memory = fs::read_to_string(process.join("status")).ok()?;
        let resident = memory.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let resident =
            resident.and_then(|line| line.split_whitespace().next()?.parse::<f64>().ok());
        Some(Self {
            command: command.to_owned(),
            parent: fields.get(1)?.parse().ok()?,
            usage: ProcessUsage {
                cpu_ms: (number(11)? + number(12)?) * 1000.0 / ticks_per_second(),
                memory_mib: resident.unwrap_or_default() / 1024.0,
            },
        })
    }
}

/// Returns the name of a worker or baseline process. Baseline processes are named after their `ProcessRole`.
fn name(process: &Path) -> Option<String> {
    let line = fs::read(process.join("cmdline")).ok()?;
    if String::from_utf8_lossy(&line).contains(FLOOR_BROKER) {
        return Some("floor nats-server".to_owned());
    }
    if line.split(|byte| *byte == 0).any(|word| word == b"worker") {
        return Some("worker".to_owned());
    }
    let mut words = line.split(|byte| *byte == 0);
    words.find(|word| word == b"part")?;
    let role = String::from_utf8_lossy(words.next()?).into_owned();
    Some(format!("floor {role}"))
}

/// Returns the name of a service's instance, such as `executor-2`, which its address file is named after.
fn instance_name(process: &Path) -> Option<String> {
    let environment = fs::read(process.join("environ")).ok()?;
    let mut variables = environment.split(|byte| *byte == 0);
    let file = variables.find_map(|it| it.strip_prefix(b"CONTROL_PLANE_ADDRESS_FILE="))?;
    Some(
        Path::new(str::from_utf8(file).ok()?)
            .file_stem()?
            .to_str()?
            .to_owned(),
    )
}

#[expect(
    unsafe_code,
    reason = "the standard library does not expose the clock tick rate"
)]
fn ticks_per_second() -> f64 {
    // SAFETY: `sysconf` has no preconditions and changes nothing.
    let ticks = unsafe { libc::sysconf(libc::_SC_CLK_TCK) };
    u32::try_from(ticks).map_or(100.0, f64::from)
}
