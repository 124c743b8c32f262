//! `up` and `down` as users type them: with flags that change or are forgotten, beside things of their own.
//!
//! Each test starts its own cluster.

mod belongings;
mod changes;
mod network;
mod record;
