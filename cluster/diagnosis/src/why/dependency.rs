//! Links a container that fails or waits to a Service that it calls and cannot reach.

use k8s_openapi::api::core::v1;

use super::addresses::{self, Address};
use super::container::Container;
use super::engine::Context;
use super::finding::{Finding, Severity};
use super::path::{self, Request};
use super::repair::supply;
use super::settings::{self, Form, Setting};
use super::{change, command, ports, references};
use crate::content::Content;
use crate::facts::has_labels;
use crate::log::{self, Log};
use crate::object::Object;
use crate::upstream;
use crate::words::{scalar, similar};

/// Hosts of one container that are followed.
const FOLLOWED: usize = 8;

/// Members of a StatefulSet often wait for each other's names before they become ready.
fn unpublished(container: &Container, service: &Object) -> Option<Finding> {
    let is_hidden = service.is_headless() && !is_true!(service, Service.spec.publish_not_ready_addresses);
    (is_hidden && !container.is_ready()).then(|| {
        let finding =
            problem!("the headless {service} has DNS records only for ready pods, and publishNotReadyAddresses is not set");
        let finding =
            finding.remedy("set publishNotReadyAddresses: true, so that the pods find each other before they are ready");
        container.cx.completed(finding.external().about(service.reference()), "peers-not-published", container.pod)
    })
}

/// What a container calls, as far as its errors and its settings tell.
struct Calls<'a> {
    container: &'a Container<'a>,
    settings: Vec<Setting<'a>>,
    /// The hosts in the settings, each with the position of its setting.
    configured: Vec<(Address, usize)>,
    /// The hosts in the errors.
    named: Vec<Address>,
    is_lookup: bool,
}

impl<'a> Calls<'a> {
    fn new(container: &'a Container<'a>, errors: &[String]) -> Self {
        let Container { cx, pod, spec, .. } = *container;
        let settings = settings::all(cx, pod, spec);
        let words = Vec::from_iter(errors.iter().flat_map(|line| addresses::in_text(line)));
        let mut configured = addresses::in_settings(&settings);
        // A plain word counts only if an error repeats it, as a host or as the name of a Service.
        configured.retain(|(one, _)| {
            let is_service = || cx.get("Service", pod.namespace(), &one.host).is_some();
            one.is_host || words.iter().any(|word| word.host == one.host && (word.is_host || is_service()))
        });
        let is_lookup = errors.iter().any(|line| upstream::is_failed_lookup(line));
        let mut calls = Self { container, settings, configured, named: Vec::new(), is_lookup };
        for word in words {
            // `attempt:3` looks like a host with a port.
            let is_real = word.is_host
                && (is_lookup || word.is_local() || word.host.contains(['.', ':']) || calls.service(&word).is_some());
            let is_configured = calls.configured.iter().any(|(one, _)| one.host == word.host);
            if (is_real || is_configured) && !calls.named.contains(&word) {
                calls.named.push(word);
            }
        }
        calls.named.sort_by_key(|one| (!one.is_host, one.port.is_none()));
        calls
    }

    fn service(&self, address: &Address) -> Option<&'a Object> {
        let Container { cx, pod, .. } = *self.container;
        let (namespace, name) = addresses::service(cx, &address.host, pod.namespace())?;
        cx.get("Service", namespace, name)
    }

    fn is_own(&self, service: &Object) -> bool {
        let pod = self.container.pod;
        service.namespace() == pod.namespace()
            && get!(service, Service.spec.selector).is_some_and(|one| has_labels(pod.labels(), one))
    }

    /// Whether two hosts are equal, or mean one Service.
    fn is_same(&self, one: &Address, other: &Address) -> bool {
        one.host == other.host || self.service(one).zip(self.service(other)).is_some_and(|(a, b)| a.uid() == b.uid())
    }

    /// The hosts of the errors, or else those of the settings.
    fn targets(&self) -> Vec<Address> {
        let configured = self.configured.iter().map(|(one, _)| one);
        if self.named.is_empty() {
            // Scripts and other files have much that only looks like a host.
            let is_clear =
                |(one, index): &&(Address, usize)| self.settings[*index].form != Form::File || self.service(one).is_some();
            return self.configured.iter().filter(is_clear).map(|(one, _)| one.clone()).take(FOLLOWED).collect();
        }
        let with_port = |one: &Address| {
            let mut same = self.named.iter().chain(configured.clone()).filter(|other| self.is_same(one, other));
            Address { port: one.port.or_else(|| same.find_map(|other| other.port)), ..one.clone() }
        };
        self.named.iter().take(FOLLOWED).map(with_port).collect()
    }

    /// The setting that has this word, which is the host or the port of an address.
    fn source(&self, address: &Address, word: &str) -> Option<&Setting<'a>> {
        let has_word = |setting: &&Setting| !settings::positions(setting.text(), word).is_empty();
        let of_host =
            self.configured.iter().filter(|(one, _)| self.is_same(one, address)).map(|(_, index)| &self.settings[*index]);
        of_host.flat_map(|host| [Some(host), addresses::port_variable(&self.settings, host)]).flatten().find(has_word)
    }

    /// Names the setting that a wrong host or port comes from, and corrects it if the right value is known.
    fn traced(&self, mut finding: Finding, address: &Address, wrong: &str, right: Option<String>) -> Finding {
        let Some(setting) = self.source(address, wrong) else { return finding };
        finding.cause += &format!("; {wrong} comes from {setting}");
        finding = finding.blaming(setting.config());
        // If a change of the Service is at fault, the client is right.
        let Some(right) = right.filter(|_| finding.change.is_none() || finding.command.is_none()) else { return finding };
        let correction = supply::correction(self.container, setting, wrong, &right);
        // An earlier command stays only together with its remedies.
        if correction.is_some() || finding.command.is_none() {
            finding.remedies.clear();
            finding.command = correction;
        }
        finding.remedies.insert(0, format!("change {wrong} to {right} in {setting}"));
        finding
    }

    /// The only Service that a name which does not resolve can have meant, as the pod has to write it.
    fn meant(&self, address: &Address) -> Option<String> {
        self.meant_service(address).map(|service| name_from(self.container.pod, service))
    }

    fn meant_service(&self, address: &Address) -> Option<&'a Object> {
        let Container { cx, pod, .. } = *self.container;
        // A program may be given a URL or a port where it expects a host.
        let name = address.host.rsplit("://").next()?.split(['.', ':', '/']).next()?;
        let has_port = |one: &&Object| address.port.is_none_or(|port| service_port(one, port).is_some());
        let services = Vec::from_iter(cx.list("Service", "").iter().filter(has_port).filter(|one| !self.is_own(one)));
        let is_near = |one: &Object| one.namespace() == pod.namespace();
        let matching = |fits: &dyn Fn(&Object) -> bool| Vec::from_iter(services.iter().copied().filter(|one| fits(one)));
        let guesses = [
            matching(&|one| is_near(one) && one.name() == name),
            matching(&|one| is_near(one) && similar(name, [one.name()]).is_some()),
            matching(&|one| one.name() == name),
        ];
        let [only] = guesses.iter().find(|all| !all.is_empty())?[..] else { return None };
        Some(only)
    }

    /// For a host that is neither a name nor the address of a Service.
    fn outside(&self, address: &Address) -> Option<Finding> {
        let Container { cx, pod, .. } = *self.container;
        if address.ip().is_some() {
            let server = addresses::pod(cx, address).filter(|server| server.uid() != pod.uid())?;
            let on_path = path::obstacles_to_pod(cx, pod, server, address.port?);
            return cx.obstacles(server).into_iter().chain(on_path).next();
        }
        if !self.is_lookup {
            return None;
        }
        if let Some(blocked) = super::policies::of_dns(cx, pod) {
            return Some(cx.completed(blocked.external(), "path-dns", pod));
        }
        let (name, domain) = address.host.split_once('.')?;
        let is_misspelt = |one: &Object| one.name() == name && strsim::damerau_levenshtein(domain, one.namespace()) < 3;
        if !domain.contains("cluster") && !domain.contains("svc") && !cx.list("Service", "").iter().any(is_misspelt) {
            return None;
        }
        let right = self.meant(address)?;
        let finding =
            problem!("the name {} does not resolve, unlike {right}", address.host).remedy(format!("use the name {right}"));
        Some(cx.completed(self.traced(finding, address, &address.host, Some(right)), "path-name", pod))
    }

    /// For `db-0.db`: a pod of a StatefulSet has such a name only under the headless Service of its `serviceName`.
    fn unnamed_member(&self, host: &str) -> Option<Finding> {
        let Container { cx, pod, .. } = *self.container;
        let (member, domain) = host.split_once('.').filter(|_| self.is_lookup)?;
        let mut labels = domain.split('.');
        let called = labels.next()?;
        let namespace = labels.next().unwrap_or_else(|| pod.namespace());
        let set = cx.workload(cx.get("Pod", namespace, member)?);
        let spec = get!(set, StatefulSet.spec)?;
        let governing = text!(spec.service_name);
        let unresolved = format!("the name {host} does not resolve:");
        let is_headless = |name: &str| cx.get("Service", namespace, name).is_some_and(|one| one.is_headless());
        let finding = if governing == called {
            let names = format!("{unresolved} the serviceName of {set} names");
            match cx.get("Service", namespace, called) {
                None => references::missing(cx, &names, "Service", namespace, called)?,
                Some(service) if service.is_headless() => return None,
                Some(service) => problem!("{names} {service}, which is not headless")
                    .about(service.reference())
                    .remedy("recreate the Service with clusterIP: None"),
            }
        } else if is_headless(governing) {
            problem!("{unresolved} the serviceName of {set} is {governing}").remedy(format!("use the name {member}.{governing}"))
        } else if is_headless(called) {
            problem!("{unresolved} {set} has serviceName \"{governing}\", but the headless Service is {called}")
                .about(set.reference())
                .remedy(format!("recreate the StatefulSet with serviceName: {called}"))
                .command(command::set_service_name(set, called))
        } else {
            return None;
        };
        Some(cx.completed(finding.external(), "governing-service", pod))
    }

    fn obstacle(&self, address: &Address) -> Option<Finding> {
        let Container { cx, pod, .. } = *self.container;
        let Address { host, port, .. } = address;
        let is_alias = list!(pod, Pod.spec.host_aliases).iter().any(|alias| list!(alias.hostnames).contains(host));
        if address.is_local() || is_alias || host == pod.name() {
            return None;
        }
        if let Some(finding) = self.unnamed_member(host) {
            return Some(finding);
        }
        let has_suffix = host
            .find(".svc")
            .is_none_or(|start| format!("{}.", cx.service_suffix()).starts_with(&format!("{}.", &host[start..])));
        let Some((namespace, name)) = addresses::service(cx, host, pod.namespace()).filter(|_| has_suffix) else {
            return self.outside(address);
        };
        let service = self.service(address);
        if let Some(own) = service.filter(|service| self.is_own(service)) {
            return unpublished(self.container, own).filter(|_| !self.named.is_empty());
        }
        let request = Request { client: pod, namespace, service: name, port: port.map(|port| port.to_string()) };
        let mut finding = path::obstacles(cx, &request).into_iter().find(|one| one.severity != Severity::Note)?;
        let is_direct = finding.effect.is_none();
        match (service, *port) {
            (None, _) if finding.rule == "path-service" => {
                // The name as it is written shows what to correct.
                if host != name {
                    finding.cause = format!("the name {host} does not resolve: {}", finding.cause);
                }
                // The name of a Service that was deleted is right.
                Some(if finding.change.is_some() { finding } else { self.traced(finding, address, host, self.meant(address)) })
            }
            (Some(service), Some(port)) if finding.rule == "path-service" && is_direct => {
                let had_port = |old: &Content| service_port(old, port).is_some();
                // Then the Service is at fault, not the client's setting.
                if let Some(change) = change::of_field(cx, service, path!(Service.spec.ports), had_port) {
                    return Some(finding.since(Some(change)));
                }
                // The Service works for its other clients, so the finding belongs to this one.
                finding.origin = pod.reference();
                finding.object = pod.reference();
                finding.workload = cx.workload(pod).reference();
                let all = list!(service, Service.spec.ports);
                let right = all.iter().find(|one| all.len() == 1 || scalar(get!(one.target_port)) == port.to_string());
                Some(self.traced(finding, address, &port.to_string(), right.map(|one| one.port.to_string())))
            }
            (Some(service), _) if is_direct => Some(as_that_of(cx, service, *port, finding)),
            _ => Some(finding),
        }
    }
}

/// The shortest name under which a pod finds a Service.
pub fn name_from(pod: &Object, service: &Object) -> String {
    let is_near = service.namespace() == pod.namespace();
    if is_near { service.name().to_owned() } else { format!("{}.{}", service.name(), service.namespace()) }
}

/// What the objects say about a call that was seen.
pub struct Traced<'a> {
    pub obstacle: Option<Finding>,
    /// For a name that does not resolve.
    pub meant: Option<&'a Object>,
    /// Where the host is written.
    pub setting: Option<Setting<'a>>,
    pub port: Option<i64>,
}

/// For a name that does not resolve, or an address with its port.
pub fn of_call<'a>(container: &'a Container<'a>, host: &str, port: Option<i64>) -> Traced<'a> {
    let mut calls = Calls::new(container, &[]);
    let mut address = Address { host: host.to_owned(), port, is_host: true };
    let mut configured = addresses::in_settings(&calls.settings);
    configured.retain(|(one, _)| calls.is_same(one, &address));
    configured.sort_by_key(|(one, _)| !one.is_host);
    address.port = port.or_else(|| configured.iter().find_map(|(one, _)| one.port));
    let has_host = |setting: &&Setting| !settings::positions(&setting.text().to_lowercase(), host).is_empty();
    let setting = configured.first().map(|(_, index)| &calls.settings[*index]).or_else(|| calls.settings.iter().find(has_host));
    let setting = setting.cloned();
    calls.configured = configured;
    calls.is_lookup = address.ip().is_none();
    calls.named = vec![address.clone()];
    let meant = calls.meant_service(&address).filter(|_| calls.is_lookup);
    // The pod's own Service matters only to its lookups, which need ready pods.
    let is_own = !calls.is_lookup && calls.service(&address).is_some_and(|service| calls.is_own(service));
    Traced { obstacle: if is_own { None } else { calls.obstacle(&address) }, meant, setting, port: address.port }
}

fn service_port(service: &Content, number: i64) -> Option<&v1::ServicePort> {
    list!(service, Service.spec.ports).iter().find(|port| i64::from(port.port) == number)
}

/// Gives a client's finding the key of the Service's own finding for the same cause, so that a list has it once.
fn as_that_of(cx: &Context, service: &Object, port: Option<i64>, finding: Finding) -> Finding {
    let rule = match finding.rule {
        "path-port" => "target-port",
        "path-policy" if finding.part == "ingress" => "port-denied",
        _ => return finding,
    };
    let port = port.and_then(|port| service_port(service, port)).or_else(|| list!(service, Service.spec.ports).first());
    match ports::findings_for(cx, service, port).into_iter().find(|own| own.rule == rule) {
        Some(own) => Finding { rule, workload: own.workload, part: own.part, ..finding }.command(own.command),
        None => finding,
    }
}

/// The Services that these errors are about.
pub fn services<'a>(container: &'a Container<'a>, errors: &[String]) -> Vec<&'a Object> {
    let calls = Calls::new(container, errors);
    calls.targets().into_iter().filter_map(|one| calls.service(&one)).filter(|one| !calls.is_own(one)).collect()
}

/// One ready pod of each Service that these errors are about.
pub fn servers<'a>(container: &'a Container<'a>, errors: &[String]) -> Vec<&'a Object> {
    let services = services(container, errors).into_iter();
    let mut all = Vec::from_iter(services.filter_map(|service| ports::sample(container.cx, service).into_iter().next()));
    all.sort_by(|a, b| a.uid().cmp(b.uid()));
    all.dedup_by(|a, b| a.uid() == b.uid());
    all
}

/// Where the hosts of these errors are written.
pub fn sources(container: &Container, errors: &[String]) -> Option<String> {
    let calls = Calls::new(container, errors);
    let mut hosts = calls.named.iter().filter(|one| one.is_host);
    hosts.find_map(|one| Some(format!("{} comes from {}", one.host, calls.source(one, &one.host)?)))
}

/// Passes on the finding of another object as the likely cause of a container's symptom.
pub fn caused(finding: Finding, symptom: &str, log: &Log, error: Option<&str>) -> Finding {
    let effect = error.map_or_else(|| symptom.to_owned(), |error| format!("{symptom} ({})", log::quote(error)));
    let output = if finding.output.is_empty() { log.excerpt(error) } else { finding.output.clone() };
    let between = finding.effect.clone();
    Finding { effect: Some(effect), output, ..finding.likely().evidence(between) }
}

/// What is in the way of a call that these errors are about; without errors, of any call in the container's settings.
pub fn obstacle(container: &Container, symptom: &str, log: &Log, errors: &[String]) -> Option<Finding> {
    let calls = Calls::new(container, errors);
    // A server that refuses or answers has an address, so its name was found.
    let was_resolved = calls.named.is_empty()
        && !calls.is_lookup
        && errors.iter().any(|line| upstream::is_refused(line) || upstream::is_server_error(line));
    let targets = calls.targets().into_iter().filter(|one| !was_resolved || calls.service(one).is_some());
    let finding = targets.filter_map(|one| calls.obstacle(&one)).min_by_key(|one| one.severity)?;
    // A Service that is only starting does not explain a container that has been failing for long.
    let is_old = container.status.restart_count > 3 && finding.severity == Severity::InProgress;
    (!is_old).then(|| caused(finding, symptom, log, errors.first().map(String::as_str)))
}
