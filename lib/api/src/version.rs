//! The Kubernetes release that Balsa follows. `tests/peers/follow` sets it.

macro_rules! release {
    ($minor:literal, $patch:literal) => {
        /// The minor version, as in `/version`.
        pub const MINOR: u32 = $minor;
        /// The whole version, as in `/version` and the metrics.
        pub const GIT_VERSION: &str = concat!("v1.", $minor, ".", $patch);
        /// The version that a node reports.
        pub const KUBELET: &str = concat!("v1.", $minor, ".0-balsa.", env!("CARGO_PKG_VERSION"));
        /// The user agent of HTTP probes.
        pub const PROBE_AGENT: &str = concat!("kube-probe/1.", $minor);
        /// The user agent of HTTP lifecycle hooks.
        pub const HOOK_AGENT: &str = concat!("kube-lifecycle/1.", $minor);
    };
}

release!(37, 2);
