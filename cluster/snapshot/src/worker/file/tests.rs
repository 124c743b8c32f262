//! Files that are whole, damaged, and made to write elsewhere.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use balsa_cluster::disk::folder;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tar::EntryType::{self, Block, Directory, Link, Regular, Symlink};
use tempfile::{TempDir, tempdir};

use super::write::{Writer, header};
use super::{ATTRIBUTES, read, write};
use crate::manifest::{BACKUP, Manifest, VERSION};
use crate::worker::attributes::Attributes;
use crate::worker::testing::{describe, fill};

const VOLUME: &str = "state/nodes/node1/local-volumes/pvc-1";
const HELD: [&str; 5] = [
    BACKUP,
    "state/shared/pvc-2/a",
    "state/data/observer/times",
    "state/nodes/node1/pods/u/volumes/cache/a",
    "state/nodes/node1/kubelet/pods/u/volumes/kubernetes.io~empty-dir/cache/a",
];
const LEFT_OUT: [&str; 6] = [
    "state/pki/ca.key",
    "state/nodes/node1/config.json",
    "state/nodes/node1/pods/u/volumes/api/token",
    "state/nodes/node1/kubelet/config.json",
    "state/nodes/node1/kubelet/pods/u/volumes/kubernetes.io~secret/a/key",
    "state/nodes/node1/host/opt/cni/bin/ptp",
];

fn manifest() -> Manifest {
    Manifest { version: VERSION, store_id: u64::MAX, ..Manifest::default() }
}

fn sample() -> (TempDir, Vec<u8>) {
    let root = tempdir().unwrap();
    fill(&root.path().join(VOLUME));
    HELD.iter().chain(&LEFT_OUT).for_each(|name| folder::write(&root.path().join(name), "text").unwrap());
    symlink("..2026", root.path().join(LEFT_OUT[2]).with_file_name("..data")).unwrap();
    let mut file = Vec::new();
    write(root.path(), &manifest(), &mut file, &mut |_| Ok(())).unwrap();
    (root, file)
}

fn unpack(mut file: &[u8]) -> anyhow::Result<TempDir> {
    let root = tempdir().unwrap();
    assert_eq!(read(&mut file, root.path(), &Ok, &mut |_| Ok(()))?, manifest());
    Ok(root)
}

#[test]
fn a_file_holds_the_volumes_exactly_and_no_keys_or_tokens() {
    let (source, file) = sample();
    let copy = unpack(&file).unwrap();
    assert_eq!(describe(&copy.path().join(VOLUME)), describe(&source.path().join(VOLUME)));
    assert!(fs::metadata(copy.path().join(VOLUME).join("sparse")).unwrap().blocks() < 100);
    assert!(HELD.iter().all(|name| copy.path().join(name).exists()));
    assert!(LEFT_OUT.iter().all(|name| !copy.path().join(name).exists()));
}

#[test]
fn a_file_that_is_cut_or_extended_is_refused() {
    let (_, file) = sample();
    for length in (0..file.len()).rev().step_by(7) {
        assert!(unpack(&file[..length]).is_err(), "{length} of {} bytes", file.len());
    }
    assert!(unpack(&[&file[..], b"more"].concat()).is_err());
    assert!(unpack(&file.repeat(2)).is_err());
}

#[test]
fn a_changed_bit_is_refused_also_if_the_file_was_compressed_again() {
    let mut plain = Vec::new();
    flate2::read::GzDecoder::new(&sample().1[..]).read_to_end(&mut plain).unwrap();
    let mut rng = StdRng::seed_from_u64(1);
    for _ in 0..300 {
        let mut altered = plain.clone();
        let position = rng.random_range(0..plain.len());
        altered[position] ^= 1 << rng.random_range(0..8);
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
        encoder.write_all(&altered).unwrap();
        assert!(unpack(&encoder.finish().unwrap()).is_err(), "byte {position}");
    }
}

/// A file with a correct checksum and these entries, after the folder `state/shared/v`.
fn crafted(entries: &[(EntryType, &str, &str)], attributes_of: &Path) -> Vec<u8> {
    let attributes = Attributes::read(attributes_of, &fs::metadata(attributes_of).unwrap()).unwrap();
    let mut file = Vec::new();
    let mut tick = |_| Ok(());
    let mut writer = Writer::begin(&manifest(), &mut file, &mut tick).unwrap();
    for (kind, name, target) in
        ["state", "state/shared", "state/shared/v"].map(|name| (Directory, name, "")).iter().chain(entries)
    {
        let attributes = serde_json::to_vec(&attributes).unwrap();
        let records = [(ATTRIBUTES, &attributes[..]), ("path", name.as_bytes()), ("linkpath", target.as_bytes())];
        writer.archive.append_pax_extensions(records).unwrap();
        let mut header = header("x", 0).unwrap();
        header.set_entry_type(*kind);
        header.set_cksum();
        writer.archive.append(&header, std::io::empty()).unwrap();
    }
    writer.end().unwrap();
    file
}

#[test]
fn no_entry_reaches_outside_or_makes_a_link_that_balsa_would_follow() {
    let outside = tempdir().unwrap();
    let folder = outside.path().to_str().unwrap();
    let victim = &format!("{folder}/victim");
    fs::write(victim, "whole").unwrap();
    let before = describe(outside.path());
    let climbing = &format!("state/shared/v/{}{victim}", "../".repeat(20));
    let link = (Symlink, "state/shared/v/link", folder);
    unpack(&crafted(&[link, (Symlink, "state/shared/v/file", victim)], outside.path())).unwrap();
    let cases: [&[(EntryType, &str, &str)]; 13] = [
        &[(Regular, victim, "")],
        &[(Regular, climbing, "")],
        &[link, (Regular, "state/shared/v/link/new", "")],
        &[link, (Directory, "state/shared/v/link/", "")],
        &[link, (Link, "state/shared/v/a", "state/shared/v/link/victim")],
        &[(Symlink, "state/shared/v/a", victim), (Regular, "state/shared/v/a", "")],
        &[(Link, "state/shared/v/a", victim)],
        &[(Link, "state/shared/v/a", climbing)],
        &[(Symlink, "state/shared/pvc-1", folder)],
        &[(Symlink, BACKUP, victim)],
        &[(Block, "state/shared/v/disk", "")],
        &[(Directory, "state/pki", "")],
        &[(Regular, &"a".repeat(17 << 20), "")],
    ];
    for (number, entries) in cases.iter().enumerate() {
        assert!(unpack(&crafted(entries, outside.path())).is_err(), "case {number}");
        assert_eq!(describe(outside.path()), before, "case {number}");
    }
}

#[test]
fn a_full_disk_is_not_blamed_on_the_file() {
    let error = read(&mut &sample().1[..], tempdir().unwrap().path(), &Ok, &mut |_| anyhow::bail!("full")).unwrap_err();
    assert_eq!(format!("{error:#}"), "full");
}

#[balsa_mark::mark(core)]
#[test]
fn a_saved_file_of_version_1_opens_whole() {
    let root = tempdir().unwrap();
    let mut file = &include_bytes!("../../../testdata/version-1.tar.gz")[..];
    if !nix::unistd::geteuid().is_root() {
        return balsa_skip::skip("its files belong to root");
    }
    let manifest = read(&mut file, root.path(), &Manifest::portable, &mut |_| Ok(())).unwrap();
    let mut survey = crate::objects::Survey::default();
    balsa_store::tools::offline::read_backup(&root.path().join(BACKUP), &mut |key, value| survey.add_untrusted(key, value))
        .unwrap();
    assert_eq!(manifest.settings().unwrap().nodes, Some(1));
    assert!(survey.ready.len() == 1 && survey.host_access.is_empty(), "{survey:?}");
    let log = root.path().join("state/nodes/node1/local-volumes/pvc-e393a5c3-2a88-4075-8395-4a500b90190f/x/log");
    assert_eq!(fs::read(log).unwrap().len(), 609);
}
