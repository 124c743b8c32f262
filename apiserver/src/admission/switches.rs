//! The admission plug-ins that flags can switch on and off.

use clap::ValueEnum;

/// With Kubernetes' names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum PlugIn {
    DefaultTolerationSeconds,
    LimitRanger,
    NamespaceLifecycle,
    /// No flag can switch it off.
    #[value(skip)]
    NodeRestriction,
    PodNodeSelector,
    PodSecurity,
    Priority,
    ResourceQuota,
    RuntimeClass,
    ServiceAccount,
    StorageObjectInUseProtection,
    TaintNodesByCondition,
}

/// Those that are on without a flag. The help of `--enable-admission-plugins` names the others.
const DEFAULT: [PlugIn; 11] = [
    PlugIn::DefaultTolerationSeconds,
    PlugIn::LimitRanger,
    PlugIn::NamespaceLifecycle,
    PlugIn::NodeRestriction,
    PlugIn::PodSecurity,
    PlugIn::Priority,
    PlugIn::ResourceQuota,
    PlugIn::RuntimeClass,
    PlugIn::ServiceAccount,
    PlugIn::StorageObjectInUseProtection,
    PlugIn::TaintNodesByCondition,
];

/// The plug-ins that are on.
pub fn enabled(enable: &[PlugIn], disable: &[PlugIn]) -> Vec<PlugIn> {
    let is_on = |one: &PlugIn| enable.contains(one) || DEFAULT.contains(one) && !disable.contains(one);
    PlugIn::value_variants().iter().copied().chain([PlugIn::NodeRestriction]).filter(is_on).collect()
}
