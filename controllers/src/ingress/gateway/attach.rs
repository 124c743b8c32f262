//! Which ListenerSets belong to a Gateway, and which routes to a listener. The rules hold for every controller's Gateways.

use balsa_api::pod::selector_matches;
use balsa_routes::gateway::matching::covers;

use super::api::{Allowed, GROUP, Listener, Object, Observed, Parent, Problem, ROUTES, Reference, Route, problem};
use crate::common::Key;

/// Whether some host fits both hostnames.
pub fn intersect(one: &str, other: &str) -> bool {
    covers(one, other) || covers(other, one)
}

impl Listener {
    pub fn is_http(&self) -> bool {
        matches!(self.protocol.as_str(), "HTTP" | "HTTPS")
    }

    /// The kinds of routes that it takes.
    pub fn kinds(&self) -> Vec<&'static str> {
        let named = &self.allowed_routes.kinds;
        ROUTES
            .into_iter()
            .filter(|kind| self.is_http() && (named.is_empty() || named.iter().any(|own| own.is(GROUP, kind))))
            .collect()
    }

    /// The hostnames that it has in common with a route.
    pub fn hostnames(&self, route: &Route) -> Vec<String> {
        if route.hostnames.is_empty() || route.hostnames.iter().any(|name| covers(name, &self.hostname)) {
            return vec![self.hostname.clone()];
        }
        route.hostnames.iter().filter(|name| covers(&self.hostname, name)).cloned().collect()
    }

    /// Whether an HTTPRoute and a GRPCRoute want a common host here.
    pub fn is_contested(&self, one: &Object<Route>, other: &Object<Route>) -> bool {
        one.kind != other.kind && {
            let taken = self.hostnames(&other.spec);
            self.hostnames(&one.spec).iter().any(|name| taken.iter().any(|own| intersect(name, own)))
        }
    }
}

impl Observed {
    fn allows(&self, allowed: &Allowed, owner: &Key, other: &Key) -> bool {
        match allowed.namespaces.from.as_deref() {
            Some("All") => true,
            Some("Same") | None => owner.namespace == other.namespace,
            Some("Selector") => self.namespaces.iter().any(|own| {
                own.metadata.name.as_ref() == Some(&other.namespace)
                    && selector_matches(allowed.namespaces.selector.as_ref(), own.metadata.labels.as_ref())
            }),
            Some(_) => false,
        }
    }

    /// The ListenerSets that name a Gateway: those that it allows, and the others.
    pub fn sets_of(&self, gateway: &Object<Parent>) -> (Vec<&Object<Parent>>, Vec<&Object<Parent>>) {
        let named = self.sets.iter().filter(|set| set.spec.parent_ref.names(&set.key, gateway));
        named.partition(|set| gateway.spec.allowed_listeners.as_ref().is_some_and(|own| self.allows(own, &gateway.key, &set.key)))
    }

    /// The Gateway and its ListenerSets, in the order of precedence.
    pub fn parents<'a>(&'a self, gateway: &'a Object<Parent>) -> Vec<&'a Object<Parent>> {
        [vec![gateway], self.sets_of(gateway).0].concat()
    }

    /// The listeners to which a route attaches by one of its references to a parent, or why there are none.
    pub fn attach<'a>(
        &self,
        route: &Object<Route>,
        by: &Reference,
        parent: &'a Object<Parent>,
    ) -> Result<Vec<&'a Listener>, Problem> {
        let none = |reason, text: &str| Err(problem(reason, format!("no listener of the {} {} {text}", parent.kind, parent.key)));
        let mut listeners = Vec::from_iter(&parent.spec.listeners);
        listeners.retain(|own| {
            by.section_name.as_ref().is_none_or(|name| *name == own.name) && by.port.is_none_or(|port| port == own.port)
        });
        if listeners.is_empty() {
            return none("NoMatchingParent", "has this sectionName and port");
        }
        listeners.retain(|own| own.kinds().contains(&route.kind) && self.allows(&own.allowed_routes, &parent.key, &route.key));
        if listeners.is_empty() {
            return none(
                "NotAllowedByListeners",
                &format!("allows {}s from {}: see allowedRoutes", route.kind, route.key.namespace),
            );
        }
        listeners.retain(|own| !own.hostnames(&route.spec).is_empty());
        if listeners.is_empty() {
            return none("NoMatchingListenerHostname", "has a hostname in common with the route");
        }
        Ok(listeners)
    }

    /// The routes of a listener, each with its index in [`Self::routes`].
    pub fn routes_of(&self, parent: &Object<Parent>, listener: &Listener) -> Vec<(usize, &Object<Route>)> {
        let is_attached = |route: &Object<Route>| {
            let references = route.spec.parent_refs.iter().filter(|by| by.names(&route.key, parent));
            references.flat_map(|by| self.attach(route, by, parent).unwrap_or_default()).any(|own| own.name == listener.name)
        };
        self.routes.iter().enumerate().filter(|(_, route)| is_attached(route)).collect()
    }
}
