// Lab 1: who may answer? The task is in README.md.
//
// Keep no state between calls. Debug with println.
package main

type Reply struct {
	Name string `json:"name"` // The replica that replied.
	Term int    `json:"term"` // The newest term that it knows.
}

type Replica struct {
	Leader        bool    `json:"leader"`         // This replica believes that it is the leader.
	Term          int     `json:"term"`           // The newest term that it knows.
	Members       int     `json:"members"`        // The number of replicas, including this one.
	HeardRecently bool    `json:"heard_recently"` // By its own clock, a majority answered it a moment ago.
	Asked         bool    `json:"asked"`          // It has asked the others since this read arrived.
	Replies       []Reply `json:"replies"`        // The replies to that question. It does not reply to itself.
}

// A client wants to read. Answer from the local copy (yes), refuse (no), or ask the other replicas first (ask)?
// Returns "yes" | "no" | "ask".
func mayAnswer(replica Replica) string {
	// solution:
	if !replica.Leader {
		return "no"
	}
	if !replica.Asked {
		return "ask"
	}
	agree := 1
	for _, reply := range replica.Replies {
		if reply.Term == replica.Term {
			agree++
		}
	}
	if agree > replica.Members/2 {
		return "yes"
	}
	return "no"
	// skeleton:
	// if replica.Leader {
	// 	return "yes"
	// }
	// return "no"
	// end
}

var functions = map[string]function{
	"may_answer": serve(mayAnswer),
}
