//! The API servers' place in the network: the balancer in front of them, and their way to the pods.

use super::Layout;
use crate::definition::shape::CONTROL_PLANE;

impl Layout {
    /// A control-plane machine has one from the start, because others may join while its kubeconfig is in use.
    pub fn needs_balancer(&self) -> bool {
        self.machine.as_ref().map_or(self.apiservers > 1, |own| own.number().is_some())
    }

    /// The published port of the balancer, if the cluster has one.
    pub fn balancer_port(&self) -> Option<u16> {
        self.api_balancer_port.filter(|_| self.needs_balancer())
    }

    /// The port that the cluster's context names.
    pub fn context_port(&self) -> u16 {
        self.balancer_port().unwrap_or(self.api_port)
    }

    /// Whether node agents can give the API servers routes to the pods. Another pod network may use any addresses.
    pub fn routes_api_servers(&self) -> bool {
        self.cni_conf.is_none() && !self.no_pod_network
    }

    /// The control-plane node that the API server with this index counts as, as in kind.
    pub fn node_of_apiserver(&self, index: usize) -> Option<String> {
        self.control_plane_nodes().into_iter().cycle().nth(index)
    }

    /// The real nodes with that role.
    pub fn control_plane_nodes(&self) -> Vec<String> {
        let mut nodes = self.node_names();
        nodes.retain(|node| self.shape_of(node).labels.contains_key(CONTROL_PLANE) && !self.shape_of(node).fake);
        nodes
    }

    /// kind's name of the API on its network: that of the balancer, or else of the control-plane node.
    pub fn internal_api_host(&self) -> Option<String> {
        let name = &self.stand_in.as_ref()?.name;
        if !self.needs_balancer() {
            return self.api_nodes().into_iter().next();
        }
        let host = format!("{name}-external-load-balancer");
        // A longer one would not fit into a DNS label.
        Some(if host.len() < 64 { host } else { format!("{name}-balancer") })
    }

    /// The names of the nodes that lead their port 6443 to the API servers, as kind's do.
    pub fn api_nodes(&self) -> Vec<String> {
        self.control_plane_nodes().iter().filter_map(|node| self.shape_of(node).name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::settings::Settings;
    use crate::disk::folder::{Content, Saved};
    use crate::plan::{self, Facts};

    fn settings(lines: &str) -> Settings {
        Settings::parse(format!("version: 1\n{lines}").as_bytes()).unwrap()
    }

    fn up(before: Option<&Layout>, wanted: &Settings) -> Result<Layout, String> {
        let saved = before.map(|layout| Saved { settings: layout.settings(), ..Saved::default() });
        let content = saved.map_or(Content::Empty, |saved| Content::Cluster(saved.into()));
        let facts = Facts { name: "balsa".into(), content, ..Facts::default() };
        plan::up(&facts, wanted, None, &|_| true).map(|up| up.layout).map_err(|error| error.to_string())
    }

    #[test]
    fn several_api_servers_get_a_balancer_and_keep_their_ports() {
        let released = Layout { api_port: 7443, ..Layout::default() };
        let upgraded = up(Some(&released), &settings("")).unwrap();
        assert_eq!((upgraded.context_port(), upgraded.api_ports()), (7442, released.api_ports()));
        let single = up(None, &settings("apiservers: 1")).unwrap();
        assert_eq!((single.api_balancer_port, single.context_port()), (None, 6443));
        assert!(!single.services().contains(&"balancer".to_owned()));
    }

    #[test]
    fn a_given_port_moves_only_those_that_are_not_chosen_yet() {
        let wanted = settings("api-balancer-port: 6443");
        let new = up(None, &wanted).unwrap();
        assert_eq!((new.context_port(), new.api_port), (6443, 6543));
        let existing = up(None, &settings("")).unwrap();
        assert!(up(Some(&existing), &wanted).unwrap_err().contains("--api-port and --api-balancer-port both lead to port 6443"));
        assert_eq!(up(Some(&existing), &settings("api-port: 6442")).unwrap().context_port(), 6441);
    }

    #[test]
    fn kinds_port_passes_from_the_first_server_to_the_balancer() {
        let released = Layout { api_port: 7000, ..Layout::default() };
        let upgraded =
            up(Some(&released), &Settings { kind_file: Some(Default::default()), ..settings("api-balancer-port: 7000") })
                .unwrap();
        assert_eq!((upgraded.context_port(), upgraded.api_port, upgraded.api_port_of(1)), (7000, 6443, 17000));
    }

    #[test]
    fn api_servers_are_spread_over_the_control_plane_nodes() {
        let shape = format!("{{labels: {{{CONTROL_PLANE}: ''}}}}");
        let layout = Layout::new(settings(&format!("node-shapes: {{node1: {shape}, node3: {shape}}}")));
        assert_eq!([0, 1, 2].map(|index| layout.node_of_apiserver(index).unwrap()), ["node1", "node3", "node1"]);
        assert_eq!(Layout::default().node_of_apiserver(0), None);
    }
}
