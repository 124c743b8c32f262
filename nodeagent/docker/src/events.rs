//! Docker's event stream, and attribution of OOM kills.

use std::sync::atomic::Ordering;
use std::time::Duration;

use balsa_nodeagent_runtime::{RuntimeEvent, RuntimeResult};
use bollard::models::ContainerInspectResponse;
use bytes::BytesMut;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use jiff::Timestamp;
use serde_json::json;
use tokio::sync::mpsc;

use super::error::Op;
use super::wire::escape;
use super::{Docker, names, state};

/// Event buffer size; a slow reader is disconnected and relists.
const QUEUE: usize = 1024;
/// Maximum length of an event.
const MAX_LINE: usize = 1 << 20;

/// The kernel notifies before it kills, so a count of zero is polled again.
const VERDICT_LOOKS: u32 = 10;
/// Poll interval.
const VERDICT_LOOK_EVERY: Duration = Duration::from_millis(5);

/// A Docker event.
#[derive(Debug, serde::Deserialize)]
pub(super) struct EngineEvent {
    #[serde(rename = "Action", default)]
    action: String,
    #[serde(rename = "Actor", default)]
    actor: Actor,
}

#[derive(Debug, Default, serde::Deserialize)]
struct Actor {
    #[serde(rename = "ID", default)]
    id: String,
    #[serde(rename = "Attributes", default)]
    attributes: std::collections::BTreeMap<String, String>,
}

impl Docker {
    /// Returns once the stream is established, so that a later list misses nothing.
    pub(super) async fn watch_events(&self) -> RuntimeResult<mpsc::Receiver<RuntimeEvent>> {
        let config = &self.inner.config;
        let filters = json!({
            "type": ["container"],
            "event": ["create", "start", "die", "oom", "destroy", "remove", "kill", "pause", "unpause"],
            "label": [format!("{}={}", names::CLUSTER, config.cluster), format!("{}={}", names::NODE, config.node)],
        });
        let prefix = &self.engine().await?.prefix;
        let path = format!("{prefix}/events?filters={}", escape(&filters.to_string()));
        let body = self.inner.wire.get(Op::Other, &path).await?;
        let (sender, receiver) = mpsc::channel(QUEUE);
        let docker = self.clone();
        tokio::spawn(async move {
            docker.forward_events(body, sender).await;
            // An engine that was killed may have forgotten what it had made for a process that still runs.
            docker.inner.pauses.clear();
            docker.inner.was_away.store(true, Ordering::Relaxed);
        });
        Ok(receiver)
    }

    async fn forward_events(&self, mut body: Incoming, sender: mpsc::Sender<RuntimeEvent>) {
        let mut buffer = BytesMut::new();
        loop {
            let frame = tokio::select! {
                frame = body.frame() => frame,
                () = sender.closed() => return,
            };
            let Some(Ok(frame)) = frame else {
                tracing::debug!("Docker event stream ended");
                return;
            };
            buffer.extend_from_slice(frame.data_ref().map_or(&[][..], |data| data));
            while let Some(event) = next_event(&mut buffer) {
                // For Podman, one of the filter's labels is enough.
                let has = |label: &str, value: &String| event.actor.attributes.get(label) == Some(value);
                if !has(names::CLUSTER, &self.inner.config.cluster) || !has(names::NODE, &self.inner.config.node) {
                    continue;
                }
                self.judge(&event).await;
                let Some(event) = translate(event) else { continue };
                if sender.try_send(event).is_err() {
                    return;
                }
            }
            if buffer.len() > MAX_LINE {
                return;
            }
        }
    }

    /// The counter disappears with the container, so it is read before the event is published.
    pub(super) async fn judge(&self, event: &EngineEvent) {
        if event.action == "kill" {
            self.inner.kill_causes.lock().insert(event.actor.id.clone(), state::KillCause::Signal);
        }
        let killed = event.action == "die" && event.actor.attributes.get("exitCode").is_some_and(|code| code == "137");
        if event.action != "oom" && !killed {
            return;
        }
        let Ok(engine) = self.engine().await else { return };
        let Some(uid) = event.actor.attributes.get(names::POD_UID) else { return };
        let parent = engine.cgroups.locate(&self.inner.config.cgroup, &self.inner.config.node, uid);
        if killed {
            return self.judge_death(&event.actor.id, uid, engine.cgroups.oom_kills_below(&parent));
        }
        let mut victim = false;
        for _ in 0..VERDICT_LOOKS {
            let Some(kills) = engine.cgroups.oom_kills(&parent, &event.actor.id) else {
                // The cgroup is gone. Docker's OOMKilled flag is not enough: it may stay false if `oom` follows `die`.
                self.inner.kill_causes.lock().insert(event.actor.id.clone(), state::KillCause::Oom);
                self.inner.containers.clear();
                return;
            };
            victim = kills > 0;
            if victim {
                break;
            }
            tokio::time::sleep(VERDICT_LOOK_EVERY).await;
        }
        let verdict = state::OomVerdict { victim, at: Timestamp::now() };
        self.inner.verdicts.lock().insert(event.actor.id.clone(), verdict);
    }
}

impl Docker {
    /// Docker before 28 may not report OOM kills on cgroup v2. The pod's cgroup counts them and outlives the container.
    fn judge_death(&self, container: &str, uid: &str, kills: Option<u64>) {
        let Some(kills) = kills else { return };
        let before = self.inner.oom_kills.lock().insert(uid.to_owned(), kills).unwrap_or(0);
        let mut verdicts = self.inner.verdicts.lock();
        if was_killed(before, kills, verdicts.get(container)) {
            verdicts.insert(container.to_owned(), state::OomVerdict { victim: true, at: Timestamp::now() });
            // The cached status may predate the OOM verdict.
            self.inner.containers.clear();
        }
    }

    /// Remembers how many kills a pod had before this agent watched it.
    pub(super) async fn note_oom_kills(&self, pause: &ContainerInspectResponse) -> RuntimeResult<()> {
        let (identity, engine) = (state::identity(pause)?, self.engine().await?);
        let parent = pause.host_config.as_ref().and_then(|host| host.cgroup_parent.as_deref());
        if let Some(kills) = parent.and_then(|parent| engine.cgroups.oom_kills_below(parent)) {
            self.inner.oom_kills.lock().entry(identity.pod.uid).or_insert(kills);
        }
        Ok(())
    }
}

/// Whether a container that ended with SIGKILL was the victim of the kernel's kill for memory. An earlier verdict that it was not came
/// too soon: the engine's event may be faster than the kernel's counter.
fn was_killed(kills_before: u64, kills: u64, earlier: Option<&state::OomVerdict>) -> bool {
    kills > kills_before && earlier.is_none_or(|verdict| !verdict.victim)
}

/// Takes one line off the buffer. A line that is no event is skipped.
fn next_event(buffer: &mut BytesMut) -> Option<EngineEvent> {
    loop {
        let end = buffer.iter().position(|byte| *byte == b'\n')?;
        let line = buffer.split_to(end + 1);
        match serde_json::from_slice(&line) {
            Ok(event) => return Some(event),
            Err(error) => tracing::debug!(%error, "cannot parse Docker event"),
        }
    }
}

fn translate(event: EngineEvent) -> Option<RuntimeEvent> {
    let pod_uid = event.actor.attributes.get(names::POD_UID)?.clone();
    Some(RuntimeEvent { pod_uid, container_id: event.actor.id, what: event.action })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_kill_in_the_pods_group_makes_a_victim() {
        let verdict = |victim| state::OomVerdict { victim, at: Timestamp::UNIX_EPOCH };
        assert!(was_killed(0, 1, None) && was_killed(1, 2, Some(&verdict(false))));
        assert!(!was_killed(1, 1, None), "stopped by the agent");
        assert!(!was_killed(0, 1, Some(&verdict(true))), "known already");
    }

    #[test]
    fn lines_come_apart_and_nonsense_is_skipped() {
        let mut buffer = BytesMut::from(
            &b"nonsense\n{\"Action\":\"die\",\"Actor\":{\"ID\":\"x\",\"Attributes\":{\"balsa.pod.uid\":\"u\"}}}\n{\"Act"[..],
        );
        let event = next_event(&mut buffer).and_then(translate).expect("an event");
        assert_eq!(event, RuntimeEvent { pod_uid: "u".into(), container_id: "x".into(), what: "die".into() });
        assert!(next_event(&mut buffer).is_none());
        assert_eq!(&buffer[..], b"{\"Act");
    }
}
