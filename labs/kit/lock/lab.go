// Lab 2: a lock that expires. The task is in README.md.
//
// Keep no state between calls. Debug with println.
package main

type Lock struct {
	Holder  string `json:"holder"`  // A client's name, or "" if the lock is free.
	Token   int    `json:"token"`   // Given to the holder, which sends it with every write.
	Expires int    `json:"expires"` // In seconds on the lock server's clock.
}

type Acquire struct {
	Lock   Lock   `json:"lock"`
	Client string `json:"client"`
	Now    int    `json:"now"` // The lock server's clock, in seconds.
	Ttl    int    `json:"ttl"` // A grant or renewal is valid for this many seconds from now.
}

type Release struct {
	Lock   Lock   `json:"lock"`
	Client string `json:"client"`
}

type Write struct {
	Token   int `json:"token"`   // The token that came with this write.
	Highest int `json:"highest"` // The highest token of all writes accepted so far; 0 at first.
}

// A client wants to get or renew the lock. Return the new lock; the request is granted if the client is its holder.
func acquire(request Acquire) Lock {
	// solution:
	lock := request.Lock
	if lock.Holder == request.Client {
		lock.Expires = request.Now + request.Ttl
	} else if lock.Holder == "" || request.Now >= lock.Expires {
		lock = Lock{Holder: request.Client, Token: lock.Token + 1, Expires: request.Now + request.Ttl}
	}
	return lock
	// skeleton:
	// lock := request.Lock
	// if lock.Holder == "" || request.Now >= lock.Expires {
	// 	lock.Holder = request.Client
	// 	lock.Expires = request.Now + request.Ttl
	// }
	// return lock
	// end
}

// A client that believes it holds the lock gives it back. Return the new lock.
func release(request Release) Lock {
	// solution:
	if request.Lock.Holder == request.Client {
		request.Lock.Holder = ""
	}
	return request.Lock
	// skeleton:
	// request.Lock.Holder = ""
	// return request.Lock
	// end
}

// Runs on the storage server, which cannot see the lock. Should it accept this write?
func accept(write Write) bool {
	// solution:
	return write.Token >= write.Highest
	// skeleton:
	// return true
	// end
}

var functions = map[string]function{
	"acquire": serve(acquire),
	"release": serve(release),
	"accept":  serve(accept),
}
