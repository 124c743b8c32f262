//! CNI configuration and answers: text to plain data and back.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use balsa_api::cidr::Cidrs;
use balsa_api::quantity::Quantity;
use balsa_nodeagent_runtime::HostPort;
use serde_json::{Map, Value, json};

/// Versions of the protocol that are known here, oldest first.
const VERSIONS: [&str; 7] = ["0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"];
/// containerd's capability for the pod's annotations.
const ANNOTATIONS: &str = "io.kubernetes.cri.pod-annotations";

/// Values of capabilities, by name.
pub type Capabilities = Map<String, Value>;

/// A list of plugins that together make a pod's network.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ConfigList {
    /// Name of the network.
    pub name: String,
    /// CNI specification version used with the plugins.
    pub version: String,
    /// Configuration of each plugin, in the order of ADD.
    pub plugins: Vec<Map<String, Value>>,
    /// Whether it is ours, so that routes between nodes are ours too.
    pub built_in: bool,
}

impl ConfigList {
    /// Whether a plugin of it makes hostPorts.
    pub fn maps_ports(&self) -> bool {
        self.wants("portMappings")
    }

    fn wants(&self, capability: &str) -> bool {
        self.plugins.iter().any(|plugin| declares(plugin, capability))
    }

    /// Whether the agent hands it the node's pod CIDR, and so keeps the routes between nodes.
    pub fn uses_node_routes(&self) -> bool {
        self.built_in || self.wants("ipRanges")
    }

    /// Whether pods of an earlier list must be detached, because their routes would be removed or their addresses reallocated.
    pub fn displaces(&self, earlier: &Self) -> bool {
        let (ours, theirs) = (self.uses_node_routes(), earlier.uses_node_routes());
        ours != theirs || (ours && (self.built_in, &self.name) != (earlier.built_in, &earlier.name))
    }

    /// The pod's capability arguments that the plugins request, except ports.
    ///
    /// # Errors
    /// Names an invalid bandwidth annotation.
    pub fn capabilities(&self, pod_cidr: Cidrs, annotations: &BTreeMap<String, String>) -> Result<Capabilities, String> {
        let mut values = Capabilities::new();
        if self.wants("ipRanges") {
            values.insert("ipRanges".to_owned(), ranges(pod_cidr));
        }
        if self.wants(ANNOTATIONS) {
            values.insert(ANNOTATIONS.to_owned(), json!(annotations));
        }
        if self.wants("bandwidth") {
            values.extend(bandwidth(annotations)?.map(|limits| ("bandwidth".to_owned(), limits)));
        }
        Ok(values)
    }

    /// What a plugin gets on its standard input.
    pub fn input(
        &self,
        plugin: &Map<String, Value>,
        previous: Option<&Value>,
        ports: &[HostPort],
        values: &Capabilities,
    ) -> Value {
        let mut input = plugin.clone();
        input.insert("name".to_owned(), json!(self.name));
        input.insert("cniVersion".to_owned(), json!(self.version));
        if let Some(previous) = previous {
            input.insert("prevResult".to_owned(), previous.clone());
        }
        let mut values = values.clone();
        if !ports.is_empty() {
            values.insert("portMappings".to_owned(), port_mappings(ports));
        }
        values.retain(|capability, _| declares(plugin, capability));
        if !values.is_empty() {
            input.insert("runtimeConfig".to_owned(), Value::Object(values));
        }
        input.remove("capabilities");
        Value::Object(input)
    }
}

fn declares(plugin: &Map<String, Value>, capability: &str) -> bool {
    plugin.get("capabilities").and_then(|capabilities| capabilities.get(capability)) == Some(&Value::Bool(true))
}

/// The pod's limits, with containerd's bounds and burst.
fn bandwidth(annotations: &BTreeMap<String, String>) -> Result<Option<Value>, String> {
    let mut limits = Map::new();
    for direction in ["ingress", "egress"] {
        let key = format!("kubernetes.io/{direction}-bandwidth");
        let Some(text) = annotations.get(&key) else { continue };
        let rate = text.parse::<Quantity>().ok().map(|rate| rate.units()).filter(|rate| (1_000..=10_i64.pow(15)).contains(rate));
        let rate = rate.ok_or_else(|| format!("annotation {key}: {text:?} is not a rate from 1k to 1P bits per second"))?;
        limits.insert(format!("{direction}Rate"), json!(rate));
        limits.insert(format!("{direction}Burst"), json!(u32::MAX));
    }
    Ok((!limits.is_empty()).then_some(Value::Object(limits)))
}

/// One range set per IP family, so that a pod gets an address of each.
fn ranges(pod_cidr: Cidrs) -> Value {
    pod_cidr.iter().map(|range| json!([{"subnet": range.to_string()}])).collect()
}

fn port_mappings(ports: &[HostPort]) -> Value {
    let each = ports.iter().map(|port| {
        json!({
            "hostPort": port.host_port,
            "containerPort": port.container_port,
            "protocol": port.protocol.to_ascii_lowercase(),
            "hostIP": port.host_ip.map(|ip| ip.to_string()).unwrap_or_default(),
        })
    });
    each.collect()
}

/// `ptp` and `host-local`: each pod has a link of its own to the node, which routes what pods of one node send to each other.
/// Packet rules see it like all other traffic; on a bridge they would only with the kernel module `br_netfilter`, which Docker
/// Engine no longer loads. Masquerading is not the plugin's: it would hide pods from each other across nodes.
pub fn built_in(pod_cidr: Cidrs, data_dir: &Path) -> ConfigList {
    let routes: Value = pod_cidr.iter().zip(["0.0.0.0/0", "::/0"]).map(|(_, all)| json!({"dst": all})).collect();
    let plugin = json!({
        "type": "ptp",
        "ipMasq": false,
        "ipam": {
            "type": "host-local",
            "dataDir": data_dir.to_string_lossy(),
            "ranges": ranges(pod_cidr),
            "routes": routes,
        },
    });
    let plugins = plugin.as_object().cloned().into_iter().collect();
    ConfigList { name: "pods".to_owned(), version: "0.4.0".to_owned(), plugins, built_in: true }
}

/// The first list in a directory, by file name; `None` where there is none.
///
/// # Errors
/// Says which file is not a configuration and why.
pub fn first_in(dir: &Path) -> Result<Option<ConfigList>, String> {
    let Ok(entries) = std::fs::read_dir(dir) else { return Ok(None) };
    let is_config = |path: &std::path::PathBuf| {
        path.extension().is_some_and(|extension| ["conflist", "conf", "json"].iter().any(|known| extension == *known))
    };
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).filter(is_config).collect();
    paths.sort();
    let Some(path) = paths.first() else { return Ok(None) };
    let text = balsa_process::files::read_text(path).map_err(|error| format!("{}: {error}", path.display()))?;
    parse(&text).map(Some).map_err(|error| format!("{}: {error}", path.display()))
}

/// Reads a list (`plugins`) or a single plugin's configuration.
pub fn parse(text: &str) -> Result<ConfigList, String> {
    let value: Map<String, Value> =
        serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| error.to_string())?;
    let string = |key: &str| value.get(key).and_then(Value::as_str).map(str::to_owned);
    let plugins = match value.get("plugins") {
        None => vec![value.clone()],
        Some(Value::Array(plugins)) => plugins
            .iter()
            .map(|plugin| plugin.as_object().cloned().ok_or("a plugin is not an object"))
            .collect::<Result<_, _>>()?,
        Some(_) => return Err("plugins is not a list".to_owned()),
    };
    if plugins.is_empty() || plugins.iter().any(|plugin| plugin_type(plugin).is_none()) {
        return Err("every plugin needs a type".to_owned());
    }
    let listed = value.get("cniVersions").and_then(Value::as_array).into_iter().flatten();
    let offered: Vec<&str> = value.get("cniVersion").into_iter().chain(listed).filter_map(Value::as_str).collect();
    let version = VERSIONS.iter().rfind(|known| offered.contains(known)).or_else(|| offered.first());
    Ok(ConfigList {
        name: string("name").ok_or("a network needs a name")?,
        version: version.copied().unwrap_or("0.2.0").to_owned(),
        plugins,
        built_in: false,
    })
}

/// The plugin's executable name; paths are rejected.
pub fn plugin_type(plugin: &Map<String, Value>) -> Option<&str> {
    plugin.get("type").and_then(Value::as_str).filter(|name| !name.is_empty() && !name.contains('/'))
}

/// The pod's addresses in a result of any version of the protocol.
pub fn addresses(result: &Value) -> Vec<IpAddr> {
    let lists = result.get("ips").and_then(Value::as_array);
    let newer = lists.into_iter().flatten().filter_map(|ip| ip.get("address"));
    let older = ["ip4", "ip6"].into_iter().filter_map(|family| result.get(family)?.get("ip"));
    let texts = newer.chain(older).filter_map(Value::as_str);
    texts.filter_map(|text| text.split('/').next()?.parse().ok()).collect()
}

/// Interfaces that a result names in the node's own namespace.
pub fn node_interfaces(result: &Value) -> Vec<String> {
    let all = result.get("interfaces").and_then(Value::as_array).into_iter().flatten();
    let own = all.filter(|interface| interface.get("sandbox").and_then(Value::as_str).unwrap_or_default().is_empty());
    own.filter_map(|interface| interface.get("name")?.as_str().map(str::to_owned)).collect()
}

/// A failed plugin's error, in one line.
pub fn failure(plugin: &str, stdout: &str, stderr: &str) -> String {
    let answer: Option<Value> = serde_json::from_str(stdout.trim()).ok();
    let text = |key: &str| answer.as_ref().and_then(|answer| answer.get(key)?.as_str().map(str::to_owned));
    let words = match (text("msg"), text("details")) {
        (Some(msg), Some(details)) if !details.is_empty() => format!("{msg}: {details}"),
        (Some(msg), _) => msg,
        (None, _) => format!("{} {}", stdout.trim(), stderr.trim()).trim().to_owned(),
    };
    format!("plugin type={plugin:?} failed: {words}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_built_in_list_has_the_nodes_range() {
        let cidr: Cidrs = "10.244.1.0/24".parse().expect("a range");
        let list = built_in(cidr, Path::new("/state/cni"));
        let input = list.input(&list.plugins[0], None, &[], &Map::new());
        assert_eq!(input["ipam"]["ranges"][0][0]["subnet"], "10.244.1.0/24");
        assert_eq!(input["ipam"]["dataDir"], "/state/cni");
        assert_eq!((&input["cniVersion"], &input["name"]), (&json!("0.4.0"), &json!("pods")));
        assert!(!list.maps_ports());
    }

    #[test]
    fn lists_and_single_plugins_are_read() {
        let list = parse(
            r#"{"cniVersion":"1.0.0","name":"net","plugins":[{"type":"ptp"},
            {"type":"portmap","capabilities":{"portMappings":true}}]}"#,
        )
        .expect("a list");
        assert!(list.maps_ports() && !list.built_in);
        let port = HostPort { host_ip: None, host_port: 8080, container_port: 80, protocol: "TCP".into() };
        let input = list.input(&list.plugins[1], Some(&json!({"ips": []})), std::slice::from_ref(&port), &Map::new());
        assert_eq!(input["runtimeConfig"]["portMappings"][0]["protocol"], "tcp");
        assert_eq!((&input["prevResult"], &input["capabilities"]), (&json!({"ips": []}), &Value::Null));
        assert_eq!(list.input(&list.plugins[0], None, &[port], &Map::new())["runtimeConfig"], Value::Null);

        assert_eq!(parse(r#"{"name":"n","type":"bridge"}"#).expect("one").plugins.len(), 1);
        for text in [
            "[]",
            r#"{"type":"bridge"}"#,
            r#"{"name":"n"}"#,
            r#"{"name":"n","plugins":[]}"#,
            r#"{"name":"n","plugins":[{"type":"../../bin/sh"}]}"#,
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn answers_of_all_versions_are_read() {
        let ips = |text: &str| addresses(&serde_json::from_str(text).expect("JSON"));
        let expected: Vec<IpAddr> = vec!["10.1.2.3".parse().expect("an address")];
        assert_eq!(ips(r#"{"ips":[{"version":"4","address":"10.1.2.3/24"}]}"#), expected);
        assert_eq!(ips(r#"{"ip4":{"ip":"10.1.2.3/24"}}"#), expected);
        assert_eq!(ips(r#"{"ips":[{"address":"what"}]}"#), Vec::<IpAddr>::new());
    }

    #[test]
    fn interfaces_of_the_node_are_told_from_the_pods() {
        let result = json!({"interfaces": [{"name": "veth1"}, {"name": "eth0", "sandbox": "/proc/7/ns/net"}, {"name": "veth2", "sandbox": ""}]});
        assert_eq!(node_interfaces(&result), ["veth1", "veth2"]);
        assert!(node_interfaces(&json!({})).is_empty());
    }

    #[test]
    fn failures_are_one_line() {
        let answer = r#"{"code":999,"msg":"failed to allocate","details":"no IP left"}"#;
        assert_eq!(failure("bridge", answer, ""), r#"plugin type="bridge" failed: failed to allocate: no IP left"#);
        assert_eq!(failure("x", "", "boom\n"), r#"plugin type="x" failed: boom"#);
    }

    #[test]
    fn the_highest_known_version_is_spoken() {
        for (fields, version) in [
            (r#""cniVersions":["0.4.0","1.1.0","2.0.0"],"#, "1.1.0"),
            (r#""cniVersion":"1.0.0","cniVersions":["0.3.1"],"#, "1.0.0"),
            (r#""cniVersion":"1.2.0","#, "1.2.0"),
            ("", "0.2.0"),
        ] {
            for start in ["", "\u{feff}\r\n"] {
                assert_eq!(parse(&format!(r#"{start}{{{fields}"name":"n","type":"ptp"}}"#)).expect("a list").version, version);
            }
        }
    }
}
