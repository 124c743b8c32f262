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
fn only_a_context_of_this_cluster_gives_its_namespace() {
    let scene = Scene::new("balsa");
    let paths = scene.file("config", &USERS.replace("user: work}", "user: work, namespace: office}"));
    assert_eq!(current_namespace(&paths, &scene.layout), None);
    scene.merge(&paths).unwrap();
    let first =
        scene.file("first", "contexts: [{name: mine, context: {cluster: balsa, namespace: shop}}]\ncurrent-context: mine");
    assert_eq!(current_namespace(&[first, paths].concat(), &scene.layout).as_deref(), Some("shop"));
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

#[test]
fn a_clone_and_its_source_leave_each_others_entries() {
    let source = Scene::new("a");
    let clone = Layout { cluster: "b".into(), state: source.home.path().join("clone"), api_port: 6543, ..Layout::default() };
    fs::create_dir(&clone.state).unwrap();
    symlink("../state/pki", clone.state.join("pki")).unwrap();
    write_own(&source.layout, &source.admin).unwrap();
    // The second is in use after the `export` that `up` suggests.
    for paths in [source.file("config", USERS), [source.layout.kubeconfig()]] {
        let entries_of = |layout: &Layout| json!(named(&read(&paths[0]).unwrap(), &layout.cluster));
        for (stays, goes) in [(&source.layout, &clone), (&clone, &source.layout)] {
            merge_into(&paths, stays, &source.admin).unwrap();
            let before = entries_of(stays);
            write_own(goes, &source.admin).unwrap();
            merge_into(&paths, goes, &source.admin).unwrap();
            remove_from(&paths, goes).unwrap();
            assert_eq!(entries_of(stays), before);
            assert_eq!(entries_of(goes), json!([null, null, null]));
            assert!(!is_generated(&paths[0], &goes.cluster), "a wipe would delete the file");
        }
    }
}

#[test]
fn a_merged_context_follows_a_changed_ca() {
    let scene = Scene::new("balsa");
    let paths = ["merged", "namesake", "without"].map(|name| scene.file(name, USERS)).concat();
    write_own(&scene.layout, &scene.admin).unwrap();
    scene.merge(&paths[..1]).unwrap();
    edit(&paths[0], |config| select(config, "work")).unwrap();
    Scene::new("balsa").merge(&paths[1..2]).unwrap();
    let others = || [1, 2].map(|index| fs::read(&paths[index]).unwrap());
    let before = others();

    fs::remove_dir_all(scene.layout.state.join("pki")).unwrap();
    fs::rename(Scene::new("balsa").layout.state.join("pki"), scene.layout.state.join("pki")).unwrap();
    follow_authority(&paths, &scene.layout, &scene.admin).unwrap();
    let config = read(&paths[0]).unwrap();
    let [cluster, user, _] = named(&config, "balsa").map(Option::unwrap);
    assert_eq!(cluster["certificate-authority-data"], encoded(&scene.admin.ca).unwrap());
    assert_eq!(user["client-key-data"], encoded(&scene.admin.key).unwrap());
    assert_eq!(config["current-context"], "work");
    assert_eq!(others(), before);
}
