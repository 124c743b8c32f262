//! Commands for a container that cannot start, exits, or fails a probe.

use std::path::Path;

use balsa_api::quantity::{Format, Quantity};
use k8s_openapi::api::core::v1;
use serde_json::{Value, json};

use super::{admission, names, only, services};
use crate::object::Object;
use crate::upstream;
use crate::why::container::Container;
use crate::why::finding::Finding;
use crate::why::{command, pods, ports, probes, references};
use crate::words::amount;

/// The user `nobody`.
pub const UNPRIVILEGED: i64 = 65_534;
/// Folders that programs write to, and in which an image has nothing that they need.
const SCRATCH: [&str; 6] = ["/tmp", "/var/tmp", "/run", "/var/run", "/var/cache", "/var/log"];

fn set(container: &Container, fields: &Value) -> Option<String> {
    command::edit_container(container.cx, container.pod, container.name(), |own| json_patch::merge(own, fields))
}

pub fn repair(container: &Container, finding: &mut Finding) -> Option<String> {
    let Container { cx, pod, spec, .. } = *container;
    let path_in = |fits: fn(&str) -> bool| {
        let lines = finding.output.iter().rev().filter(|line| fits(line));
        lines
            .flat_map(|line| line.split(|c: char| c.is_whitespace() || "'\"`:,()".contains(c)))
            .find(|word| is_data_path(container, word))
    };
    match finding.rule {
        "image-name" | "image-pull" | "image-never-pulled" => image(container),
        "runs-as-root" => set(container, &json!({"securityContext": {"runAsUser": UNPRIVILEGED}})),
        "out-of-memory" => more_memory(container),
        "killed-by-probe" | "probe-failing" => probe(container),
        "read-only-file-system" => writable(container, path_in(upstream::is_read_only)?),
        "not-permitted" => {
            let (_, volume) = mounted(container, path_in(upstream::is_permission_denied)?)?;
            let of_pod = get!(pod, Pod.spec.security_context);
            let user = get!(spec.security_context.run_as_user).or_else(|| get!(of_pod.run_as_user))?;
            let helps = volume.host_path.is_none() && get!(of_pod.fs_group).is_none();
            command::set_in_pods(cx, pod, &json!({"securityContext": {"fsGroup": user}})).filter(|_| helps)
        }
        "secret-newline" => without_newline(container),
        "sub-path" => sub_path(container),
        "script-line-ends" => line_ends(container),
        "unexpanded-variable" => command::edit_container(cx, pod, container.name(), |own| {
            command::items(own, "/env")
                .sort_by_key(|variable| variable["value"].as_str().is_some_and(|text| text.contains("$(")));
        }),
        "program-missing" => program(container),
        "start-error" | "exit-code" => {
            finding.offer("make the file executable with the volume's defaultMode", executable(container))
        }
        "shell-without-c" => {
            let mut words = command_line(container);
            words.insert(words.len().min(1), "-c");
            set(container, &json!({"command": words, "args": null}))
        }
        _ => None,
    }
}

fn command_line<'a>(container: &Container<'a>) -> Vec<&'a str> {
    [texts!(container.spec.command), texts!(container.spec.args)].concat()
}

/// A shell begins its errors with the path of the script.
fn is_data_path(container: &Container, word: &str) -> bool {
    word.starts_with('/') && !word.ends_with(".sh") && !command_line(container).iter().take(2).any(|own| *own == word)
}

/// The mount that holds a path.
fn mounted<'a>(container: &Container<'a>, path: &str) -> Option<(&'a v1::VolumeMount, &'a v1::Volume)> {
    let mounts = list!(container.spec.volume_mounts).iter().filter(|mount| Path::new(path).starts_with(&mount.mount_path));
    let mount = mounts.max_by_key(|mount| mount.mount_path.len())?;
    Some((mount, list!(container.pod, Pod.spec.volumes).iter().find(|volume| volume.name == mount.name)?))
}

fn config<'a>(container: &Container<'a>, volume: &v1::Volume) -> Option<&'a Object> {
    let source = references::of_volume(volume).into_iter().next()?;
    container.cx.get(source.kind, container.pod.namespace(), source.name)
}

/// Among the images that are present: one that differs by a typo, or the only tag of that repository.
fn meant_image<'a>(image: &str, present: &[&'a str]) -> Option<&'a str> {
    fn repository(image: &str) -> &str {
        image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(image, |(repository, _)| repository)
    }
    let image = image.trim().to_lowercase();
    let within = |edits| {
        Vec::from_iter(
            present.iter().copied().filter(|one| strsim::damerau_levenshtein(repository(one), repository(&image)) <= edits),
        )
    };
    let tags = [0, 1].into_iter().map(within).find(|tags| !tags.is_empty())?;
    only(tags.iter().copied()).or_else(|| only(tags.into_iter().filter(|one| strsim::damerau_levenshtein(one, &image) <= 1)))
}

fn image(container: &Container) -> Option<String> {
    let Container { cx, pod, spec, .. } = *container;
    let image = text!(spec.image);
    let always_pulls = text!(spec.image_pull_policy) == "Always";
    if always_pulls && cx.has_image(image) {
        return set(container, &json!({"imagePullPolicy": "IfNotPresent"}));
    }
    let node = cx.get("Node", "", pod.node_name())?;
    // A node lists only its largest images.
    let running = cx.list("Pod", "").iter().filter(|other| other.is_ready()).flat_map(|other| other.containers());
    let listed = list!(node, Node.status.images).iter().flat_map(|one| texts!(one.names));
    let present = Vec::from_iter(listed.chain(running.map(|one| text!(one.image))).filter(|one| !one.contains('@')));
    let right = meant_image(image, &present).filter(|right| *right != image)?;
    // Another version of a program may damage the data of this one.
    let has_data = pods::claims(pod).filter_map(|name| cx.get("PersistentVolumeClaim", pod.namespace(), &name));
    if has_data.map(Object::created_us).any(|at_us| at_us < pod.created_us() - 60_000_000) {
        return None;
    }
    command::edit_pods(cx, pod, |spec| {
        for own in command::containers(spec).filter(|own| own["image"] == image) {
            own["image"] = json!(right);
            if always_pulls {
                own["imagePullPolicy"] = json!("IfNotPresent");
            }
        }
    })
}

/// What the program needs is not known, so the step is large. The request stays, so that the pod fits its node as before.
fn more_memory(container: &Container) -> Option<String> {
    let old = Quantity::lenient(&map!(container.spec.resources.limits).get("memory")?.0);
    let wanted = old.times(4).max(Quantity::from_units(512 << 20, Format::BinarySi));
    let limit = admission::allowed(container.cx, container.cx.workload(container.pod), "limits", "memory", wanted);
    let request = Some(amount(get!(container.spec.resources.requests), "memory")).filter(|request| !request.is_empty());
    let request = request.map_or_else(|| old.to_string(), str::to_owned);
    set(container, &json!({"resources": {"limits": {"memory": limit.to_string()}, "requests": {"memory": request}}}))
        .filter(|_| limit > old)
}

/// The port that a probe should check in place of one that is closed.
fn serving_port(container: &Container, probed: Option<i64>) -> Option<i64> {
    let Container { cx, pod, spec, .. } = *container;
    let sockets = container.running_since().and_then(|_| cx.sockets(pod)).unwrap_or_default();
    let open = Vec::from_iter(sockets.iter().filter(|one| one.protocol == "TCP").map(|one| one.port));
    let mut declared = Vec::from_iter(list!(spec.ports).iter().map(|port| i64::from(port.container_port)));
    if declared.is_empty() {
        let own = cx.list("Service", pod.namespace()).iter().filter(|service| services::selects(service, pod));
        declared.extend(own.flat_map(|service| list!(service, Service.spec.ports)).filter_map(|port| ports::target(port, pod)));
    }
    // A socket may be that of another container.
    let is_alone = pod.container_statuses().filter(|status| get!(status.state.running).is_some()).count() == 1;
    let candidates = if open.is_empty() || !is_alone && !declared.is_empty() { &declared } else { &open };
    if probed.is_some_and(|probed| candidates.contains(&probed)) {
        return probed;
    }
    only(candidates).copied()
}

fn probe(container: &Container) -> Option<String> {
    const KINDS: [&str; 3] = ["startup", "liveness", "readiness"];
    let Container { cx, pod, spec, .. } = *container;
    let passes = |other: &&Object| {
        let has_restarted = other.container_statuses().any(|status| status.restart_count > 0);
        other.uid() != pod.uid() && other.controller() == pod.controller() && other.is_ready() && !has_restarted
    };
    // The probe is right if another replica passes it.
    if pods::of(cx, cx.workload(pod)).iter().any(passes) {
        return None;
    }
    let result =
        |kind: &str| probes::last_result(container, kind).filter(|_| kind != "startup" || container.status.started != Some(true));
    let mut fields = json!({});
    for kind in KINDS {
        let Some(probe) = container.probe(kind) else { continue };
        // Probes that have not run yet share the fault of one that checks the same.
        let is_same = |other: &&str| {
            container.probe(other).is_some_and(|one| one.http_get == probe.http_get && one.tcp_socket == probe.tcp_socket)
        };
        let Some(said) = result(kind).or_else(|| KINDS.into_iter().filter(is_same).find_map(result)) else { continue };
        let handler = if probe.http_get.is_some() { "httpGet" } else { "tcpSocket" };
        let written = get!(probe.http_get.port).or_else(|| get!(probe.tcp_socket.port));
        let probed = written.and_then(|port| ports::resolve(port, list!(spec.ports).iter()));
        let serving = written.and_then(|_| serving_port(container, probed));
        let field = format!("{kind}Probe");
        if upstream::is_timeout(said) {
            fields[field] = json!({"timeoutSeconds": (3 * number!(probe.timeout_seconds)).max(10)});
        } else if upstream::is_unknown_path(said) {
            // The page may really be missing, so a weaker check would hide the fault. That of readiness is the strictest.
            let passes = kind == "liveness" && !is_same(&"readiness") && result("readiness").is_none_or(upstream::is_refused);
            let other = get!(spec.readiness_probe.http_get).filter(|other| passes && Some(&other.port) == written)?;
            fields[field] = json!({"httpGet": {"path": other.path}});
        } else if upstream::is_plain_http(said) {
            fields[field] = json!({"httpGet": {"scheme": "HTTP"}});
        } else if serving.is_some() && serving != probed && (probed.is_none() || upstream::is_refused(said)) {
            fields[field] = json!({handler: {"port": serving}});
        } else if kind != "readiness" && upstream::is_refused(said) && may_start_slowly(container, probed, serving) {
            let mut startup = json!({"periodSeconds": 5, "failureThreshold": probes::patience(probe).max(60)});
            if spec.startup_probe.is_none() {
                startup["tcpSocket"] = json!({"port": probed});
            }
            fields["startupProbe"] = startup;
        }
    }
    set(container, &fields)
}

/// Whether a container is killed before it opens the right port.
fn may_start_slowly(container: &Container, probed: Option<i64>, serving: Option<i64>) -> bool {
    let Some(port) = probed else { return false };
    let sockets = container.running_since().and_then(|_| container.cx.sockets(container.pod));
    let is_right = serving == probed || sockets.is_some() || command_line(container).concat().contains(&port.to_string());
    is_right && container.exit().is_some() && sockets.unwrap_or_default().iter().all(|one| one.port != port)
}

/// Mounts empty folders where a program writes. `/tmp` is among them, because most programs fail there next.
fn writable(container: &Container, path: &str) -> Option<String> {
    let Container { cx, pod, .. } = *container;
    if let Some((mount, volume)) = mounted(container, path) {
        let claim = cx.get("PersistentVolumeClaim", pod.namespace(), text!(volume.persistent_volume_claim.claim_name));
        let is_own = claim.is_some_and(|claim| only(pods::using(cx, claim).map(|user| cx.workload(user).uid())).is_some());
        if volume.empty_dir.is_none() && !is_own {
            return None;
        }
        return edit_mount(container, mount, &json!({"readOnly": null}));
    }
    let parent = Path::new(path).parent()?.to_str().filter(|parent| !matches!(*parent, "/" | "/var" | "/var/lib"));
    let folder = parent.unwrap_or(path).trim_end_matches('/');
    let is_scratch = SCRATCH.iter().any(|scratch| Path::new(folder).starts_with(scratch));
    // Elsewhere the volume could hide files of the image, or take data that has to outlive the pod.
    if !is_scratch && !folder.split('/').any(|part| matches!(part, "cache" | ".cache" | "log" | "logs" | "tmp" | "temp")) {
        return None;
    }
    let folders = std::collections::BTreeSet::from([folder, "/tmp"]);
    command::edit_pods(cx, pod, |spec| {
        for folder in folders.into_iter().filter(|folder| mounted(container, folder).is_none()) {
            let name = format!("scratch-{}", command::items(spec, "/volumes").len());
            command::push(&mut spec["volumes"], json!({"name": name, "emptyDir": {}}));
            for own in command::containers(spec).filter(|own| own["name"] == container.name()) {
                command::push(&mut own["volumeMounts"], json!({"name": name, "mountPath": folder}));
            }
        }
    })
}

fn edit_mount(container: &Container, mount: &v1::VolumeMount, fields: &Value) -> Option<String> {
    command::edit_container(container.cx, container.pod, container.name(), |own| {
        let mounts = command::items(own, "/volumeMounts").iter_mut().filter(|one| one["mountPath"] == mount.mount_path);
        mounts.for_each(|one| json_patch::merge(one, fields));
    })
}

fn sub_path(container: &Container) -> Option<String> {
    list!(container.spec.volume_mounts).iter().find_map(|mount| {
        let key = mount.sub_path.as_deref()?;
        let (_, volume) = mounted(container, &mount.mount_path)?;
        let keys = references::keys_of(config(container, volume)?).filter(|keys| !keys.contains(&key))?;
        let right = names::meant(key, &keys).or_else(|| only(keys))?;
        edit_mount(container, mount, &json!({"subPath": right}))
    })
}

fn line_ends(container: &Container) -> Option<String> {
    let line = command_line(container).join(" ");
    let script = line.split(' ').find_map(|word| config(container, mounted(container, word)?.1))?;
    let edit = command::edit(script, |json| {
        for (key, text) in map!(script, ConfigMap.data).iter().filter(|(key, _)| line.contains(*key)) {
            json["data"][key] = json!(text.replace("\r\n", "\n"));
        }
    })?;
    Some(command::chain(edit, command::restart(container.cx, container.pod)))
}

/// The shell reads the value and pipes it back, so it is neither in the command nor in the arguments of a process.
fn without_newline(container: &Container) -> Option<String> {
    let (key, secret) = references::ending_with_newline(container.cx, container.pod, container.spec)?;
    let read = command::kubectl("get", secret, &["-o", &format!("go-template={{{{index .data {key:?} | base64decode}}}}")]);
    let patch = command::quote(&json!({"data": {key: "%s"}}).to_string());
    let write = command::kubectl("patch", secret, &["--patch-file=/dev/stdin"]);
    let line =
        format!(r#"(value=$({read}) && value=$(printf %s "$value" | base64) && printf {patch} "$value" | tr -d '\n' | {write})"#);
    Some(command::chain(line, command::restart(container.cx, container.pod)))
}

/// A program in a ConfigMap lacks the permission to be executed by default.
fn executable(container: &Container) -> Option<String> {
    if container.start_error().is_none() && container.exit()?.code != 126 {
        return None;
    }
    let words = command_line(container);
    let program = if words.get(1) == Some(&"-c") { *words.get(2)? } else { list!(container.spec.command).first()?.as_str() };
    let (_, volume) = mounted(container, program)?;
    let mode = volume.config_map.as_ref()?.default_mode.unwrap_or(0o644);
    command::edit_pods(container.cx, container.pod, |spec| {
        for own in command::items(spec, "/volumes").iter_mut().filter(|own| own["name"] == volume.name && mode & 0o111 == 0) {
            own["configMap"]["defaultMode"] = json!(mode | 0o111);
        }
    })
}

fn program(container: &Container) -> Option<String> {
    let words = texts!(container.spec.command);
    let (program, rest) = words.split_first()?;
    let fields = if program.starts_with('-') {
        json!({"command": null, "args": command_line(container)})
    } else if program.contains(' ') && !program.contains(|c: char| "'\"$;&|<>*\n".contains(c)) {
        json!({"command": Vec::from_iter(program.split_whitespace().chain(rest.iter().copied()))})
    } else if program.contains(' ') && command_line(container).len() == 1 {
        json!({"command": ["sh", "-c", program]})
    } else if Path::new(program).ends_with("bash") {
        json!({"command": Vec::from_iter(["sh"].iter().chain(rest))})
    } else {
        let (mount, volume) = mounted(container, program)?;
        let key = only(references::keys_of(config(container, volume)?)?)?;
        let file = format!("{}/{key}", mount.mount_path.trim_end_matches('/'));
        // If the names are alike, the program is meant to come from the volume.
        let is_hidden = mount.sub_path.is_none() && strsim::damerau_levenshtein(program.rsplit('/').next()?, key) > 3;
        return edit_mount(container, mount, &json!({"mountPath": file, "subPath": key})).filter(|_| is_hidden);
    };
    set(container, &fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_meant_if_it_is_the_only_close_one() {
        let present = ["nginx:1.27", "redis:6", "redis:7", "host:5000/app:2"];
        assert_eq!(meant_image("ngnix:1.27", &present), Some("nginx:1.27"));
        assert_eq!(meant_image("host:5000/app", &present), Some("host:5000/app:2"));
        assert_eq!(meant_image("redis:8", &present), None);
        assert_eq!(meant_image("postgres:7", &present), None);
    }
}
