// Lab 7: a controller that survives a kill at every line. The task is in README.md.
//
// Keep no state between calls. Debug with println.
package main

import "fmt"

// solution:
import (
	"slices"
)

// skeleton:
// end
type App struct {
	Name      string   `json:"name"`
	Replicas  int      `json:"replicas"`  // The number of pods that the user wants.
	Status    int      `json:"status"`    // The number of pods that the controller last reported.
	Finalizer bool     `json:"finalizer"` // While this is set, a deleted app stays visible.
	Deleting  bool     `json:"deleting"`  // The user has deleted the app.
	Pods      []string `json:"pods"`      // The names of its pods, sorted.
}

type Call struct {
	Verb string `json:"verb"` // "add_finalizer" | "remove_finalizer" | "create" | "delete" | "set_status"
	Arg  string `json:"arg"`  // A pod's name for create and delete, a number as text for set_status, otherwise "".
}

// Return the API calls to make, in order. The controller may be killed after any of them.
func reconcile(app App) []Call {
	// solution:
	var calls []Call
	if app.Deleting {
		for _, pod := range app.Pods {
			calls = append(calls, Call{"delete", pod})
		}
		return append(calls, Call{"remove_finalizer", ""})
	}
	if !app.Finalizer {
		calls = append(calls, Call{"add_finalizer", ""})
	}
	var names []string
	for i := 0; i < app.Replicas; i++ {
		names = append(names, fmt.Sprint(app.Name, "-", i))
	}
	for _, pod := range app.Pods {
		if !slices.Contains(names, pod) {
			calls = append(calls, Call{"delete", pod})
		}
	}
	for _, name := range names {
		if !slices.Contains(app.Pods, name) {
			calls = append(calls, Call{"create", name})
		}
	}
	if app.Status != app.Replicas {
		calls = append(calls, Call{"set_status", fmt.Sprint(app.Replicas)})
	}
	return calls
	// skeleton:
	// calls := []Call{{"set_status", fmt.Sprint(app.Replicas)}}
	// for i := app.Status; i < app.Replicas; i++ {
	// 	calls = append(calls, Call{"create", fmt.Sprint(app.Name, "-", i)})
	// }
	// return calls
	// end
}

var functions = map[string]function{
	"reconcile": serve(reconcile),
}
