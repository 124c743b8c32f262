//! Cleanup of orphaned pod resources, against a real Docker Engine.

use super::*;

/// After Docker is killed a volume may be unremovable. That must not fail the pod list.
#[test]
fn a_volume_that_cannot_be_removed_hides_no_pod() {
    let Some(node) = Node::start("left") else { return };
    let volume = names::Naming::WithCluster(CLUSTER).volume(&pod("gone"), "m");
    let labels = names::pod_labels(CLUSTER, &node.name, &pod("gone"))
        .into_iter()
        .flat_map(|(key, value)| ["--label".to_owned(), format!("{key}={value}")]);
    let create: Vec<String> = ["volume", "create"].map(str::to_owned).into_iter().chain(labels).chain([volume.clone()]).collect();
    docker(&create.iter().map(String::as_str).collect::<Vec<_>>()).expect("a volume");
    let user = docker(&["create", "-v", &format!("{volume}:/m"), "balsa/pause:1"]).expect("a container that is nobody's pod");
    let one = node.run(|docker| async move { docker.create_sandbox(&sandbox("one")).await.expect("made") });
    // A restarted agent sweeps such volumes before its first list.
    let listed = node.run(|docker| async move { docker.list_sandboxes().await });
    docker(&["rm", &user]);
    assert_eq!(listed.map(|all| all.into_iter().map(|found| found.id).collect()), Ok(vec![one.id]));
}

/// A restarted agent releases the addresses of lost sandboxes, but not of those being created concurrently.
#[test]
fn pods_that_are_made_while_the_agent_looks_round_keep_their_addresses() {
    let Some(node) = Node::start("round") else { return };
    // More sandboxes make the recovery take longer.
    node.run(|docker| async move {
        for name in ["a", "b", "c", "d", "e", "f"] {
            docker.create_sandbox(&sandbox(name)).await.expect("made");
        }
    });
    node.run(|docker| async move {
        let new = [sandbox("g"), sandbox("h"), sandbox("i")];
        let (_, g, h, i) = tokio::join!(
            docker.list_sandboxes(),
            docker.create_sandbox(&new[0]),
            docker.create_sandbox(&new[1]),
            docker.create_sandbox(&new[2])
        );
        let listed = docker.list_sandboxes().await.expect("listed");
        for made in [g, h, i].map(|made| made.expect("made")) {
            let found = listed.iter().find(|found| found.id == made.id);
            assert!(found.is_some_and(|found| found.ready && found.ips == made.ips), "{made:?} became {found:?}");
        }
    });
}

/// The agent was killed after the engine had removed the sandbox; its successor repeats the teardown.
#[test]
fn a_repeated_teardown_removes_the_cgroup() {
    let Some(node) = Node::start("again") else { return };
    let made = node.run(|docker| async move { docker.create_sandbox(&sandbox("one")).await.expect("made") });
    docker(&["rm", "--force", &made.id]).expect("removed");
    node.run(|docker| async move {
        let groups = async || docker.engine().await.expect("an engine").cgroups.pods(CLUSTER, &docker.inner.config.node);
        balsa_nodeagent_runtime::teardown::remove_all(&docker, &made.pod.uid).await.expect("torn down");
        assert_eq!(groups().await, Vec::<String>::new());
    });
}
