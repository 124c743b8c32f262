// Lab 5: watches without gaps. The task is in README.md.
//
// Keep no state between calls. Debug with println.
package main

type Cache struct {
	Pods     map[string]int `json:"pods"`     // For each pod's name, the revision of its last change.
	Revision int            `json:"revision"` // For you to remember how far the cache has got.
}

type Event struct {
	Cache    Cache  `json:"cache"`
	Change   string `json:"change"` // "put" | "delete"
	Pod      string `json:"pod"`
	Revision int    `json:"revision"` // The revision of this change.
}

type List struct {
	Cache    Cache          `json:"cache"`
	Pods     map[string]int `json:"pods"` // All pods that exist at this revision.
	Revision int            `json:"revision"`
}

type Disconnected struct {
	Cache          Cache  `json:"cache"`
	Reason         string `json:"reason"`          // "closed" | "gone" | "listed" (connection lost, 410 Gone, list finished)
	ServerRevision int    `json:"server_revision"` // The server's newest revision.
}

type Next struct {
	Action string `json:"action"` // "watch" | "list"
	After  int    `json:"after"`  // A watch delivers the changes with a revision greater than this.
}

// The watch delivers a change. Return the new cache.
func onEvent(event Event) Cache {
	// solution:
	pods := event.Cache.Pods
	if event.Change == "put" {
		pods[event.Pod] = event.Revision
	} else {
		delete(pods, event.Pod)
	}
	return Cache{Pods: pods, Revision: event.Revision}
	// skeleton:
	// cache := event.Cache
	// if event.Change == "put" {
	// 	cache.Pods[event.Pod] = event.Revision
	// } else {
	// 	delete(cache.Pods, event.Pod)
	// }
	// return cache
	// end
}

// The list that you asked for arrives. Return the new cache.
func onList(listed List) Cache {
	// solution:
	return Cache{Pods: listed.Pods, Revision: listed.Revision}
	// skeleton:
	// return listed.Cache
	// end
}

// No watch is open. What should the client ask the server for?
func reconnect(state Disconnected) Next {
	// solution:
	if state.Reason == "gone" {
		return Next{Action: "list", After: state.Cache.Revision}
	}
	return Next{Action: "watch", After: state.Cache.Revision}
	// skeleton:
	// return Next{Action: "watch", After: state.ServerRevision}
	// end
}

var functions = map[string]function{
	"on_event":  serve(onEvent),
	"on_list":   serve(onList),
	"reconnect": serve(reconnect),
}
