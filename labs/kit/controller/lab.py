"""Lab 7: a controller that survives a kill at every line. The task is in README.md.

Keep no state between calls. Debug with print().
Records are dicts that also allow a dot: x.name is x["name"]. You may change and return them.

App
    name: str
    replicas: int              The number of pods that the user wants.
    status: int                The number of pods that the controller last reported.
    finalizer: bool            While this is set, a deleted app stays visible.
    deleting: bool             The user has deleted the app.
    pods: list of str          The names of its pods, sorted.

Call
    verb: str                  "add_finalizer" | "remove_finalizer" | "create" | "delete" | "set_status"
    arg: str                   A pod's name for create and delete, a number as text for set_status, otherwise "".
"""


def reconcile(app):
    """App -> list of Call

    Return the API calls to make, in order. The controller may be killed after any of them.
    """
    # solution:
    def call(verb, arg=""):
        return {"verb": verb, "arg": str(arg)}
    if app.deleting:
        deletes = [call("delete", pod) for pod in app.pods]
        return deletes + [call("remove_finalizer")]
    finalizer = [] if app.finalizer else [call("add_finalizer")]
    names = [f"{app.name}-{i}" for i in range(app.replicas)]
    changes = [call("delete", pod) for pod in app.pods if pod not in names]
    changes += [call("create", name) for name in names if name not in app.pods]
    status = [] if app.status == app.replicas else [call("set_status", app.replicas)]
    return finalizer + changes + status
    # skeleton:
    # calls = [{"verb": "set_status", "arg": str(app.replicas)}]
    # for i in range(app.status, app.replicas):
    #     calls.append({"verb": "create", "arg": f"{app.name}-{i}"})
    # return calls
    # end
