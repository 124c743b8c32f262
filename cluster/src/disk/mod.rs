//! A cluster's files: its folder with the record and the keys, kubeconfigs, and the index of all clusters' folders.

pub mod folder;
pub mod index;
pub mod kubeconfig;
pub mod logins;
pub mod page_link;
pub mod pki;
pub mod preflight;
pub mod privacy;
pub mod snapshot_paths;
pub mod stores;
pub mod switch;
pub mod wipe;
