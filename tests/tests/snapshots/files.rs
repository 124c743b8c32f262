//! `export` and `import`: a file has the data but no keys, and a damaged one is refused.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::{IDLE, Snapshot, claim, pod_with_claim, pod_with_volume};
use balsa_tests::{Said, kubectl_program, run};
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use serde_json::json;

use crate::restore::{MAKE_ODD_FILES, SHOW_ODD_FILES};
use crate::{authority, in_kubeconfig, marked_cluster, pod_containers};

fn unzip(file: &[u8]) -> Vec<u8> {
    let mut archive = Vec::new();
    MultiGzDecoder::new(file).read_to_end(&mut archive).unwrap();
    archive
}

fn zip(archive: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(archive).unwrap();
    encoder.finish().unwrap()
}

fn find(archive: &[u8], pattern: &str) -> Option<std::ops::Range<usize>> {
    regex::bytes::Regex::new(pattern).unwrap().find(archive).map(|found| found.range())
}

/// A ServiceAccount's token, and the CA that comes with it.
struct Token {
    text: String,
    ca: String,
}

impl Token {
    fn of_pod(laptop: &Laptop) -> Self {
        let read = |name: &str| laptop.exec("mark", &format!("cat /var/run/secrets/kubernetes.io/serviceaccount/{name}"));
        Self { text: read("token"), ca: read("ca.crt") }
    }

    fn of_secret(laptop: &Laptop) -> Self {
        let template = |key: &str| format!("--output=go-template={{{{index .data {key:?} | base64decode}}}}");
        let read = |key: &str| laptop.until(&["get", "secret", "legacy", &template(key)], "");
        Self { text: read("token"), ca: read("ca.crt") }
    }

    fn check_works(&self, laptop: &Laptop) {
        request(laptop, &self.ca, &["--token", &self.text]).expect_success();
    }
}

/// A request that any authenticated user may send, with no credentials but these flags.
fn request(laptop: &Laptop, ca: &str, credentials: &[&str]) -> Said {
    let ca_file = laptop.home.join("ca.crt");
    fs::write(&ca_file, ca).unwrap();
    let mut kubectl = Command::new(kubectl_program());
    kubectl.args(["--kubeconfig=/dev/null", "--server", &in_kubeconfig(laptop, "..server")]);
    run(kubectl.arg("--certificate-authority").arg(ca_file).args(credentials).args(["get", "--raw", "/api"]))
}

/// Fills a volume of each kind that a file holds.
fn fill_volumes(laptop: &Laptop) {
    let mut shared = claim("shared");
    shared["spec"]["storageClassName"] = json!("shared");
    shared["spec"]["accessModes"] = json!(["ReadWriteMany"]);
    laptop.apply(&shared);
    laptop.deploy("shared", &pod_with_claim(IDLE, "shared"));
    laptop.deploy("scratch", &pod_with_volume(IDLE, json!({"emptyDir": {}})));
    laptop.exec("shared", "touch /v/shared");
    laptop.exec("scratch", "touch /v/scratch");
    laptop.exec("mark", MAKE_ODD_FILES);
}

#[test]
fn an_import_has_the_data_and_new_keys() {
    let source = marked_cluster("export");
    fill_volumes(&source);
    source.apply(&json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
        "metadata": {"name": "legacy", "annotations": {"kubernetes.io/service-account.name": "default"}}}));
    let odd_files = source.exec("mark", SHOW_ODD_FILES);
    let old_authority = authority(&source);
    let old_tokens = [Token::of_pod(&source), Token::of_secret(&source)];
    old_tokens.iter().for_each(|token| token.check_works(&source));
    let pki = source.state().join("pki");
    let certificate = format!("--client-certificate={}", pki.join("admin.crt").display());
    let key = format!("--client-key={}", pki.join("admin.key").display());
    assert!(request(&source, &old_tokens[0].ca, &[&certificate, &key]).success);

    let snapshot = Snapshot::save(&source, "a");
    source.ok("down", &[]);
    source.snapshot(&["export", &snapshot.name, "file"]);
    let file = source.project().join("file");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(find(&unzip(&fs::read(&file).unwrap()), "PRIVATE KEY-----"), None);
    source.snapshot(&["delete", &snapshot.name]);

    let copy = Laptop::new("balsa-test-snap-import");
    // Without a name, it gets the one that it had.
    copy.snapshot(&["import", file.to_str().unwrap()]);
    copy.ok("up", &["--from", &snapshot.name]);
    assert_eq!(copy.mark(), "saved");
    assert_eq!(copy.exec("shared", "ls /v"), "shared\n");
    assert_eq!(copy.exec("scratch", "ls /v"), "scratch\n");

    assert_ne!(authority(&copy), old_authority);
    let token = Token::of_pod(&copy);
    token.check_works(&copy);
    Token::of_secret(&copy).check_works(&copy);
    for old in &old_tokens {
        let said = request(&copy, &token.ca, &["--token", &old.text]);
        assert!(said.err.contains("You must be logged in"), "{said:?}");
    }
    assert!(!request(&copy, &token.ca, &[&certificate, &key]).success);
    assert_eq!(copy.exec("mark", SHOW_ODD_FILES), odd_files);
}

/// Damaged copies of a file, each with its name. Those that are compressed anew pass gzip's own check.
fn damaged(file: &[u8]) -> Vec<(&'static str, Vec<u8>)> {
    let archive = unzip(file);
    let with_last_byte = |pattern: &str, byte: u8| {
        let mut archive = archive.clone();
        let end = find(&archive, pattern).unwrap_or_else(|| panic!("the file has no {pattern}")).end;
        archive[end - 1] = byte;
        zip(&archive)
    };
    let mut flipped = file.to_vec();
    flipped[file.len() / 2] ^= 0x10;
    let last_entry = tar::Archive::new(&archive[..]).entries().unwrap().last().unwrap().unwrap().raw_header_position();
    vec![
        ("empty", Vec::new()),
        ("text", b"apiVersion: v1\n".to_vec()),
        ("half", file[..file.len() / 2].to_vec()),
        ("without-its-end", file[..file.len() - 4].to_vec()),
        ("without-its-last-entry", zip(&archive[..last_entry as usize])),
        ("flipped-bit", flipped),
        ("other-content", with_last_byte("balance: 42", b'9')),
        ("later-version", with_last_byte(r#""version": ?1"#, b'9')),
    ]
}

#[test]
fn damaged_files_and_wrong_names_are_refused_and_change_nothing() {
    let laptop = marked_cluster("refused");
    // The sum keeps the text out of the history, which has the command.
    laptop.exec("mark", "echo balance: $((40 + 2)) >/v/account");
    let snapshot = Snapshot::save(&laptop, "a");
    let listed = laptop.listed(&snapshot.name);
    let free = Snapshot::reserve(&laptop, "free");
    laptop.snapshot(&["export", &snapshot.name, "whole"]);
    laptop.set_mark("changed");
    let containers = pod_containers(&laptop);

    for (name, content) in damaged(&fs::read(laptop.project().join("whole")).unwrap()) {
        fs::write(laptop.project().join(name), content).unwrap();
        let cause = if name == "later-version" { "version 9" } else { "file" };
        laptop.snapshot_refused(&["import", name, &free.name], cause);
        assert_eq!(laptop.listed(&free.name), None, "after the import of {name}");
    }
    laptop.snapshot_refused(&["import", "absent", &free.name], "absent");
    laptop.snapshot_refused(&["save", &snapshot.name], &snapshot.name);
    laptop.snapshot_refused(&["import", "whole"], &snapshot.name);
    laptop.snapshot_refused(&["save", "a/b"], "a/b");
    laptop.snapshot_refused(&["restore", &free.name], &free.name);
    laptop.snapshot_refused(&["export", &free.name, "nothing"], &free.name);
    assert!(!laptop.project().join("nothing").exists());
    let clone = Laptop::new("balsa-test-snap-never");
    clone.refused("up", &["--from", &free.name], &free.name);
    assert!(!clone.in_volume("true") && !clone.state().exists());

    assert_eq!(laptop.listed(&snapshot.name), listed);
    assert_eq!(pod_containers(&laptop), containers);
    assert_eq!(laptop.mark(), "changed");
    laptop.snapshot(&["import", "whole", &free.name]);
    laptop.snapshot(&["restore", &free.name]);
    assert_eq!(laptop.mark(), "saved");
}
