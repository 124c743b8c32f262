//! Damaged and lost data: what `up`, `status` and `why` say, and the repairs.
//!
//! Each test starts its own cluster.

mod backup;
mod claims;
mod damage;
mod diagnosis;
mod faults;
mod recovery;
mod users;
mod vanished;
