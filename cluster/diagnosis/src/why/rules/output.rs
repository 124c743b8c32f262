//! Why a container fails, where only its output tells: a line of it, together with a setting that would explain that line.

use std::collections::BTreeSet;
use std::path::Path;

use k8s_openapi::api::core::v1;

use super::exit::SIGKILL;
use super::{POD, configuration, specification, surroundings};
use crate::facts::event_time;
use crate::object::Object;
use crate::upstream;
use crate::why::container::Container;
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::repair::supply;
use crate::why::settings::Setting;
use crate::why::trouble::Trouble;
use crate::why::{addresses, dependency, pods, ports, references, settings};
use crate::words::{listed, named, quoted};

// These two also explain errors of the runtime, so they come before the general rules for those.
pub const LINE_ENDS: Rule = rule("script-line-ends", POD, "", Check::Container(script_line_ends));
pub const SUB_PATH: Rule = rule("sub-path", POD, "", Check::Container(sub_path));

pub const RULES: &[Rule] = &[
    rule("shell-without-c", POD, "", Check::Container(shell_without_c)),
    super::permission::REFUSED,
    rule("read-only-file-system", POD, "", Check::Container(read_only_file_system)),
    rule("port-conflict", POD, "", Check::Container(port_conflict)),
    surroundings::FILE_MODE,
    rule("not-permitted", POD, "", Check::Container(not_permitted)),
    rule("service-links", POD, "", Check::Container(service_links)),
    rule("no-token", POD, "", Check::Container(no_token)),
    specification::VARIABLE,
    rule("shared-memory", POD, "", Check::Container(shared_memory)),
    configuration::DUPLICATE,
    configuration::MISSING,
    rule("host-alias", POD, "", Check::Container(host_alias)),
    surroundings::OWN_PORT,
    rule("calls-localhost", POD, "", Check::Container(calls_localhost)),
    specification::NEWLINE,
    surroundings::REPLICAS,
    configuration::LOGIN,
    rule("claim-locked", POD, "", Check::Container(claim_locked)),
    rule("mount-path", POD, "", Check::Container(mount_path)),
    rule("hidden-by-mount", POD, "", Check::Container(hidden_by_mount)),
    rule("java-heap", POD, "", Check::Container(super::exit::java_heap)),
    super::calls::PROXIED,
    super::calls::FAILING,
    super::calls::LOCAL,
    rule("exit-dependency", POD, "", Check::Container(dependency)),
    configuration::REJECTED,
    surroundings::CONNECTION_LIMIT,
    surroundings::MIXED,
    surroundings::OUTDATED,
    surroundings::DATA,
    surroundings::CHILD_KILLED,
    super::exit::BY_PROBE,
    super::exit::WITH_0,
    super::host_path::SHARED,
    rule("exit-code", POD, "", Check::Container(exit_code)),
];

/// The paths of files in a line. A date has slashes too.
fn paths(line: &str) -> impl DoubleEndedIterator<Item = &str> {
    let words = line.split(|c: char| c.is_whitespace() || "'\"`:,()=\\".contains(c));
    words.filter(|word| word.contains('/') && !word.starts_with("//") && !word.starts_with(char::is_numeric))
}

/// The mount below which a line of output names a path.
fn mount<'a>(container: &Container<'a>, line: &str) -> Option<&'a v1::VolumeMount> {
    // A shell names its script first, and then the file that the error is about.
    let message = line.split_once(": line ").map_or(line, |(_, message)| message);
    let is_named = |mount: &&v1::VolumeMount| paths(message).any(|path| Path::new(path).starts_with(&mount.mount_path));
    list!(container.spec.volume_mounts).iter().filter(is_named).max_by_key(|mount| mount.mount_path.len())
}

fn volume<'a>(container: &Container<'a>, mount: &v1::VolumeMount) -> Option<&'a v1::Volume> {
    list!(container.pod, Pod.spec.volumes).iter().find(|volume| volume.name == mount.name)
}

fn read_only_file_system(container: &Container) -> Option<Finding> {
    let (trouble, line) =
        Trouble::said(container, |line| upstream::is_read_only(line) || upstream::lacks_temporary_folder(line))?;
    let reason = match mount(container, &line).filter(|_| !upstream::lacks_temporary_folder(&line)) {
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
    Some(trouble.because(container, &line, &reason).remedy("write to an emptyDir volume instead"))
}

fn shared_memory(container: &Container) -> Option<Finding> {
    const FOLDER: &str = "/dev/shm";
    let Container { cx, pod, spec, .. } = *container;
    let (trouble, line) = Trouble::said(container, |line| line.to_lowercase().contains("no space left"))?;
    // A failed write often names no file.
    let is_implied = paths(&line).next().is_none() && settings::all(cx, pod, spec).iter().any(|one| one.text().contains(FOLDER));
    let is_mounted = list!(spec.volume_mounts).iter().any(|mount| mount.mount_path == FOLDER);
    if is_mounted || !(is_implied || line.contains(FOLDER) || line.contains("shared memory")) {
        return None;
    }
    let mount = supply::memory_volume(container, FOLDER);
    let finding = trouble.because(container, &line, "it has filled /dev/shm, which holds 64 MiB without a volume");
    Some(finding.remedy("mount an emptyDir with medium: Memory at /dev/shm").command(mount))
}

fn numbers(text: &str) -> impl Iterator<Item = i64> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok())
}

fn port_conflict(container: &Container) -> Option<Finding> {
    let (trouble, line) = Trouble::said(container, upstream::is_address_in_use)?;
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
    Some(trouble.because(container, &line, &reason).remedy("give each program its own port"))
}

fn not_permitted(container: &Container) -> Option<Finding> {
    let is_bind = |line: &str| ["bind", "Bind", "listen"].iter().any(|word| line.contains(word)) && paths(line).next().is_none();
    // A database's "permission denied" is about neither a file nor a port.
    let fits = |line: &str| upstream::is_permission_denied(line) && (paths(line).next().is_some() || is_bind(line));
    let (trouble, line) =
        Trouble::said(container, fits).filter(|(trouble, _)| trouble.exit.as_ref().is_none_or(|exit| exit.code != 126))?;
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
        (Some(user), _) if is_bind(&line) => (
            format!("it runs as user {user}, which is not allowed to listen on ports below 1024"),
            "listen on a port of 1024 or above",
        ),
        (Some(user), _) => {
            (format!("it runs as the non-root user {user} (runAsUser)"), "give that user access, or write to a volume")
        }
        _ if list!(container.spec.security_context.capabilities.drop).is_empty() => return None,
        _ => ("its securityContext drops capabilities".to_owned(), "add the capability that it needs"),
    };
    Some(trouble.because(container, &line, &reason).remedy(remedy))
}

/// Each Service puts variables such as `REDIS_PORT=tcp://10.96.0.7:6379` into the pods of its namespace.
fn service_links(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    pattern!(BAD_PORT = r"(?i)port.*(nan|invalid|number|integer|range)|(invalid|bad|illegal).*port");
    let (trouble, line) = Trouble::said(container, |line| line.contains("tcp://") || BAD_PORT.is_match(line))
        .filter(|_| get!(pod, Pod.spec.enable_service_links) != Some(&false))?;
    let prefix = |service: &Object| service.name().to_uppercase().replace('-', "_");
    let all = settings::all(cx, pod, spec);
    // Where the error does not quote the value, the program has to be one that reads such a variable.
    let is_read = |service: &&Object| {
        let variable = format!("{}_PORT", prefix(service));
        let is_related = |one: &Setting| one.name == format!("{}_HOST", prefix(service)) || one.text().contains(&variable);
        !line.contains("tcp://") && all.iter().any(is_related) && all.iter().all(|one| one.name != variable)
    };
    let is_quoted = |one: &&Object| line.contains(&format!("tcp://{}:", text!(one, Service.spec.cluster_ip)));
    let service = cx.list("Service", pod.namespace()).iter().find(|one| is_quoted(one) || is_read(one))?;
    let variable = format!("{}_PORT", prefix(service));
    let reason = format!("{service} sets the variable {variable} to a URL (a service link)");
    Some(
        trouble
            .because(container, &line, &reason)
            .remedy(format!("set {variable} yourself"))
            .remedy("set enableServiceLinks: false"),
    )
}

/// The ConfigMap or Secret behind a mount.
fn config<'a>(container: &Container<'a>, mount: &v1::VolumeMount) -> Option<&'a Object> {
    let config = references::of_volume(volume(container, mount)?).into_iter().next()?;
    container.cx.get(config.kind, container.pod.namespace(), config.name)
}

/// The files of a ConfigMap or Secret volume; empty if they are not known.
fn files<'a>(container: &Container<'a>, mount: &v1::VolumeMount) -> Vec<&'a str> {
    let Some(volume) = volume(container, mount).filter(|volume| volume.projected.is_none()) else { return Vec::new() };
    let items =
        Vec::from_iter(list!(volume.config_map.items).iter().chain(list!(volume.secret.items)).map(|item| item.path.as_str()));
    if items.is_empty() { config(container, mount).and_then(references::keys_of).unwrap_or_default() } else { items }
}

fn command_line<'a>(container: &Container<'a>) -> Vec<&'a str> {
    let spec = container.spec;
    spec.command.iter().chain(&spec.args).flatten().map(String::as_str).collect()
}

fn is_shell(program: &str) -> bool {
    matches!(program.rsplit('/').next(), Some("sh" | "bash" | "ash" | "dash" | "zsh"))
}

fn shell_without_c(container: &Container) -> Option<Finding> {
    let exit = container.exit().filter(|exit| matches!(exit.code, 2 | 127))?;
    let [shell, script, ..] = command_line(container)[..] else { return None };
    if !is_shell(shell) || script.starts_with('-') || !script.contains(char::is_whitespace) {
        return None;
    }
    let finding = problem!(
        "{container} {}, because without -c, {shell} takes {} for the name of a file",
        container.failed(&exit),
        quoted(script)
    );
    Some(container.exited(&exit, finding.remedy(format!("put -c after {shell}"))))
}

fn script_line_ends(container: &Container) -> Option<Finding> {
    let trouble = Trouble::of(container)?;
    let words = command_line(container);
    // Most other programs read such files well.
    let is_run = |path: &str| match words[..] {
        [program, ..] if program == path => true,
        [shell, script, ..] if is_shell(shell) && script == path => true,
        _ => path.ends_with(".sh") && words.iter().any(|word| word.contains(path)),
    };
    let all = settings::all(container.cx, container.pod, container.spec);
    let (script, key) = all.iter().find(|file| is_run(&file.name) && file.text().contains("\r\n"))?.source?;
    let finding = problem!("{}, probably because {key} in {script} has Windows line endings (CRLF)", trouble.symptom);
    Some(trouble.explained(
        container,
        finding.likely().blaming(Some(script)).remedy("save the script with LF line endings, and recreate the ConfigMap"),
    ))
}

fn sub_path(container: &Container) -> Option<Finding> {
    list!(container.spec.volume_mounts).iter().find_map(|mount| {
        let key = mount.sub_path.as_deref()?;
        let config = config(container, mount)?;
        let files = files(container, mount);
        if files.is_empty() || files.iter().any(|file| Path::new(file).starts_with(key)) {
            return None;
        }
        let path = &mount.mount_path;
        let only = named("key", &files);
        let mistake =
            format!("subPath {key} is not a key of {config}, which has only the {only}, so {path} becomes an empty directory");
        let name = path.rsplit('/').next()?;
        let is_cause = |trouble: &Trouble| {
            let is_named = trouble.lines.iter().any(|line| line.contains(name) || line.contains("a directory"));
            is_named || trouble.exit.is_some() && !trouble.log.ends_with_error()
        };
        let finding = match Trouble::of(container) {
            Some(trouble) if is_cause(&trouble) => {
                trouble.explained(container, problem!("{}, probably because its {mistake}", trouble.symptom).likely())
            }
            // It must not take the place of another cause.
            _ => {
                problem!("in {container}, {mistake}").lowered(!container.is_ready() || container.exit().is_some(), Severity::Note)
            }
        };
        Some(finding.remedy("set subPath to one of the keys"))
    })
}

fn no_token(container: &Container) -> Option<Finding> {
    const FOLDER: &str = "/run/secrets/kubernetes.io/serviceaccount";
    let (trouble, line) = Trouble::said(container, |line| line.contains(FOLDER) && upstream::is_missing_file(line))?;
    let is_mounted = list!(container.spec.volume_mounts).iter().any(|mount| mount.mount_path.contains(FOLDER));
    let account = format!("serviceaccount {}", text!(container.pod, Pod.spec.service_account_name));
    let setter = if get!(container.pod, Pod.spec.automount_service_account_token) == Some(&false) { "the pod" } else { &account };
    let reason = format!("{setter} has automountServiceAccountToken: false, so no token is mounted");
    (!is_mounted).then(|| trouble.because(container, &line, &reason).remedy("set automountServiceAccountToken: true in the pod"))
}

/// `/etc/hosts` is read before the cluster DNS is asked.
fn host_alias(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let aliases = list!(pod, Pod.spec.host_aliases).iter();
    aliases.flat_map(|alias| list!(alias.hostnames).iter().map(move |host| (&alias.ip, host))).find_map(|(ip, host)| {
        let (namespace, name) = addresses::service(cx, host, pod.namespace())?;
        let service = cx.get("Service", namespace, name).filter(|one| text!(one, Service.spec.cluster_ip) != ip.as_str())?;
        let is_named = |line: &str| [ip, host].iter().any(|word| !settings::positions(line, word).is_empty());
        let (trouble, line) = Trouble::said(container, |line| upstream::is_network_error(line) && is_named(line))?;
        let mut kept = list!(pod, Pod.spec.host_aliases).to_vec();
        kept.iter_mut().filter_map(|alias| alias.hostnames.as_mut()).for_each(|hosts| hosts.retain(|one| one != host));
        kept.retain(|alias| !list!(alias.hostnames).is_empty());
        let removal = supply::host_aliases(container, &kept);
        let finding = trouble.because(container, &line, &format!("hostAliases maps {host} to {ip}, which hides {service}"));
        Some(finding.remedy(format!("remove {host} from hostAliases")).command(removal))
    })
}

/// As in a Compose file with one network namespace, or on a laptop.
fn calls_localhost(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let (trouble, line) = Trouble::said(container, upstream::is_refused)?;
    let all = settings::all(cx, pod, spec);
    let configured = Vec::from_iter(addresses::in_settings(&all).into_iter().filter(|(one, _)| one.is_local()));
    let named = Vec::from_iter(trouble.lines.iter().flat_map(|line| addresses::in_text(line)).filter(|one| one.is_local()));
    named.first()?;
    let port = named.iter().chain(configured.iter().map(|(one, _)| one)).find_map(|one| one.port)?;
    // Then it calls another container of its pod.
    if pod.containers().count() > 1 && ports::declared(pod).any(|own| i64::from(own.container_port) == port) {
        return None;
    }
    let is_other = |service: &&Object| !crate::facts::has_labels(pod.labels(), map!(service, Service.spec.selector));
    let has_port = |service: &&Object| list!(service, Service.spec.ports).iter().any(|own| i64::from(own.port) == port);
    let services = Vec::from_iter(cx.list("Service", pod.namespace()).iter().filter(is_other).filter(has_port));
    let service = services.first()?;
    let mut reason = format!("it calls localhost, which is its own pod, instead of {service}");
    let mut command = None;
    let sources = Vec::from_iter(configured.iter().filter(|(one, _)| one.is_host && one.port.is_none_or(|own| own == port)));
    if let [(address, index)] = sources[..] {
        reason += &format!("; {} comes from {}", address.host, all[*index]);
        command = supply::correction(container, &all[*index], &address.host, service.name()).filter(|_| services.len() == 1);
    }
    Some(trouble.because(container, &line, &reason).remedy(format!("use the host name {}", service.name())).command(command))
}

/// ReadWriteOnce lets all pods of one node mount a claim, and a rolling update starts the new pod beside the old one.
fn claim_locked(container: &Container) -> Option<Finding> {
    let (trouble, line) = Trouble::said(container, upstream::is_locked)?;
    let Container { cx, pod, .. } = container;
    let held = pods::claims(pod).find_map(|name| {
        let claim = cx.get("PersistentVolumeClaim", pod.namespace(), &name)?;
        Some((claim, pods::using(cx, claim).find(|other| other.uid() != pod.uid() && other.is_ready())?))
    });
    let Some((claim, holder)) = held else { return lock_released(container, &trouble, &line) };
    let is_rollout = cx.workload(holder).uid() == cx.workload(pod).uid() && holder.controller() != pod.controller();
    let (old, why, remedy) = match is_rollout {
        true => ("the old ", ", and RollingUpdate keeps it until the new one is ready", "set strategy.type: Recreate"),
        false => ("", "", "give each pod a claim of its own, as a StatefulSet does"),
    };
    let reason = format!("{old}{holder} holds a lock on the same {claim}{why}");
    Some(trouble.because(container, &line, &reason).external().remedy(remedy))
}

/// The pod that held the lock was stopped after the container's last attempt.
fn lock_released(container: &Container, trouble: &Trouble, line: &str) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let claim = pods::claims(pod).next()?;
    let grace_us = number!(pod, Pod.spec.termination_grace_period_seconds) * 1_000_000;
    let failed_us = trouble.exit.as_ref()?.finished_us;
    let prefix = format!("{}-", cx.workload(pod).name());
    let events = cx.list("Event", pod.namespace()).iter().filter_map(|event| get!(event, Event));
    let stops = events.filter(|event| text!(event.reason) == "Killing" && event_time(event) + grace_us >= failed_us);
    let holder =
        stops.map(|event| text!(event.involved_object.name)).find(|name| name.starts_with(&prefix) && *name != pod.name())?;
    let reason = format!("pod {holder} held a lock on the claim {claim} until it was stopped; the next restart should get it");
    Some(trouble.because(container, line, &reason).external().severity(Severity::InProgress))
}

/// A missing file that a ConfigMap or Secret provides in another folder. Moving the mount could hide files of the image.
fn mount_path(container: &Container) -> Option<Finding> {
    let (trouble, line) = Trouble::said(container, upstream::is_missing_file)?;
    let wanted = paths(&line).rfind(|path| path.starts_with('/'))?;
    let (_, file) = wanted.rsplit_once('/')?;
    let holders = Vec::from_iter(list!(container.spec.volume_mounts).iter().filter(|one| files(container, one).contains(&file)));
    let [holder] = holders[..] else { return None };
    if line.contains(&holder.mount_path) {
        return None;
    }
    let reason =
        format!("it reads {wanted}, while {}, which has {file}, is mounted at {}", config(container, holder)?, holder.mount_path);
    Some(trouble.because(container, &line, &reason).remedy("correct mountPath, or the path that the program reads"))
}

fn hidden_by_mount(container: &Container) -> Option<Finding> {
    let (trouble, line) = Trouble::said(container, upstream::is_missing_file)?;
    let mount = mount(container, &line).filter(|mount| mount.sub_path.is_none())?;
    let files = files(container, mount);
    // The line may also name the file that refers to the missing one.
    let mut below = paths(&line).rev().filter_map(|path| Path::new(path).strip_prefix(&mount.mount_path).ok()?.to_str());
    let file = below.find(|file| !file.is_empty() && !files.contains(file))?;
    let (name, path) = (mount.name.as_str(), mount.mount_path.as_str());
    let keys = config(container, mount)
        .and_then(|config| (!files.is_empty()).then(|| format!(", and {config} has only {}", listed(&files))));
    let reason = format!(
        "the volume {name}, mounted at {path}, has no {file} and hides any files of the image there{}",
        keys.unwrap_or_default()
    );
    let finding =
        trouble.because(container, &line, &reason).remedy("add the file to the volume, or mount single files with subPath");
    if volume(container, mount).is_some_and(|volume| volume.host_path.is_some()) {
        return Some(finding.remedy("if the node has private files, add your folder to its mounts"));
    }
    Some(finding)
}

fn dependency(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let exit = container.exit().filter(|exit| !pod.is_deleted && !container.has_recovered(exit))?;
    let (Trouble { symptom, log, lines, .. }, line) = Trouble::said(container, upstream::is_network_error)?;
    dependency::obstacle(container, &symptom, &log, &lines).or_else(|| {
        let was_down = |server: &&Object| server.condition("Ready").changed_us > Some(exit.finished_us);
        let server = dependency::servers(container, &lines).into_iter().find(was_down).filter(|_| !pod.is_finished())?;
        // A server in a crash loop is ready now and then.
        if let Some(finding) = cx.obstacles(server).into_iter().next() {
            return Some(dependency::caused(finding, &symptom, &log, Some(&line)));
        }
        let finding = in_progress!("{container} failed before {server} became ready; its output says {}", log.quote(&line));
        Some(container.exited(&exit, finding.likely()))
    })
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
    let log = container.log_hint(get!(container.status.state.terminated).is_none());
    let finding = problem!("{container} {}{meaning}{said}", container.failed(&exit));
    let finding = match remedy {
        "" if pod.is_deleted || container.log(Some(&exit)).is_empty() => {
            finding.remedy("correct the program or its configuration")
        }
        "" => finding.remedy(format!("fix the error above; {log}")),
        remedy => finding.remedy(remedy),
    };
    let source = Trouble::of(container).and_then(|trouble| dependency::sources(container, &trouble.lines));
    let optional = references::of_pod(pod).into_iter().filter(|config| config.is_optional);
    let absent =
        optional.filter_map(|config| references::unresolved(container.cx, "an optional reference", pod.namespace(), &config));
    Some(container.exited(&exit, finding).evidence(absent.map(|absent| absent.cause)).evidence(source))
}
