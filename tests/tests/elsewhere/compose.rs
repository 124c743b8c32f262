//! A user who has nothing but Compose and a clone.
//!
//! The images are made beforehand from the program under test. If `BALSA_TEST_BASE_IMAGES` names an archive with the images
//! `base/rust` and `base/debian` (`tests/machines/base-images`), Compose builds them from a CRLF checkout of HEAD, and the tour runs too.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;

use balsa_tests::page::Page;
use balsa_tests::{Background, repository, run, tour};

use crate::application::Application;
use crate::bed::{Bed, USER};

pub const COMPOSE: &str = "docker-compose --project-directory $CLONE -f $CLONE/compose.yaml";

fn clone_with_crlf(bed: &Bed) {
    let script =
        r#"rm -r "$1" && git clone -q . "$1" && cd "$1" && git grep -lIz '' | xargs -0 sed -i 's/$/\r/' && chown -R "$2" ."#;
    let mut shell = Command::new("sh");
    run(shell.args(["-c", script, ""]).arg(bed.clone_folder()).arg(format!("{USER}:{USER}")).current_dir(repository()))
        .expect_success();
}

/// The image of the service `balsa`, from those that a cluster has left.
pub fn make_cli_image(bed: &Bed) {
    bed.type_in("docker create --name cli balsa/nodeagent:1 && docker cp bin/kubectl cli:/bin && docker commit cli balsa/cli:1 && docker rm cli");
}

#[test]
fn compose_alone_starts_uses_and_stops_a_cluster() {
    if std::env::var_os("BALSA_TEST_COMPOSE").is_none() {
        return balsa_skip::skip("Compose is not installed");
    }
    let Some(bed) = Bed::start("compose", &["--mtu=1400"]) else { return };
    let base_images = std::env::var("BALSA_TEST_BASE_IMAGES").ok();
    if let Some(archive) = &base_images {
        clone_with_crlf(&bed);
        bed.type_in(&format!(
            "docker load -i {archive} && printf 'BALSA_RUST=base/rust\\r\\nBALSA_DEBIAN=base/debian\\r\\n' >$CLONE/.env"
        ));
    } else {
        crate::remote::use_and_wipe_a_cluster(&bed);
        make_cli_image(&bed);
    }
    let _ports = bed.relay_ports();
    // Rancher Desktop has this port. The second API server stays at its own, and the observer moves by itself.
    let _taken = bed.occupy("127.0.0.1:6443");
    bed.type_in("printf 'BALSA_API_PORT=7443\\nBALSA_OBSERVER_PORT=7261\\n' >>$CLONE/.env");
    let printed = bed.type_in(&format!("{COMPOSE} up --wait"));
    assert!(!printed.contains("Pull"), "{printed}");
    let nodes = bed.type_in("kubectl --kubeconfig $CLONE/.balsa/kubeconfig get nodes");
    assert_eq!(nodes.matches(" Ready ").count(), 3, "{nodes}");

    let balsa = &format!("{COMPOSE} --progress quiet run --rm -T balsa");
    let application = Application { bed: &bed, balsa, kubectl: &format!("{balsa} kubectl") };
    application.check_access(7443);
    application.install();
    let address = application.check();
    if base_images.is_some() {
        tour::follow(|line| bed.shell(&format!(r#"balsa() {{ {balsa} "$@"; }}; kubectl() {{ balsa kubectl "$@"; }}; {line}"#)));
    }
    crate::root_mount::check_absent(&bed, application.kubectl);
    bed.until(&format!("{balsa} why deployment/web"), "web");
    bed.until(&format!("{balsa} at now -- kubectl get deployments"), "web");
    bed.until(&format!("{balsa} lab list"), "1");
    bed.type_in(&format!("{balsa} status && {balsa} store backup backup && balsa store verify $CLONE/backup"));
    bed.refused(&format!("{balsa} down"), "run `docker compose down`");
    let page = Page::find(&bed.type_in(&format!("{COMPOSE} logs ready")));
    assert_eq!(Page::find(&bed.type_in(&format!("{balsa} open"))).0, page.0);
    crate::page::check(&page, &bed.clone_folder().join(".balsa/kubeconfig"));
    let report = application.pass_chaos().replace("/clone", &bed.clone_folder().to_string_lossy());
    assert_eq!(fs::metadata(&report).map(|file| file.uid()).ok(), Some(USER), "{report}");
    bed.until("balsa status", "load balancer default/web");

    bed.type_in(&format!("{COMPOSE} down"));
    assert_eq!(bed.type_in("docker ps -a --format '{{.Names}}'; docker network ls -q -f type=custom"), "");
    let attached = Background::start(&mut bed.shell(&format!("exec {COMPOSE} up >~/attached 2>&1")));
    let shown = bed.until("cat ~/attached", "Watch the cluster at");
    assert!(shown.lines().filter(|line| line.contains(" | ")).count() < 30, "{shown}");
    let application = Application { balsa: "balsa", kubectl: "balsa kubectl", ..application };
    assert_eq!(application.check(), address);
    bed.until("balsa kubectl exec deployment/web -- cat /data/stops", "stopped");
    end_in_other_ways(&bed, attached);
    bed.check_clean();
}

/// Pods outlive a replacement or a restart of the cluster's containers, but not Ctrl-C or `kill`.
fn end_in_other_ways(bed: &Bed, mut attached: Background) {
    let pods = "docker ps -aq -f label=balsa.pod.namespace=default";
    let start = || {
        bed.type_in(&format!("{COMPOSE} up --wait"));
        bed.until("balsa kubectl exec deployment/web -- cat /data/stops", "stopped")
    };
    bed.type_in(&format!("kill -INT {}", attached.0.id()));
    attached.0.wait().unwrap();
    assert_eq!(bed.type_in("docker ps -q; docker ps -aq -f label=balsa.cluster"), "");
    assert_eq!(start(), "stopped\nstopped\n", "the pod got its stop signal");

    let before = bed.type_in(pods);
    bed.type_in(&format!("{COMPOSE} up --wait --force-recreate --no-deps pods node1 node2 node3"));
    bed.type_in(&format!("{COMPOSE} restart pods node1 node2 node3"));
    assert_eq!(bed.type_in(pods), before);

    bed.type_in(&format!("{COMPOSE} kill"));
    bed.until("echo \"left: $(docker ps -q; docker ps -aq -f label=balsa.cluster).\"", "left: .");

    // Only `balsa down` is left when the standby has been killed too.
    start();
    bed.type_in(&format!("docker pause balsa-pods-standby && {COMPOSE} kill && docker rm -f balsa-pods-standby"));
    bed.type_in(&format!("{COMPOSE} down --volumes"));
    assert_ne!(bed.type_in(pods), "");
    assert!(bed.type_in("balsa down --wipe --grace 0").contains("the pods that it left are removed"));
}
