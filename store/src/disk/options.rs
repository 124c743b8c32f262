//! How the two databases are tuned: memory use is bounded, checksums are always verified.

use rocksdb::{BlockBasedOptions, Cache, DBCompressionType, DBRecoveryMode, Options, SliceTransform};

use super::engine::Db;
use super::keys;
use super::sizes::Sizes;

/// Memtables per column family. More than one exists only while flushes lag; without spare ones writes would stall then.
const BUFFERS: i32 = 4;

fn common(sizes: Sizes) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(1 << 20);
    options.set_max_manifest_file_size(4 << 20);
    options.set_manifest_preallocation_size(256 << 10);
    options.set_max_open_files(sizes.open_files);
    // The limit is divided among the shards, 64 by default.
    options.set_table_cache_num_shard_bits(0);
    options.set_max_background_jobs(2);
    // Its initial size. A larger limit makes each new file grow its buffer on fresh pages.
    options.set_writable_file_max_buffer_size(64 << 10);
    options.set_stats_dump_period_sec(0);
    options
}

/// The log's database. A torn tail of its write-ahead log is what a crash leaves and is cut; damage anywhere else
/// refuses the database.
pub fn log(sizes: Sizes) -> Options {
    let mut options = common(sizes);
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_max_total_wal_size(2 * sizes.log_buffer as u64);
    options.set_write_buffer_size(sizes.log_buffer);
    options
}

/// A column family of the log's database: written once, read seldom, cut from its front.
pub fn log_family(sizes: Sizes) -> Options {
    let mut table = BlockBasedOptions::default();
    table.disable_cache();
    // Entries are read in order, and a flush pays for each block.
    table.set_block_size(64 << 10);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_write_buffer_size(sizes.log_buffer);
    options.set_max_write_buffer_number(BUFFERS);
    // A purge drops whole files, but none of level 0: keep them small and move them down at once.
    options.set_target_file_size_base(sizes.log_buffer as u64);
    options.set_level_zero_file_num_compaction_trigger(1);
    options.set_compression_type(DBCompressionType::None);
    options
}

/// The state's database. All its families are flushed together, because they are consistent only together.
pub fn state(sizes: Sizes) -> Options {
    let mut options = common(sizes);
    options.set_atomic_flush(true);
    options
}

/// Opens a database without its lock, and writes nothing.
pub fn open_read_only(dir: &std::path::Path, families: &[&str]) -> Option<Db> {
    // The binding would create it.
    if !dir.is_dir() {
        return None;
    }
    // By default all table files are opened at once, so a running member cannot delete them too early.
    rocksdb::DB::open_cf_for_read_only(&Options::default(), dir, families, false).ok().map(Db::Rocks)
}

/// A column family of the state's database.
pub fn state_family(cache: &Cache, sizes: Sizes) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_bloom_filter(10.0, false);
    table.set_cache_index_and_filter_blocks(sizes.caches_indexes);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_write_buffer_size(sizes.state_buffer);
    options.set_max_write_buffer_number(BUFFERS);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_level_compaction_dynamic_level_bytes(true);
    options
}

/// The family of the keys' versions. Its Bloom filters also hold each key without the revision, so that a new key is found absent without
/// a search. RocksDB does not use them for that in files that were written without this transform.
pub fn versions_family(cache: &Cache, sizes: Sizes) -> Options {
    let mut options = state_family(cache, sizes);
    options.set_prefix_extractor(SliceTransform::create("balsa.key", keys::without_revision, None));
    options.set_memtable_prefix_bloom_ratio(0.01);
    options
}
