//! Real API servers on a real store, with faults between them.
//!
//! | tests | what |
//! |---|---|
//! | [`writes`] | one fault at a chosen moment of one write |
//! | [`seeded`] | random writes under random faults, checked against the store's history |
//! | [`identity`] | endpoints of another cluster, restored backups, learners |

mod check;
mod client;
mod cluster;
mod history;
mod identity;
mod link;
mod seeded;
mod workload;
mod writes;
