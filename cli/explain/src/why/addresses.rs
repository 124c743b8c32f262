//! The host names that a container's command, environment and output mention, and the Services that they mean.

use k8s_openapi::api::core::v1;

use super::references;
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

/// Every word that could be a host name.
pub fn in_text(text: &str) -> Vec<Address> {
    let text = text.char_indices().nth(SEARCHED).map_or(text, |(end, _)| &text[..end]).replace("://", " :// ");
    // A word with a variable in it is not a name yet.
    let is_part = |c: char| c.is_ascii_alphanumeric() || "-._:${}".contains(c);
    let words: Vec<&str> = text.split(|c| !is_part(c)).filter(|word| !word.is_empty()).collect();
    let address = |(index, word): (usize, &&str)| {
        let (host, port) = word.split_once(':').unwrap_or((word, ""));
        let (host, port) = (host.trim_end_matches('.'), port.trim_end_matches([':', '.']).parse::<u16>().ok());
        let before = |distance| index.checked_sub(distance).map_or("", |at| words[at]);
        let of_scheme = match (before(2), before(1)) {
            ("http", ":") => Some(80),
            ("https", ":") => Some(443),
            _ => None,
        };
        let next = words
            .get(index + 1)
            .and_then(|next| next.parse::<u16>().ok())
            .filter(|_| words[..index].iter().rev().take(5).any(|word| *word == "nc"));
        let port = port.or(of_scheme).or(next);
        let is_host = port.is_some() || matches!(before(1), "nslookup" | "hosts") || host.contains(".svc");
        let is_name = host.starts_with(|c: char| c.is_ascii_lowercase())
            && !host.contains(|c: char| "_${}".contains(c) || c.is_ascii_uppercase());
        (is_name && host != "localhost").then(|| Address { host: host.to_owned(), port: port.map(i64::from), is_host })
    };
    words.iter().enumerate().filter_map(address).collect()
}

/// Those of a container's command, arguments, probes and environment, also from ConfigMaps.
pub fn in_spec(facts: &Facts, pod: &Object, container: &v1::Container) -> Vec<Address> {
    let commands = [list!(container.command), list!(container.args), list!(container.readiness_probe.exec.command)];
    let mut found = in_text(&commands.concat().join(" "));
    found.extend(list!(container.env).iter().flat_map(|variable| in_text(text!(variable.value))));
    for config in references::of_environment(container).into_iter().filter(|config| config.kind == "ConfigMap") {
        let data = facts.get(config.kind, pod.namespace(), config.name).into_iter().flat_map(|one| map!(one, ConfigMap.data));
        found.extend(data.filter(|(key, _)| config.uses(key)).flat_map(|(_, value)| in_text(value)));
    }
    found
}

/// The namespace and the name of the Service that a host means to a pod in a namespace; `None` for a name outside the cluster.
pub fn service<'a>(facts: &Facts, host: &'a str, namespace: &'a str) -> Option<(&'a str, &'a str)> {
    let (own, is_qualified) = host.split_once(".svc").map_or((host, false), |(own, _)| (own, true));
    match own.split('.').collect::<Vec<_>>()[..] {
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
                .filter(|one| one.is_host)
                .map(|one| format!("{} {:?}", one.host, one.port))
                .collect::<Vec<_>>()
        };
        assert_eq!(hosts("wget -q http://api/v1; sleep 5"), ["api Some(80)"]);
        assert_eq!(hosts("until nc -w 2 db 5432; do sleep 1; done"), ["db Some(5432)"]);
        assert_eq!(hosts("postgres://me:secret@db.prod:5432/x at 12:30 localhost:80"), ["db.prod Some(5432)"]);
        assert_eq!(hosts("nslookup $name; nslookup db.${NS}.svc"), [""; 0]);
        assert_eq!(hosts("nslookup cache && echo web.shop.svc."), ["cache None", "web.shop.svc None"]);
    }
}
