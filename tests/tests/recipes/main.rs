//! The recipes of docs/guides/DEVELOP.md, taken from that page and run with the real tools. No image is pushed or pulled.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use balsa_tests::{Background, Cluster, docker, repository, run, wait_for, wait_until};
use serde_json::json;

/// The code blocks of a section.
fn blocks(title: &str) -> Vec<String> {
    let page = fs::read_to_string(repository().join("docs/guides/DEVELOP.md")).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with(title)).unwrap();
    section.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap().1.to_owned()).collect()
}

fn write(folder: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        fs::create_dir_all(folder.join(name).parent().unwrap()).and_then(|()| fs::write(folder.join(name), text)).unwrap();
    }
}

fn deployment(namespace: &str, image: &str) -> String {
    let mut object = balsa_tests::snapshot::deployment("web", &json!({"containers": [{"name": "web", "image": image}]}));
    object["metadata"]["namespace"] = json!(namespace);
    object.to_string()
}

/// Removes the images that a tool has built.
fn remove_images(reference: &str) {
    let names = docker(&["images", "--format", "{{.Repository}}:{{.Tag}}", reference]).out;
    docker(&[vec!["rmi", "--force"], names.lines().collect()].concat());
}

#[test]
fn tilt_builds_without_a_push_and_updates_the_running_container() {
    if !balsa_host::run::exists("tilt") {
        return balsa_skip::skip("Tilt is not installed");
    }
    let (cluster, project) = (Cluster::under_test(), tempfile::tempdir().unwrap());
    let (namespace, blocks, folder) = (cluster.namespace("tilt"), blocks("Tilt"), project.path().join("app"));
    let image = "localhost/balsa-test-web";
    write(
        &folder,
        &[
            ("balsa.tilt", &blocks[0].replace("'balsa'", &format!("'{}'", cluster.name))),
            ("Tiltfile", &blocks[1].replace("'web'", &format!("'{image}'"))),
            ("Dockerfile", "FROM balsa/busybox:1\nCOPY www /www\nCMD [\"httpd\", \"-f\", \"-p\", \"8080\", \"-h\", \"/www\"]\n"),
            ("www/index.html", "first"),
            ("web.yaml", &deployment(&namespace.name, image)),
        ],
    );
    let log = project.path().join("log");
    let mut tilt = Command::new("tilt");
    tilt.args(["up", "--stream", "--port=0"]).current_dir(&folder).stdout(File::create(&log).unwrap());
    let tilt = Background::start(tilt.env("TILT_DISABLE_ANALYTICS", "1").env("HOME", project.path()));
    let serves = |text: &str| {
        wait_for(text, Duration::from_secs(120), || {
            let said = cluster.kubectl(&[
                "exec",
                "-n",
                "tilt",
                "deployment/web",
                "--",
                "sh",
                "-c",
                "hostname; wget -qO- localhost:8080",
            ]);
            said.out.strip_suffix(text).map(str::to_owned).ok_or_else(|| fs::read_to_string(&log).unwrap() + &said.err)
        })
    };
    let pod = serves("first");
    write(&folder, &[("www/index.html", "second")]);
    assert_eq!(serves("second"), pod, "a live update keeps the pod");
    drop(tilt);
    remove_images(image);
}

#[test]
fn ko_builds_into_the_engine() {
    if !["ko", "go"].into_iter().all(balsa_host::run::exists) {
        return balsa_skip::skip("ko or Go is not installed");
    }
    let (cluster, project) = (Cluster::under_test(), tempfile::tempdir().unwrap());
    let namespace = cluster.namespace("ko");
    // ko's default base image is in a registry.
    assert!(docker(&["tag", "balsa/busybox:1", "ko.local/balsa-test-base:1"]).success);
    write(
        project.path(),
        &[
            (".ko.yaml", "defaultBaseImage: ko.local/balsa-test-base:1\n"),
            ("go.mod", "module balsa-test.example/balsa-test-web\ngo 1.21\n"),
            ("main.go", "package main\nimport \"time\"\nfunc main() { println(\"built by ko\"); time.Sleep(time.Hour) }\n"),
            ("web.yaml", &deployment(&namespace.name, "ko://balsa-test.example/balsa-test-web")),
        ],
    );
    run(Command::new("sh").args(["-ec", &blocks("ko")[0]]).current_dir(project.path())).expect_success();
    let look = || cluster.kubectl(&["logs", "-n", "ko", "deployment/web"]);
    wait_until("the program's output", Duration::from_secs(60), look, |said| said.out.contains("built by ko"));
    remove_images("ko.local/balsa-test-*");
}
