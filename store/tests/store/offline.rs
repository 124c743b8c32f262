//! `tools::offline`, and `restore` from a member's directory: no acknowledged write is lost, and a failure leaves nothing.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use balsa_proto::etcd::etcdserverpb::alarm_request::AlarmAction;
use balsa_proto::etcd::etcdserverpb::{AlarmRequest, AlarmType, RangeRequest};
use balsa_store::Config;
use balsa_store::tools::offline::{self, NewGroup, NewMember};
use sha2::{Digest as _, Sha256};
use tar::EntryType;
use tonic::transport::Channel;

use crate::format::tree;
use crate::process::{Process, leader, start_three};
use crate::support::{Client, Cluster, configs, eventually, single};
use crate::tools::{text, tool};

fn channel(url: &str) -> Channel {
    Channel::from_shared(url.to_owned()).unwrap().connect_lazy()
}

fn read(backup: &Path) -> (i64, BTreeMap<Vec<u8>, Vec<u8>>) {
    let mut keys = BTreeMap::new();
    let revision = offline::read_backup(backup, &mut |key, value| drop(keys.insert(key.to_vec(), value.to_vec()))).unwrap();
    (revision, keys)
}

fn group(configs: &[Config]) -> NewGroup {
    let member = |config: &Config| NewMember {
        name: config.name.clone(),
        peer_url: format!("http://{}", config.listen_peer),
        data_dir: config.data_dir.clone(),
    };
    NewGroup { cluster_id: 77, members: configs.iter().map(member).collect(), revision: 1_000_000_000, edits: Vec::new() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_followers_backup_has_exactly_the_writes_before_it_and_needs_a_quorum() {
    let files = tempfile::tempdir().unwrap();
    let backup = files.path().join("backup");
    let mut cluster = Cluster::start(|config| config.request_timeout = 5_000).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let mut client = Client::new(&cluster.url(leader));
    cluster.halt(follower).await;
    let revision = client.put("before", "v").await.unwrap();
    cluster.run(follower).await;
    let runtime = tokio::runtime::Handle::current();
    let taken = || assert!(tokio::task::block_in_place(|| runtime.block_on(client.put("after", "v"))).is_ok());
    let id = offline::backup_of_running(channel(&cluster.url(follower)), &backup, taken).await.unwrap();
    assert_eq!(id, cluster.replica(leader).cluster_id());
    assert!(client.get("after").await.unwrap().is_some());
    assert_eq!(fs::metadata(&backup).unwrap().permissions().mode() & 0o777, 0o600);

    // What a killed reader leaves is removed, and the files of a reader at work are not.
    fs::create_dir_all(files.path().join(".balsa-store-tmp-0/unpacked")).unwrap();
    let mut second_reader = |_: &[u8], _: &[u8]| {
        assert_eq!(read(&backup), (revision, [("before".into(), "v".into())].into()));
        assert_eq!(fs::read_dir(files.path()).unwrap().count(), 2);
    };
    assert_eq!(offline::read_backup(&backup, &mut second_reader).unwrap(), revision);

    cluster.halt(leader).await;
    cluster.halt((leader + 2) % 3).await;
    let alone =
        offline::backup_of_running(channel(&cluster.url(follower)), &files.path().join("other"), || panic!("taken")).await;
    assert!(alone.unwrap_err().to_string().contains("quorum"));
    assert_eq!(Vec::from_iter(tree(files.path()).into_keys()), [backup]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_majority_of_killed_members_has_every_acknowledged_write() {
    let files = tempfile::tempdir().unwrap();
    let backup = files.path().join("backup");
    let (dir, configs, urls, mut processes) = start_three();
    for url in &urls {
        eventually("it has joined", async || Client::new(url).get("k").await.ok()).await;
    }
    let first = leader(&urls).await;
    let [led, lagged, followed] = [0, 1, 2].map(|offset| configs[(first + offset) % 3].data_dir.clone());
    processes[(first + 1) % 3].kill();
    let mut client = Client::new(&urls[first]);
    let mut revision = 0;
    // More than a snapshot's entries, so that some are only in the state and some only in the log.
    for number in 0..270 {
        revision = eventually("it writes", async || client.put(&format!("k{number}"), "v").await.ok()).await;
    }
    assert_eq!(offline::revision_of(&followed), Some(revision), "while it runs");
    let restored = files.path().join("restored");
    assert!(!tool(&["restore", "--data-dir"], &[&restored, &led]).await.status.success(), "a running member is refused");
    assert!(tree(files.path()).is_empty());
    processes.iter_mut().for_each(Process::kill);

    let before = tree(dir.path());
    let absent = dir.path().join("absent");
    let save = async |members: &[&PathBuf]| {
        let members: Vec<PathBuf> = members.iter().copied().cloned().collect();
        offline::backup_of_stopped(&members, &backup).await.map_err(|error| format!("{error:#}"))?;
        let (found, keys) = read(&backup);
        assert_eq!((found, keys.len()), (revision, 270), "{members:?}");
        fs::remove_file(&backup).map_err(|error| error.to_string())
    };
    save(&[&lagged, &followed, &absent]).await.unwrap();
    save(&[&led, &lagged]).await.unwrap();
    assert!(save(&[&led, &led, &absent]).await.unwrap_err().contains("majority"));
    assert_eq!([&led, &absent].map(|member| offline::revision_of(member)), [Some(revision), None]);
    assert!(text(&tool(&["restore", "--data-dir"], &[&restored, &followed]).await).contains("restored 270 keys"));
    assert!(tree(dir.path()) == before, "a source has changed");

    assert!(save(&[&led, &followed, &restored]).await.unwrap_err().contains("split"));
    fs::write(led.join("log/CURRENT"), "damaged").unwrap();
    save(&[&led, &lagged, &followed]).await.unwrap();
    assert!(save(&[&led, &lagged]).await.unwrap_err().contains("majority"));
    fs::write(led.join("FORMAT"), "2").unwrap();
    assert!(save(&[&led, &lagged, &followed]).await.unwrap_err().contains("newer version"));
    assert_eq!(fs::read_dir(files.path()).unwrap().count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_group_has_the_edits_a_later_revision_and_no_alarms() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let (_data, handle, mut client) = single(|_| ()).await;
    for key in ["kept", "changed", "deleted"] {
        client.put(key, "old").await.unwrap();
    }
    let alarm =
        AlarmRequest { action: AlarmAction::Activate.into(), member_id: handle.replica.id(), alarm: AlarmType::Nospace.into() };
    client.maintenance.alarm(alarm).await.unwrap();
    offline::backup_of_running(channel(&format!("http://{}", handle.client_addr)), &backup, || ()).await.unwrap();
    handle.stop().await.unwrap();

    let configs = configs(dir.path(), |_| ());
    let edits = vec![("changed".into(), Some("new".into())), ("deleted".into(), None), ("added".into(), Some("new".into()))];
    let group = NewGroup { edits, ..group(&configs) };
    let obstacle = configs[2].data_dir.join("other");
    fs::create_dir_all(&obstacle).unwrap();
    assert!(offline::found(&backup, &group).await.is_err() && !configs[0].data_dir.exists());
    fs::remove_dir(obstacle).unwrap();
    offline::found(&backup, &group).await.unwrap();
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 4);
    text(&tool(&["verify"], &[&configs[1].data_dir]).await);

    let mut cluster = Cluster { dir, configs, replicas: vec![None, None, None] };
    cluster.run_together(&[0, 1, 2]).await;
    let leader = cluster.leader().await;
    for number in 0..3 {
        let mut client = Client::new(&cluster.url(number));
        let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
        let held = client.range(all.clone()).await.unwrap();
        let pairs: Vec<_> = held.kvs.iter().map(|kv| [&kv.key, &kv.value].map(|bytes| String::from_utf8_lossy(bytes))).collect();
        assert_eq!(pairs, [["added", "new"], ["changed", "new"], ["kept", "old"]]);
        let header = held.header.unwrap();
        assert_eq!((header.cluster_id, header.revision), (77, group.revision + 3));
        let earlier = client.range(RangeRequest { revision: header.revision - 1, ..all }).await;
        assert!(earlier.unwrap_err().message().contains("compacted"));
    }
    assert_eq!(Client::new(&cluster.url(leader)).put("next", "v").await.unwrap(), group.revision + 4);
}

#[tokio::test]
async fn a_backup_with_a_right_hash_and_wrong_entries_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("inner");
    fs::create_dir(&folder).unwrap();
    let backup = folder.join("backup");
    let outside = dir.path().join("outside");
    for (name, kind, content) in [
        ("../../../../outside", EntryType::Regular, "x"),
        (outside.to_str().unwrap(), EntryType::Regular, "x"),
        ("LOG", EntryType::Symlink, ""),
        ("LOG", EntryType::Link, ""),
        ("name", EntryType::GNULongName, "../../../../outside"),
        ("CURRENT", EntryType::Regular, "../../../../outside\n"),
        ("no-database", EntryType::Regular, "x"),
    ] {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_link_name(&outside).unwrap();
        header.set_size(content.len() as u64);
        header.set_cksum();
        let mut archive = tar::Builder::new(Vec::new());
        archive.append(&header, content.as_bytes()).unwrap();
        let mut bytes = archive.into_inner().unwrap();
        bytes.extend_from_slice(&Sha256::digest(&bytes));
        fs::write(&backup, bytes).unwrap();
        let before = tree(dir.path());
        assert!(offline::read_backup(&backup, &mut |_, _| ()).is_err(), "{name}");
        assert!(offline::found(&backup, &group(&configs(&folder, |_| ()))).await.is_err(), "{name}");
        assert!(!tool(&["restore", "--data-dir"], &[&folder.join("restored"), &backup]).await.status.success(), "{name}");
        assert!(tree(dir.path()) == before, "{name}");
    }
}
