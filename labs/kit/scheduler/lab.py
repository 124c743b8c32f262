"""Lab 6: a scheduler. The task is in README.md.

Keep no state between calls. Debug with print().
Records are dicts that also allow a dot: x.name is x["name"]. You may change and return them.

Pod
    name: str
    cpu: int                   Requested, in thousandths of a core.
    memory: int                Requested, in MiB.
    node: str                  Empty if it has none yet.
    phase: str                 "pending" | "running" | "terminating" | "finished"

Node
    name: str
    cpu: int                   The total for all its pods, not what is left.
    memory: int
    cordoned: bool             Closed to new pods.

View
    pod: Pod                   The pod that needs a node.
    nodes: list of Node
    bound: list of Pod         Pods with a node, according to the scheduler's cache.
    assumed: list of Pod       Pods that you have placed and that are not in `bound` yet.
"""


def schedule(view):
    """View -> str

    Return the name of a node for the pod, or "" if it has to wait.
    """
    # solution:
    best, most = "", -1
    for node in view.nodes:
        pods = [pod for pod in view.bound + view.assumed if pod.node == node.name and pod.phase != "finished"]
        cpu = node.cpu - view.pod.cpu - sum(pod.cpu for pod in pods)
        memory = node.memory - view.pod.memory - sum(pod.memory for pod in pods)
        if not node.cordoned and cpu >= 0 and memory >= 0 and cpu > most:
            best, most = node.name, cpu
    return best
    # skeleton:
    # return view.nodes[0].name
    # end
