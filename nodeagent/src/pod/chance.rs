//! Promises of the planner under whatever happens: random lives of random pods in the toy world of the scripts.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;

use super::observed::Standing;
use super::scripts::World;
use crate::runtime::ContainerState;
use crate::view;

/// What may happen to a pod.
#[derive(Debug, Clone)]
enum Event {
    Exit(usize, i32),
    Probe(usize, bool),
    Wait(u64),
    SandboxDies,
    AgentRestarts,
    /// All containers are removed while the agent is away.
    DownAndUp,
    FailStart(usize, bool),
    NewImage,
    Delete(i64),
    Gone,
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let one = prop_oneof![
        6 => (0..3usize, prop_oneof![Just(0), Just(1), Just(137), Just(42), Just(88)]).prop_map(|(which, code)| Event::Exit(which, code)),
        4 => (0..3usize, any::<bool>()).prop_map(|(which, well)| Event::Probe(which, well)),
        8 => prop_oneof![Just(1u64), Just(10), Just(60), Just(700)].prop_map(Event::Wait),
        1 => Just(Event::SandboxDies),
        1 => Just(Event::AgentRestarts),
        1 => Just(Event::DownAndUp),
        2 => (0..3usize, any::<bool>()).prop_map(|(which, made)| Event::FailStart(which, made)),
        1 => Just(Event::NewImage),
        1 => prop_oneof![Just(1i64), Just(30)].prop_map(Event::Delete),
        1 => Just(Event::Gone),
    ];
    prop::collection::vec(one, 1..25)
}

const PODS: [&str; 6] = [
    "pod a b restart=Always",
    "pod init/a b.liveness.startup c restart=OnFailure deadline=500",
    "pod sidecar/a.startup b.readiness c.postStart restart=Never",
    "pod a.preStop.liveness b restart=Never grace=5",
    "pod init/a b.never.reset88 c restart=Never",
    "pod a.never.retry42 b.onFailure sidecar/c restart=Always initial=1s max=5s",
];

/// Lets all go well from now on: what runs once succeeds, probes are content, time passes.
fn heal(world: &mut World) -> Result<(), String> {
    for _ in 0..14 {
        for unit in view::units(&world.pod.clone()) {
            let name = unit.name();
            if unit.role == view::Role::Init {
                let _ = world.line(&format!("exit {name} 0"));
            } else {
                let _ = world.line(&format!("probe {name} startup=ok readiness=ok liveness=ok"));
            }
        }
        world.line("settle")?;
        world.now = view::after(world.now, Duration::from_secs(90));
        world.line("settle")?;
    }
    Ok(())
}

fn apply(world: &mut World, event: &Event) {
    let name = |which: usize| ["a", "b", "c"][which];
    let line = match event {
        Event::Exit(which, code) => format!("exit {} {code}", name(*which)),
        Event::Probe(which, well) => {
            let word = if *well { "ok" } else { "bad" };
            format!("probe {} startup=ok readiness={word} liveness={word}", name(*which))
        }
        Event::Wait(seconds) => format!("wait {seconds}"),
        Event::SandboxDies => "sandbox-dies".to_owned(),
        Event::AgentRestarts => "agent-restarts".to_owned(),
        Event::DownAndUp => {
            let _ = world.line("all-vanish");
            "agent-restarts".to_owned()
        }
        Event::FailStart(which, true) => format!("fail {} RunContainerError no", name(*which)),
        Event::FailStart(which, false) => format!("fail {} ErrImagePull no", name(*which)),
        Event::NewImage => "image img:2".to_owned(),
        Event::Delete(seconds) => format!("delete {seconds}"),
        Event::Gone => "gone".to_owned(),
    };
    // A container that never ran cannot exit: nothing happens then.
    let _ = world.line(&line);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn a_life_comes_to_rest_and_keeps_its_promises(pod in 0..PODS.len(), events in events()) {
        let mut world = World::new();
        world.line(PODS[pod]).unwrap();
        let mut attempts: BTreeMap<String, String> = BTreeMap::new();
        let mut end: Option<String> = None;
        let mut restarts: BTreeMap<String, i32> = BTreeMap::new();
        for event in [Event::Wait(0)].iter().chain(&events) {
            apply(&mut world, event);
            if let Err(problem) = world.line("settle") {
                prop_assert!(false, "after {event:?}: {problem}");
            }
            // Never two instances of one number, and never two that run.
            let mut running = BTreeMap::new();
            for instance in &world.seen.containers {
                let number = format!("{}/{}", instance.name, instance.attempt);
                let known = attempts.entry(number.clone()).or_insert_with(|| instance.id.clone());
                prop_assert_eq!(&*known, &instance.id, "{} was started twice", number);
                if matches!(instance.state, ContainerState::Running { .. }) {
                    *running.entry(instance.name.clone()).or_insert(0) += 1;
                }
            }
            prop_assert!(running.values().all(|count| *count == 1), "two instances run: {running:?}");
            // What was counted stays counted.
            let status = view::status(&world.pod).into_owned();
            for one in status.container_statuses.iter().chain(&status.init_container_statuses).flatten() {
                let before = restarts.insert(one.name.clone(), one.restart_count).unwrap_or(0);
                prop_assert!(one.restart_count >= before, "{} went from {before} to {} restarts", one.name, one.restart_count);
            }
            // The end is the end.
            let phase = view::status(&world.pod).phase.clone().unwrap_or_default();
            if let Some(end) = &end {
                prop_assert_eq!(end, &phase);
            }
            if phase == "Succeeded" || phase == "Failed" {
                end = Some(phase);
                world.now = view::after(world.now, Duration::from_secs(60));
                world.line("settle").unwrap();
                prop_assert!(!world.seen.anything_alive(), "something runs although the pod has ended");
            }
        }
        // Once nothing goes wrong any more, everything comes to what was asked for.
        if let Err(problem) = heal(&mut world) {
            prop_assert!(false, "while it heals: {problem}");
        }
        let status = view::status(&world.pod).into_owned();
        let phase = status.phase.clone().unwrap_or_default();
        let memory = &world.seen.memory;
        if view::is_deleted(&world.pod) || memory.gone {
            prop_assert!(memory.torn_down && world.seen.containers.is_empty(), "something is left of a pod that is gone");
        } else if phase == "Succeeded" || phase == "Failed" {
            prop_assert!(!world.seen.anything_alive() && world.seen.sandbox().is_none());
        } else {
            prop_assert_eq!(phase.as_str(), "Running");
            for unit in view::units(&world.pod).iter().filter(|unit| unit.role != view::Role::Init) {
                let alive = world.seen.newest(unit.name()).is_some_and(|one| matches!(one.state, ContainerState::Running { .. }));
                let code = world.seen.newest(unit.name()).and_then(|one| match world.seen.standing(one) {
                    Standing::Dead { exit_code, .. } => Some(exit_code),
                    Standing::Created | Standing::Running(_) => None,
                });
                let over = code.is_some_and(|code| !super::restart::wanted(&world.pod, unit.role, &unit.container, code));
                prop_assert!(alive || over, "{} neither runs nor has ended for good", unit.name());
            }
        }
    }
}
