//! RocksDB's library, compiled once per machine and kept for every clone, target folder and profile: it is C++ with
//! fixed flags, and by far the longest build.
//!
//! Most of a file's time goes into the headers that it includes, so many files are compiled as one, which takes a third
//! of the time of the crate's own build. RocksDB keeps its sources fit for that (`unity.cc` in its Makefile). Where this
//! fails, cargo builds the library as the crate wants it; but not for lack of memory, which would end that build too.

use std::fs::{self, File};
use std::iter::{once, repeat};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use balsa_host::duration;
use balsa_host::run::{self, Error, Result};

use crate::cargo;
use crate::memory::{self, Budget, Cost, Watch};

/// Bytes of source to a translation unit: more save little, and cost memory and an even load of the cores.
const UNIT_BYTES: u64 = 1_800_000;
/// g++ 12 takes up to 1,925 MiB for such a unit.
const UNIT_COST: Cost = Cost { first: 2100, further: 2000 };

/// The same for the parts that a unit is split into where memory is short.
const PART_BYTES: u64 = 650_000;
const PART_COST: Cost = Cost { first: 1300, further: 1200 };

const ARCHIVE: &str = "librocksdb.a";

/// Raised when the library's content changes, so that a machine compiles it again.
const REVISION: u32 = 3;

/// Left out: only functions of the C API that the store does not call refer to these, and the linker drops those. Calling one
/// fails to link.
const UNUSED: &[&str] = &[
    "db/experimental.cc",
    "db/repair.cc",
    "table/sst_file_dumper.cc",
    "test_util/transaction_",
    "tools/",
    "utilities/agg_merge/",
    "utilities/backup/",
    "utilities/blob_db/",
    "utilities/cache_dump_",
    "utilities/cassandra/",
    "utilities/fault_injection_",
    "utilities/option_change_migration/",
    "utilities/persistent_cache/",
    "utilities/secondary_index/",
    "utilities/simulator_cache/",
    "utilities/sorted_run_builder/",
    "utilities/transactions/lock/",
    "utilities/transactions/optimistic_",
    "utilities/transactions/pessimistic_",
    "utilities/transactions/transaction_",
    "utilities/transactions/write_",
];

/// What runs for every key or byte. The rest gets `-O1`, which compiles in two thirds of the time.
const HOT: &[&str] = &[
    "cache/lru_cache.cc",
    "db/compaction/compaction_iterator.cc",
    "db/db_iter.cc",
    "db/dbformat.cc",
    "db/log_writer.cc",
    "db/memtable.cc",
    "db/write_batch.cc",
    "memory/arena.cc",
    "memtable/skiplistrep.cc",
    "table/block_based/block.cc",
    "table/block_based/block_based_table_iterator.cc",
    "table/block_based/block_builder.cc",
    "table/get_context.cc",
    "table/merging_iterator.cc",
    "util/coding.cc",
    "util/comparator.cc",
    "util/crc32c",
    "util/hash.cc",
    "util/xxhash.cc",
];

/// As the crate's own build has it for Linux, without the performance counters of each thread.
const FLAGS: [&str; 20] = [
    "-fPIE",
    "-ffunction-sections",
    "-fdata-sections",
    "-std=c++20",
    "-w",
    "-include",
    "cstdint",
    "-DNDEBUG=1",
    "-DNPERF_CONTEXT",
    "-DLZ4=1",
    "-DHAVE_ALIGNED_NEW",
    "-DHAVE_UINT128_EXTENSION",
    "-DOS_LINUX",
    "-DROCKSDB_PLATFORM_POSIX",
    "-DROCKSDB_LIB_IO_POSIX",
    "-DROCKSDB_SCHED_GETCPU_PRESENT",
    "-DROCKSDB_AUXV_GETAUXVAL_PRESENT",
    "-DROCKSDB_FALLOCATE_PRESENT",
    "-DROCKSDB_RANGESYNC_PRESENT",
    "-c",
];

/// The folder with `librocksdb.a` for a processor such as `x86_64`, compiled now where it is not there; `None` where cargo has to
/// build it itself. It fails only for lack of memory.
pub fn library(repository: &Path, processor: &str) -> Result<Option<PathBuf>> {
    let Some(folder) = kept(repository, processor) else { return Ok(None) };
    let compiler = match processor {
        std::env::consts::ARCH if run::exists("c++") => "c++".to_owned(),
        std::env::consts::ARCH => "g++".to_owned(),
        other => format!("{other}-linux-gnu-g++"),
    };
    Ok(ensure(repository, &folder, &compiler)?.then_some(folder))
}

/// Where it is kept, by the version that the lock file names.
fn kept(repository: &Path, processor: &str) -> Option<PathBuf> {
    let lock = fs::read_to_string(repository.join("Cargo.lock")).ok()?.replace('\r', "");
    let version = lock.split("name = \"librocksdb-sys\"\nversion = \"").nth(1)?.split('"').next()?.to_owned();
    let home = std::env::var_os("HOME")?;
    Some(PathBuf::from(home).join(".cache/balsa").join(format!("rocksdb-{version}-{REVISION}-{processor}")))
}

/// Why the library was not made.
enum Failure {
    Memory(Error),
    Other(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

fn ensure(repository: &Path, folder: &Path, compiler: &str) -> Result<bool> {
    if folder.join(ARCHIVE).exists() {
        return Ok(true);
    }
    eprintln!("  … compiling RocksDB, once per machine");
    let started = Instant::now();
    match make(repository, folder, compiler) {
        Ok(()) => eprintln!("  ✓ RocksDB compiled in {}", duration(started.elapsed())),
        Err(Failure::Memory(error)) => return Err(error),
        Err(Failure::Other(error)) => eprintln!("  … cargo compiles RocksDB instead: {error}"),
    }
    Ok(folder.join(ARCHIVE).exists())
}

fn io(path: &Path) -> impl FnOnce(std::io::Error) -> Error + '_ {
    move |error| Error(format!("{}: {error}", path.display()))
}

fn make(repository: &Path, folder: &Path, compiler: &str) -> std::result::Result<(), Failure> {
    fs::create_dir_all(folder).map_err(io(folder))?;
    // Another process may do the same.
    let _lock = File::create(folder.join("lock")).and_then(|file| file.lock().map(|()| file)).map_err(io(folder))?;
    if folder.join(ARCHIVE).exists() {
        return Ok(());
    }
    // It outlasts a build that is interrupted.
    let work = folder.join("objects");
    fs::create_dir_all(&work).map_err(io(&work))?;
    let [rocksdb, lz4] = sources(repository)?;
    let includes = [rocksdb.join("rocksdb/include"), rocksdb.join("rocksdb"), rocksdb.clone(), lz4.join("liblz4/lib")];
    let object = |unit: &Unit| work.join(format!("{}.o", unit.name));
    let budget = Budget::now();
    let (units, jobs) = plan(units(&rocksdb)?, budget, |unit| object(unit).exists());
    if jobs < budget.jobs.min(units.len()) {
        eprintln!("    {jobs} at a time, to fit into the available memory");
    }
    let missing: Vec<&Unit> = units.iter().filter(|unit| !object(unit).exists()).collect();
    let done = AtomicUsize::new(units.len() - missing.len());
    let compile = |unit: &&Unit| {
        let source = object(unit).with_extension("cc");
        let text: String = unit.files.iter().map(|(file, _)| format!("#include \"{file}\"\n")).collect();
        fs::write(&source, text).map_err(io(&source))?;
        // A compiler that is killed leaves half a file.
        let partial = source.with_extension("partial");
        let mut compiler = Command::new(compiler);
        compiler.arg(unit.level).args(FLAGS).args(includes.iter().map(|folder| format!("-I{}", folder.display())));
        run::output(compiler.env("LC_ALL", "C").arg(&source).arg("-o").arg(&partial))?;
        fs::rename(&partial, object(unit)).map_err(io(&partial))?;
        eprintln!("    {} of {} parts", done.fetch_add(1, Ordering::Relaxed) + 1, units.len());
        Ok(())
    };
    let watch = Watch::start();
    match in_parallel(&missing, jobs, compile) {
        Err(error) if watch.saw_kill() || is_about_memory(&error.0) => {
            return Err(Failure::Memory(memory::exhausted("the C++ compiler", budget, jobs)));
        }
        compiled => compiled?,
    }
    let archive = work.join(ARCHIVE);
    // `ar` would add to that of an interrupted build.
    fs::remove_file(&archive).ok();
    run::output(Command::new("ar").arg("crs").arg(&archive).args(units.iter().map(object)))?;
    fs::rename(&archive, folder.join(ARCHIVE)).map_err(io(folder))?;
    fs::remove_dir_all(&work).ok();
    Ok(())
}

/// What gcc and clang print under `ulimit -v`, or when a daemon such as earlyoom ends them: the kernel counts neither.
fn is_about_memory(printed: &str) -> bool {
    ["out of memory", "memory exhausted", "Killed signal", "Terminated signal", "command: Killed"]
        .iter()
        .any(|words| printed.contains(words))
}

/// What one run of the compiler reads.
#[derive(Debug)]
struct Unit {
    name: String,
    /// The flag for optimisation.
    level: &'static str,
    /// Paths and sizes.
    files: Vec<(String, u64)>,
}

impl Unit {
    fn parts(&self) -> Vec<Self> {
        let part = |(number, files)| Self { name: format!("{}-{number}", self.name), level: self.level, files };
        group(self.files.clone(), PART_BYTES).into_iter().enumerate().map(part).collect()
    }
}

/// The units that make up the library, and how many are compiled at once. Those of an earlier attempt stay as they are.
fn plan(units: Vec<Unit>, budget: Budget, is_done: impl Fn(&Unit) -> bool) -> (Vec<Unit>, usize) {
    let jobs = budget.jobs_for(UNIT_COST);
    let is_short = jobs < budget.jobs.min(units.len()) || budget.memory.is_some_and(|memory| memory < UNIT_COST.first);
    let split = |unit: Unit| {
        let parts = unit.parts();
        if !is_done(&unit) && (is_short || parts.iter().any(&is_done)) { parts } else { vec![unit] }
    };
    (units.into_iter().flat_map(split).collect(), if is_short { budget.jobs_for(PART_COST) } else { jobs })
}

/// Folders of the crates that carry the sources of RocksDB and of LZ4; cargo fetches them where they are not there.
fn sources(repository: &Path) -> Result<[PathBuf; 2]> {
    let platform = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let mut metadata = cargo(repository);
    metadata.args(["metadata", "--format-version", "1", "--locked", "--filter-platform", &platform]);
    let metadata = run::output(&mut metadata)?;
    let folder =
        |name| folder_of(&metadata, name).ok_or_else(|| Error(format!("cargo metadata names no manifest of the crate {name}")));
    Ok([folder("librocksdb-sys")?, folder("lz4-sys")?])
}

/// The folder of a crate in cargo's metadata. From the registry it has the version in its name, from `cargo vendor` it has not.
fn folder_of(metadata: &str, name: &str) -> Option<PathBuf> {
    let manifests = metadata.split("\"manifest_path\":\"").skip(1).filter_map(|rest| rest.split('"').next());
    let folders = manifests.filter_map(|manifest| Path::new(manifest).parent());
    let is_it = |folder: &&Path| {
        let version = folder.file_name().and_then(|last| last.to_str()?.strip_prefix(name));
        let is_version = |rest: &str| rest.strip_prefix('-').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
        version.is_some_and(|version| version.is_empty() || is_version(version))
    };
    folders.filter(is_it).map(Path::to_owned).next()
}

/// The library's sources in units; the crate brings `build_version.cc` ready made.
fn units(rocksdb: &Path) -> Result<Vec<Unit>> {
    let list_path = rocksdb.join("rocksdb_lib_sources.txt");
    let list = fs::read_to_string(&list_path).map_err(io(&list_path))?;
    let mut files: Vec<&str> = list.split_whitespace().filter(|file| *file != "util/build_version.cc").collect();
    files.push("build_version.cc");
    let is_among = |file: &str, prefixes: &[&str]| prefixes.iter().any(|prefix| file.starts_with(prefix));
    files.retain(|file| !is_among(file, UNUSED));
    let sized = |file: &&str| ((*file).to_owned(), fs::metadata(rocksdb.join("rocksdb").join(file)).map_or(0, |file| file.len()));
    let (hot, cold): (Vec<_>, Vec<_>) = files.iter().map(sized).partition(|(file, _)| is_among(file, HOT));
    let unit = |(number, (files, level))| Unit { name: format!("unit{number}"), level, files };
    Ok(once((hot, "-O2")).chain(group(cold, UNIT_BYTES).into_iter().zip(repeat("-O1"))).enumerate().map(unit).collect())
}

/// Groups of up to `limit` bytes. Neighbours share their headers, so the order is kept.
fn group<T>(files: Vec<(T, u64)>, limit: u64) -> Vec<Vec<(T, u64)>> {
    let mut groups: Vec<Vec<(T, u64)>> = Vec::new();
    for (file, size) in files {
        match groups.last_mut() {
            Some(group) if group.iter().map(|(_, size)| size).sum::<u64>() + size <= limit => group.push((file, size)),
            _ => groups.push(vec![(file, size)]),
        }
    }
    groups
}

/// The first error ends it, after what is being worked on.
fn in_parallel<T: Sync>(items: &[T], jobs: usize, work: impl Fn(&T) -> Result<()> + Sync) -> Result<()> {
    let next = AtomicUsize::new(0);
    let worker = || {
        while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
            work(item).inspect_err(|_| next.store(items.len(), Ordering::Relaxed))?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(worker)).collect();
        let join = |worker: std::thread::ScopedJoinHandle<'_, Result<()>>| {
            worker.join().unwrap_or_else(|_| Err(Error("a compiling thread panicked".to_owned())))
        };
        workers.into_iter().try_for_each(join)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_is_worked_on_once_and_an_error_ends_it() {
        let sum = AtomicUsize::new(0);
        let add = |item: &usize| {
            sum.fetch_add(*item, Ordering::Relaxed);
            Ok(())
        };
        in_parallel(&[1, 2, 3, 4], 2, add).expect("all well");
        assert_eq!(sum.load(Ordering::Relaxed), 10);
        let error = in_parallel(&[1, 2, 3], 2, |item| if *item == 2 { Err(Error("two".to_owned())) } else { Ok(()) });
        assert_eq!(error.expect_err("one fails").to_string(), "two");
    }

    #[test]
    fn files_are_grouped_by_size() {
        let groups = group(vec![('a', 12), ('b', 4), ('c', 6), ('d', 1)], 10);
        assert_eq!(groups, [vec![('a', 12)], vec![('b', 4), ('c', 6)], vec![('d', 1)]]);
    }

    /// The names and the jobs for three units of two parts each.
    fn planned(jobs: usize, memory: u64, done: &[&str]) -> (String, usize) {
        let unit = |name: &str| Unit { name: name.to_owned(), level: "-O1", files: vec![(String::new(), PART_BYTES); 2] };
        let budget = Budget { jobs, memory: Some(memory) };
        let (units, jobs) = plan(["a", "b", "c"].map(unit).into(), budget, |unit| done.contains(&unit.name.as_str()));
        (units.iter().map(|unit| unit.name.as_str()).collect::<Vec<_>>().join(" "), jobs)
    }

    #[test]
    fn units_are_smaller_and_jobs_fewer_where_memory_is_short() {
        let parts = "a-0 a-1 b-0 b-1 c-0 c-1".to_owned();
        assert_eq!(planned(2, 24_000, &[]), ("a b c".to_owned(), 2));
        assert_eq!(planned(8, 3000, &[]), (parts.clone(), 2));
        assert_eq!(planned(1, 1900, &[]), (parts, 1));
    }

    #[test]
    fn finished_units_are_kept_when_the_memory_changes() {
        assert_eq!(planned(8, 3000, &["a"]).0, "a b-0 b-1 c-0 c-1");
        assert_eq!(planned(8, 24_000, &["b-0"]).0, "a b-0 b-1 c");
    }

    #[test]
    fn a_killed_compiler_is_told_from_an_error_in_the_source() {
        assert!(is_about_memory("c++: fatal error: Killed signal terminated program cc1plus"));
        assert!(is_about_memory("virtual memory exhausted: Cannot allocate memory"));
        assert!(!is_about_memory("memory/arena.cc:1: error: 'x' was not declared"));
    }

    #[test]
    fn the_lock_file_names_the_version() {
        let folder = kept(Path::new("../.."), "aarch64").expect("a home, and a locked librocksdb-sys");
        let name = folder.file_name().expect("a name").to_string_lossy().into_owned();
        assert!(name.starts_with("rocksdb-0.") && name.ends_with("-aarch64"), "{name}");
    }

    #[test]
    fn a_crate_is_found_among_others_with_similar_names() {
        let metadata = r#"{"packages":[{"manifest_path":"/r/lz4-1.2.3/Cargo.toml"},{"manifest_path":"/r/lz4-sys-1.11.1+lz4-1.10.0/Cargo.toml"}]}"#;
        assert_eq!(folder_of(metadata, "lz4-sys"), Some("/r/lz4-sys-1.11.1+lz4-1.10.0".into()));
        assert_eq!(folder_of(metadata, "lz4"), Some("/r/lz4-1.2.3".into()));
        assert_eq!(folder_of(metadata, "zstd"), None);
        assert_eq!(folder_of(r#""manifest_path":"/vendor/lz4-sys/Cargo.toml""#, "lz4-sys"), Some("/vendor/lz4-sys".into()));
    }
}
