//! The user's kubeconfig, before and after.

use std::os::unix::fs::{PermissionsExt as _, symlink};

use balsa_process::identity::Actor;
use balsa_process::pki::Authority;
use tempfile::TempDir;

use super::*;

const USERS: &str = r#"
clusters: [{name: work, cluster: {server: "https://work.example", insecure-skip-tls-verify: yes}}]
users: [{name: work, user: {exec: {env: [{name: A, value: "no"}, {name: B, value: "1_000"}, {name: C, value: "0777"}]}}}]
contexts: [{name: work, context: {cluster: work, user: work}}]
current-context: work
"#;

struct Scene {
    home: TempDir,
    layout: Layout,
    admin: TlsFiles,
}

impl Scene {
    fn new(name: &str) -> Self {
        let home = tempfile::tempdir().unwrap();
        let layout = Layout { cluster: name.to_owned(), state: home.path().join("state"), ..Layout::default() };
        let pki = layout.state.join("pki");
        let actor = Actor { user: "admin".into(), groups: vec![] };
        let admin = Authority::open_or_create(&pki).unwrap().issue_files(&pki, "admin", &actor, &[]).unwrap();
        Self { home, layout, admin }
    }

    fn file(&self, name: &str, text: &str) -> [PathBuf; 1] {
        fs::write(self.home.path().join(name), text).unwrap();
        [self.home.path().join(name)]
    }

    fn merge(&self, paths: &[PathBuf]) -> Result<PathBuf> {
        merge_into(paths, &self.layout, &self.admin)
    }
}

#[test]
fn adding_and_removing_a_context_keeps_every_value() {
    for name in ["balsa", "2026", "1e3", "null", "no"] {
        let scene = Scene::new(name);
        let paths = scene.file("config", &format!("\u{feff}{}", USERS.replace('\n', "\r\n")));
        let before = read(&paths[0]).unwrap();
        scene.merge(&paths).unwrap();
        let merged = read(&paths[0]).unwrap();
        assert_eq!((&merged["current-context"], &merged["clusters"][1]["name"]), (&json!(name), &json!(name)));
        assert_eq!(merged["users"][0], before["users"][0]);
        remove_from(&paths, &scene.layout).unwrap();
        assert_eq!(read(&paths[0]).unwrap(), before, "{name}");
    }
}

#[test]
fn links_and_modes_stay_and_a_second_merge_writes_nothing() {
    let scene = Scene::new("balsa");
    let [real] = scene.file("real", USERS);
    fs::set_permissions(&real, fs::Permissions::from_mode(0o640)).unwrap();
    let (link, missing) = (scene.home.path().join("link"), scene.home.path().join("missing"));
    symlink("real", &link).unwrap();
    let inode = fs::metadata(&real).unwrap().ino();
    assert_eq!(scene.merge(&[missing.clone(), link.clone()]).unwrap(), link);
    let after = fs::metadata(&real).unwrap();
    assert!(link.is_symlink() && !missing.exists());
    assert_eq!((after.ino(), after.mode() & 0o777), (inode, 0o640));
    let edited = fs::read_to_string(&real).unwrap().replace("    user: balsa\n", "    user: balsa\n    namespace: mine # here\n");
    fs::write(&real, &edited).unwrap();
    scene.merge(&[link]).unwrap();
    assert!(edited.contains("# here") && fs::read_to_string(&real).unwrap() == edited);
}

#[test]
fn what_is_not_ours_is_left_unchanged() {
    for (name, text) in [("work", USERS), ("balsa", "clusters: ["), ("balsa", "clusters: 3"), ("balsa", "a: 1\n---\nb: 2\n")] {
        let scene = Scene::new(name);
        let paths = scene.file("config", text);
        assert!(scene.merge(&paths).is_err(), "{text}");
        remove_from(&paths, &scene.layout).unwrap();
        assert_eq!(fs::read_to_string(&paths[0]).unwrap(), text);
    }
    let (one, namesake) = (Scene::new("balsa"), Scene::new("balsa"));
    let paths = one.file("config", USERS);
    one.merge(&paths).unwrap();
    remove_from(&paths, &namesake.layout).unwrap();
    assert!(named(&read(&paths[0]).unwrap(), "balsa")[0].is_some());
    assert!(format!("{:#}", one.merge(&[one.home.path().into()]).unwrap_err()).contains("not a regular file"));
}

#[test]
fn a_name_that_became_a_number_is_repaired() {
    let scene = Scene::new("2026");
    let paths = scene.file("config", "clusters: [{name: 2026}]\nusers: [{name: 2026}]\ncontexts: [{name: 2026}]\n");
    scene.merge(&paths).unwrap();
    let config = read(&paths[0]).unwrap();
    assert!(LISTS.iter().all(|(list, _)| matches!(entries(&config, list), [only] if only["name"] == "2026")), "{config}");
}

#[test]
fn kubectls_lock_is_respected_and_one_that_we_left_behind_is_not() {
    let scene = Scene::new("balsa");
    let (paths, [lock]) = (scene.file("config", USERS), scene.file("config.lock", ""));
    assert!(format!("{:#}", scene.merge(&paths).unwrap_err()).contains("locked by another program"));
    assert!(lock.exists() && fs::read_to_string(&paths[0]).unwrap() == USERS);
    fs::set_permissions(&lock, fs::Permissions::from_mode(LOCK_MODE)).unwrap();
    scene.merge(&paths).unwrap();
    assert!(!lock.exists());
}
