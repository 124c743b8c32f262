//! Containers that cannot be created or started.

use super::POD;
use crate::upstream;
use crate::upstream::PullFailure;
use crate::why::container::Container;
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::Finding;
use crate::why::references;
use crate::words::{listed, message, message_end, quoted};

pub const RULES: &[Rule] = &[
    rule("image-name", POD, "images", Check::Container(image_name)),
    rule("volume-image", POD, "", Check::Container(volume_image)),
    rule("image-on-other-machine", POD, "", Check::Container(image_on_other_machine)),
    rule("image-never-pulled", POD, "", Check::Container(image_never_pulled)),
    rule("image-pull", POD, "", Check::Container(image_pull)),
    rule("environment-source", POD, "", Check::Container(environment_source)),
    rule("runs-as-root", POD, "", Check::Container(runs_as_root)),
    super::output::LINE_ENDS,
    super::output::SUB_PATH,
    rule("program-missing", POD, "", Check::Container(program_missing)),
    rule("start-error", POD, "", Check::Container(start_error)),
];

fn image_name(container: &Container) -> Option<Finding> {
    (container.waiting() == "InvalidImageName").then(|| {
        problem!("{container} has an invalid image name, {}", quoted(text!(container.spec.image)))
            .evidence([message(text!(container.status.state.waiting.message))])
            .remedy("write it as [REGISTRY/]NAME[:TAG], with the name in lower case")
    })
}

/// The container waits for the image of a volume as it would for its own.
fn volume_image(container: &Container) -> Option<Finding> {
    matches!(container.waiting(), "ErrImageNeverPull" | "ErrImagePull" | "ImagePullBackOff").then_some(())?;
    let said = text!(container.status.state.waiting.message);
    let is_named = |image: &str| image != text!(container.spec.image) && said.contains(&format!("{image:?}"));
    let volume = list!(container.pod, Pod.spec.volumes).iter().find(|volume| is_named(text!(volume.image.reference)))?;
    let image = text!(volume.image.reference);
    let finding = problem!("{container} waits for the image {image} of the volume {}", volume.name).evidence([message(said)]);
    Some(finding.remedy(format!("correct the volume's reference, or build or pull {image} on the cluster's engine")))
}

fn image_on_other_machine(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = container;
    let is_missing = matches!(container.waiting(), "ErrImageNeverPull" | "ErrImagePull" | "ImagePullBackOff");
    (is_missing && text!(spec.image_pull_policy) != "Always").then_some(())?;
    let (image, node) = (text!(spec.image), cx.get("Node", "", pod.node_name())?);
    let address = node.labels().get(balsa_api::machines::LABEL).filter(|_| cx.has_image(image))?;
    let finding = problem!("the image {image} of {container} is on this machine's Docker Engine, but not on that of {node}");
    Some(finding.remedy(format!("`docker save {image} | ssh {address} docker load`")).remedy("push it to a registry"))
}

fn image_never_pulled(container: &Container) -> Option<Finding> {
    let image = text!(container.spec.image);
    (container.waiting() == "ErrImageNeverPull").then(|| {
        problem!("{container} has imagePullPolicy Never, and the image {image} is not present on its node")
            .remedy(format!("`docker build -t {image} .` or `docker pull {image}`, on the cluster's engine"))
            .remedy("set imagePullPolicy: IfNotPresent")
    })
}

fn image_pull(container: &Container) -> Option<Finding> {
    matches!(container.waiting(), "ErrImagePull" | "ImagePullBackOff").then_some(())?;
    let Container { cx, pod, spec, status, .. } = container;
    let image = text!(spec.image);
    let error = container.event("Failed", |_, said| upstream::pull_error(said));
    let error = error.unwrap_or_else(|| text!(status.state.waiting.message));
    let failure = upstream::pull_failure(error);
    let error = message(error);
    if text!(spec.image_pull_policy) == "Always" && cx.has_image(image) {
        let is_latest = image.rsplit('/').next().and_then(|name| name.split_once(':')).is_none_or(|(_, tag)| tag == "latest");
        let default = if is_latest { " (the default for the tag latest)" } else { "" };
        let finding = problem!(
            "the image {image} of {container} is present locally, but imagePullPolicy Always{default} requires a pull, which fails"
        );
        return Some(finding.evidence([error]).remedy("set imagePullPolicy: IfNotPresent"));
    }
    let user = format!("{container} cannot pull the image {image}, and imagePullSecrets names");
    let may_need_login =
        !upstream::is_unknown_image(&error) && !matches!(failure, Some(PullFailure::Platform | PullFailure::DiskFull));
    let secrets = list!(pod, Pod.spec.image_pull_secrets).iter().filter(|_| may_need_login);
    let mut secrets = secrets.map(|secret| secret.name.as_str());
    if let Some(missing) = secrets.clone().find_map(|name| references::missing(cx, &user, "Secret", pod.namespace(), name)) {
        return Some(missing.likely().evidence([error.clone()]));
    }
    let is_unusable = |secret: &&crate::object::Object| {
        !matches!(text!(secret, Secret.type_), "" | "kubernetes.io/dockerconfigjson" | "kubernetes.io/dockercfg")
    };
    if let Some(secret) = secrets.find_map(|name| cx.get("Secret", pod.namespace(), name).filter(is_unusable)) {
        let kind = text!(secret, Secret.type_);
        let finding = problem!("{user} {secret}, which has the type {kind} instead of kubernetes.io/dockerconfigjson");
        return Some(finding.likely().evidence([error.clone()]).remedy("create it with `kubectl create secret docker-registry`"));
    }
    let finding = problem!("{container} cannot pull the image {image}: {error}");
    Some(with_pull_remedies(finding, image, failure))
}

fn with_pull_remedies(finding: Finding, image: &str, failure: Option<PullFailure>) -> Finding {
    let host = image.split_once('/').map(|(first, _)| first).filter(|first| first.contains(['.', ':']) || *first == "localhost");
    let registry = host.unwrap_or("docker.io");
    let login = format!("give all nodes your login: `docker login {registry}`, then `balsa registry login {registry}`");
    let build = format!("for an image of your own: `docker build -t {image} .` on the cluster's engine");
    let pull = |flag: &str| format!("`docker pull {flag}{image}` on the cluster's engine, with imagePullPolicy: IfNotPresent");
    let name = "check the name and the tag; a private registry needs spec.imagePullSecrets";
    match failure {
        Some(PullFailure::RateLimit) => finding.remedy(login).remedy(pull("")).remedy("wait until the registry's limit is reset"),
        Some(PullFailure::Platform) => finding
            .remedy(format!("use an image for the node's processor; `docker manifest inspect {image}` lists the platforms of this one"))
            .remedy(format!("if the engine emulates other processors: {}", pull("--platform PLATFORM "))),
        Some(PullFailure::DiskFull) => finding.remedy("free space on the engine's disk; `docker system df` shows what uses it"),
        Some(PullFailure::Certificate) => finding
            .remedy(format!("put the registry's CA into /etc/docker/certs.d/{registry}/ca.crt on the engine's machine"))
            .remedy("give the registry a valid certificate for its name"),
        Some(PullFailure::PlainHttp) => finding.remedy(format!("add {registry} to insecure-registries in the engine's daemon.json")),
        // Registries answer so for a repository that does not exist, too.
        Some(PullFailure::Login) => finding.remedy(name).remedy(login).remedy(build),
        Some(PullFailure::Unreachable) => finding
            .remedy(format!("check the name {registry}, and that the engine's machine reaches it; a registry in a container needs a published port"))
            .remedy(build),
        Some(PullFailure::Unavailable) => finding.remedy(format!("wait for {registry}, or repair it: the error is its own, and the node retries")).remedy(pull("")),
        None => finding.remedy(name).remedy(build),
    }
}

fn environment_source(container: &Container) -> Option<Finding> {
    (container.waiting() == "CreateContainerConfigError").then_some(())?;
    let mut required = references::of_environment(container.spec).into_iter().filter(|config| !config.is_optional);
    required.find_map(|config| references::unresolved(container.cx, &container.to_string(), container.pod.namespace(), &config))
}

fn runs_as_root(container: &Container) -> Option<Finding> {
    let said = text!(container.status.state.waiting.message);
    (container.waiting() == "CreateContainerConfigError" && upstream::is_root_refused(said)).then(|| {
        problem!("{container} cannot start: {}", message(upstream::without_pod(said)))
            .remedy("set securityContext.runAsUser to a number other than 0")
            .remedy("give the image a numeric USER")
    })
}

fn program_missing(container: &Container) -> Option<Finding> {
    let program = upstream::missing_program(container.start_error()?)?;
    let (image, has_command) = (text!(container.spec.image), !list!(container.spec.command).is_empty());
    let finding = problem!("{container} cannot start: the executable {} was not found in the image {image}", quoted(program));
    let mounts = list!(container.spec.volume_mounts).iter().map(|mount| mount.mount_path.trim_end_matches('/'));
    let hiding: Vec<&str> = mounts.filter(|path| program.strip_prefix(path).is_some_and(|rest| rest.starts_with('/'))).collect();
    Some(if program.contains(' ') {
        let cause = format!("{}, because the whole command line is one string", finding.cause);
        Finding { cause, ..finding }.remedy("make each word an item of the list, or use [sh, -c, LINE]")
    } else if !hiding.is_empty() {
        let cause = format!(
            "{container} cannot start: {} was not found, and the volume mounted at {} hides what the image has there",
            quoted(program),
            listed(hiding)
        );
        Finding { cause, ..finding }.likely().remedy("mount the volume elsewhere, or mount single files with subPath")
    } else if program.starts_with('-') && has_command {
        Finding { cause: format!("{}; command replaces the image's entrypoint", finding.cause), ..finding }
            .remedy("put options into args")
    } else {
        finding.remedy("correct command and args, or add the program to the image")
    })
}

fn start_error(container: &Container) -> Option<Finding> {
    let error = upstream::runtime_error(
        container.start_error().filter(|error| !upstream::is_killed_at_start(error) || container.exit().is_none())?,
    );
    let finding = problem!("{container} cannot start: {}", message_end(error));
    Some(if upstream::is_permission_denied(error) {
        finding.remedy("make the program executable: `chmod +x` in the image, or `defaultMode: 0755` for a file from a ConfigMap")
    } else {
        finding.remedy("fix the error above; the node retries")
    })
}
