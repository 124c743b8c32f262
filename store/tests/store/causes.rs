//! The code in the last error of a member that cannot start. `balsa up` sets data aside by it.

use std::fs;
use std::path::Path;

use balsa_store::Config;

use crate::damage::copy;
use crate::format::tree;
use crate::process::Process;
use crate::support::{eventually, single};

async fn last_error(data: &Path) -> String {
    let mut process = Process::start_quietly(&Config::single(data));
    let said = eventually("the member ends", async || process.ended()).await;
    said.rsplit_once("Error: ").map_or(said.as_str(), |(_, error)| error).to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_a_full_disk_and_a_later_version_each_have_their_code() {
    let (dir, handle, mut client) = single(|config| {
        config.snapshot_count = 10;
        config.snapshot_catchup_entries = 1;
    })
    .await;
    eventually("the log is purged", async || {
        client.put("k", "v").await.unwrap();
        (handle.replica.log_indexes().0 > 0).then_some(())
    })
    .await;
    let locked = dir.path().join("state-0/LOCK");
    let second = tempfile::tempdir().unwrap();
    fs::create_dir(second.path().join("state-0")).unwrap();
    std::os::unix::fs::symlink(locked, second.path().join("state-0/LOCK")).unwrap();
    let error = last_error(second.path()).await;
    assert!(error.contains("LOCK") && !error.contains("[cause="), "a lock that is taken is no damage: {error}");
    drop(client);
    handle.stop().await.unwrap();

    let check = async |pattern: &str, change: &dyn Fn(&Path), code: &str| {
        let changed = tempfile::tempdir().unwrap();
        copy(dir.path(), changed.path());
        let paths = tree(changed.path()).into_keys().filter(|path| path.is_file());
        paths.filter(|path| path.to_string_lossy().contains(pattern)).for_each(|path| change(&path));
        // A failed start must not turn the data into something that the next one accepts.
        for start in 1..=2 {
            println!("{pattern}, start {start}");
            let error = last_error(changed.path()).await;
            assert!(error.contains(code) && error.matches("[cause=").count() == 1, "{pattern}: {error}");
        }
    };
    let overwrite = |path: &Path| {
        let mut content = fs::read(path).unwrap();
        let start = if content.len() > 32 { 8 } else { 0 };
        content.iter_mut().skip(start).take(64).for_each(|byte| *byte = 0xfe);
        fs::write(path, content).unwrap();
    };
    let databases = ["/state-0/MANIFEST", "/state-0/CURRENT", ".sst", "/log/MANIFEST", "/log/CURRENT"];
    for pattern in databases.iter().chain(&["/log/0", "/FORMAT", "/MEMBER", "/STATE"]) {
        check(pattern, &overwrite, "[cause=damaged-data]").await;
    }
    for pattern in databases.iter().chain(&["/log/", "/state-0/"]) {
        check(pattern, &|path| fs::remove_file(path).unwrap(), "[cause=damaged-data]").await;
    }
    check("/FORMAT", &|path| fs::write(path, "2").unwrap(), "[cause=later-version]").await;
    let fill_disk = |path: &Path| {
        fs::remove_file(path).unwrap();
        std::os::unix::fs::symlink("/dev/full", path.with_extension("new")).unwrap();
    };
    check("/FORMAT", &fill_disk, "[cause=disk-full]").await;
}
