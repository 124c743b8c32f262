// Lab 4: Raft log and crashes. The task is in README.md.
//
// Keep no state between calls. Debug with println.
package main

type Entry struct {
	Term  int    `json:"term"` // The term of the leader that created the entry.
	Value string `json:"value"`
}

type Append struct {
	Log       []Entry `json:"log"`        // The follower's log. Indexes start at 1: entry i is `log[i - 1]`.
	PrevIndex int     `json:"prev_index"` // The index of the leader's entry just before `entries`; 0 if there is none.
	PrevTerm  int     `json:"prev_term"`  // The term of that entry; 0 if there is none.
	Entries   []Entry `json:"entries"`    // May be empty.
}

type Appended struct {
	Ok   bool    `json:"ok"`   // If false, the leader retries from one entry earlier.
	Log  []Entry `json:"log"`  // The follower's new log.
	Sync bool    `json:"sync"` // Write the log to disk before replying.
}

type Leader struct {
	Term    int     `json:"term"`
	Log     []Entry `json:"log"`     // Already on the leader's disk.
	Commit  int     `json:"commit"`  // The commit index so far.
	Matched []int   `json:"matched"` // For each of the two followers: the highest index that it has confirmed.
}

type Ballot struct {
	MyLastIndex int `json:"my_last_index"` // The length of the voter's log.
	MyLastTerm  int `json:"my_last_term"`  // The term of its last entry; 0 if there is none.
	LastIndex   int `json:"last_index"`    // The same two numbers for the candidate.
	LastTerm    int `json:"last_term"`
}

// A follower gets entries from the leader of its term. The message may be a late duplicate.
func onAppend(message Append) Appended {
	// solution:
	log, prev := message.Log, message.PrevIndex
	if prev > len(log) || (prev > 0 && log[prev-1].Term != message.PrevTerm) {
		return Appended{Ok: false, Log: log}
	}
	for i, entry := range message.Entries {
		if at := prev + i; at >= len(log) || log[at].Term != entry.Term {
			log = append(log[:at], entry)
		}
	}
	return Appended{Ok: true, Log: log, Sync: true}
	// skeleton:
	// return Appended{Ok: true, Log: append(message.Log, message.Entries...), Sync: false}
	// end
}

// Return the leader's new commit index. The writes up to it are acknowledged to the clients.
func commitIndex(leader Leader) int {
	// solution:
	index := max(leader.Matched[0], leader.Matched[1]) // The leader and one follower are a majority of three.
	if index > leader.Commit && leader.Log[index-1].Term == leader.Term {
		return index
	}
	return leader.Commit
	// skeleton:
	// return len(leader.Log)
	// end
}

// The voter has not voted in this term. Is the candidate's log good enough to get the vote?
func grantVote(ballot Ballot) bool {
	// solution:
	if ballot.LastTerm != ballot.MyLastTerm {
		return ballot.LastTerm > ballot.MyLastTerm
	}
	return ballot.LastIndex >= ballot.MyLastIndex
	// skeleton:
	// return true
	// end
}

var functions = map[string]function{
	"on_append":    serve(onAppend),
	"commit_index": serve(commitIndex),
	"grant_vote":   serve(grantVote),
}
