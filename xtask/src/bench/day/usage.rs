//! Memory, disk, threads, open files and CPU of a running cluster's processes, read from `/proc`.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context as _, Result};
use balsa_host::load_average;
use serde_json::{Map, Value, json};

use crate::bench::figures::cpu_fields;
use crate::bench::memory::kibibytes;

/// CPU time of a process and the children it has waited for.
struct Cpu {
    pid: u32,
    micros: u64,
}

impl Cpu {
    fn of(pid: u32) -> Self {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        Self { pid, micros: cpu_fields(&stat, 11) + cpu_fields(&stat, 13) }
    }

    /// Percent of one core since the last call, `seconds` ago.
    fn percent(&mut self, seconds: f64) -> f64 {
        let before = std::mem::replace(self, Self::of(self.pid));
        self.micros.saturating_sub(before.micros) as f64 / 1e4 / seconds
    }
}

/// Reads the same processes repeatedly.
pub struct Meter {
    system: &'static str,
    services: Vec<(String, Cpu)>,
    /// dockerd, containerd and the shims present at the start, whichever containers they work for.
    engine: Vec<Cpu>,
    data: PathBuf,
    last: Instant,
}

impl Meter {
    /// Reads `services`, given by name and process id. Each one's files are under its name in `data`.
    pub fn new(system: &'static str, services: Vec<(String, u32)>, data: PathBuf) -> Self {
        let services = services.into_iter().map(|(name, pid)| (name, Cpu::of(pid))).collect();
        Self { system, services, engine: Vec::new(), data, last: Instant::now() }
    }

    /// Follows a service to its new process. The old one's CPU time since the last reading is lost.
    pub fn restarted(&mut self, service: &str, pid: u32) {
        if let Some((_, cpu)) = self.services.iter_mut().find(|(name, _)| name == service) {
            *cpu = Cpu { pid, micros: 0 };
        }
    }

    /// Also reads the Docker Engine's CPU time.
    pub fn with_engine(self) -> Result<Self> {
        let pids = fs::read_dir("/proc")?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        let is_engine = |pid: &u32| {
            let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            matches!(name.trim(), "dockerd" | "containerd" | "containerd-shim")
        };
        let engine = pids.filter(is_engine).map(Cpu::of).collect();
        Ok(Self { engine, ..self })
    }

    /// The figures now, CPU since the last reading. Those that only root may read are `null` for other users.
    pub fn read(&mut self) -> Result<Value> {
        let seconds = std::mem::replace(&mut self.last, Instant::now()).elapsed().as_secs_f64();
        let mut each = Map::new();
        for (name, cpu) in &mut self.services {
            let proc = PathBuf::from(format!("/proc/{}", cpu.pid));
            let status = fs::read_to_string(proc.join("status")).with_context(|| format!("{name} ended during the benchmark"))?;
            let rollup = fs::read_to_string(proc.join("smaps_rollup")).unwrap_or_default();
            let mib = |text: &str, key: &str| kibibytes(text, key).map(|kib| rounded(kib as f64 / 1024.0));
            let figures = json!({
                "rss_mib": mib(&status, "VmRSS:"), "anon_mib": mib(&status, "RssAnon:"), "pss_mib": mib(&rollup, "Pss:"),
                "threads": kibibytes(&status, "Threads:"), "open_files": fs::read_dir(proc.join("fd")).ok().map(Iterator::count),
                "disk_mb": disk_bytes(&self.data.join(&name), &mut BTreeSet::new()).map(|bytes| rounded(bytes as f64 / 1e6)),
                "cpu_percent": rounded(cpu.percent(seconds)),
            });
            each.insert(name.clone(), figures);
        }
        let engine = self.engine.iter_mut().map(|cpu| cpu.percent(seconds)).reduce(|sum, percent| sum + percent);
        let mut line = json!({"system": self.system, "seconds": rounded(seconds), "engine_cpu_percent": engine.map(rounded),
            "load_average": load_average()});
        for key in ["rss_mib", "anon_mib", "pss_mib", "threads", "open_files", "cpu_percent"] {
            line[key] = json!(each.values().map(|figures| figures[key].as_f64()).sum::<Option<f64>>().map(rounded));
        }
        line["processes"] = each.into();
        Ok(line)
    }
}

fn rounded(figure: f64) -> f64 {
    (figure * 100.0).round() / 100.0
}

/// Allocated bytes, as `du` counts them: the hard links of snapshots count once.
fn disk_bytes(path: &Path, seen: &mut BTreeSet<u64>) -> Option<u64> {
    let file = fs::symlink_metadata(path).ok()?;
    if file.is_dir() {
        return Some(fs::read_dir(path).ok()?.flatten().filter_map(|entry| disk_bytes(&entry.path(), seen)).sum());
    }
    seen.insert(file.ino()).then(|| file.blocks() * 512)
}
