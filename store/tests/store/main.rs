//! The store from outside: its key space against a naive model, etcd's semantics over the wire, clusters of three
//! with replicas that are stopped, killed, away, and come back.

#![allow(clippy::unwrap_used, reason = "tests")]

mod auth;
mod batch;
mod beside_etcd;
mod causes;
mod cluster;
mod counts;
mod damage;
mod encodings;
mod faults;
mod first_start;
mod format;
mod gateway;
mod growth;
mod http;
mod limits;
mod locks;
mod lossy;
mod maintenance;
mod membership;
mod model;
mod offline;
mod partitions;
mod process;
mod properties;
mod range_stream;
mod recorded;
mod semantics;
mod spaces;
mod support;
mod tokens;
mod tools;
mod unsynced;
mod upgrade;
mod upkeep;

use balsa_checks::history;
