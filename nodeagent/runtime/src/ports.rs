//! Host ports as text, for container labels and network records.

use std::net::IpAddr;

use crate::HostPort;

/// Forwards as one label value: `<ip or *>/<host port>/<container port>/<protocol>`, joined by commas.
pub fn encode_ports(ports: &[HostPort]) -> String {
    let each = ports.iter().map(|port| {
        let ip = port.host_ip.map_or_else(|| "*".to_owned(), |ip| ip.to_string());
        format!("{ip}/{}/{}/{}", port.host_port, port.container_port, port.protocol)
    });
    each.collect::<Vec<_>>().join(",")
}

/// The inverse of [`encode_ports`]; skips what it cannot read.
pub fn decode_ports(label: &str) -> Vec<HostPort> {
    label.split(',').filter_map(decode_port).collect()
}

fn decode_port(text: &str) -> Option<HostPort> {
    let mut parts = text.split('/');
    let host_ip = match parts.next()? {
        "*" => None,
        ip => Some(ip.parse::<IpAddr>().ok()?),
    };
    Some(HostPort {
        host_ip,
        host_port: parts.next()?.parse().ok()?,
        container_port: parts.next()?.parse().ok()?,
        protocol: parts.next()?.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_survive_a_label() {
        let ports = vec![
            HostPort { host_ip: None, host_port: 8080, container_port: 80, protocol: "TCP".into() },
            HostPort { host_ip: "::1".parse().ok(), host_port: 53, container_port: 5353, protocol: "UDP".into() },
        ];
        assert_eq!(encode_ports(&ports), "*/8080/80/TCP,::1/53/5353/UDP");
        assert_eq!(decode_ports(&encode_ports(&ports)), ports);
        assert_eq!(decode_ports(""), vec![]);
        assert_eq!(decode_ports("*/x/80/TCP,*/1/2/UDP").len(), 1);
    }
}
