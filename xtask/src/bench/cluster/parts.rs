//! Scheduler, controllers and hollow nodes of either side, as processes of their own.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};
use balsa_process::identity::names;
use balsa_process::tls::TlsFiles;
use balsa_tests::Background;

use crate::bench::api::system::{Programs, System};
use crate::bench::members::start_server;

/// One of the two systems that are compared.
pub struct Side {
    /// API server and store.
    pub programs: Programs,
    /// kube-scheduler or balsa-scheduler.
    pub scheduler: PathBuf,
    /// kube-controller-manager or balsa-controllers.
    pub controllers: PathBuf,
    /// balsa-nodeagent; none for the other side, whose kubelet cannot be hollow.
    pub agent: Option<PathBuf>,
}

impl Side {
    /// Whether this is the peer.
    pub fn is_kubernetes(&self) -> bool {
        self.agent.is_none()
    }
}

/// Where the scheduler shows its figures, counted from the API server's port.
const SCHEDULER: u16 = 3;
/// Where the controllers show theirs.
const CONTROLLERS: u16 = 4;
/// Requests per second that Kubernetes' components may send: they limit themselves to 50 and 20 otherwise. As many as in
/// Kubernetes' own performance suite.
const QPS: &str = "--kube-api-qps=5000 --kube-api-burst=5000";

/// One of them; it ends with this value.
pub struct Part {
    /// As figures call it.
    pub name: &'static str,
    /// Where it serves `/metrics`.
    pub port: u16,
    child: Background,
}

impl Part {
    fn start(name: &'static str, port: u16, program: &Path, folder: &Path, arguments: &str) -> Result<Self> {
        let child = start_server(Command::new(program), arguments, &folder.join(format!("{name}.log")))?;
        Ok(Self { name, port, child })
    }

    /// Its process.
    pub fn id(&self) -> u32 {
        self.child.0.id()
    }

    /// Fails where it has ended.
    pub fn check(&mut self) -> Result<()> {
        match self.child.0.try_wait()? {
            Some(status) => bail!("the {} ended with {status}; see its log in target/bench-cluster", self.name),
            None => Ok(()),
        }
    }
}

/// The scheduler of a side.
pub fn scheduler(side: &Side, system: &System) -> Result<Part> {
    let (files, port) = (system.identity("scheduler", names::SCHEDULER, &[])?, system.port + SCHEDULER);
    let arguments = match side.is_kubernetes() {
        true => format!("{} {QPS}", kubernetes(&files, system, "scheduler", port)?),
        false => format!("--listen=127.0.0.1:{port} --listen-grpc=127.0.0.1:0 {}", balsa(&files, system, "scheduler1")),
    };
    Part::start("scheduler", port, &side.scheduler, system.folder(), &arguments)
}

/// The controllers of a side. Both give every node a /24, as clusters do.
pub fn controllers(side: &Side, system: &System) -> Result<Part> {
    let port = system.port + CONTROLLERS;
    let arguments = match side.is_kubernetes() {
        true => {
            // Without an identity for each of its controllers it needs one that may do what they all may.
            let files = system.identity("controllers", names::CONTROLLERS, &[names::MASTERS])?;
            let (key, ca) = (system.folder().join("pki/sa.key"), files.ca.display().to_string());
            format!(
                "{} {QPS} --service-account-private-key-file={} --root-ca-file={ca} --allocate-node-cidrs=true \
                 --cluster-cidr=10.0.0.0/8 --service-cluster-ip-range=10.96.0.0/16 --configure-cloud-routes=false",
                kubernetes(&files, system, "controllers", port)?,
                key.display()
            )
        }
        false => {
            let files = system.identity("controllers", names::CONTROLLERS, &[])?;
            format!("--listen=127.0.0.1:{port} --cluster-cidr=10.0.0.0/8 {}", balsa(&files, system, "controllers1"))
        }
    };
    Part::start("controllers", port, &side.controllers, system.folder(), &arguments)
}

/// An agent that plays nodes `hollow-0` and up.
pub fn hollow(side: &Side, system: &System, count: usize) -> Result<Part> {
    let program = side.agent.as_ref().context("only Balsa has hollow nodes")?;
    let files = system.identity("hollow", "hollow-nodes", &[names::MASTERS])?;
    let (ca, cert, key) = (files.ca.display(), files.cert.display(), files.key.display());
    let arguments = format!(
        "--node-name=hollow --hollow={count} --runtime=fake --state-dir={} --apiservers=https://localhost:{} \
         --tls-ca={ca} --tls-cert={cert} --tls-key={key}",
        system.folder().join("hollow").display(),
        system.port + 1
    );
    Part::start("agent", 0, program, system.folder(), &arguments)
}

fn balsa(files: &TlsFiles, system: &System, name: &str) -> String {
    let (ca, cert, key) = (files.ca.display(), files.cert.display(), files.key.display());
    format!("--name={name} --apiservers=https://localhost:{} --tls-ca={ca} --tls-cert={cert} --tls-key={key}", system.port + 1)
}

/// Flags of a Kubernetes component that serves its metrics to anybody on loopback, and never waits for a lease.
fn kubernetes(files: &TlsFiles, system: &System, name: &str, port: u16) -> Result<String> {
    let path = system.kubeconfig(name, files)?;
    let (ca, cert, key) = (files.ca.display(), files.cert.display(), files.key.display());
    Ok(format!(
        "--kubeconfig={} --leader-elect=false --bind-address=127.0.0.1 --secure-port={port} --client-ca-file={ca} \
         --tls-cert-file={cert} --tls-private-key-file={key} --authorization-always-allow-paths=/healthz,/readyz,/livez,/metrics",
        path.display()
    ))
}

/// The sum of all series of a counter in Prometheus' text format; `None` where there is none.
pub fn sum_of(text: &str, counter: &str) -> Option<u64> {
    let series = text.lines().filter_map(|line| {
        let rest = line.strip_prefix(counter)?;
        let rest = match rest.strip_prefix('{') {
            Some(labelled) => labelled.rsplit_once('}')?.1,
            None => rest.strip_prefix(' ')?,
        };
        rest.split_whitespace().next()?.parse::<f64>().ok()
    });
    let values: Vec<f64> = series.collect();
    (!values.is_empty()).then(|| values.iter().sum::<f64>() as u64)
}

#[cfg(test)]
mod tests {
    use super::sum_of;

    #[test]
    fn all_series_of_a_counter_are_summed_and_no_others() {
        let text = "# TYPE calls counter\ncalls_total{code=\"200\",verb=\"GET /a b\"} 3\ncalls_total{code=\"409\"} 4.0 1700000000\n\
                    calls_total_other 100\ncalls_total 5\n";
        assert_eq!(sum_of(text, "calls_total"), Some(12));
        assert_eq!(sum_of("", "calls_total"), None);
    }
}
