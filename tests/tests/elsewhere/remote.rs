//! An engine over TCP and ssh, whose published ports the user does not have; and engines that fail the user.

use std::io::Read;
use std::net::{Shutdown, TcpListener};
use std::os::unix::net::UnixStream;

use balsa_tests::{Background, http};

use crate::bed::{Bed, pour};

/// Serves the engine's API on a port. A connection is cut after `limit` bytes from its client. Returns `DOCKER_HOST=…`.
fn over_tcp(bed: &Bed, limit: u64) -> String {
    let (listener, socket) = (TcpListener::bind("127.0.0.1:0").unwrap(), bed.socket());
    let variable = format!("DOCKER_HOST=tcp://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let engine = UnixStream::connect(&socket)?;
            let (engine_end, client_end) = (engine.try_clone()?, client.try_clone()?);
            pour(client.try_clone()?.take(limit), engine.try_clone()?, move || drop(engine_end.shutdown(Shutdown::Both)));
            pour(engine, client, move || drop(client_end.shutdown(Shutdown::Both)));
        }
        std::io::Result::Ok(())
    });
    variable
}

/// A command without services has these checked in a container, which does not see the user's files.
fn check_input(bed: &Bed) {
    bed.type_in("mkdir cni && echo '{' >cni/10.conf && echo secret,ada,1 >tokens");
    bed.type_in("balsa up --dry-run --set nodeagent.max-pods=50 --set apiserver.token-auth-file=tokens");
    bed.refused("balsa up --dry-run --set nodeagent.max-pods=many", "invalid value 'many'");
    bed.refused("balsa up --dry-run --set scheduler.config=tokens", "would not start");
    bed.refused("balsa up --cluster other --cni-conf cni", "10.conf");
    bed.refused("balsa up --restore-store tokens", "tokens is not a whole backup");
}

/// Leaves the program's images in the engine, and nothing else.
pub fn use_and_wipe_a_cluster(bed: &Bed) {
    let up = "balsa up --stores 1 --apiservers 1 --nodes 1 --pod-cidr 10.50.0.0/20 --service-cidr 10.60.0.0/24 --node-cidr 10.70.0.0/24";
    bed.refused(&format!("DOCKER_HOST= DOCKER_CONTEXT=gone {up}"), "the Docker context \"gone\" names no engine");
    bed.refused(&format!("{} {up}", over_tcp(bed, 1 << 20)), "was lost. Repeat the command");
    bed.refused(&format!("{up} --state own"), "the engine does not see");
    let (tcp, taken) = (over_tcp(bed, u64::MAX), bed.occupy("127.0.0.1:8080"));
    bed.refused(
        &format!("{tcp} {up} --http-port 8080"),
        "cannot publish port 8080: stop what uses it there, or choose another --http-port",
    );
    drop(taken);

    // It stands for ssh and sshd: what follows the host is the command on the other side.
    let ssh = r#"printf '#!/bin/bash\nDOCKER_HOST=%s exec sh -c "${@: -1}"\n' $DOCKER_HOST >bin/ssh; chmod +x bin/ssh"#;
    bed.type_in(&format!("{ssh}; docker context create lab --docker host=ssh://me@lab"));
    let printed = bed.type_in("DOCKER_HOST= DOCKER_CONTEXT=lab balsa up");
    assert!(printed.contains("balsa forward &"), "{printed}");
    bed.type_in(&format!("{tcp} balsa kubectl run p --image=balsa/busybox:1 -- sleep 999"));
    let seen = bed.until(&format!("{tcp} balsa kubectl exec p -- sh -c 'hostname -i; nslookup kubernetes'"), "10.60.0.1 ");
    assert!(seen.starts_with("10.50.0."), "{seen}");
    bed.type_in(&format!("{tcp} balsa store backup backup && balsa store verify backup"));
    check_input(bed);
    bed.until(&format!("{tcp} balsa at -1s -- kubectl get pods -o name"), "pod/p");
    bed.until(&format!("{tcp} balsa why"), "No problems found");

    let forward = Background::start(&mut bed.shell(&format!("{tcp} exec balsa forward >/dev/null")));
    bed.until("kubectl get nodes -o wide", "10.70.0.");
    http::until("127.0.0.1:8080", "any", "the cluster has no Ingress");
    drop(forward);
    bed.type_in(&format!("{tcp} balsa down --wipe --grace 0"));
    bed.check_clean();
}

#[test]
fn an_engine_that_keeps_containers_from_the_hosts_processes_is_refused_before_anything_is_made() {
    let Some(bed) = Bed::start("remap", &["--userns-remap=nobody:nogroup"]) else { return };
    bed.refused("balsa up", "the engine refuses a container with the host's process namespace");
    bed.check_clean();
}

#[test]
fn an_engine_that_starts_no_container_is_not_asked_for_capabilities() {
    let Some(bed) = Bed::start("no-runtime", &["--add-runtime=broken=/bin/false", "--default-runtime=broken"]) else { return };
    bed.refused("balsa up", "the engine cannot start any container");
    bed.check_clean();
}
