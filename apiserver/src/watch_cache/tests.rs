//! Watches on a whole API server.

use balsa_api::kind::KindRef;
use serde_json::json;

use crate::request::{Call, DeleteOptions, Target};
use crate::rest::watch::WatchQuery;
use crate::storage::Store as _;
use crate::tests::Server;
use crate::watch_cache::selection::Selection;
use crate::watch_cache::watcher::Notice;

#[tokio::test]
async fn a_watch_gets_dropped_events_from_the_store_until_it_is_compacted() {
    let server = Server::start().await;
    let api = &server.rest.api;
    let kind = balsa_api::kinds::find("", "v1", "configmaps").unwrap();
    let (call, start) = (Call::internal("test"), server.store.revision().await.unwrap());
    let object = |name: &str, team: &str| json!({"metadata": {"name": name, "labels": {"team": team}}});
    let target = |name| Target { kind, namespace: "default", name };
    for (namespace, name) in [("default", "a"), ("kube-system", "other"), ("default", "b")] {
        api.create(&call, kind, namespace, object(name, "x").into()).await.unwrap();
    }
    api.replace(&call, target("a"), balsa_api::kind::Part::Main, object("a", "y").into()).await.unwrap();
    api.delete(&call, target("b"), &DeleteOptions::default()).await.unwrap();
    let end = server.store.revision().await.unwrap();
    api.wait_until_fresh(end).await.unwrap();

    let watch = async |count: usize| {
        let selection = Selection::parse(kind, "default", "team=x", "").unwrap();
        let query = WatchQuery { version: start.to_string(), timeout_seconds: 30, ..WatchQuery::default() };
        let (mut watcher, mut notices) = api.watch(&KindRef::BuiltIn(kind), selection, &query).await.unwrap();
        while notices.len() < count {
            notices.extend(watcher.next().await);
        }
        notices
    };
    let kept = format!("{:?}", watch(4).await);
    api.cache(kind).unwrap().state.write().window.trim(end, 0);
    let replayed = watch(4).await;
    assert!(matches!(replayed[..], [Notice::Added(_), Notice::Added(_), Notice::Deleted(_), Notice::Deleted(_)]), "{replayed:?}");
    assert_eq!(format!("{replayed:?}"), kept);

    server.store.compact(end).await.unwrap();
    assert!(matches!(watch(1).await[..], [Notice::TooOld { .. }]));
}
