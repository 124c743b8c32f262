//! The verbs of the command line, and its completion scripts.

use balsa_cluster::compose::in_container;
use balsa_cluster::docker::{host_network, probe};
use balsa_cluster::lifecycle::down;
use balsa_cluster::lifecycle::machines::{join, leave, token};
use balsa_cluster::state::leftovers;
use clap::{CommandFactory as _, Parser, Subcommand};

use crate::services::SERVICES;
use crate::{at, chaos, dev, diff, door, envtest, kubectl, logs, open, registry, snapshot, status, story, toolbox, up, why};

/// A light Kubernetes on a Raft: start, inspect, fault-test and stop a cluster on a Docker Engine.
#[derive(Parser)]
#[command(version = crate::VERSION)]
pub struct Arguments {
    #[command(subcommand)]
    pub verb: Verb,
}

#[derive(Subcommand)]
pub enum Verb {
    /// Create a cluster, start it as its record has it, or change it; wait until it is ready.
    Up(up::Options),
    /// Stop the cluster; its data is kept unless --wipe is given.
    Down(down::Options),
    /// Save a whole cluster, restore it, or move it as a file; `up --from` makes a clone.
    #[command(subcommand)]
    Snapshot(snapshot::Verb),
    /// Give all nodes a login for an image registry, or remove it.
    #[command(subcommand)]
    Registry(registry::Verb),
    /// Print the command with which another machine joins a cluster from `up --advertise`.
    #[command(mut_args = chaos::layout_flag)]
    Token(token::Options),
    /// Make this machine a node of a cluster; `token` prints the whole command.
    Join(join::Options),
    /// Drain this machine, remove it from its cluster and delete its data.
    #[command(mut_args = chaos::layout_flag)]
    Leave(leave::Options),
    /// List the clusters of this machine.
    List,
    /// Show the status of stores, API servers, leaders, nodes and pods; exit with 1 if the cluster is unhealthy.
    Status(status::Options),
    /// Open the cluster's web page in a browser, and print its link.
    Open(open::Options),
    /// Name the cause of an object's problem and suggest a fix; without an object, list all problems.
    Why(why::Options),
    /// Show the timeline of a pod or another object, even a deleted one.
    Story(story::Options),
    /// Run a command against a past state of the cluster: `at -10m -- kubectl get pods`.
    At(at::Options),
    /// List the objects created, changed and deleted between two times: `diff -10m now`.
    Diff(diff::Options),
    /// Collect logs, status and objects into one archive for a bug report, without keys and Secrets.
    Logs(logs::Options),
    /// Run kubectl on the cluster, also where its ports are not on this machine.
    Kubectl(kubectl::Options),
    /// Print the cluster's kubeconfig.
    Kubeconfig(kubectl::Kubeconfig),
    /// Bring the cluster's ports to this machine's localhost until Ctrl-C, from an engine over ssh or TCP or outside this container.
    Forward(door::Options),
    /// Inject faults for a minute under a test workload, then check the cluster's promises: PASS, FAIL or UNKNOWN.
    #[command(mut_args = chaos::layout_flag)]
    Chaos(chaos::Chaos),
    /// Inject one fault, which ends by itself: `fault pause store:leader --for 10s`.
    #[command(mut_args = chaos::fault_flag)]
    Fault(Box<chaos::Fault>),
    /// Run a whole cluster in one process, with fake pods by default.
    Dev(dev::Options),
    /// Print a folder with etcd and kube-apiserver for the tests of Go operators: `export KUBEBUILDER_ASSETS=$(balsa envtest)`.
    Envtest(envtest::Options),
    /// Coursework: labs on distributed systems and a Raft project, with a grader.
    Lab(balsa_labs::Options),
    /// Print a shell completion script: `source <(balsa completion bash)`.
    Completion {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Check a cluster's record, and make its certificates and kubeconfig. For `docker compose up`.
    #[command(hide = true)]
    Certificates(in_container::Certificates),
    /// Wait until the nodes are Ready. For `docker compose up`.
    #[command(hide = true)]
    AwaitReady,
    /// Stop the pods when Compose stops their cluster.
    #[command(hide = true)]
    StopPods(balsa_cluster::compose::pod_stopper::Options),
    /// Write the files of the images into a folder. For the Dockerfile.
    #[command(hide = true)]
    ImageFiles {
        /// The folder.
        folder: std::path::PathBuf,
    },
    /// Run a verb for `docker compose run balsa`.
    #[command(hide = true)]
    Toolbox(toolbox::Options),
    /// Say what the engine's machine lacks. Started by `up`.
    #[command(hide = true)]
    Probe(probe::Options),
    /// Check or clean a machine's network. Started by `up`, `join` and `down`.
    #[command(hide = true)]
    HostNetwork(host_network::Options),
    /// Read and change a cluster's volume. Started by `up`.
    #[command(hide = true)]
    State,
    /// Copy a cluster's state. Started by `snapshot`.
    #[command(hide = true)]
    SnapshotWorker,
    /// Finish what a killed `snapshot` has left. Started by `snapshot` and `up`.
    #[command(hide = true)]
    FinishSnapshot,
    /// Connect a command to the cluster's network. Started by that command.
    #[command(hide = true)]
    Tunnel,
    /// Remove what a cluster leaves on the machine. Called by `down`, as root.
    #[command(hide = true)]
    CleanUp(leftovers::Options),
    /// Mount a volume of the class `chaos`. Started by node agents.
    #[command(hide = true)]
    MountDisk(crate::chaos_disks::Options),
    /// Hold one fault and heal it. Started by `chaos` and `fault`.
    #[command(hide = true)]
    Inject(balsa_chaos::inject::Options),
}

/// The script for a shell. It completes the services and their flags too.
pub fn completion(shell: clap_complete::Shell) -> String {
    let services = SERVICES.map(|service| (service.command)().name(service.word));
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command().subcommands(services), "balsa", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn bash_completes_verbs_and_flags() -> anyhow::Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(file.path(), completion(clap_complete::Shell::Bash))?;
        let script = r#"source "$0"; COMP_WORDS=(balsa "$@"); COMP_CWORD=$#; _balsa balsa "${@: -1}" ""; echo "${COMPREPLY[*]}""#;
        for (words, expected) in
            [(&["stor"][..], "story store"), (&["up", "--dual"], "--dual-stack"), (&["observer", "--keep-h"], "--keep-hours")]
        {
            let output = Command::new("bash").args(["-c", script]).arg(file.path()).args(words).output()?;
            assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), expected, "{}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(())
    }
}
