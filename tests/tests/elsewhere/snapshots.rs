//! Snapshots by a user who is not root: on an engine that does not see the user's files, and with Compose alone.

use crate::application::{Application, PAGE};
use crate::bed::{Bed, USER};
use crate::compose::{self, COMPOSE};

const UP: &str = "balsa up --stores 1 --apiservers 1 --nodes 1";

/// Whether the cluster has the changes of [`save_restore_and_undo`]. Its objects and its claim have to agree.
fn is_changed(application: &Application) -> bool {
    let Application { bed, kubectl, .. } = application;
    let has_object = bed.type_in(&format!("{kubectl} get configmaps")).contains("later");
    let data = bed.type_in(&format!("{kubectl} exec deployment/web -- cat /data/index.html"));
    assert_eq!(data.trim(), if has_object { "changed" } else { PAGE });
    has_object
}

fn save_restore_and_undo(application: &Application, name: &str) {
    let Application { bed, balsa, kubectl } = application;
    bed.type_in(&format!("{kubectl} rollout status deployment/web --timeout=120s"));
    bed.type_in(&format!("{balsa} snapshot save {name}"));
    bed.type_in(&format!("{kubectl} create configmap later"));
    bed.type_in(&format!("{kubectl} exec deployment/web -- sh -c 'echo changed >/data/index.html'"));
    bed.type_in(&format!("{balsa} snapshot restore {name}"));
    assert!(!is_changed(application));
    bed.type_in(&format!("{balsa} snapshot undo"));
    assert!(is_changed(application));
}

/// Only on an engine of its own can a test put the volume of snapshots on a small disk.
fn save_without_room(application: &Application) {
    let bed = application.bed;
    bed.type_in("docker volume create --label balsa.snapshots -o type=tmpfs -o device=none -o o=size=1m balsa-snapshots");
    bed.refused("balsa snapshot save too-large", "disk");
    assert!(!is_changed(application));
    bed.until("docker volume rm balsa-snapshots", "");
}

fn check_only_the_user_reads(bed: &Bed, file: &str) {
    assert_eq!(bed.type_in(&format!("stat -c '%a %u' {file}")), format!("600 {USER}\n"));
}

/// The cluster's ports are not relayed, so all goes through the engine's socket.
#[test]
fn the_socket_is_enough_for_a_volume_a_file_and_a_folder() {
    let Some(bed) = Bed::start("snapshots", &[]) else { return };
    bed.type_in(UP);
    let application = Application { bed: &bed, balsa: "balsa", kubectl: "balsa kubectl" };
    application.install();
    save_without_room(&application);
    save_restore_and_undo(&application, "in-volume");
    bed.type_in("balsa snapshot export in-volume file && balsa snapshot delete in-volume && balsa down --wipe --grace 0");
    check_only_the_user_reads(&bed, "file");

    // The engine sees this folder. The pods' files in it belong to root.
    bed.type_in("balsa snapshot import file imported && balsa up --from imported --state $CLONE/state");
    assert!(!is_changed(&application));
    save_restore_and_undo(&application, "in-folder");
    check_only_the_user_reads(&bed, "$CLONE/state/pki/admin.key");
    bed.type_in("balsa down --wipe --grace 0 --state $CLONE/state");
    assert_eq!(bed.try_type("ls -A $CLONE/state").out, "");

    bed.type_in("balsa snapshot delete imported && balsa snapshot delete in-folder && docker volume rm --force balsa-snapshots");
    bed.check_clean();
}

#[test]
fn compose_alone_saves_and_restores_and_still_owns_the_cluster() {
    if std::env::var_os("BALSA_TEST_COMPOSE").is_none() {
        return balsa_skip::skip("Compose is not installed");
    }
    let Some(bed) = Bed::start("compose-snapshots", &["--mtu=1400"]) else { return };
    // This leaves the program's images in the engine.
    bed.type_in(&format!("{UP} && balsa down --wipe --grace 0"));
    compose::make_cli_image(&bed);
    let _ports = bed.relay_ports();
    bed.type_in(&format!("{COMPOSE} up --wait"));
    let balsa = &format!("{COMPOSE} --progress quiet run --rm -T balsa");
    let application = Application { bed: &bed, balsa, kubectl: "kubectl --kubeconfig $CLONE/.balsa/kubeconfig" };
    application.install();
    save_restore_and_undo(&application, "first");
    bed.type_in(&format!("{balsa} snapshot export first file"));
    check_only_the_user_reads(&bed, "$CLONE/file");

    // Other keys replace the cluster's, also in the user's kubeconfig.
    bed.type_in(&format!("{balsa} snapshot import file second && {balsa} snapshot restore second"));
    assert!(!is_changed(&application));
    bed.type_in(&format!("{COMPOSE} up --wait"));
    application.check();

    bed.type_in(&format!("{COMPOSE} down --volumes"));
    assert!(bed.type_in("balsa snapshot list").contains("first"));
    bed.type_in("docker volume rm balsa-snapshots");
    bed.check_clean();
}
