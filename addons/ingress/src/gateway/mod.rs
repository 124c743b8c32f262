//! Serves Gateways. Each port of each Gateway has a port of its own in the proxy, to which the Gateway's Service leads.

mod answer;
pub(crate) mod ports;
