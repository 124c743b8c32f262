//! The names and IP addresses that a container's settings and output mention, and the Services that they mean.

use std::net::IpAddr;

use k8s_openapi::api::core::v1;

use super::settings::{self, Form, Setting};
use crate::facts::Facts;
use crate::object::Object;

/// Characters of one text that are searched.
const SEARCHED: usize = 16_384;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    pub host: String,
    pub port: Option<i64>,
    /// It is written as a host: in a URL, with a port, or after `nslookup`. Otherwise it is just a word.
    pub is_host: bool,
}

impl Address {
    pub fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    pub fn is_local(&self) -> bool {
        self.host == "localhost" || self.ip().is_some_and(|ip| ip.is_loopback())
    }
}

// What is not the host of a call: a login, a place in source code, the DNS server, the caller's end, nginx's own name.
pattern!(
    OTHER = r"[^/ @]*:[^/ @]*@|[\w.-]+\.(go|[cm]?js|ts|py|java|rb|rs|php|cs|c|conf):\d+| on [^ ]+:53\b|[^ ]+->",
    r#", (client|server|referrer): [^ ,]*|, host: "[^ ]*"#
);
// Java writes the address after the name, and the port after both.
pattern!(RESOLVED = r"\b/(<unresolved>|\d+\.\d+\.\d+\.\d+):");
pattern!(WORD = r"\[[\da-f]*:[\da-f:]+\](:\d+)?|[\w.:${}-]+");

/// A word as a host and a port. Node.js writes the port after an IPv6 address without brackets.
fn split<'w>(word: &'w str, before: &str) -> (&'w str, Option<u16>) {
    let word = word.trim_end_matches([':', '.']);
    let is_of_node = matches!(before, "ECONNREFUSED" | "ETIMEDOUT" | "EHOSTUNREACH" | "ENETUNREACH");
    let has_port = !word.ends_with(']') && (is_of_node || word.parse::<IpAddr>().is_err());
    let (host, port) = word.rsplit_once(':').filter(|_| has_port).unwrap_or((word, ""));
    (host.trim_matches(['[', ']']).trim_end_matches('.'), port.parse().ok())
}

/// Every word that could be a host.
pub fn in_text(text: &str) -> Vec<Address> {
    let text = text.char_indices().nth(SEARCHED).map_or(text, |(end, _)| &text[..end]);
    let text = RESOLVED.replace_all(&OTHER.replace_all(text, " "), ":").replace("://", " :: ");
    let words = Vec::from_iter(WORD.find_iter(&text).map(|word| word.as_str()));
    let address = |index: usize| {
        let before = |distance| index.checked_sub(distance).map_or("", |at| words[at]);
        let (host, port) = split(words[index], before(1));
        let is_ip = host.parse::<IpAddr>().is_ok_and(|ip| !ip.is_unspecified());
        // A word with a variable in it is not a name yet.
        let is_name = host.starts_with(|c: char| c.is_ascii_lowercase())
            && !host.contains(|c: char| "_:${}".contains(c) || c.is_ascii_uppercase());
        let is_announced = match (before(2), before(1)) {
            (scheme, "::") => !matches!(scheme, "file" | "unix" | "sqlite" | "s3" | "gs"),
            (_, "nslookup" | "hosts" | "ENOTFOUND" | "EAI_AGAIN") => true,
            ("bad", "address")
            | ("host", "name")
            | ("in", "upstream")
            | ("server", "at")
            | ("tcp:", "lookup")
            | ("resolve", "host:") => true,
            ("redis-cli" | "psql" | "pg_isready" | "mysql", "-h") => true,
            (_, "host") => words.get(index + 1) == Some(&"port"),
            (_, word) => word.ends_with("UnknownHostException:"),
        };
        let number = |word: &str| word.trim_end_matches([':', '.']).parse::<u16>().ok();
        let implied = match (before(2), before(1), &words[index + 1..]) {
            _ if words[index].contains(":$") => None,
            ("http", "::", _) => Some(80),
            ("https", "::", _) => Some(443),
            (_, "-h", ["-p", port, ..]) => number(port),
            (_, _, ["port", port, ..]) if is_ip || is_announced => number(port),
            (_, _, [port, ..]) if (1..=5).any(|distance| before(distance) == "nc") => number(port).filter(|_| host != "sleep"),
            _ => None,
        };
        let port = port.or(implied).map(i64::from);
        let is_host = is_ip || is_announced || port.is_some() || host.contains(".svc");
        (is_name || is_ip).then(|| Address { host: host.to_owned(), port, is_host })
    };
    (0..words.len()).filter_map(address).collect()
}

/// `DB_` for the variable `DB_HOST`.
fn prefix_of_host<'s>(setting: &'s Setting) -> Option<&'s str> {
    let prefix = ["HOST", "HOSTNAME", "ADDR", "ADDRESS", "SERVER"].iter().find_map(|end| setting.name.strip_suffix(end));
    prefix.filter(|_| setting.form == Form::Variable)
}

/// `DB_PORT` for the variable `DB_HOST`.
pub fn port_variable<'s, 'a>(all: &'s [Setting<'a>], host: &Setting) -> Option<&'s Setting<'a>> {
    let prefix = prefix_of_host(host)?;
    all.iter().find(|one| one.name.strip_suffix("PORT") == Some(prefix))
}

/// Those of some settings, each with the position of its setting.
pub fn in_settings(all: &[Setting]) -> Vec<(Address, usize)> {
    let mut found = Vec::new();
    for (index, setting) in all.iter().enumerate() {
        let is_host = prefix_of_host(setting).is_some();
        let mut own = in_text(setting.text());
        // Answers show hosts, so no other part of a Secret may be taken for one.
        if setting.is_secret() && !is_host {
            let after_login = setting.text().rsplit_once('@').or_else(|| setting.text().split_once("://"));
            own.retain(|one| {
                one.is_host && setting.text().contains("://") && after_login.is_some_and(|(_, rest)| rest.starts_with(&one.host))
            });
        }
        if let [only] = &mut own[..]
            && is_host
        {
            only.is_host = true;
            only.port = only.port.or_else(|| port_variable(all, setting)?.text().parse().ok());
        }
        found.extend(own.into_iter().map(|one| (one, index)));
    }
    found
}

/// Those of a container's command line, environment and files.
pub fn in_spec(facts: &Facts, pod: &Object, container: &v1::Container) -> Vec<Address> {
    in_settings(&settings::all(facts, pod, container)).into_iter().map(|(one, _)| one).collect()
}

/// The pod with this IP address.
pub fn pod<'f>(facts: &'f Facts, address: &Address) -> Option<&'f Object> {
    let ip = address.ip()?;
    facts.list("Pod", "").iter().find(|pod| {
        let mut own = list!(pod, Pod.status.pod_ips).iter().map(|one| &one.ip).chain(get!(pod, Pod.status.pod_ip));
        !pod.is_finished() && !is_true!(pod, Pod.spec.host_network) && own.any(|own| own.parse() == Ok(ip))
    })
}

/// The namespace and the name of the Service that a host means to a pod in a namespace; `None` for a host outside the cluster.
pub fn service<'a>(facts: &'a Facts, host: &'a str, namespace: &'a str) -> Option<(&'a str, &'a str)> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        let has_ip = |one: &&Object| {
            list!(one, Service.spec.cluster_ips).iter().chain(get!(one, Service.spec.cluster_ip)).any(|own| own.parse() == Ok(ip))
        };
        return facts.list("Service", "").iter().find(has_ip).map(|one| (one.namespace(), one.name()));
    }
    let (own, is_qualified) = host.split_once(".svc").map_or((host, false), |(own, _)| (own, true));
    match own.split('.').collect::<Vec<_>>()[..] {
        ["localhost"] => None,
        [name] => Some((namespace, name)),
        [name, other] | [_, name, other] if is_qualified || facts.get("Namespace", "", other).is_some() => Some((other, name)),
        // A pod of a StatefulSet.
        [_, name] if facts.get("Service", namespace, name).is_some_and(|one| one.is_headless()) => Some((namespace, name)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_told_from_other_words() {
        let hosts = |text| {
            in_text(text)
                .into_iter()
                .filter(|one| one.is_host && !one.is_local())
                .map(|one| format!("{} {:?}", one.host, one.port))
                .collect::<Vec<_>>()
        };
        assert_eq!(hosts("wget -q http://api/v1; sleep 5"), ["api Some(80)"]);
        assert_eq!(hosts("until nc -w 2 db 5432; do sleep 1; done"), ["db Some(5432)"]);
        assert_eq!(hosts("postgres://me:secret@db.prod:5432/x at 12:30 localhost:80"), ["db.prod Some(5432)"]);
        assert_eq!(hosts("main.go:12: dial tcp: lookup db on 10.96.0.10:53: no such host"), ["db None"]);
        assert_eq!(hosts("read tcp 10.244.0.3:41000->10.96.0.7:80: i/o timeout"), ["10.96.0.7 Some(80)"]);
        assert_eq!(hosts("dial tcp [fd00::7]:80: connect ECONNREFUSED fd00::7:80"), ["fd00::7 Some(80)"; 2]);
        assert_eq!(hosts("Connection refused: db/10.96.0.7:5432"), ["db Some(5432)"]);
        assert_eq!(hosts("HTTPConnectionPool(host='api', port=81): Max retries"), ["api Some(81)"]);
        assert_eq!(hosts(r#"server at "db" (10.96.0.7), port 5432 failed"#), ["db None", "10.96.0.7 Some(5432)"]);
        assert_eq!(hosts(r#"failed, client: 10.0.0.1, upstream: "http://10.96.0.7/", host: "a:80""#), ["10.96.0.7 Some(80)"]);
        assert_eq!(hosts("nslookup $name; nslookup db.${NS}.svc"), [""; 0]);
        assert_eq!(hosts("nslookup cache && echo web.shop.svc."), ["cache None", "web.shop.svc None"]);
    }
}
