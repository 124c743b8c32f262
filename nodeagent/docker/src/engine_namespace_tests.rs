//! Namespaces and profiles against a real engine: what is the host's, what another container's, what is forbidden.

use super::*;

async fn said(docker: &Docker, id: &str, script: &'static str) -> String {
    let result = docker.exec(id, &words(&["/bin/sh", "-c", script]), Duration::from_secs(30)).await.expect("ran");
    result.output.trim().to_owned()
}

/// A namespace of this process, as `readlink` shows it.
fn ours(kind: &str) -> String {
    std::fs::read_link(format!("/proc/self/ns/{kind}")).expect("a link").to_string_lossy().into_owned()
}

#[test]
fn namespaces_and_profiles_are_as_asked() {
    let Some(node) = Node::start("spaces") else { return };
    node.run(|docker| async move {
        let own = docker.create_sandbox(&sandbox("own")).await.expect("made");
        let plain = made(&docker, &own, &app("own", "plain", "sleep 1000")).await;
        let pid = said(&docker, &plain, "readlink /proc/self/ns/pid").await;
        assert_ne!(pid, ours("pid"));
        assert_ne!(said(&docker, &plain, "readlink /proc/self/ns/ipc").await, ours("ipc"));
        assert_ne!(said(&docker, &plain, "grep -c ' /proc/' /proc/mounts").await, "0", "parts of /proc are hidden");

        // An ephemeral container that looks at another one.
        let looker = ContainerSpec { process_target: Some(plain.clone()), ..app("own", "looker", "sleep 1000") };
        let looker = made(&docker, &own, &looker).await;
        assert_eq!(said(&docker, &looker, "readlink /proc/self/ns/pid").await, pid);

        let mut open = app("own", "open", "sleep 1000");
        open.security.unmasked_proc = true;
        let deny = r#"{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"names":["mkdir","mkdirat"],"action":"SCMP_ACT_ERRNO"}]}"#;
        open.security.seccomp = Some(deny.to_owned());
        let open = made(&docker, &own, &open).await;
        assert_eq!(said(&docker, &open, "grep -c ' /proc/' /proc/mounts").await, "0");
        assert_eq!(said(&docker, &open, "mkdir /tmp-x 2>/dev/null || echo refused").await, "refused");

        let spec = SandboxSpec { host_pid: true, host_ipc: true, ..sandbox("host") };
        let host = docker.create_sandbox(&spec).await.expect("made");
        let app = made(&docker, &host, &app("host", "app", "sleep 1000")).await;
        assert_eq!(said(&docker, &app, "readlink /proc/self/ns/pid").await, ours("pid"));
        assert_eq!(said(&docker, &app, "readlink /proc/self/ns/ipc").await, ours("ipc"));
        let usage = docker.pod_usage(&own.id).await.expect("measured").expect("figures");
        assert!(usage.usage.memory_bytes > 0 && usage.traffic.iter().any(|traffic| traffic.interface == "eth0"), "{usage:?}");
        forget(&docker, &own).await;
        forget(&docker, &host).await;
    });
}
