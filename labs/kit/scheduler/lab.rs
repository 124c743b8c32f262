//! Lab 6: a scheduler. The task is in README.md.
//!
//! Keep no state between calls. Debug with `eprintln!`: standard output belongs to the grader.

choice! {
    pub enum Phase {
        Pending = "pending",
        Running = "running",
        Terminating = "terminating",
        Finished = "finished",
    }
}

record! {
    pub struct Pod {
        pub name: String,
        /// Requested, in thousandths of a core.
        pub cpu: usize,
        /// Requested, in MiB.
        pub memory: usize,
        /// Empty if it has none yet.
        pub node: String,
        pub phase: Phase,
    }
}

record! {
    pub struct Node {
        pub name: String,
        /// The total for all its pods, not what is left.
        pub cpu: usize,
        pub memory: usize,
        /// Closed to new pods.
        pub cordoned: bool,
    }
}

record! {
    pub struct View {
        /// The pod that needs a node.
        pub pod: Pod,
        pub nodes: Vec<Node>,
        /// Pods with a node, according to the scheduler's cache.
        pub bound: Vec<Pod>,
        /// Pods that you have placed and that are not in `bound` yet.
        pub assumed: Vec<Pod>,
    }
}

/// Return the name of a node for the pod, or "" if it has to wait.
pub fn schedule(view: View) -> String {
    // solution:
    let (mut best, mut most) = (String::new(), None);
    for node in &view.nodes {
        let pods = view.bound.iter().chain(&view.assumed).filter(|pod| pod.node == node.name && pod.phase != Phase::Finished);
        let cpu = view.pod.cpu + pods.clone().map(|pod| pod.cpu).sum::<usize>();
        let memory = view.pod.memory + pods.map(|pod| pod.memory).sum::<usize>();
        if !node.cordoned && cpu <= node.cpu && memory <= node.memory && Some(node.cpu - cpu) > most {
            (best, most) = (node.name.clone(), Some(node.cpu - cpu));
        }
    }
    best
    // skeleton:
    // view.nodes[0].name.clone()
    // end
}

functions!(schedule);
