//! Lab 7: a controller that survives a kill at every line. The task is in README.md.
//!
//! Keep no state between calls. Debug with `eprintln!`: standard output belongs to the grader.

choice! {
    pub enum Verb {
        AddFinalizer = "add_finalizer",
        RemoveFinalizer = "remove_finalizer",
        Create = "create",
        Delete = "delete",
        SetStatus = "set_status",
    }
}

record! {
    pub struct App {
        pub name: String,
        /// The number of pods that the user wants.
        pub replicas: usize,
        /// The number of pods that the controller last reported.
        pub status: usize,
        /// While this is set, a deleted app stays visible.
        pub finalizer: bool,
        /// The user has deleted the app.
        pub deleting: bool,
        /// The names of its pods, sorted.
        pub pods: Vec<String>,
    }
}

record! {
    pub struct Call {
        pub verb: Verb,
        /// A pod's name for create and delete, a number as text for set_status, otherwise "".
        pub arg: String,
    }
}

/// Return the API calls to make, in order. The controller may be killed after any of them.
pub fn reconcile(app: App) -> Vec<Call> {
    // solution:
    let call = |verb, arg: &str| Call { verb, arg: arg.to_owned() };
    if app.deleting {
        return app.pods.iter().map(|pod| call(Verb::Delete, pod)).chain([call(Verb::RemoveFinalizer, "")]).collect();
    }
    let mut calls = if app.finalizer { vec![] } else { vec![call(Verb::AddFinalizer, "")] };
    let names: Vec<String> = (0..app.replicas).map(|i| format!("{}-{i}", app.name)).collect();
    calls.extend(app.pods.iter().filter(|pod| !names.contains(pod)).map(|pod| call(Verb::Delete, pod)));
    calls.extend(names.iter().filter(|name| !app.pods.contains(name)).map(|name| call(Verb::Create, name)));
    if app.status != app.replicas {
        calls.push(call(Verb::SetStatus, &app.replicas.to_string()));
    }
    calls
    // skeleton:
    // let mut calls = vec![Call { verb: Verb::SetStatus, arg: app.replicas.to_string() }];
    // for i in app.status..app.replicas {
    //     calls.push(Call { verb: Verb::Create, arg: format!("{}-{i}", app.name) });
    // }
    // calls
    // end
}

functions!(reconcile);
