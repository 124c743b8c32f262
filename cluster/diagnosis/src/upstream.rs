//! Facts that are available only inside the messages of Kubernetes, container runtimes and the C library. Balsa's components use
//! Kubernetes' wording, and only this file and `log/` depend on the words of other programs.

use jiff::SignedDuration;

fn has_any(message: &str, phrases: &[&str]) -> bool {
    let message = message.to_lowercase();
    phrases.iter().any(|phrase| message.contains(&phrase.to_lowercase()))
}

fn quoted_after<'m>(message: &'m str, before: &str) -> Option<&'m str> {
    message.split_once(before)?.1.strip_prefix('"')?.split('"').next()
}

/// The delay in `back-off 20s restarting failed container=…`.
pub fn back_off(message: &str) -> Option<SignedDuration> {
    message.strip_prefix("back-off ")?.split(' ').next()?.parse().ok()
}

/// Whether a `Pulled` event says that no pull was needed.
pub fn is_image_present(message: &str) -> bool {
    message.contains("already present")
}

/// The result in an `Unhealthy` event, if it is about this probe: `liveness`, `readiness` or `startup`.
pub fn probe_result<'m>(message: &'m str, probe: &str) -> Option<&'m str> {
    let (what, result) = message.split_once(':')?;
    what.to_lowercase().starts_with(probe).then(|| result.trim())
}

/// Whether a `Killing` event is about this probe.
pub fn is_killed_by(message: &str, probe: &str) -> bool {
    message.contains(&format!("failed {probe} probe"))
}

/// The name in a Job's event `Created pod: NAME`.
pub fn created_pod(message: &str) -> Option<&str> {
    message.strip_prefix("Created pod: ")
}

/// The API server's reason in a `FailedCreate` event, without the object's generated name.
pub fn refusal(message: &str) -> &str {
    let after = |separator| message.split_once(separator).map(|(_, reason)| reason);
    after(" is forbidden: ").or_else(|| after(" is invalid: ")).or_else(|| after("Error creating: ")).unwrap_or(message)
}

/// The webhook that could not be called.
pub fn failed_webhook(message: &str) -> Option<&str> {
    quoted_after(message, "failed calling webhook ")
}

/// The quota that refused a request, and its reason.
pub fn refusing_quota(message: &str) -> Option<(&str, &str)> {
    let (_, rest) = message.split_once("exceeded quota: ").or_else(|| message.split_once("failed quota: "))?;
    rest.split_once([',', ':']).map(|(name, detail)| (name, detail.trim()))
}

/// The amounts, such as `limits.cpu`, that a quota's reason says a pod has to set.
pub fn unspecified(reason: &str) -> Vec<&str> {
    let parts = reason.strip_prefix("must specify ").into_iter().flat_map(|rest| rest.split("; "));
    parts.filter_map(|part| part.split(' ').next()).collect()
}

/// Whether Pod Security refuses a pod only for settings that it lacks, and not for access that it asks for.
pub fn lacks_only_hardening(message: &str) -> bool {
    message.contains("violates PodSecurity \"restricted")
        && !has_any(message, &["host namespaces", "hostport", "privileged (", "volume types", "runasuser=0", "must not include"])
}

/// In the result of an HTTP probe.
pub fn is_unknown_path(result: &str) -> bool {
    result.contains("statuscode: 404")
}

/// In the result of an HTTPS probe.
pub fn is_plain_http(result: &str) -> bool {
    has_any(result, &["server gave http response", "corrupt message"])
}

/// Whether a refusal is one that a LimitRange can cause.
pub fn is_about_limits(message: &str) -> bool {
    has_any(message, &["usage per", "ratio per", "must be less than or equal to"])
}

/// The scheduler's summary without its part about preemption.
pub fn unschedulable(message: &str) -> &str {
    message.split(" preemption: ").next().unwrap_or(message)
}

/// A reason of the scheduler, such as `node(s) didn't match …`, in the present tense for these nodes. `None`: for every node.
pub fn rejection(reason: &str, nodes: Option<(&str, usize)>) -> String {
    let (subject, is_one) = nodes.map_or(("all nodes", false), |(names, count)| (names, count == 1));
    let form = |one: &str, several: &str, rest: &str| format!("{subject} {} {rest}", if is_one { one } else { several });
    match reason.strip_prefix("node(s) ").and_then(|predicate| predicate.split_once(' ')) {
        Some(("didn't", rest)) if nodes.is_none() => format!("none of the nodes {rest}"),
        Some(("didn't", rest)) => form("does not", "do not", rest),
        Some(("had", rest)) => form("has", "have", rest),
        Some(("were" | "are", rest)) => form("is", "are", rest),
        Some((verb, rest)) => form(verb, verb, rest),
        None => format!("{reason} on {subject}"),
    }
    .replace("Pod's", "the pod's")
    .replace("taint(s)", "taints")
}

/// The command's own error in the kubelet's message about a hook.
pub fn hook_error(message: &str) -> &str {
    let error = message.split_once(" failed - error: ").map_or(message, |(_, error)| error);
    error.split(", message: ").next().unwrap_or(error)
}

/// Whether a LimitRange gave a container its memory limit, by the pod's annotation `kubernetes.io/limit-ranger`.
pub fn has_default_memory_limit(annotation: &str, container: &str) -> bool {
    let is_own = |part: &str| part.ends_with(&format!(" container {container}"));
    annotation
        .split("; ")
        .any(|part| is_own(part) && part.split_once(" limit for ").is_some_and(|(names, _)| names.contains("memory")))
}

/// The uid of the preemptor in a `Preempted` event.
pub fn preemptor(message: &str) -> Option<&str> {
    message.strip_prefix("Preempted by pod ")?.split(' ').next()
}

/// Whether a registry says that an image does not exist, as opposed to refusing or not answering.
pub fn is_unknown_image(message: &str) -> bool {
    has_any(message, &["manifest unknown", "not found"])
}

/// Why a pull failed, other than for a wrong name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PullFailure {
    RateLimit,
    Platform,
    DiskFull,
    Certificate,
    PlainHttp,
    Login,
    Unreachable,
    /// The registry answers with an error of its own.
    Unavailable,
}

/// From the words of registries and engines.
pub fn pull_failure(message: &str) -> Option<PullFailure> {
    let signs: [(PullFailure, &[&str]); 8] = [
        (PullFailure::RateLimit, &["toomanyrequests", "Too Many Requests"]),
        (PullFailure::Platform, &["no matching manifest", "no match for platform", "no image found in"]),
        (PullFailure::DiskFull, &["no space left on device"]),
        (PullFailure::Certificate, &["x509:"]),
        (PullFailure::PlainHttp, &["server gave HTTP response"]),
        (PullFailure::Login, &["unauthorized", "no basic auth credentials", "denied", "403 Forbidden"]),
        (PullFailure::Unreachable, &["dial tcp", "no such host", "Client.Timeout", "handshake timeout"]),
        (
            PullFailure::Unavailable,
            &["service unavailable", "bad gateway", "gateway time", "internal server error", "status: 5", "status code 5"],
        ),
    ];
    signs.into_iter().find(|(_, words)| has_any(message, words)).map(|(failure, _)| failure)
}

/// The program that the runtime could not start.
pub fn missing_program(message: &str) -> Option<&str> {
    // crun's words.
    if let Some((_, rest)) = message.split_once("executable file `") {
        return Some(rest.split_once("` not found")?.0);
    }
    quoted_after(message, "exec: ").filter(|_| has_any(message, &["executable file not found", "no such file or directory"]))
}

/// The runtime's own error, without the chain of its callers.
pub fn runtime_error(message: &str) -> &str {
    let after = |separator| message.rsplit_once(separator).map(|(_, error)| error);
    after("container init: ").or_else(|| after("container process: ")).unwrap_or(message).trim_end_matches(": unknown")
}

/// The registry's or the engine's error in the event `Failed to pull image "NAME": …`.
pub fn pull_error(message: &str) -> Option<&str> {
    Some(message.strip_prefix("Failed to pull image ")?.split_once("\": ")?.1)
}

/// A message of the kubelet without its final `(pod: …, container: …)`.
pub fn without_pod(message: &str) -> &str {
    message.split(" (pod: ").next().unwrap_or(message)
}

pub fn is_root_refused(message: &str) -> bool {
    message.contains("runAsNonRoot")
}

pub fn is_permission_denied(message: &str) -> bool {
    has_any(message, &["permission denied", "operation not permitted", "eacces"])
}

pub fn is_read_only(message: &str) -> bool {
    has_any(message, &["read-only file system", "erofs"])
}

pub fn is_address_in_use(message: &str) -> bool {
    has_any(message, &["address already in use", "address in use", "eaddrinuse"])
}

pub fn is_missing_file(message: &str) -> bool {
    has_any(message, &["no such file", "file not found", "nosuchfile", "enoent", "cannot find module '/"])
        || message.ends_with("not found")
}

pub fn is_wrong_architecture(message: &str) -> bool {
    has_any(message, &["exec format error"])
}

pub fn is_refused_login(message: &str) -> bool {
    pattern!(
        REFUSED =
            r"(auth|authentication|login) ?(failed|failure|error|required|rejected)|access denied for|\bwrongpass|\bnoauth\b",
        r"(invalid|wrong|incorrect|bad) (username|password|credentials|token|api.?key)|no password supplied|unauthorized|access_refused"
    );
    REFUSED.is_match(&message.to_ascii_lowercase())
}

pub fn is_locked(message: &str) -> bool {
    has_any(&format!(" {message}"), &[" lock", "/lock", ".lock", "temporarily unavailable", "resource busy"])
}

/// The runtime's own limit, not the kernel's.
pub fn is_heap_exhausted(message: &str) -> bool {
    has_any(message, &["java heap space", "gc overhead limit", "javascript heap out of memory"])
}

/// In a node's Ready condition, as container runtimes word it.
pub fn lacks_cni_config(message: &str) -> bool {
    message.contains("cni config uninitialized")
}

pub fn is_timeout(message: &str) -> bool {
    has_any(message, &["timeout", "timed out", "deadline exceeded", "etimedout"])
}

pub fn is_refused(message: &str) -> bool {
    has_any(message, &["connection refused", "econnrefused"])
}

pub fn is_failed_lookup(message: &str) -> bool {
    let phrases = ["bad address", "not resolve", "no such host", "can't find", "nxdomain", "service not known", "enotfound"];
    has_any(message, &phrases)
        || has_any(message, &["unknownhost", "unknown host", "name resolution", "no servers could be reached"])
        || has_any(
            message,
            &["host not found", "not be resolved", "translate host", "getaddrinfo", "unresolvedaddress", "tcp: lookup "],
        )
}

pub fn is_network_error(message: &str) -> bool {
    pattern!(
        FAILED_CALL =
            r"unreach|no route to host|connect(ion)? ?(exception|error)|(not|n't|to|error) (connect|reach)|is unavailable",
        r"\b(connection|request|call|fetch)( attempt| to [^ ]+)? failed"
    );
    is_failed_lookup(message) || is_refused(message) || is_timeout(message) || FAILED_CALL.is_match(&message.to_ascii_lowercase())
}

/// Whether a client reports an HTTP status of 5xx.
pub fn is_server_error(message: &str) -> bool {
    pattern!(STATUS = r"\b50[0234]\b");
    STATUS.is_match(message)
}

/// The status of 4xx with which, as a client says, a server has answered it.
pub fn refusal_status(message: &str) -> Option<u16> {
    pattern!(
        STATUS =
            r"(?i)(returned error|http error|client error|status( ?code)?|answered|responded with):? (http/[\d.]+ )?(4\d\d)\b"
    );
    STATUS.captures(message)?.get(4)?.as_str().parse().ok()
}

pub fn is_at_connection_limit(message: &str) -> bool {
    pattern!(LIMIT = r"too many (connections|clients)|remaining connection slots|max number of clients");
    LIMIT.is_match(&message.to_ascii_lowercase())
}

/// A parent's report of a child that got SIGKILL.
pub fn is_killed(message: &str) -> bool {
    has_any(message, &["sigkill", "signal 9", "signal: killed"])
}

pub fn is_too_open(message: &str) -> bool {
    has_any(message, &["world access", "too open", "world-readable", "world readable", "world-writable"])
}

/// Such a message hides the reason for which no file could be created.
pub fn lacks_temporary_folder(message: &str) -> bool {
    pattern!(TEMPORARY = r"(no usable|unable to create|could not create|cannot create).{0,12}temp");
    TEMPORARY.is_match(&message.to_ascii_lowercase())
}

/// A database's answer to a write that only its primary takes.
pub fn is_replica(message: &str) -> bool {
    has_any(
        message,
        &["read only replica", "read-only transaction", "read-only option", "not primary", "not master", "readonly you"],
    )
}

/// Whether a program says that it goes on despite an error.
pub fn is_tolerated(message: &str) -> bool {
    has_any(
        message,
        &["disabl", "optional", "continuing", "falling back", "fallback", "ignor", "skipp", " without ", "as expected"],
    )
}

pub fn is_bad_value(message: &str) -> bool {
    pattern!(
        BAD = r"invalid|unknown |unrecognized|unsupported|unexpected|malformed|illegal|must be|not an? |not valid|not exist|out of range",
        r"pars(e|ing)|syntax|unmarshal|convert|formatexception|valueerror|yaml|\bbad (value|directive|port)|not (allowed|terminated)"
    );
    BAD.is_match(&message.to_ascii_lowercase())
}

/// The environment variable that a program misses.
pub fn missing_variable(message: &str) -> Option<&str> {
    pattern!(
        MISSING = r#"(?:KeyError: |placeholder |key not found: |[Mm]issing[a-z ]*:? |must specify )['"$]?([A-Z][A-Z\d_]{2,})\b"#,
        r#"\b([A-Z][A-Z\d_]{2,})['"]?:? (?:[a-z ]*variable |env var |parameter )?(?:is )?(?:not set|not defined|undefined|unset)"#,
        r#"\b([A-Z\d]+_[A-Z\d_]+)['"]?:? (?:[a-z ]*variable |env var )?(?:is )?(?:required|missing|empty|must be set|unbound)"#
    );
    let name = MISSING.captures(message)?.iter().skip(1).flatten().next()?.as_str();
    // A level, or a name in the program's source.
    let is_other = matches!(name, "ERROR" | "FATAL") || has_any(message, &["nameerror", "referenceerror"]);
    let is_variable = name.contains('_') || name == "PORT" || has_any(message, &["env", "keyerror", "not set"]);
    (is_variable && !is_other).then_some(name)
}

/// A request of a service account that an API server has refused.
#[derive(Clone)]
pub struct Forbidden {
    pub account_namespace: String,
    pub account: String,
    pub verb: String,
    /// `pods`, `pods/log`
    pub resource: String,
    pub group: String,
    /// Empty for the whole cluster.
    pub namespace: String,
    /// Empty if it names no object.
    pub name: String,
}

/// From the API server's answer, also where a log has escaped its quotation marks.
pub fn forbidden(message: &str) -> Option<Forbidden> {
    pattern!(
        ANSWER = concat!(
            r#"(?:"([\w.:-]+)" is forbidden: )?User "system:serviceaccount:([\w-]+):([\w.-]+)" cannot (\w+) resource "([\w/-]+)" "#,
            r#"in API group "([\w.-]*)" (?:in the namespace "([\w-]+)"|at the cluster scope)"#
        )
    );
    if !message.contains("system:serviceaccount:") {
        return None;
    }
    let message = message.replace('\\', "");
    let found = ANSWER.captures(&message)?;
    let part = |index| found.get(index).map_or("", |part| part.as_str()).to_owned();
    Some(Forbidden {
        name: part(1),
        account_namespace: part(2),
        account: part(3),
        verb: part(4),
        resource: part(5),
        group: part(6),
        namespace: part(7),
    })
}

/// What programs say after a refusal, without repeating the answer.
pub fn may_be_forbidden(message: &str) -> bool {
    has_any(message, &["forbidden", "403", "denied", "sync", "kube", "api", "leader", "list", "watch"])
}

/// The runtime's words for a memory limit that is too low to start a container.
pub fn is_killed_at_start(message: &str) -> bool {
    message.contains("init was OOM-killed")
}
