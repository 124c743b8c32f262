// Lab 8: find the planted bug. The task is in README.md.
//
// Keep no state between calls. Debug with println.
package main

import "slices"

type Write struct {
	Value   int    `json:"value"`   // Appended to the store's list. No two writes have the same value.
	Outcome string `json:"outcome"` // "ok" | "failed" | "timeout"
	End     int    `json:"end"`     // The time at which the client got this outcome.
}

type Read struct {
	Start int   `json:"start"` // The time at which the client sent the read.
	End   int   `json:"end"`   // The time at which it got the reply.
	Seen  []int `json:"seen"`  // The list in the reply.
}

type History struct {
	Writes  []Write `json:"writes"`
	Reads   []Read  `json:"reads"`
	Watched []int   `json:"watched"` // The values that a watcher has received so far, in order.
	Stored  []int   `json:"stored"`  // The store's true list at the end, after all faults.
}

// Return the bug that this history proves, or none if a correct store could have produced it.
// Returns "none" | "ack_before_sync" | "apply_twice" | "keep_truncated" | "skip_read_index" | "drop_watch_event".
func diagnose(history History) string {
	// solution:
	count := map[int]int{}
	for _, value := range history.Stored {
		count[value]++
	}
	for _, write := range history.Writes {
		switch {
		case write.Outcome == "ok" && count[write.Value] == 0:
			return "ack_before_sync"
		case count[write.Value] > 1:
			return "apply_twice"
		case write.Outcome == "failed" && count[write.Value] > 0:
			return "keep_truncated"
		}
	}
	for _, read := range history.Reads {
		for _, write := range history.Writes {
			if write.Outcome == "ok" && write.End < read.Start && !slices.Contains(read.Seen, write.Value) {
				return "skip_read_index"
			}
		}
	}
	for i, value := range history.Watched {
		if i >= len(history.Stored) || history.Stored[i] != value {
			return "drop_watch_event"
		}
	}
	return "none"
	// skeleton:
	// for _, write := range history.Writes {
	// 	if !slices.Contains(history.Stored, write.Value) {
	// 		return "ack_before_sync"
	// 	}
	// }
	// return "none"
	// end
}

var functions = map[string]function{
	"diagnose": serve(diagnose),
}
