//! The format version: data of a later format is refused and left as it is, and data without a version opens.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use balsa_proto::raft::SnapshotChunk;
use balsa_store::Config;
use balsa_store::disk::state::State;
use balsa_store::raft::server::receive;
use sha2::{Digest as _, Sha256};
use tokio_util::sync::CancellationToken;

use crate::support::single;
use crate::tools::{text, tool};

const LATER: &str = "has data format 2, but this version of Balsa reads only format 1";

/// Everything below a directory, with the content of the files.
pub fn tree(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(tree(&path));
        }
        found.insert(path.clone(), fs::read(path).ok());
    }
    found
}

async fn assert_refused(words: &[&str], paths: &[&Path], reason: &str) {
    let output = tool(words, paths).await;
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains(reason), "{words:?}: {error}");
}

#[tokio::test]
async fn a_directory_of_an_unknown_format_is_refused_and_not_changed() {
    let dir = tempfile::tempdir().unwrap();
    drop(State::open(dir.path()).unwrap());
    // A start would remove it as a leftover.
    fs::create_dir(dir.path().join("snapshot-1")).unwrap();
    for (version, reason) in [("2\n", LATER), ("", "damaged"), ("0", "damaged"), ("one", "write 1 into that file")] {
        fs::write(dir.path().join("FORMAT"), version).unwrap();
        let before = tree(dir.path());
        let error = balsa_store::start(Config::single(dir.path()), CancellationToken::new()).await.err().unwrap();
        assert!(error.to_string().contains(reason), "{error}");
        assert!(State::open(dir.path()).err().unwrap().0.contains(reason));
        assert_refused(&["verify"], &[dir.path()], reason).await;
        assert_refused(&["dump"], &[dir.path()], reason).await;
        assert!(tree(dir.path()) == before, "the directory has changed");
    }
}

#[test]
fn a_directory_without_a_version_opens_and_gets_version_1() {
    let dir = tempfile::tempdir().unwrap();
    drop(State::open(dir.path()).unwrap());
    fs::remove_file(dir.path().join("FORMAT")).unwrap();
    drop(State::open(dir.path()).unwrap());
    assert_eq!(fs::read_to_string(dir.path().join("FORMAT")).unwrap(), "1\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_a_later_format_is_refused_and_one_without_a_version_is_restored() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup.db");
    let unpacked = dir.path().join("unpacked");
    let restored = dir.path().join("restored");
    let (_data, handle, mut client) = single(|_| ()).await;
    client.put("k", "v").await.unwrap();
    text(&tool(&["backup", "--endpoint", &format!("http://{}", handle.client_addr)], &[&backup]).await);
    handle.stop().await.unwrap();
    balsa_store::tools::file::unpack(&backup, &unpacked).unwrap();
    assert_eq!(fs::read_to_string(unpacked.join("FORMAT")).unwrap(), "1\n");
    let pack = || {
        let mut content = balsa_store::grpc::snapshot::write(&unpacked, Vec::new()).unwrap();
        content.extend_from_slice(&Sha256::digest(&content));
        fs::write(&backup, content).unwrap();
    };

    fs::write(unpacked.join("FORMAT"), "2\n").unwrap();
    pack();
    let before = tree(dir.path());
    assert_refused(&["verify"], &[&backup], LATER).await;
    assert_refused(&["dump"], &[&backup], LATER).await;
    assert_refused(&["restore", "--data-dir"], &[&restored, &backup], LATER).await;
    assert!(tree(dir.path()) == before, "something was written");

    fs::remove_file(unpacked.join("FORMAT")).unwrap();
    pack();
    assert!(text(&tool(&["restore", "--data-dir"], &[&restored, &backup]).await).contains("restored 1 keys"));
}

#[tokio::test]
async fn a_snapshot_of_a_later_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let send = async |version: &'static str| {
        let crc = crc32fast::hash(version.as_bytes());
        let chunk = SnapshotChunk { file: "FORMAT".to_owned(), data: version.into(), crc, last: true, ..Default::default() };
        receive(&mut futures::stream::iter([Ok(chunk)]), dir.path()).await
    };
    send("1\n").await.unwrap();
    assert!(send("2\n").await.unwrap_err().message().contains(LATER));
}
