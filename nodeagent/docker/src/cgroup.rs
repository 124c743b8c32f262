//! Creates, limits, reads and removes the cgroups of a node and its pods.
//!
//! ```text
//! /balsa/CLUSTER/NODE             the node: all its pods together
//! /balsa/CLUSTER/NODE/UID         a Guaranteed pod
//! /balsa/CLUSTER/NODE/burstable/UID
//! /balsa/CLUSTER/NODE/besteffort/UID
//!                                …/CONTAINER  made by the engine
//! ```
//!
//! Docker creates container cgroups below a given parent and never removes the parent. Supports cgroup v1 and v2 with the
//! `cgroupfs` and `systemd` drivers. With the latter, limits are set through systemd (`super::slices`). An engine without
//! root has all this below the cgroup of its user's systemd.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use balsa_engine::cgroups;
use balsa_engine::systemd::Manager;
use balsa_nodeagent_runtime::{DiskIo, NodeGroup, PodResources, Stalls, Tier, Usage};

use super::body::{CPU_PERIOD, cpu_quota};
use super::slices::Slices;
use super::{disk_io, monitors, quotas};

/// How the engine and this kernel arrange control groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    root: PathBuf,
    unified: bool,
    /// Where the engine has systemd make the groups.
    slices: Option<Slices>,
}

/// Controllers that enforce pod limits.
const LIMITED: [&str; 3] = ["memory", "cpu", "pids"];

impl Layout {
    /// Detects the cgroup version mounted at `root`. `driver` is Docker's cgroup driver.
    pub fn detect(root: &Path, driver: &str) -> Self {
        let unified = root.join("cgroup.controllers").exists();
        let manager = Manager::find(root);
        Self { root: root.join(manager.cgroup()), unified, slices: (driver == "systemd").then(|| Slices::of_machine(manager)) }
    }

    fn is_systemds(&self) -> bool {
        self.slices.is_some()
    }

    /// The group of all pods of a node.
    pub fn node(&self, cluster: &str, node: &str) -> String {
        if self.is_systemds() {
            return format!("balsa-{}-{}.slice", dashless(cluster), dashless(node));
        }
        format!("/balsa/{cluster}/{node}")
    }

    /// The group of all pods of a tier.
    pub fn tier(&self, cluster: &str, node: &str, tier: Tier) -> String {
        let above = self.node(cluster, node);
        let Some(name) = tier_name(tier) else { return above };
        match above.strip_suffix(".slice").filter(|_| self.is_systemds()) {
            Some(above) => format!("{above}-{name}.slice"),
            None => format!("{above}/{name}"),
        }
    }

    /// The `CgroupParent` of a pod's containers.
    pub fn parent(&self, cluster: &str, node: &str, tier: Tier, uid: &str) -> String {
        let above = self.tier(cluster, node, tier);
        match above.strip_suffix(".slice").filter(|_| self.is_systemds()) {
            Some(above) => format!("{above}-{}.slice", dashless(uid)),
            None => format!("{above}/{uid}"),
        }
    }

    /// Finds a pod's cgroup without knowing its tier; defaults to the tier directly below the node's cgroup.
    pub fn locate(&self, cluster: &str, node: &str, uid: &str) -> String {
        let tiers = [Tier::Burstable, Tier::BestEffort].map(|tier| self.parent(cluster, node, tier, uid));
        let found = tiers.into_iter().find(|parent| self.dir("memory", parent).is_dir());
        found.unwrap_or_else(|| self.parent(cluster, node, Tier::Guaranteed, uid))
    }

    /// The groups of the node's pods that are there, each as [`Layout::parent`] has it.
    pub fn pods(&self, cluster: &str, node: &str) -> Vec<String> {
        let tiers = [Tier::Guaranteed, Tier::Burstable, Tier::BestEffort].map(|tier| self.tier(cluster, node, tier));
        let mut found = Vec::new();
        for tier in &tiers {
            let parents = self.groups_below(tier).filter_map(|name| match self.is_systemds() {
                true => name.ends_with(".slice").then_some(name),
                false => Some(format!("{tier}/{name}")),
            });
            found.extend(parents.filter(|parent| !tiers.contains(parent)));
        }
        found
    }

    /// The folders of the groups below one.
    fn groups_below(&self, parent: &str) -> impl Iterator<Item = String> {
        let entries = fs::read_dir(self.dir("memory", parent)).into_iter().flatten().flatten();
        let groups = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        groups.map(|entry| entry.file_name().to_string_lossy().into_owned())
    }

    /// The containers that have a group below a pod's.
    pub fn containers(&self, parent: &str) -> Vec<String> {
        self.groups_below(parent).filter_map(|name| cgroups::container_of(&name).map(str::to_owned)).collect()
    }

    /// See `monitors`.
    pub fn move_monitors_out(&self, parent: &str) {
        if parent.is_empty() || !self.groups_below(parent).any(|name| cgroups::is_of_monitors(&name)) {
            return;
        }
        let layout = self.clone();
        let pod = self.relative(parent);
        // It may wait for systemd.
        tokio::task::spawn_blocking(move || {
            for tree in layout.hierarchies() {
                let controllers = tree.strip_prefix(&layout.root).unwrap_or(&tree).to_string_lossy();
                monitors::move_out(&tree.join(&pod), controllers.split(',').next().unwrap_or_default());
            }
        });
    }

    /// Sets the limits of the pod's group and makes it, unless it is systemd's, which makes it with the first container.
    pub fn make(&self, parent: &str, resources: &PodResources, pids_limit: Option<u64>) -> io::Result<()> {
        let own = self.dir("cpu", parent);
        let cpu_limit_milli = quotas::capped(own.parent().unwrap_or(&own), resources.cpu_limit_milli);
        let resources = &PodResources { cpu_limit_milli, ..*resources };
        if let Some(slices) = &self.slices {
            return slices.set(parent, resources, pids_limit, self.is_there(parent));
        }
        self.make_dirs(parent)?;
        self.write(parent, &limits(resources, self.unified))?;
        pids_limit.map_or(Ok(()), |limit| self.write(parent, &[("pids", "pids.max", limit.to_string())]))
    }

    pub fn is_there(&self, parent: &str) -> bool {
        self.dir("memory", parent).is_dir()
    }

    /// Limits the huge pages of a pod, bytes by page size; sizes that are not named are forbidden. Does nothing where the
    /// kernel has no such controller.
    pub fn limit_huge_pages(&self, parent: &str, allowed: &BTreeMap<u64, u64>) -> io::Result<()> {
        let dir = self.dir("hugetlb", parent);
        let hugetlb = if self.unified { dir.clone() } else { self.root.join("hugetlb") };
        if !hugetlb.is_dir() {
            return Ok(());
        }
        fs::create_dir_all(&dir)?;
        let end = if self.unified { ".max" } else { ".limit_in_bytes" };
        for entry in fs::read_dir(&dir)?.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let size = name.strip_prefix("hugetlb.").and_then(|rest| rest.strip_suffix(end)).filter(|rest| !rest.contains('.'));
            let Some(size) = size.and_then(page_size) else { continue };
            fs::write(dir.join(&name), allowed.get(&size).copied().unwrap_or(0).to_string())?;
        }
        Ok(())
    }

    /// Makes the node's groups and sets their limits. Pods that use more than a new limit keep it from being set.
    pub fn shape(&self, cluster: &str, node: &str, group: &NodeGroup) -> io::Result<()> {
        let own = self.node(cluster, node);
        let NodeGroup { cpu_shares, memory_limit, cpu_limit_milli, .. } = *group;
        let whole = PodResources { cpu_shares, memory_limit, cpu_limit_milli };
        if let Some(limit) = cpu_limit_milli {
            quotas::lower(&self.dir("cpu", &own), limit)?;
        }
        if let Some(slices) = &self.slices {
            slices.set(&own, &whole, group.pids_limit, self.is_there(&own))?;
            for (tier, cpu_shares) in [(Tier::Burstable, group.burstable_shares), (Tier::BestEffort, 2)] {
                let slice = self.tier(cluster, node, tier);
                slices.set(&slice, &PodResources { cpu_shares, ..PodResources::default() }, None, self.is_there(&slice))?;
            }
            return Ok(());
        }
        for parent in [own.clone(), self.tier(cluster, node, Tier::Burstable), self.tier(cluster, node, Tier::BestEffort)] {
            self.make_dirs(&parent)?;
        }
        let shares = |cpu_shares: u64| limits(&PodResources { cpu_shares, ..PodResources::default() }, self.unified);
        self.write(&self.tier(cluster, node, Tier::Burstable), &shares(group.burstable_shares))?;
        self.write(&self.tier(cluster, node, Tier::BestEffort), &shares(2))?;
        // The group outlives an agent that had a limit. A kernel without CPU quotas lacks the file.
        let (file, unlimited) = if self.unified { ("cpu.max", "max") } else { (quotas::FILE, "-1") };
        if cpu_limit_milli.is_none() && self.dir("cpu", &own).join(file).exists() {
            self.write(&own, &[("cpu", file, unlimited.to_owned())])?;
        }
        self.write(&own, &limits(&whole, self.unified))?;
        self.write(&own, &[("pids", "pids.max", group.pids_limit.map_or_else(|| "max".to_owned(), |limit| limit.to_string()))])
    }

    fn make_dirs(&self, parent: &str) -> io::Result<()> {
        for controller in self.controllers(&LIMITED) {
            let dir = self.dir(&controller, parent);
            fs::create_dir_all(&dir)?;
            if self.unified {
                enable_controllers(&self.root, &dir);
            }
        }
        Ok(())
    }

    fn write(&self, parent: &str, files: &[(&str, &str, String)]) -> io::Result<()> {
        for (controller, file, value) in files {
            fs::write(self.dir(controller, parent).join(file), value)?;
        }
        Ok(())
    }

    /// Removes the pod's group; the kernel needs a moment after the last process. Does nothing to a group in use.
    pub async fn remove(&self, parent: &str) {
        if let Some(slices) = &self.slices {
            // It ends by itself with the last container; one that an earlier version made does not.
            if let Err(error) = slices.stop(parent, self.is_there(parent)) {
                tracing::warn!(slice = parent, %error, "cannot stop pod slice");
            }
            return;
        }
        for wait in [0, 20, 100, 400] {
            tokio::time::sleep(Duration::from_millis(wait)).await;
            let left = self.hierarchies().into_iter().map(|tree| tree.join(self.relative(parent)));
            let busy = left.filter(|dir| fs::remove_dir(dir).is_err() && dir.exists()).count();
            if busy == 0 {
                return;
            }
        }
        tracing::debug!(parent, "pod cgroup is still in use");
    }

    /// Also removes child cgroups: Docker leaves an empty one if it is killed while creating a container, and Podman that of its monitors.
    pub async fn remove_with_children(&self, parent: &str) {
        for dir in self.hierarchies().into_iter().map(|tree| tree.join(self.relative(parent))) {
            let children = fs::read_dir(&dir).into_iter().flatten().flatten().map(|entry| entry.path());
            for child in children.filter(|child| child.is_dir()) {
                // The kernel refuses where there is a process, and then the group stays, as the log says.
                let _ = fs::remove_dir(child);
            }
        }
        self.remove(parent).await;
    }

    /// Has the kernel kill all processes of a container when it kills one for memory. Does nothing on cgroup v1, which cannot.
    pub fn set_oom_group(&self, parent: &str, id: &str) -> io::Result<()> {
        if !self.unified {
            return Ok(());
        }
        let own = self.container_dir("", parent, id);
        // crun has the processes and their limits one level further down.
        let inner = Some(own.join("container")).filter(|inner| inner.is_dir());
        inner.into_iter().chain([own]).try_for_each(|dir| fs::write(dir.join("memory.oom.group"), "1"))
    }

    /// OOM kills in the cgroup, including removed containers. Needs cgroup v2.
    pub fn oom_kills_below(&self, parent: &str) -> Option<u64> {
        let text = fs::read_to_string(self.dir("", parent).join("memory.events")).ok().filter(|_| self.unified)?;
        field(&text, "oom_kill")
    }

    /// What a container uses.
    pub fn usage(&self, parent: &str, id: &str) -> io::Result<Usage> {
        self.usage_of(|controller| self.container_dir(controller, parent, id))
    }

    /// What a container has read and written; nothing where the kernel does not count it.
    pub fn io(&self, parent: &str, id: &str) -> Vec<DiskIo> {
        let read = |file: &str| fs::read_to_string(self.container_dir("blkio", parent, id).join(file)).unwrap_or_default();
        if self.unified {
            return disk_io::of_version_2(&read("io.stat"));
        }
        disk_io::of_version_1(&read("blkio.throttle.io_serviced"), &read("blkio.throttle.io_service_bytes"))
    }

    /// What everything in a group uses together.
    pub fn group_usage(&self, parent: &str) -> io::Result<Usage> {
        self.usage_of(|controller| self.dir(controller, parent))
    }

    /// CPU pressure stall information of the cgroup. Needs cgroup v2.
    pub fn cpu_pressure(&self, parent: &str) -> Option<String> {
        if !self.unified {
            return None;
        }
        fs::read_to_string(self.dir("", parent).join("cpu.pressure")).ok()
    }

    fn usage_of(&self, dir: impl Fn(&str) -> PathBuf) -> io::Result<Usage> {
        let read = |controller: &str, file: &str| fs::read_to_string(dir(controller).join(file));
        let pids = |controller: &str| read(controller, "pids.current").map_or(0, |text| number(&text));
        let throttled = |text: &str, lost: &str, unit: u64| {
            let of = |name: &str| field(text, name).unwrap_or(0);
            [of("nr_periods"), of("nr_throttled"), of(lost).saturating_mul(unit)]
        };
        if self.unified {
            let (memory, stat) = (number(&read("", "memory.current")?), read("", "memory.stat")?);
            let of = |name: &str| field(&stat, name).unwrap_or(0);
            let cpu = read("", "cpu.stat")?;
            return Ok(Usage {
                cpu_nanos: field(&cpu, "usage_usec").unwrap_or(0).saturating_mul(1000),
                throttled: throttled(&cpu, "throttled_usec", 1000),
                cache: of("file"),
                memory_bytes: memory.saturating_sub(of("inactive_file")),
                pids: pids(""),
                memory_total: memory,
                rss: of("anon"),
                page_faults: of("pgfault"),
                major_page_faults: of("pgmajfault"),
                swap_bytes: read("", "memory.swap.current").map_or(0, |text| number(&text)),
                stalls: Stalls::read(|resource| read("", &format!("{resource}.pressure")).ok()),
            });
        }
        let (memory, stat) = (number(&read("memory", "memory.usage_in_bytes")?), read("memory", "memory.stat")?);
        let of = |name: &str| field(&stat, name).unwrap_or(0);
        Ok(Usage {
            cpu_nanos: number(&read("cpuacct", "cpuacct.usage")?),
            throttled: throttled(&read("cpu", "cpu.stat").unwrap_or_default(), "throttled_time", 1),
            cache: of("total_cache"),
            memory_bytes: memory.saturating_sub(of("total_inactive_file")),
            pids: pids("pids"),
            memory_total: memory,
            rss: of("total_rss"),
            page_faults: of("total_pgfault"),
            major_page_faults: of("total_pgmajfault"),
            swap_bytes: of("total_swap"),
            // Pressure stall information of the cgroup. Needs cgroup v2.
            stalls: Stalls::default(),
        })
    }

    /// How many processes of the container the kernel has killed for memory; `None` once its group is gone.
    pub fn oom_kills(&self, parent: &str, id: &str) -> Option<u64> {
        let (controller, file) = if self.unified { ("", "memory.events") } else { ("memory", "memory.oom_control") };
        let text = fs::read_to_string(self.container_dir(controller, parent, id).join(file)).ok()?;
        field(&text, "oom_kill")
    }

    fn container_dir(&self, controller: &str, parent: &str, id: &str) -> PathBuf {
        let pod = self.dir(controller, parent);
        cgroups::names_of(id).iter().map(|name| pod.join(name)).find(|dir| dir.is_dir()).unwrap_or_else(|| pod.join(id))
    }

    pub(super) fn dir(&self, controller: &str, parent: &str) -> PathBuf {
        let tree = if self.unified { self.root.clone() } else { self.root.join(controller) };
        tree.join(self.relative(parent))
    }

    /// A parent as a path below a hierarchy: systemd nests slices at each dash.
    fn relative(&self, parent: &str) -> PathBuf {
        let Some(name) = parent.strip_suffix(".slice").filter(|_| self.is_systemds()) else {
            return PathBuf::from(parent.trim_start_matches('/'));
        };
        let ends = name.match_indices('-').map(|(at, _)| at).chain([name.len()]);
        ends.map(|end| format!("{}.slice", &name[..end])).collect()
    }

    fn controllers(&self, wanted: &[&str]) -> Vec<String> {
        if self.unified { vec![String::new()] } else { wanted.iter().map(|name| (*name).to_owned()).collect() }
    }

    fn hierarchies(&self) -> Vec<PathBuf> {
        if self.unified {
            return vec![self.root.clone()];
        }
        let Ok(entries) = fs::read_dir(&self.root) else { return Vec::new() };
        // Controllers that share a tree are links to it.
        let trees = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        trees.map(|entry| entry.path()).collect()
    }
}

/// systemd reads a dash in a slice's name as a step down.
fn dashless(text: &str) -> String {
    text.replace('-', "_")
}

fn tier_name(tier: Tier) -> Option<&'static str> {
    match tier {
        Tier::Guaranteed => None,
        Tier::Burstable => Some("burstable"),
        Tier::BestEffort => Some("besteffort"),
    }
}

/// The kernel's name of a page size, `2MB` or `1GB`, in bytes.
fn page_size(name: &str) -> Option<u64> {
    let (number, factor) = [("KB", 1 << 10), ("MB", 1 << 20), ("GB", 1 << 30)]
        .into_iter()
        .find_map(|(unit, factor)| Some((name.strip_suffix(unit)?, factor)))?;
    number.parse::<u64>().ok()?.checked_mul(factor)
}

/// Lets the group and its ancestors hand controllers down (version 2). A controller that is missing is no error here:
/// writing the limit will say so.
fn enable_controllers(root: &Path, dir: &Path) {
    let mut ancestors: Vec<&Path> = dir.ancestors().take_while(|path| path.starts_with(root)).collect();
    ancestors.reverse();
    for path in ancestors {
        for controller in ["+memory", "+cpu", "+pids", "+hugetlb"] {
            let _ = fs::write(path.join("cgroup.subtree_control"), controller);
        }
    }
}

/// Files and values that limit a pod's group.
fn limits(resources: &PodResources, unified: bool) -> Vec<(&'static str, &'static str, String)> {
    let mut files = Vec::new();
    let quota = resources.cpu_limit_milli.map(cpu_quota);
    if unified {
        if resources.cpu_shares > 0 {
            files.push(("", "cpu.weight", weight(resources.cpu_shares).to_string()));
        }
        files.extend(quota.map(|quota| ("", "cpu.max", format!("{quota} {CPU_PERIOD}"))));
        files.extend(resources.memory_limit.map(|bytes| ("", "memory.max", bytes.to_string())));
        return files;
    }
    if resources.cpu_shares > 0 {
        files.push(("cpu", "cpu.shares", resources.cpu_shares.clamp(2, 262_144).to_string()));
    }
    files.extend(quota.map(|quota| ("cpu", "cpu.cfs_quota_us", quota.to_string())));
    files.extend(resources.memory_limit.map(|bytes| ("memory", "memory.limit_in_bytes", bytes.to_string())));
    files
}

/// Version 1 shares (2 to 262144) on version 2's scale (1 to 10000), as the OCI runtimes convert them.
pub(super) fn weight(shares: u64) -> u64 {
    1 + (shares.clamp(2, 262_144) - 2) * 9_999 / 262_142
}

fn number(text: &str) -> u64 {
    text.trim().parse().unwrap_or(0)
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(unified: bool, systemd: bool) -> Layout {
        Layout { root: PathBuf::from("/cg"), unified, slices: systemd.then(|| Slices::below(Path::new("/nowhere"))) }
    }

    #[test]
    fn groups_are_where_the_driver_puts_them() {
        let plain = layout(false, false);
        assert_eq!(plain.parent("c", "n1", Tier::Guaranteed, "u-1"), "/balsa/c/n1/u-1");
        assert_eq!(plain.parent("c", "n1", Tier::BestEffort, "u-1"), "/balsa/c/n1/besteffort/u-1");
        assert_eq!(plain.container_dir("memory", "/balsa/c/n1/u-1", "id"), Path::new("/cg/memory/balsa/c/n1/u-1/id"));
        let slices = layout(true, true);
        assert_eq!(slices.node("c", "n-1"), "balsa-c-n_1.slice");
        assert_eq!(slices.parent("c", "n-1", Tier::Burstable, "u-1"), "balsa-c-n_1-burstable-u_1.slice");
        let parent = slices.parent("c", "n-1", Tier::Guaranteed, "u-1");
        assert_eq!(parent, "balsa-c-n_1-u_1.slice");
        assert_eq!(slices.dir("", &parent), Path::new("/cg/balsa.slice/balsa-c.slice/balsa-c-n_1.slice/balsa-c-n_1-u_1.slice"));
    }

    #[test]
    fn a_containers_group_is_found_under_each_engines_name() {
        for name in ["id", "docker-id.scope", "libpod-id", "libpod-id.scope"] {
            let root = tempfile::tempdir().expect("a folder");
            let pod = root.path().join("memory/p");
            [name, "libpod-conmon-id.scope"].iter().try_for_each(|name| fs::create_dir_all(pod.join(name))).expect("made");
            let layout = Layout::detect(root.path(), "cgroupfs");
            assert_eq!(layout.container_dir("memory", "/p", "id"), pod.join(name));
            assert_eq!(layout.containers("/p"), ["id"]);
        }
    }

    #[test]
    fn limits_have_each_versions_files() {
        let resources = PodResources { cpu_shares: 1024, memory_limit: Some(1 << 20), cpu_limit_milli: Some(1500) };
        let text = |unified| {
            let files = limits(&resources, unified);
            files.iter().map(|(_, file, value)| format!("{file}={value}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(text(false), "cpu.shares=1024 cpu.cfs_quota_us=150000 memory.limit_in_bytes=1048576");
        assert_eq!(text(true), "cpu.weight=39 cpu.max=150000 100000 memory.max=1048576");
        assert!(limits(&PodResources::default(), true).is_empty());
        let largest = PodResources { cpu_limit_milli: Some(u64::MAX), ..PodResources::default() };
        assert_eq!(limits(&largest, false), [("cpu", "cpu.cfs_quota_us", i64::MAX.to_string())]);
    }

    #[test]
    fn a_node_and_its_tiers_are_made_and_limited() {
        let dir = tempfile::tempdir().expect("temp dir");
        let layout = Layout::detect(dir.path(), "cgroupfs");
        fs::create_dir_all(dir.path().join("hugetlb/balsa/c/n/u")).expect("mkdir");
        fs::write(dir.path().join("hugetlb/balsa/c/n/u/hugetlb.2MB.limit_in_bytes"), "9").expect("write");
        let group = NodeGroup {
            memory_limit: Some(1 << 30),
            cpu_limit_milli: None,
            cpu_shares: 2048,
            burstable_shares: 300,
            pids_limit: Some(77),
        };
        layout.shape("c", "n", &group).expect("shape");
        let text = |path: &str| fs::read_to_string(dir.path().join(path)).expect(path);
        assert_eq!(text("memory/balsa/c/n/memory.limit_in_bytes"), "1073741824");
        assert_eq!((text("cpu/balsa/c/n/cpu.shares"), text("pids/balsa/c/n/pids.max")), ("2048".into(), "77".into()));
        assert_eq!(text("cpu/balsa/c/n/burstable/cpu.shares"), "300");
        assert_eq!(text("cpu/balsa/c/n/besteffort/cpu.shares"), "2");
        assert_eq!(layout.locate("c", "n", "u"), "/balsa/c/n/u");
        layout.make("/balsa/c/n/burstable/u", &PodResources::default(), Some(10)).expect("make");
        assert_eq!(layout.locate("c", "n", "u"), "/balsa/c/n/burstable/u");
        assert_eq!(text("pids/balsa/c/n/burstable/u/pids.max"), "10");
        layout.limit_huge_pages("/balsa/c/n/u", &[(2 << 20, 4 << 20)].into()).expect("huge pages");
        assert_eq!(text("hugetlb/balsa/c/n/u/hugetlb.2MB.limit_in_bytes"), "4194304");
        layout.limit_huge_pages("/balsa/c/n/u", &BTreeMap::new()).expect("huge pages");
        assert_eq!(text("hugetlb/balsa/c/n/u/hugetlb.2MB.limit_in_bytes"), "0");
        assert_eq!((page_size("1GB"), page_size("64KB"), page_size("x")), (Some(1 << 30), Some(65_536), None));
    }

    #[test]
    fn usage_is_read_from_files() {
        let dir = tempfile::tempdir().expect("temp dir");
        let group = dir.path().join("memory/p/id");
        for controller in ["memory", "cpuacct", "pids"] {
            fs::create_dir_all(dir.path().join(controller).join("p/id")).expect("mkdir");
        }
        fs::write(group.join("memory.usage_in_bytes"), "1000\n").expect("write");
        fs::write(group.join("memory.stat"), "inactive_file 1\ntotal_inactive_file 300\ntotal_rss 5\n").expect("write");
        fs::write(group.join("memory.oom_control"), "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n").expect("write");
        fs::write(dir.path().join("cpuacct/p/id/cpuacct.usage"), "42\n").expect("write");
        fs::write(dir.path().join("pids/p/id/pids.current"), "7\n").expect("write");
        let layout = Layout::detect(dir.path(), "cgroupfs");
        let usage = layout.usage("/p", "id").expect("usage");
        let expected = Usage { cpu_nanos: 42, memory_bytes: 700, pids: 7, memory_total: 1000, rss: 5, ..Usage::default() };
        assert_eq!(usage, expected);
        assert_eq!(layout.group_usage("/p/id").expect("usage"), expected, "a pod's group is read as a container's");
        assert_eq!(layout.oom_kills("/p", "id"), Some(2));
        assert_eq!(layout.oom_kills("/p", "other"), None);
    }

    #[test]
    fn version_2_says_how_long_a_group_waited() {
        let dir = tempfile::tempdir().expect("temp dir");
        fs::create_dir_all(dir.path().join("p/id")).expect("mkdir");
        fs::write(dir.path().join("cgroup.controllers"), "cpu memory\n").expect("write");
        let files = [
            ("memory.current", "1000\n"),
            ("memory.stat", "anon 5\ninactive_file 300\n"),
            ("cpu.stat", "usage_usec 42\nnr_periods 9\nnr_throttled 3\nthrottled_usec 2\n"),
            ("cpu.pressure", "some avg10=1.50 avg60=0.00 avg300=0.00 total=7\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n"),
        ];
        files.iter().for_each(|(name, text)| fs::write(dir.path().join("p/id").join(name), text).expect("write"));
        let usage = Layout::detect(dir.path(), "cgroupfs").usage("/p", "id").expect("usage");
        assert_eq!((usage.memory_bytes, usage.cpu_nanos, usage.rss, usage.throttled), (700, 42_000, 5, [9, 3, 2000]));
        assert_eq!(usage.stalls.cpu.map(|cpu| (cpu.some.avg10, cpu.some.total)), Some((150, 7)));
        assert_eq!(usage.stalls.memory, None);
        fs::write(dir.path().join("p/memory.events"), "low 0\noom 3\noom_kill 2\n").expect("write");
        assert_eq!(Layout::detect(dir.path(), "cgroupfs").oom_kills_below("/p"), Some(2));
    }

    #[test]
    fn only_version_2_kills_a_container_as_a_whole() {
        let dir = tempfile::tempdir().expect("temp dir");
        let file = dir.path().join("p/id/memory.oom.group");
        fs::create_dir_all(dir.path().join("p/id")).expect("mkdir");
        Layout::detect(dir.path(), "cgroupfs").set_oom_group("/p", "id").expect("nothing to do");
        assert!(!file.exists());
        fs::write(dir.path().join("cgroup.controllers"), "cpu memory\n").expect("write");
        Layout::detect(dir.path(), "cgroupfs").set_oom_group("/p", "id").expect("set");
        assert_eq!(fs::read_to_string(file).expect("read"), "1");
    }
}
