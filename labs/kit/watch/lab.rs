//! Lab 5: watches without gaps. The task is in README.md.
//!
//! Keep no state between calls. Debug with `eprintln!`: standard output belongs to the grader.

choice! {
    pub enum Change {
        Put = "put",
        Delete = "delete",
    }
}

choice! {
    pub enum Reason {
        Closed = "closed",
        Gone = "gone",
        Listed = "listed",
    }
}

choice! {
    pub enum Action {
        Watch = "watch",
        List = "list",
    }
}

record! {
    pub struct Cache {
        /// For each pod's name, the revision of its last change.
        pub pods: std::collections::BTreeMap<String, usize>,
        /// For you to remember how far the cache has got.
        pub revision: usize,
    }
}

record! {
    pub struct Event {
        pub cache: Cache,
        pub change: Change,
        pub pod: String,
        /// The revision of this change.
        pub revision: usize,
    }
}

record! {
    pub struct List {
        pub cache: Cache,
        /// All pods that exist at this revision.
        pub pods: std::collections::BTreeMap<String, usize>,
        pub revision: usize,
    }
}

record! {
    pub struct Disconnected {
        pub cache: Cache,
        /// (connection lost, 410 Gone, list finished)
        pub reason: Reason,
        /// The server's newest revision.
        pub server_revision: usize,
    }
}

record! {
    pub struct Next {
        pub action: Action,
        /// A watch delivers the changes with a revision greater than this.
        pub after: usize,
    }
}

/// The watch delivers a change. Return the new cache.
pub fn on_event(event: Event) -> Cache {
    // solution:
    let mut pods = event.cache.pods;
    match event.change {
        Change::Put => pods.insert(event.pod, event.revision),
        Change::Delete => pods.remove(&event.pod),
    };
    Cache { pods, revision: event.revision }
    // skeleton:
    // let mut cache = event.cache;
    // match event.change {
    //     Change::Put => cache.pods.insert(event.pod, event.revision),
    //     Change::Delete => cache.pods.remove(&event.pod),
    // };
    // cache
    // end
}

/// The list that you asked for arrives. Return the new cache.
pub fn on_list(listed: List) -> Cache {
    // solution:
    Cache { pods: listed.pods, revision: listed.revision }
    // skeleton:
    // listed.cache
    // end
}

/// No watch is open. What should the client ask the server for?
pub fn reconnect(state: Disconnected) -> Next {
    // solution:
    let action = if state.reason == Reason::Gone { Action::List } else { Action::Watch };
    Next { action, after: state.cache.revision }
    // skeleton:
    // Next { action: Action::Watch, after: state.server_revision }
    // end
}

functions!(on_event, on_list, reconnect);
