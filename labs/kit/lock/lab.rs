//! Lab 2: a lock that expires. The task is in README.md.
//!
//! Keep no state between calls. Debug with `eprintln!`: standard output belongs to the grader.

record! {
    pub struct Lock {
        /// A client's name, or "" if the lock is free.
        pub holder: String,
        /// Given to the holder, which sends it with every write.
        pub token: usize,
        /// In seconds on the lock server's clock.
        pub expires: usize,
    }
}

record! {
    pub struct Acquire {
        pub lock: Lock,
        pub client: String,
        /// The lock server's clock, in seconds.
        pub now: usize,
        /// A grant or renewal is valid for this many seconds from now.
        pub ttl: usize,
    }
}

record! {
    pub struct Release {
        pub lock: Lock,
        pub client: String,
    }
}

record! {
    pub struct Write {
        /// The token that came with this write.
        pub token: usize,
        /// The highest token of all writes accepted so far; 0 at first.
        pub highest: usize,
    }
}

/// A client wants to get or renew the lock. Return the new lock; the request is granted if the client is its holder.
pub fn acquire(request: Acquire) -> Lock {
    // solution:
    let Acquire { lock, client, now, ttl } = request;
    if lock.holder == client {
        Lock { expires: now + ttl, ..lock }
    } else if lock.holder.is_empty() || now >= lock.expires {
        Lock { holder: client, token: lock.token + 1, expires: now + ttl }
    } else {
        lock
    }
    // skeleton:
    // let mut lock = request.lock;
    // if lock.holder.is_empty() || request.now >= lock.expires {
    //     lock.holder = request.client;
    //     lock.expires = request.now + request.ttl;
    // }
    // lock
    // end
}

/// A client that believes it holds the lock gives it back. Return the new lock.
pub fn release(request: Release) -> Lock {
    // solution:
    if request.lock.holder == request.client { Lock { holder: String::new(), ..request.lock } } else { request.lock }
    // skeleton:
    // Lock { holder: String::new(), ..request.lock }
    // end
}

/// Runs on the storage server, which cannot see the lock. Should it accept this write?
pub fn accept(write: Write) -> bool {
    // solution:
    write.token >= write.highest
    // skeleton:
    // true
    // end
}

functions!(acquire, release, accept);
