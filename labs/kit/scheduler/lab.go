// Lab 6: a scheduler. The task is in README.md.
//
// Keep no state between calls. Debug with println.
package main

type Pod struct {
	Name   string `json:"name"`
	Cpu    int    `json:"cpu"`    // Requested, in thousandths of a core.
	Memory int    `json:"memory"` // Requested, in MiB.
	Node   string `json:"node"`   // Empty if it has none yet.
	Phase  string `json:"phase"`  // "pending" | "running" | "terminating" | "finished"
}

type Node struct {
	Name     string `json:"name"`
	Cpu      int    `json:"cpu"` // The total for all its pods, not what is left.
	Memory   int    `json:"memory"`
	Cordoned bool   `json:"cordoned"` // Closed to new pods.
}

type View struct {
	Pod     Pod    `json:"pod"` // The pod that needs a node.
	Nodes   []Node `json:"nodes"`
	Bound   []Pod  `json:"bound"`   // Pods with a node, according to the scheduler's cache.
	Assumed []Pod  `json:"assumed"` // Pods that you have placed and that are not in `bound` yet.
}

// Return the name of a node for the pod, or "" if it has to wait.
func schedule(view View) string {
	// solution:
	best, most := "", -1
	for _, node := range view.Nodes {
		cpu, memory := node.Cpu-view.Pod.Cpu, node.Memory-view.Pod.Memory
		for _, pod := range append(view.Bound, view.Assumed...) {
			if pod.Node == node.Name && pod.Phase != "finished" {
				cpu, memory = cpu-pod.Cpu, memory-pod.Memory
			}
		}
		if !node.Cordoned && cpu >= 0 && memory >= 0 && cpu > most {
			best, most = node.Name, cpu
		}
	}
	return best
	// skeleton:
	// return view.Nodes[0].Name
	// end
}

var functions = map[string]function{
	"schedule": serve(schedule),
}
