//! RocksDB's library, compiled once per machine and kept for every clone, target folder and profile: it is C++ with
//! fixed flags, and by far the longest build.
//!
//! Most of a file's time goes into the headers that it includes, so many files are compiled as one, which takes a third
//! of the time of the crate's own build. RocksDB keeps its sources fit for that (`unity.cc` in its Makefile). Where this
//! fails, cargo builds the library as the crate wants it.

use std::fs;
use std::iter::{once, repeat};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use balsa_host::duration;
use balsa_host::run::{self, Error, Result};

use crate::cargo;

/// Bytes of source to a translation unit: more save little, and cost memory and an even load of the cores.
const UNIT_BYTES: u64 = 1_800_000;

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
/// build it itself.
pub fn library(repository: &Path, processor: &str) -> Option<PathBuf> {
    let folder = kept(repository, processor)?;
    let compiler = match processor {
        std::env::consts::ARCH if run::exists("c++") => "c++".to_owned(),
        std::env::consts::ARCH => "g++".to_owned(),
        other => format!("{other}-linux-gnu-g++"),
    };
    ensure(repository, &folder, &compiler).then_some(folder)
}

/// Where it is kept, by the version that the lock file names.
fn kept(repository: &Path, processor: &str) -> Option<PathBuf> {
    let lock = fs::read_to_string(repository.join("Cargo.lock")).ok()?.replace('\r', "");
    let version = lock.split("name = \"librocksdb-sys\"\nversion = \"").nth(1)?.split('"').next()?.to_owned();
    let home = std::env::var_os("HOME")?;
    Some(PathBuf::from(home).join(".cache/balsa").join(format!("rocksdb-{version}-{REVISION}-{processor}")))
}

fn ensure(repository: &Path, folder: &Path, compiler: &str) -> bool {
    if folder.join("librocksdb.a").exists() {
        return true;
    }
    if !cfg!(target_os = "linux") {
        return false;
    }
    eprintln!("  … compiling RocksDB, once per machine");
    let started = Instant::now();
    // Of this process alone: another one may do the same.
    let work = folder.join(format!("partial-{}", std::process::id()));
    let made = make(repository, folder, &work, compiler);
    fs::remove_dir_all(&work).ok();
    match &made {
        Ok(()) => eprintln!("  ✓ RocksDB compiled in {}", duration(started.elapsed())),
        Err(error) => eprintln!("  … cargo compiles RocksDB instead: {error}"),
    }
    made.is_ok()
}

fn io(path: &Path) -> impl FnOnce(std::io::Error) -> Error + '_ {
    move |error| Error(format!("{}: {error}", path.display()))
}

fn make(repository: &Path, folder: &Path, work: &Path, compiler: &str) -> Result<()> {
    fs::create_dir_all(work).map_err(io(work))?;
    let [rocksdb, lz4] = sources(repository)?;
    let units = units(&rocksdb, work)?;
    let includes = [rocksdb.join("rocksdb/include"), rocksdb.join("rocksdb"), rocksdb.clone(), lz4.join("liblz4/lib")];
    let done = AtomicUsize::new(0);
    let compile = |(unit, level): &(PathBuf, &str)| {
        let mut compiler = Command::new(compiler);
        compiler.arg(level).args(FLAGS).args(includes.iter().map(|folder| format!("-I{}", folder.display())));
        run::output(compiler.arg(unit).arg("-o").arg(unit.with_extension("o")))?;
        eprintln!("    {} of {} parts", done.fetch_add(1, Ordering::Relaxed) + 1, units.len());
        Ok(())
    };
    on_all_cores(&units, compile)?;
    let archive = work.join("librocksdb.a");
    run::output(Command::new("ar").arg("crs").arg(&archive).args(units.iter().map(|(unit, _)| unit.with_extension("o"))))?;
    fs::rename(&archive, folder.join("librocksdb.a")).map_err(io(folder))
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

/// Writes the files that include the library's sources, each with its optimisation level; the crate brings one of them ready made.
fn units(rocksdb: &Path, work: &Path) -> Result<Vec<(PathBuf, &'static str)>> {
    let list_path = rocksdb.join("rocksdb_lib_sources.txt");
    let list = fs::read_to_string(&list_path).map_err(io(&list_path))?;
    let mut files: Vec<&str> = list.split_whitespace().filter(|file| *file != "util/build_version.cc").collect();
    files.push("build_version.cc");
    let is_among = |file: &str, prefixes: &[&str]| prefixes.iter().any(|prefix| file.starts_with(prefix));
    files.retain(|file| !is_among(file, UNUSED));
    let (hot, cold): (Vec<&str>, Vec<&str>) = files.iter().partition(|file| is_among(file, HOT));
    let unit = |(number, (files, level)): (usize, (Vec<&str>, _))| {
        let path = work.join(format!("unit{number}.cc"));
        let text: String = files.iter().map(|file| format!("#include \"{file}\"\n")).collect();
        fs::write(&path, text).map_err(io(&path))?;
        Ok((path, level))
    };
    let size = |file: &&str| fs::metadata(rocksdb.join("rocksdb").join(file)).map_or(0, |file| file.len());
    once((hot, "-O2")).chain(group(cold, size).into_iter().zip(repeat("-O1"))).enumerate().map(unit).collect()
}

/// Neighbours share their headers, so the order is kept.
fn group<T>(files: Vec<T>, size: impl Fn(&T) -> u64) -> Vec<Vec<T>> {
    let (mut groups, mut bytes) = (Vec::<Vec<T>>::new(), 0);
    for file in files {
        bytes += size(&file);
        match groups.last_mut() {
            Some(group) if bytes <= UNIT_BYTES => group.push(file),
            _ => {
                bytes = size(&file);
                groups.push(vec![file]);
            }
        }
    }
    groups
}

/// The first error ends it, after what is being worked on.
fn on_all_cores<T: Sync>(items: &[T], work: impl Fn(&T) -> Result<()> + Sync) -> Result<()> {
    let next = AtomicUsize::new(0);
    let worker = || {
        while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
            work(item).inspect_err(|_| next.store(items.len(), Ordering::Relaxed))?;
        }
        Ok(())
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(worker)).collect();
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
        on_all_cores(&[1, 2, 3, 4], add).expect("all well");
        assert_eq!(sum.load(Ordering::Relaxed), 10);
        let error = on_all_cores(&[1, 2, 3], |item| if *item == 2 { Err(Error("two".to_owned())) } else { Ok(()) });
        assert_eq!(error.expect_err("one fails").to_string(), "two");
    }

    #[test]
    fn files_are_grouped_by_size() {
        let tenths = |tenths: &u64| tenths * UNIT_BYTES / 10;
        assert_eq!(group(vec![12, 4, 6, 1], tenths), [vec![12], vec![4, 6], vec![1]]);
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
