//! Services, ReplicaSets, StatefulSets and ReplicationControllers, as far as they say which pods belong together.
//!
//! Pods without topology spread constraints of their own are spread by this.

use std::collections::BTreeMap;

use balsa_api::selector::Operator;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use super::labels::Labelled as _;
use super::pod::PodInfo;
use super::selector::Selector;

/// (namespace, name)
type Key = (String, String);

/// Which pods belong to whom.
#[derive(Debug, Default)]
pub struct Owners {
    services: BTreeMap<String, BTreeMap<String, BTreeMap<String, String>>>,
    /// By kind.
    controllers: BTreeMap<&'static str, BTreeMap<Key, Selector>>,
}

/// Kinds of controllers that say which pods are theirs.
pub const CONTROLLERS: [&str; 3] = ["ReplicaSet", "StatefulSet", "ReplicationController"];

impl Owners {
    /// A Service with this selector is there; with `None` it is gone, or selects nothing.
    pub fn set_service(&mut self, namespace: &str, name: &str, selector: Option<&BTreeMap<String, String>>) {
        let services = self.services.entry(namespace.to_owned()).or_default();
        match selector {
            Some(selector) => drop(services.insert(name.to_owned(), selector.clone())),
            None => drop(services.remove(name)),
        }
        if services.is_empty() {
            self.services.remove(namespace);
        }
    }

    /// A controller with this selector is there; with `None` it is gone.
    pub fn set_controller(&mut self, kind: &'static str, key: Key, selector: Option<&LabelSelector>) {
        let controllers = self.controllers.entry(kind).or_default();
        match selector.and_then(Selector::new) {
            Some(selector) => drop(controllers.insert(key, selector)),
            None => drop(controllers.remove(&key)),
        }
    }

    /// The pods that belong together with `pod`; an empty selector where nobody says.
    pub fn selector_of(&self, pod: &PodInfo) -> Selector {
        let mut selector = Selector::default();
        let services = self.services.get(&pod.namespace).into_iter().flat_map(BTreeMap::values);
        let has = |(key, value): (&String, &String)| pod.labels.value(key) == Some(value.as_str());
        for wanted in services.filter(|wanted| wanted.iter().all(has)) {
            for (key, value) in wanted {
                selector = selector.with(key, Operator::In, value);
            }
        }
        let meta = pod.wants.object.as_ref().map(|object| &object.metadata);
        let Some(owner) = meta.and_then(balsa_api::pod::controller_of) else { return selector };
        let known = self.controllers.get(owner.kind.as_str());
        let key = (pod.namespace.clone(), owner.name.clone());
        match known.and_then(|known| known.get(&key)) {
            Some(own) => selector.and(own.clone()),
            None => selector,
        }
    }
}
