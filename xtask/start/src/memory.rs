//! How much memory a build may use, and how many compilers fit into it. All amounts are MiB.

use std::fs;
use std::path::Path;

use balsa_host::run::{Error, Result};

/// Cargo's variable for the number of jobs. Here it is an upper limit, for RocksDB too.
pub const JOBS: &str = "CARGO_BUILD_JOBS";

/// The peak memory of a build step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cost {
    /// With one job: that of the largest.
    pub first: u64,
    /// For each further job.
    pub further: u64,
}

/// rustc takes 1,450 MiB for k8s-openapi, and about 1,100 for another crate. cargo and the code of both take about 300.
pub const RUST: Cost = Cost { first: 1750, further: 1100 };

/// With room for RocksDB's larger compilers too, and for those of busybox beside either.
pub const RUST_AND_BUSYBOX: Cost = Cost { first: 2300, further: 2200 };

/// A guess for the profiles `release` and `dist`.
pub const OPTIMISED_RUST: Cost = Cost { first: 2 * RUST.first, further: 2 * RUST.further };

/// What the machine offers to a build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The cores, or what `CARGO_BUILD_JOBS` says.
    pub jobs: usize,
    /// `None` where the kernel does not tell.
    pub memory: Option<u64>,
}

impl Budget {
    /// That of this process, now.
    pub fn now() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self { jobs: wanted_jobs(std::env::var(JOBS).ok().as_deref(), cores), memory: available(&read) }
    }

    /// How many jobs run at once; at least one.
    pub fn jobs_for(self, cost: Cost) -> usize {
        let Some(memory) = self.memory else { return self.jobs };
        let further = memory.saturating_sub(cost.first) / cost.further;
        self.jobs.min(usize::try_from(further + 1).unwrap_or(usize::MAX))
    }
}

fn read(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

/// As cargo reads it: a negative number is added to the cores.
fn wanted_jobs(setting: Option<&str>, cores: usize) -> usize {
    match setting.and_then(|text| text.trim().parse::<isize>().ok()) {
        Some(jobs) if jobs > 0 => jobs.unsigned_abs(),
        Some(fewer) => cores.saturating_add_signed(fewer).max(1),
        None => cores,
    }
}

/// The number after a name, in a file with one name per line.
fn field(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find(|line| line.split_whitespace().next() == Some(name))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// The least that the machine and the cgroups above this process have left.
fn available(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo")).and_then(|text| field(&text, "MemAvailable:")).map(|kib| kib >> 10);
    let mut amounts: Vec<u64> = machine.into_iter().collect();
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let [_, controllers, own] = line.splitn(3, ':').collect::<Vec<_>>()[..] else { continue };
        // The page cache is not counted as used: the kernel gives it back.
        let (root, limits, used): (_, &[&str], _) = match controllers {
            "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"], ["anon", "shmem"]),
            "memory" => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"], ["total_rss", "total_shmem"]),
            _ => continue,
        };
        // In a container the own path may not exist, and the root is the container's group.
        for group in Path::new(own.trim_start_matches('/')).ancestors() {
            let file = |name: &str| read(&Path::new(root).join(group).join(name));
            let Some(limit) = limits.iter().filter_map(|name| file(name)?.trim().parse::<u64>().ok()).min() else { continue };
            let statistics = file("memory.stat").unwrap_or_default();
            let used: u64 = used.iter().filter_map(|name| field(&statistics, name)).sum();
            amounts.push(limit.saturating_sub(used) >> 20);
        }
    }
    amounts.into_iter().min()
}

/// Refuses a first build that cannot fit, before it has taken any time.
pub fn check_first_build(budget: Budget) -> Result<()> {
    match budget.memory {
        Some(memory) if memory < RUST.first => Err(Error(format!(
            "the first build needs {} MiB of free memory, and {memory} MiB are available. Give this machine, or Docker's virtual \
             machine, 3 GiB or more, or use a package (docs/guides/INSTALL.md). With swap space, {JOBS}=1 tries it anyway",
            RUST.first
        ))),
        _ => Ok(()),
    }
}

/// Tells afterwards whether the kernel has killed a process for lack of memory.
pub struct Watch {
    kills: Option<u64>,
}

impl Watch {
    /// From now on.
    pub fn start() -> Self {
        Self { kills: kills() }
    }

    /// Whether it has, on this machine or in any of its cgroups.
    pub fn saw_kill(&self) -> bool {
        kills() > self.kills
    }
}

fn kills() -> Option<u64> {
    field(&read(Path::new("/proc/vmstat"))?, "oom_kill")
}

/// The error of a build that ran out of memory with so many jobs.
pub fn exhausted(what: &str, budget: Budget, jobs: usize) -> Error {
    let available = budget.memory.map(|memory| format!(" ({memory} MiB were available at its start)")).unwrap_or_default();
    let fewer = if jobs > 1 { format!(", or set {JOBS}=1") } else { String::new() };
    Error(format!(
        "{what} ran out of memory{available}. Free or add memory{fewer}, and repeat the command: finished parts are kept"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn available_with(files: &[(&str, &str)]) -> Option<u64> {
        available(&|path| files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| (*text).to_owned()))
    }

    const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal: 16777216 kB\nMemFree: 1024 kB\nMemAvailable:    8388608 kB\n");

    #[test]
    fn without_a_limit_the_machines_memory_counts() {
        let unlimited = ("/sys/fs/cgroup/a/memory.max", "max\n");
        assert_eq!(available_with(&[MACHINE, ("/proc/self/cgroup", "0::/a\n"), unlimited]), Some(8192));
        assert_eq!(available_with(&[]), None);
    }

    #[test]
    fn the_tightest_cgroup_above_counts_without_its_page_cache() {
        let files = [
            MACHINE,
            ("/proc/self/cgroup", "0::/a/b\n"),
            ("/sys/fs/cgroup/a/b/memory.max", "4294967296\n"),
            ("/sys/fs/cgroup/a/memory.max", "max\n"),
            ("/sys/fs/cgroup/a/memory.high", "3221225472\n"),
            ("/sys/fs/cgroup/a/memory.stat", "anon_thp 5\nanon 1073741824\nfile 2000000000\nshmem 0\n"),
        ];
        assert_eq!(available_with(&files), Some(2048));
    }

    #[test]
    fn a_container_on_cgroup_v1_has_its_limit_at_the_root() {
        let files = [
            MACHINE,
            ("/proc/self/cgroup", "5:cpu,cpuacct:/docker/x\n4:memory:/docker/x\n0::/\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "2147483648\n"),
            ("/sys/fs/cgroup/memory/memory.stat", "rss 1\ntotal_cache 999999999\ntotal_rss 104857600\n"),
        ];
        assert_eq!(available_with(&files), Some(1948));
    }

    #[test]
    fn jobs_are_limited_by_memory_and_by_the_cores() {
        let jobs = |jobs, memory| Budget { jobs, memory }.jobs_for(RUST);
        assert_eq!([500, 2000, 3000, 4000, 64_000].map(|memory| jobs(8, Some(memory))), [1, 1, 2, 3, 8]);
        assert_eq!(jobs(8, None), 8);
    }

    #[test]
    fn the_setting_is_read_as_cargo_reads_it() {
        let settings = [None, Some("default"), Some("3"), Some("16"), Some("-2"), Some("-9")];
        assert_eq!(settings.map(|setting| wanted_jobs(setting, 8)), [8, 8, 3, 16, 6, 1]);
    }

    #[test]
    fn a_build_that_cannot_fit_names_what_it_needs() {
        let check = |memory| check_first_build(Budget { jobs: 8, memory });
        let error = check(Some(1000)).expect_err("too little").to_string();
        assert!(error.contains("needs 1750 MiB") && error.contains("1000 MiB are available"), "{error}");
        assert!(check(Some(1900)).is_ok() && check(None).is_ok());
    }
}
