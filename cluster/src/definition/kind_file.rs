//! What `up` has to know of settings that come from kind's file. Pure.

use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KindFile {
    /// Whether neither the file nor a flag says which cluster is meant.
    pub lacks_name: bool,
    /// By flag, such as `--pod-cidr` or `--set apiserver.audit-log-path`, what the user has written in its place.
    pub spellings: BTreeMap<String, String>,
}

impl KindFile {
    /// A flag as messages have to call it.
    pub fn spelling<'a>(&'a self, flag: &'a str) -> &'a str {
        self.spellings.get(flag).map_or(flag, String::as_str)
    }
}
