//! The verbs of the command line. Their groups and examples are in `command_line/pages.yaml`.

use balsa_cluster::compose::in_container;
use balsa_cluster::docker::{host_network, probe};
use balsa_cluster::lifecycle::down;
use balsa_cluster::lifecycle::machines::{join, leave, token};
use balsa_cluster::state::leftovers;
use clap::{Parser, Subcommand};

use crate::{at, chaos, dev, diff, door, envtest, kubectl, logs, open, registry, snapshot, status, story, toolbox, up, why};

/// A light Kubernetes on Docker, with diagnosis, history and fault injection.
#[derive(Parser)]
#[command(version = crate::VERSION)]
pub struct Arguments {
    #[command(subcommand)]
    pub verb: Verb,
}

#[derive(Subcommand)]
pub enum Verb {
    /// Create, start or change a cluster.
    ///
    /// Waits until it is ready. A flag that is left out keeps the cluster's value.
    Up(up::Options),
    /// Stop a cluster, or delete it with --wipe.
    Down(down::Options),
    /// Save a whole cluster, restore it, or move it as a file.
    #[command(subcommand)]
    Snapshot(snapshot::Verb),
    /// Manage the nodes' logins for image registries.
    #[command(subcommand)]
    Registry(registry::Verb),
    /// Print the command that joins another machine to the cluster.
    ///
    /// The cluster must be from `up --advertise`.
    Token(token::Options),
    /// Make this machine a node of a cluster.
    Join(join::Options),
    /// Remove this machine from its cluster.
    ///
    /// Drains it first, and deletes its data.
    Leave(leave::Options),
    /// List the clusters of this machine.
    List(crate::list::Options),
    /// Show the health of stores, API servers, nodes and pods.
    ///
    /// Exits with 1 if the cluster is unhealthy.
    Status(status::Options),
    /// Open the cluster's web page in a browser.
    Open(open::Options),
    /// Find the cause of a problem, and suggest a fix.
    Why(why::Options),
    /// Show the timeline of an object, even a deleted one.
    Story(story::Options),
    /// Run a command against a past state of the cluster.
    At(at::Options),
    /// Show what changed between two times.
    Diff(diff::Options),
    /// Collect an archive for a bug report.
    ///
    /// It has logs, status and objects, but no keys or Secrets.
    Logs(logs::Options),
    /// Run kubectl on the cluster.
    ///
    /// Also works if the cluster's ports are on another machine.
    Kubectl(kubectl::Options),
    /// Print the cluster's kubeconfig.
    Kubeconfig(kubectl::Kubeconfig),
    /// Forward the ports of a remote cluster to localhost.
    ///
    /// For an engine over ssh or TCP, or outside this container. Runs until Ctrl-C.
    Forward(door::Options),
    /// Test an application or the control plane under faults.
    Chaos(chaos::Chaos),
    /// Inject one fault, for a time or until you heal it.
    Fault(Box<chaos::Fault>),
    /// Run a whole cluster in one process, with fake pods by default.
    Dev(dev::Options),
    /// Provide etcd and kube-apiserver for the tests of Go operators.
    ///
    /// Prints the folder that has them.
    Envtest(envtest::Options),
    /// Do labs on distributed systems and Raft, with a grader.
    Lab(balsa_labs::Options),
    /// Print a shell completion script.
    Completion {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the version.
    Version {
        /// Output format.
        #[arg(short, long, value_enum, default_value = "text")]
        output: balsa_terminal::Output,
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
