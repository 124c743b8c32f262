//! Why a container exited, where only its output tells: a line of it, together with a setting that would explain that line.

use std::collections::BTreeSet;
use std::path::Path;

use k8s_openapi::api::core::v1;

use super::POD;
use super::exit::SIGKILL;
use crate::object::Object;
use crate::upstream;
use crate::why::container::{Container, Exit};
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::Finding;
use crate::why::{dependency, pods, references};
use crate::words::{listed, named, quoted};

pub const RULES: &[Rule] = &[
    rule("read-only-file-system", POD, "", Check::Container(read_only_file_system)),
    rule("port-conflict", POD, "", Check::Container(port_conflict)),
    rule("not-permitted", POD, "", Check::Container(not_permitted)),
    rule("service-links", POD, "", Check::Container(service_links)),
    rule("script-line-ends", POD, "", Check::Container(script_line_ends)),
    rule("sub-path", POD, "", Check::Container(sub_path)),
    rule("no-token", POD, "", Check::Container(no_token)),
    rule("unexpanded-variable", POD, "", Check::Container(unexpanded_variable)),
    rule("calls-localhost", POD, "", Check::Container(calls_localhost)),
    rule("secret-newline", POD, "", Check::Container(secret_newline)),
    rule("claim-locked", POD, "", Check::Container(claim_locked)),
    rule("hidden-by-mount", POD, "", Check::Container(hidden_by_mount)),
    rule("exit-dependency", POD, "", Check::Container(dependency)),
    super::host_path::SHARED,
    rule("exit-code", POD, "", Check::Container(exit_code)),
];

/// A failure with one of its last lines, if one fits.
fn said<'a>(container: &Container<'a>, fits: impl Fn(&str) -> bool) -> Option<(Exit<'a>, String)> {
    let exit = container.exit()?;
    let line = container.output(Some(&exit)).into_iter().rev().take(3).find(|line| fits(line))?;
    Some((exit, line))
}

/// A failure with a likely reason.
fn because(container: &Container, exit: &Exit, line: &str, reason: &str) -> Finding {
    let finding = problem!("{container} {}, probably because {reason}; its output says {}", container.failed(exit), quoted(line));
    container.exited(exit, finding.likely())
}

/// The mount below which a line of output names a path.
fn mount<'a>(container: &Container<'a>, line: &str) -> Option<&'a v1::VolumeMount> {
    let paths: Vec<&str> = line.split(|c: char| c.is_whitespace() || "'\"`:,()".contains(c)).collect();
    let is_named = |mount: &&v1::VolumeMount| paths.iter().any(|path| Path::new(path).starts_with(&mount.mount_path));
    list!(container.spec.volume_mounts).iter().filter(is_named).max_by_key(|mount| mount.mount_path.len())
}

fn volume<'a>(container: &Container<'a>, mount: &v1::VolumeMount) -> Option<&'a v1::Volume> {
    list!(container.pod, Pod.spec.volumes).iter().find(|volume| volume.name == mount.name)
}

fn read_only_file_system(container: &Container) -> Option<Finding> {
    let (exit, line) = said(container, upstream::is_read_only)?;
    let reason = match mount(container, &line) {
        Some(mount) => {
            let (volume, path) = (volume(container, mount), mount.mount_path.as_str());
            let files = get!(volume.config_map).and(Some("configMap")).or_else(|| get!(volume.secret).and(Some("secret")));
            let files = files.or_else(|| get!(volume.projected).and(Some("projected")));
            match files.or_else(|| get!(volume.downward_api).and(Some("downwardAPI"))) {
                Some(source) => format!("{path} is a {source} volume, which is always read-only"),
                None if is_true!(mount.read_only) || is_true!(volume.persistent_volume_claim.read_only) => {
                    format!("{path} is mounted readOnly")
                }
                None => return None,
            }
        }
        None if is_true!(container.spec.security_context.read_only_root_filesystem) => "readOnlyRootFilesystem is set".to_owned(),
        None => return None,
    };
    Some(because(container, &exit, &line, &reason).remedy("write to an emptyDir volume instead"))
}

fn numbers(text: &str) -> impl Iterator<Item = i64> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok())
}

fn port_conflict(container: &Container) -> Option<Finding> {
    let (exit, line) = said(container, upstream::is_address_in_use)?;
    let Container { cx, pod, .. } = container;
    let is_other = |status: &&v1::ContainerStatus| status.name != container.name() && get!(status.state.running).is_some();
    let others: Vec<&str> = pod.container_statuses().filter(is_other).map(|status| status.name.as_str()).collect();
    let reason = if is_true!(pod, Pod.spec.host_network) {
        format!("with hostNetwork it shares its ports with everything on {}", pod.node_name())
    } else {
        let mut taken = BTreeSet::from_iter(cx.sockets(pod)?.iter().map(|socket| socket.port));
        let declared = list!(container.spec.ports).iter().map(|port| port.container_port.into());
        let in_command = list!(container.spec.command).iter().flat_map(|word| numbers(word));
        if let Some(port) = numbers(&line).chain(declared).chain(in_command).find(|port| taken.contains(port)) {
            taken = BTreeSet::from([port]);
        }
        (!taken.is_empty() && !others.is_empty()).then_some(())?;
        format!(
            "the containers of a pod share their ports, and {} is in use by {}",
            named("port", taken),
            named("container", others)
        )
    };
    Some(because(container, &exit, &line, &reason).remedy("give each program its own port"))
}

fn not_permitted(container: &Container) -> Option<Finding> {
    // A database's "permission denied" is about neither a file nor a port.
    let fits = |line: &str| upstream::is_permission_denied(line) && (line.contains('/') || line.contains("bind"));
    let (exit, line) = said(container, fits).filter(|(exit, _)| exit.code != 126)?;
    let of_pod = get!(container.pod, Pod.spec.security_context);
    let user = get!(container.spec.security_context.run_as_user).or_else(|| get!(of_pod.run_as_user)).copied();
    let lacks_group = |mount: &&v1::VolumeMount| {
        let volume = volume(container, mount);
        get!(of_pod.fs_group).is_none() && get!(volume.empty_dir).is_none() && get!(volume.host_path).is_none()
    };
    let (reason, remedy) = match (user.filter(|user| *user != 0), mount(container, &line).filter(lacks_group)) {
        (Some(user), Some(mount)) => (
            format!("it runs as user {user}, and without an fsGroup the volume at {} belongs to root", mount.mount_path),
            "set securityContext.fsGroup",
        ),
        (Some(user), _) if line.contains("bind") => (
            format!("it runs as user {user}, which is not allowed to listen on ports below 1024"),
            "listen on a port of 1024 or above",
        ),
        (Some(user), _) => {
            (format!("it runs as the non-root user {user} (runAsUser)"), "give that user access, or write to a volume")
        }
        _ if list!(container.spec.security_context.capabilities.drop).is_empty() => return None,
        _ => ("its securityContext drops capabilities".to_owned(), "add the capability that it needs"),
    };
    Some(because(container, &exit, &line, &reason).remedy(remedy))
}

/// Each Service puts variables such as `REDIS_PORT=tcp://10.96.0.7:6379` into the pods of its namespace.
fn service_links(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = container;
    let (exit, line) =
        said(container, |line| line.contains("tcp://")).filter(|_| get!(pod, Pod.spec.enable_service_links) != Some(&false))?;
    let service = cx
        .list("Service", pod.namespace())
        .iter()
        .find(|one| line.contains(&format!("tcp://{}:", text!(one, Service.spec.cluster_ip))))?;
    let variable = format!("{}_PORT", service.name().to_uppercase().replace('-', "_"));
    let reason = format!("{service} sets the variable {variable} to a URL (a service link)");
    Some(
        because(container, &exit, &line, &reason)
            .remedy(format!("set {variable} yourself"))
            .remedy("set enableServiceLinks: false"),
    )
}

/// The ConfigMap or Secret behind a mount.
fn config<'a>(container: &Container<'a>, mount: &v1::VolumeMount) -> Option<&'a Object> {
    let config = references::of_volume(volume(container, mount)?).into_iter().next()?;
    container.cx.get(config.kind, container.pod.namespace(), config.name)
}

fn script_line_ends(container: &Container) -> Option<Finding> {
    let exit = container.exit()?;
    let command = [texts!(container.spec.command), texts!(container.spec.args)].concat().join(" ");
    let script = config(container, mount(container, &command)?)?;
    let (key, _) = map!(script, ConfigMap.data).iter().find(|(key, text)| command.contains(*key) && text.contains("\r\n"))?;
    let finding =
        problem!("{container} {}, probably because {key} in {script} has Windows line endings (CRLF)", container.failed(&exit));
    Some(container.exited(&exit, finding.likely().remedy("save the script with LF line endings, and recreate the ConfigMap")))
}

fn sub_path(container: &Container) -> Option<Finding> {
    let exit = container.exit()?;
    list!(container.spec.volume_mounts).iter().find_map(|mount| {
        let (key, config) = (mount.sub_path.as_deref()?, config(container, mount)?);
        let volume = volume(container, mount);
        let has_items = !list!(volume.config_map.items).is_empty() || !list!(volume.secret.items).is_empty();
        let is_renamed = has_items || get!(volume.projected).is_some();
        let keys = references::keys_of(config).filter(|keys| !keys.is_empty() && !keys.contains(&key) && !is_renamed)?;
        let (path, only) = (&mount.mount_path, named("key", keys));
        let finding = problem!("{container} {}, probably because its subPath {key} is not in {config}, which has only the {only}, so {path} is an empty directory", container.failed(&exit));
        Some(container.exited(&exit, finding.likely().remedy("set subPath to one of the keys")))
    })
}

fn no_token(container: &Container) -> Option<Finding> {
    const FOLDER: &str = "/run/secrets/kubernetes.io/serviceaccount";
    let (exit, line) = said(container, |line| line.contains(FOLDER) && upstream::is_missing_file(line))?;
    let is_mounted = list!(container.spec.volume_mounts).iter().any(|mount| mount.mount_path.contains(FOLDER));
    let account = format!("serviceaccount {}", text!(container.pod, Pod.spec.service_account_name));
    let setter = if get!(container.pod, Pod.spec.automount_service_account_token) == Some(&false) { "the pod" } else { &account };
    let reason = format!("{setter} has automountServiceAccountToken: false, so no token is mounted");
    (!is_mounted).then(|| because(container, &exit, &line, &reason).remedy("set automountServiceAccountToken: true in the pod"))
}

fn unexpanded_variable(container: &Container) -> Option<Finding> {
    let (exit, line) = said(container, |line| line.contains("$("))?;
    let variable = line.split_once("$(")?.1.split_once(')')?.0;
    let (reference, all) = (format!("$({variable})"), list!(container.spec.env));
    let user = all.iter().position(|one| text!(one.value).contains(&reference))?;
    let place =
        if all[user..].iter().any(|one| text!(one.name) == variable) { "is defined only after it" } else { "is not defined" };
    let reason = format!("the variable {} refers to {reference}, which {place}, so it is not expanded", all[user].name);
    Some(because(container, &exit, &line, &reason).remedy(format!("define {variable} earlier in env")))
}

/// As in a Compose file with one network namespace, or on a laptop.
fn calls_localhost(container: &Container) -> Option<Finding> {
    let is_local =
        |line: &str| upstream::is_refused(line) && ["localhost", "127.0.0.1", "::1"].iter().any(|host| line.contains(host));
    let (exit, line) = said(container, is_local)?;
    let Container { cx, pod, spec, .. } = container;
    let values = list!(spec.env).iter().flat_map(|variable| &variable.value);
    let texts = values.chain(list!(spec.command)).chain(list!(spec.args)).chain([&line]);
    let numbers: BTreeSet<i64> = texts.flat_map(|text| numbers(text)).collect();
    let is_other = |service: &&Object| !crate::facts::has_labels(pod.labels(), map!(service, Service.spec.selector));
    let has_port =
        |service: &&Object| list!(service, Service.spec.ports).iter().any(|port| numbers.contains(&i64::from(port.port)));
    let service = cx.list("Service", pod.namespace()).iter().filter(is_other).find(has_port)?;
    let reason = format!("it calls localhost, which is its own pod, instead of {service}");
    Some(because(container, &exit, &line, &reason).remedy(format!("use the host name {}", service.name())))
}

fn secret_newline(container: &Container) -> Option<Finding> {
    let (exit, line) = said(container, upstream::is_refused_login)?;
    let mut secrets = references::of_environment(container.spec).into_iter().filter(|config| config.kind == "Secret");
    let (key, secret) = secrets.find_map(|config| {
        let secret = container.cx.get(config.kind, container.pod.namespace(), config.name)?;
        let has_newline = |bytes: &[u8]| bytes.iter().position(|byte| *byte == b'\n').is_some_and(|at| at + 1 == bytes.len());
        let (key, _) = map!(secret, Secret.data).iter().find(|(key, value)| config.uses(key) && has_newline(&value.0))?;
        Some((key, secret))
    })?;
    let reason = format!("the value of {key} in {secret} ends with a newline");
    Some(because(container, &exit, &line, &reason).remedy("encode it with `echo -n`, or use stringData"))
}

/// ReadWriteOnce lets all pods of one node mount a claim, and a rolling update starts the new pod beside the old one.
fn claim_locked(container: &Container) -> Option<Finding> {
    let (exit, line) = said(container, upstream::is_locked)?;
    let Container { cx, pod, .. } = container;
    let (claim, holder) = pods::claims(pod).find_map(|name| {
        let claim = cx.get("PersistentVolumeClaim", pod.namespace(), &name)?;
        Some((claim, pods::using(cx, claim).find(|other| other.uid() != pod.uid() && other.is_ready())?))
    })?;
    let is_rollout = cx.workload(holder).uid() == cx.workload(pod).uid() && holder.controller() != pod.controller();
    let (old, why, remedy) = match is_rollout {
        true => ("the old ", ", and RollingUpdate keeps it until the new one is ready", "set strategy.type: Recreate"),
        false => ("", "", "give each pod a claim of its own, as a StatefulSet does"),
    };
    let reason = format!("{old}{holder} holds a lock on the same {claim}{why}");
    Some(because(container, &exit, &line, &reason).external().remedy(remedy))
}

fn hidden_by_mount(container: &Container) -> Option<Finding> {
    let (exit, line) = said(container, upstream::is_missing_file)?;
    let mount = mount(container, &line).filter(|mount| mount.sub_path.is_none())?;
    let (name, path) = (mount.name.as_str(), mount.mount_path.as_str());
    let keys = config(container, mount).and_then(|config| {
        let keys = references::keys_of(config).filter(|keys| !keys.is_empty())?;
        Some(format!(", and {config} has only {}", listed(keys)))
    });
    let reason = format!("the volume {name}, mounted at {path}, hides the image's files there{}", keys.unwrap_or_default());
    let finding =
        because(container, &exit, &line, &reason).remedy("add the file to the volume, or mount single files with subPath");
    if volume(container, mount).is_some_and(|volume| volume.host_path.is_some()) {
        return Some(finding.remedy("if the node has private files, add your folder to its mounts"));
    }
    Some(finding)
}

fn dependency(container: &Container) -> Option<Finding> {
    let exit = container.exit().filter(|_| !container.pod.is_deleted && !container.is_ready())?;
    let output = container.output(Some(&exit));
    output.iter().any(|line| upstream::is_network_error(line)).then_some(())?;
    dependency::obstacle(container, &format!("{container} {}", container.failed(&exit)), output)
}

fn exit_code(container: &Container) -> Option<Finding> {
    let exit = container.exit()?;
    let said = container.last_words(&exit);
    let (meaning, remedy) = match exit.code {
        _ if exit.reason == "ContainerStatusUnknown" => {
            (" (its node lost track of it)", "check whether the node or the engine was restarted")
        }
        _ if upstream::is_wrong_architecture(&said) => {
            ("", "give a script a #! line, or build the image for the node's architecture")
        }
        126 => (" (not executable)", "make the program executable, or correct the command"),
        127 => (" (command not found)", "correct command and args, or add the program to the image"),
        SIGKILL => (" (SIGKILL)", "find what sent the signal: neither a probe nor its memory limit is recorded as the cause"),
        139 => (" (SIGSEGV, a segmentation fault)", "debug the program"),
        143 => (" (SIGTERM)", "find what sent the signal"),
        _ => ("", ""),
    };
    let Container { pod, .. } = container;
    let previous = if get!(container.status.state.terminated).is_some() { "" } else { " --previous" };
    let log =
        format!("`kubectl logs {} -n {} -c {}{previous}` has its whole output", pod.name(), pod.namespace(), container.name());
    let finding = problem!("{container} {}{meaning}{said}", container.failed(&exit));
    let finding = match remedy {
        "" if pod.is_deleted || container.output(Some(&exit)).is_empty() => {
            finding.remedy("correct the program or its configuration")
        }
        "" => finding.remedy(format!("fix the error above; {log}")),
        remedy => finding.remedy(remedy),
    };
    let optional = references::of_pod(pod).into_iter().filter(|config| config.is_optional);
    let absent =
        optional.filter_map(|config| references::unresolved(container.cx, "an optional reference", pod.namespace(), &config));
    Some(container.exited(&exit, finding).evidence(absent.map(|absent| absent.cause)))
}
