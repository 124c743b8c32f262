//! A driver on real sockets: registered, staged once, published per pod, taken back in the opposite order, also by an
//! agent that did not make it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use balsa_process::lock::Mutex;
use balsa_proto::csi::node_server::{Node, NodeServer};
use balsa_proto::csi::node_service_capability::{Rpc, Type, rpc};
use balsa_proto::csi::*;
use balsa_proto::registration::registration_server::{Registration, RegistrationServer};
use balsa_proto::registration::{InfoRequest, PluginInfo, RegistrationStatus, RegistrationStatusResponse};
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolume, PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::storage::v1::{CSIDriver, VolumeAttachment};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Value, json};
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::{Request, Response, Status};

use super::mount::{Csi, Source};
use super::objects::CsiApi;
use super::registry::{Known, Registry};
use super::{Paths, attachment_name};
use crate::api::{ApiFailure, ApiResult, PodApi, Token};
use crate::env::fields::Surroundings;
use crate::volume::Layout;
use crate::volume::directories::Directories;
use crate::volume::mount::PodVolumes;
use crate::volume::storage::Storage;

type Calls = Arc<Mutex<Vec<String>>>;

#[derive(Clone)]
struct FakeDriver {
    endpoint: String,
    calls: Calls,
    contexts: Arc<Mutex<Vec<BTreeMap<String, String>>>>,
    /// The `volume_mount_group` of each publish call. `None`: the driver lacks the capability.
    groups: Arc<Mutex<Option<Vec<String>>>>,
    /// Calls that fail, such as `unstage h`.
    failing: Calls,
    /// Calls that never end.
    hanging: Calls,
}

impl FakeDriver {
    async fn fault(&self, call: String) -> Result<(), Status> {
        if self.hanging.lock().contains(&call) {
            std::future::pending::<()>().await;
        }
        if self.failing.lock().contains(&call) { Err(Status::internal("device is busy")) } else { Ok(()) }
    }

    fn count(&self, call: &str) -> usize {
        self.calls.lock().iter().filter(|made| made.starts_with(call)).count()
    }
}

type Answer<T> = Result<Response<T>, Status>;

#[async_trait]
impl Registration for FakeDriver {
    async fn get_info(&self, _: Request<InfoRequest>) -> Answer<PluginInfo> {
        let info = PluginInfo {
            r#type: "CSIPlugin".to_owned(),
            name: "fake.example.com".to_owned(),
            endpoint: self.endpoint.clone(),
            supported_versions: vec!["1.0.0".to_owned()],
        };
        Ok(Response::new(info))
    }

    async fn notify_registration_status(&self, status: Request<RegistrationStatus>) -> Answer<RegistrationStatusResponse> {
        self.calls.lock().push(format!("registered {}", status.into_inner().plugin_registered));
        Ok(Response::new(RegistrationStatusResponse {}))
    }
}

#[async_trait]
impl Node for FakeDriver {
    async fn node_stage_volume(&self, request: Request<NodeStageVolumeRequest>) -> Answer<NodeStageVolumeResponse> {
        let request = request.into_inner();
        assert!(request.staging_target_path.starts_with("/var/lib/kubelet/plugins/kubernetes.io/csi/fake.example.com/"));
        self.calls.lock().push(format!("stage {} {:?}", request.volume_id, request.publish_context));
        Ok(Response::new(NodeStageVolumeResponse {}))
    }

    async fn node_unstage_volume(&self, request: Request<NodeUnstageVolumeRequest>) -> Answer<NodeUnstageVolumeResponse> {
        let call = format!("unstage {}", request.into_inner().volume_id);
        self.calls.lock().push(call.clone());
        self.fault(call).await?;
        Ok(Response::new(NodeUnstageVolumeResponse {}))
    }

    async fn node_publish_volume(&self, request: Request<NodePublishVolumeRequest>) -> Answer<NodePublishVolumeResponse> {
        let request = request.into_inner();
        self.calls.lock().push(format!("publish {} {}", request.volume_id, request.target_path));
        self.contexts.lock().push(request.volume_context.into_iter().collect());
        if let Some(groups) = self.groups.lock().as_mut()
            && let Some(volume_capability::AccessType::Mount(mount)) = request.volume_capability.unwrap().access_type
        {
            groups.push(mount.volume_mount_group);
        }
        Ok(Response::new(NodePublishVolumeResponse {}))
    }

    async fn node_unpublish_volume(&self, request: Request<NodeUnpublishVolumeRequest>) -> Answer<NodeUnpublishVolumeResponse> {
        let request = request.into_inner();
        self.calls.lock().push(format!("unpublish {} {}", request.volume_id, request.target_path));
        self.fault(format!("unpublish {}", request.volume_id)).await?;
        Ok(Response::new(NodeUnpublishVolumeResponse {}))
    }

    async fn node_expand_volume(&self, request: Request<NodeExpandVolumeRequest>) -> Answer<NodeExpandVolumeResponse> {
        let request = request.into_inner();
        let bytes = request.capacity_range.map(|range| range.required_bytes).unwrap_or_default();
        self.calls.lock().push(format!("expand {} {bytes}", request.volume_id));
        self.fault(format!("expand {}", request.volume_id)).await?;
        if request.volume_id == "offline-only" {
            return Err(Status::failed_precondition("the volume is in use"));
        }
        if bytes > 1 << 40 {
            return Err(Status::out_of_range("too large"));
        }
        Ok(Response::new(NodeExpandVolumeResponse { capacity_bytes: bytes }))
    }

    async fn node_get_capabilities(&self, _: Request<NodeGetCapabilitiesRequest>) -> Answer<NodeGetCapabilitiesResponse> {
        let able = |kind: rpc::Type| NodeServiceCapability { r#type: Some(Type::Rpc(Rpc { r#type: kind.into() })) };
        let mut capabilities = vec![able(rpc::Type::StageUnstageVolume), able(rpc::Type::ExpandVolume)];
        if self.groups.lock().is_some() {
            capabilities.push(able(rpc::Type::VolumeMountGroup));
        }
        Ok(Response::new(NodeGetCapabilitiesResponse { capabilities }))
    }

    async fn node_get_info(&self, _: Request<NodeGetInfoRequest>) -> Answer<NodeGetInfoResponse> {
        let segments = [("topology.fake/zone".to_owned(), "a".to_owned())].into();
        let accessible_topology = Some(Topology { segments });
        Ok(Response::new(NodeGetInfoResponse { node_id: "n1".to_owned(), max_volumes_per_node: 7, accessible_topology }))
    }
}

#[derive(Default)]
struct FakeApi {
    spec: Mutex<Value>,
    attached: Mutex<bool>,
    labels: Mutex<BTreeMap<String, String>>,
    in_use: Mutex<Vec<String>>,
    claim_statuses: Mutex<Vec<Value>>,
}

#[async_trait]
impl CsiApi for FakeApi {
    async fn driver(&self, name: &str) -> ApiResult<Option<CSIDriver>> {
        Ok(serde_json::from_value(json!({"metadata": {"name": name}, "spec": *self.spec.lock()})).ok())
    }

    async fn attachment(&self, name: &str) -> ApiResult<VolumeAttachment> {
        assert_eq!(name, attachment_name("h", "fake.example.com", "n1"));
        let status = json!({"attached": *self.attached.lock(), "attachmentMetadata": {"device": "x"}});
        let spec = json!({"attacher": "fake.example.com", "nodeName": "n1", "source": {}});
        Ok(serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec, "status": status})).unwrap())
    }

    async fn label_node(&self, labels: &BTreeMap<String, String>) -> ApiResult<()> {
        self.labels.lock().extend(labels.clone());
        Ok(())
    }

    async fn in_use(&self, volumes: &[String]) -> ApiResult<()> {
        *self.in_use.lock() = volumes.to_vec();
        Ok(())
    }

    async fn patch_claim(&self, _: &PersistentVolumeClaim, patch: Value) -> ApiResult<()> {
        self.claim_statuses.lock().push(patch["status"].clone());
        Ok(())
    }
}

struct Pods;

#[async_trait]
impl PodApi for Pods {
    async fn patch_status(&self, _: &Pod, _: Value, _: &str) -> ApiResult<u64> {
        Ok(1)
    }
    async fn delete_pod(&self, _: &Pod, _: &str) -> ApiResult<()> {
        Ok(())
    }
    async fn config_map(&self, _: &str, _: &str) -> ApiResult<ConfigMap> {
        Err(ApiFailure::NotFound("no".to_owned()))
    }
    async fn secret(&self, _: &str, _: &str) -> ApiResult<Secret> {
        Err(ApiFailure::NotFound("no".to_owned()))
    }
    async fn claim(&self, _: &str, _: &str) -> ApiResult<PersistentVolumeClaim> {
        Err(ApiFailure::NotFound("no".to_owned()))
    }
    async fn volume(&self, _: &str) -> ApiResult<PersistentVolume> {
        Err(ApiFailure::NotFound("no".to_owned()))
    }
    async fn runtime_handler(&self, _: &str) -> ApiResult<String> {
        Err(ApiFailure::NotFound("no".to_owned()))
    }
    fn services(&self, _: &str) -> Vec<Service> {
        Vec::new()
    }
    async fn token(&self, _: &Pod, audience: Option<&str>, _: i64) -> ApiResult<Token> {
        let token = format!("token for {}", audience.unwrap_or("nobody"));
        Ok(Token { token, expires_at: jiff::Timestamp::UNIX_EPOCH })
    }
    fn event(&self, _: &Pod, _: &str, _: bool, _: &str, _: &str) {}
}

fn pod(uid: &str) -> Pod {
    serde_json::from_value(json!({"metadata": {"name": "p", "namespace": "n", "uid": uid},
        "spec": {"serviceAccountName": "sa", "containers": []}}))
    .unwrap()
}

fn source() -> Source {
    Source {
        name: "pv".to_owned(),
        driver: "fake.example.com".to_owned(),
        handle: "h".to_owned(),
        modes: vec!["ReadWriteOnce".to_owned()],
        ..Source::default()
    }
}

fn serve(paths: &Paths, calls: &Calls) -> FakeDriver {
    let driver = FakeDriver {
        endpoint: "/var/lib/kubelet/plugins/fake/csi.sock".to_owned(),
        calls: calls.clone(),
        contexts: Arc::default(),
        groups: Arc::default(),
        failing: Arc::default(),
        hanging: Arc::default(),
    };
    let listen = |path: PathBuf| {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        UnixListenerStream::new(UnixListener::bind(path).unwrap())
    };
    let own = listen(paths.of_host_path(Path::new(&driver.endpoint)));
    let registration = listen(paths.registry().join("fake-reg.sock"));
    let (node, plugin) = (NodeServer::new(driver.clone()), RegistrationServer::new(driver.clone()));
    tokio::spawn(tonic::transport::Server::builder().add_service(node).serve_with_incoming(own));
    tokio::spawn(tonic::transport::Server::builder().add_service(plugin).serve_with_incoming(registration));
    driver
}

fn agent(paths: &Paths, api: &Arc<FakeApi>) -> (Arc<Registry>, Csi) {
    let registry = Arc::new(Registry::new(paths.clone(), None, api.clone()));
    (registry.clone(), Csi::new(paths.clone(), registry, api.clone(), "n1"))
}

#[tokio::test]
async fn a_volume_is_staged_once_and_taken_back_by_whoever_comes() {
    let base = tempfile::tempdir().unwrap();
    let paths = Paths::new(base.path());
    let calls = Calls::default();
    let driver = serve(&paths, &calls);
    let api = Arc::new(FakeApi::default());
    *api.spec.lock() = json!({"attachRequired": true, "podInfoOnMount": true, "tokenRequests": [{"audience": "aud"}]});
    let (registry, csi) = agent(&paths, &api);
    let problem = csi.mount(&Pods, &pod("one"), &source()).await.unwrap_err();
    assert_eq!(problem, "driver name fake.example.com not found in the list of registered CSI drivers");
    registry.look(&mut Known::default()).await;
    assert_eq!(api.labels.lock()["topology.fake/zone"], "a");
    let problem = csi.mount(&Pods, &pod("one"), &source()).await.unwrap_err();
    assert!(problem.starts_with("volume is not attached yet"), "{problem}");
    assert_eq!(*api.in_use.lock(), ["kubernetes.io/csi/fake.example.com^h"], "told before it is mounted");
    *api.attached.lock() = true;
    for uid in ["one", "two", "one"] {
        csi.mount(&Pods, &pod(uid), &source()).await.unwrap();
    }
    let context = driver.contexts.lock()[0].clone();
    assert_eq!(context["csi.storage.k8s.io/pod.name"], "p");
    assert!(context["csi.storage.k8s.io/serviceAccount.tokens"].contains("token for aud"), "{context:?}");
    let claim = |size: &str| serde_json::from_value(json!({"metadata": {}, "status": {"capacity": {"storage": size}}})).unwrap();
    let size = Quantity("2k".to_owned());
    assert!(csi.expand(&Pods, &pod("one"), &source(), &claim("1k"), &size).await.unwrap());
    assert!(!csi.expand(&Pods, &pod("one"), &source(), &claim("2k"), &size).await.unwrap());
    assert!(matches!(&api.claim_statuses.lock()[..], [status] if status["capacity"]["storage"] == "2k"));
    // The agent is killed; another one takes back what it finds.
    let (registry, csi) = agent(&paths, &api);
    let problem = csi.unmount_all("one").await.unwrap_err();
    assert!(problem.contains("not found in the list"), "nothing is forgotten while the driver is away: {problem}");
    registry.look(&mut Known::default()).await;
    csi.unmount_all("one").await.unwrap();
    assert!(!calls.lock().iter().any(|call| call.starts_with("unstage")), "another pod has it");
    csi.unmount_all("two").await.unwrap();
    csi.unmount_all("two").await.unwrap();
    let target = |uid: &str| format!("/var/lib/kubelet/pods/{uid}/volumes/kubernetes.io~csi/pv/mount");
    let staged = "stage h {\"device\": \"x\"}".to_owned();
    let wanted = [
        "registered true".to_owned(),
        staged,
        format!("publish h {}", target("one")),
        format!("publish h {}", target("two")),
        "expand h 2000".to_owned(),
        "registered true".to_owned(),
        format!("unpublish h {}", target("one")),
        format!("unpublish h {}", target("two")),
        "unstage h".to_owned(),
    ];
    assert_eq!(*calls.lock(), wanted);
    assert!(api.in_use.lock().is_empty());
    assert!(!paths.of_pod("one").exists() && !paths.of_pod("two").exists());
}

#[tokio::test]
async fn a_volume_of_a_pods_own() {
    let base = tempfile::tempdir().unwrap();
    let paths = Paths::new(base.path());
    let calls = Calls::default();
    let driver = serve(&paths, &calls);
    let api = Arc::new(FakeApi::default());
    *api.spec.lock() = json!({"podInfoOnMount": true, "volumeLifecycleModes": ["Persistent"], "requiresRepublish": true});
    let (registry, csi) = agent(&paths, &api);
    let mut known = Known::default();
    registry.look(&mut known).await;
    let inline = serde_json::from_value(json!({"driver": "fake.example.com", "volumeAttributes": {"a": "b"}})).unwrap();
    let source = Source::of_pod(&pod("u"), "v", &inline, None);
    let problem = csi.mount(&Pods, &pod("u"), &source).await.unwrap_err();
    assert!(problem.contains("volume mode \"Ephemeral\" not supported"), "{problem}");
    api.spec.lock()["volumeLifecycleModes"] = json!(["Ephemeral"]);
    csi.mount(&Pods, &pod("u"), &source).await.unwrap();
    csi.mount(&Pods, &pod("u"), &source).await.unwrap();
    assert!(csi.wants_again("u"));
    assert_eq!(driver.contexts.lock()[1]["csi.storage.k8s.io/ephemeral"], "true");
    csi.unmount_all("u").await.unwrap();
    assert!(!csi.wants_again("u"));
    assert_eq!(calls.lock().iter().filter(|call| call.starts_with("publish")).count(), 2);
    assert!(!calls.lock().iter().any(|call| call.contains("stage")));
    // The driver goes with its socket.
    std::fs::remove_file(paths.registry().join("fake-reg.sock")).unwrap();
    registry.look(&mut known).await;
    assert!(registry.driver("fake.example.com").is_err());
}

async fn registered(root: &Path, spec: Value) -> (FakeDriver, Arc<FakeApi>, Csi) {
    let paths = Paths::new(root);
    let driver = serve(&paths, &Calls::default());
    let api = Arc::new(FakeApi { spec: Mutex::new(spec), attached: Mutex::new(true), ..FakeApi::default() });
    let (registry, csi) = agent(&paths, &api);
    registry.look(&mut Known::default()).await;
    (driver, api, csi)
}

#[tokio::test]
async fn a_failed_resize_is_written_to_the_claim_once() {
    let base = tempfile::tempdir().unwrap();
    let (driver, api, csi) = registered(base.path(), json!({})).await;
    let mut status = json!({});
    for (busy, expected) in [(true, Some("NodeResizeInProgress")), (true, None), (false, Some("NodeResizeInfeasible"))] {
        *driver.failing.lock() = Vec::from_iter(busy.then(|| "expand h".to_owned()));
        status["capacity"] = json!({"storage": "1k"});
        let claim = serde_json::from_value(json!({"metadata": {}, "status": status})).unwrap();
        let error = csi.expand(&Pods, &pod("u"), &source(), &claim, &Quantity("1Pi".to_owned())).await.unwrap_err();
        let written = api.claim_statuses.lock().pop();
        assert_eq!(written.as_ref().and_then(|status| status["allocatedResourceStatuses"]["storage"].as_str()), expected);
        status = written.unwrap_or(status);
        assert_eq!(status["conditions"][0]["message"], error);
    }
}

#[tokio::test]
async fn a_volume_is_in_use_until_unstaging_succeeds() {
    let base = tempfile::tempdir().unwrap();
    let (driver, api, csi) = registered(base.path(), json!({})).await;
    csi.mount(&Pods, &pod("one"), &source()).await.unwrap();
    driver.failing.lock().push("unstage h".to_owned());
    for _ in 0..2 {
        assert!(csi.unmount_all("one").await.unwrap_err().contains("device is busy"));
    }
    csi.mount(&Pods, &pod("two"), &source()).await.unwrap();
    assert_eq!(driver.count("stage"), 2, "a failed call may have unstaged it in part");
    csi.unmount_all("two").await.unwrap();
    let (registry, restarted) = agent(&csi.paths, &api);
    registry.look(&mut Known::default()).await;
    restarted.start().await.unwrap();
    assert_eq!((api.in_use.lock().len(), csi.paths.pods()), (1, vec!["one".to_owned()]));
    driver.failing.lock().clear();
    restarted.unmount_all("one").await.unwrap();
    assert_eq!((api.in_use.lock().len(), driver.count("unstage")), (0, 3));
}

#[tokio::test]
async fn a_volume_that_was_never_staged_is_not_unstaged() {
    let base = tempfile::tempdir().unwrap();
    let (driver, api, csi) = registered(base.path(), json!({})).await;
    *api.attached.lock() = false;
    csi.mount(&Pods, &pod("one"), &source()).await.unwrap_err();
    csi.unmount_all("one").await.unwrap();
    assert_eq!((api.in_use.lock().len(), driver.count("unstage")), (0, 0));
}

#[tokio::test]
async fn a_volume_that_fails_or_hangs_does_not_keep_the_others_in_use() {
    let base = tempfile::tempdir().unwrap();
    let (driver, api, csi) = registered(base.path(), json!({})).await;
    csi.mount(&Pods, &pod("one"), &source()).await.unwrap();
    *api.spec.lock() = json!({"attachRequired": false});
    for (name, faults) in [("fails", &driver.failing), ("hangs", &driver.hanging)] {
        csi.mount(&Pods, &pod("one"), &Source { name: name.to_owned(), handle: name.to_owned(), ..source() }).await.unwrap();
        faults.lock().push(format!("unpublish {name}"));
    }
    let released = async {
        while !api.in_use.lock().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        ended = csi.unmount_all("one") => panic!("a call hangs, and yet: {ended:?}"),
        released = tokio::time::timeout(Duration::from_secs(20), released) => released.unwrap(),
    }
    assert_eq!(driver.count("unstage h"), 1);
}

#[tokio::test]
async fn the_group_is_due_until_it_was_applied() {
    for republish in [false, true] {
        let base = tempfile::tempdir().unwrap();
        let (_driver, _, csi) = registered(base.path(), json!({"fsGroupPolicy": "File", "requiresRepublish": republish})).await;
        let source = Source { group: Some(7), ..source() };
        for _ in 0..2 {
            assert!(csi.mount(&Pods, &pod("one"), &source).await.unwrap().1);
        }
        csi.group_applied(&pod("one"), &source);
        assert!(!csi.mount(&Pods, &pod("one"), &source).await.unwrap().1);
    }
}

#[tokio::test]
async fn an_inline_volume_with_a_file_system_gets_the_group() {
    let base = tempfile::tempdir().unwrap();
    let (_driver, _, csi) = registered(base.path(), json!({"volumeLifecycleModes": ["Ephemeral"]})).await;
    let inline = serde_json::from_value(json!({"driver": "fake.example.com", "fsType": "xfs"})).unwrap();
    let source = Source::of_pod(&pod("one"), "v", &inline, Some(7));
    assert_eq!(source.fs_type, "xfs");
    assert!(csi.mount(&Pods, &pod("one"), &source).await.unwrap().1);
}

#[tokio::test]
async fn a_read_only_volume_gets_the_group_only_from_its_driver() {
    let base = tempfile::tempdir().unwrap();
    let (driver, _, csi) = registered(base.path(), json!({"fsGroupPolicy": "File"})).await;
    let source = Source { group: Some(7), read_only: true, ..source() };
    assert!(!csi.mount(&Pods, &pod("one"), &source).await.unwrap().1);
    *driver.groups.lock() = Some(Vec::new());
    csi.registry.look(&mut Known::default()).await;
    csi.mount(&Pods, &pod("two"), &source).await.unwrap();
    assert_eq!(*driver.groups.lock(), Some(vec!["7".to_owned()]));
}

#[test]
fn only_the_pod_makes_the_mount_of_a_claim_read_only() {
    let csi = serde_json::from_value(json!({"driver": "fake.example.com", "volumeHandle": "h", "readOnly": true})).unwrap();
    for read_only in [false, true] {
        assert_eq!(Source::of_volume(&PersistentVolume::default(), &csi, read_only, None).read_only, read_only);
    }
}

#[tokio::test]
async fn an_expansion_that_cannot_be_done_now_does_not_fail_the_mount() {
    let table = [
        ("NodeResizeInfeasible", source(), 0),
        ("ControllerResizeInProgress", source(), 0),
        ("NodeResizePending", Source { read_only: true, ..source() }, 0),
        ("NodeResizePending", Source { handle: "offline-only".to_owned(), ..source() }, 1),
    ];
    for (state, source, calls) in table {
        let base = tempfile::tempdir().unwrap();
        let (driver, _, csi) = registered(base.path(), json!({})).await;
        let status = json!({"capacity": {"storage": "1k"}, "allocatedResourceStatuses": {"storage": state}});
        let claim = serde_json::from_value(json!({"metadata": {}, "status": status})).unwrap();
        let expanded = csi.expand(&Pods, &pod("u"), &source, &claim, &Quantity("1Pi".to_owned())).await;
        assert_eq!(expanded, Ok(false), "{state} {source:?}");
        assert_eq!(driver.count("expand"), calls, "{state} {source:?}");
    }
}

#[tokio::test]
async fn a_released_volume_is_not_published_again_even_if_the_release_failed() {
    let base = tempfile::tempdir().unwrap();
    let (driver, _, csi) = registered(base.path(), json!({"volumeLifecycleModes": ["Ephemeral"], "requiresRepublish": true})).await;
    let storage = Arc::new(Storage::new("n1", Directories::new(base.path(), None), None).with_csi(Some(Arc::new(csi))));
    let volumes = PodVolumes::new(Layout::new(&base.path().join("state")), storage.clone(), Arc::new(Pods), false);
    let spec = json!({"volumes": [{"name": "v", "csi": {"driver": "fake.example.com"}}],
        "containers": [{"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}]});
    let pod = Pod { spec: serde_json::from_value(spec).unwrap(), ..pod("u") };
    let around = Surroundings::default();
    volumes.mount_all(&pod, &around).await.unwrap();
    volumes.refresh(&pod, &around).await;
    assert_eq!(driver.count("publish"), 2);
    driver.failing.lock().push(format!("unpublish {}", super::ephemeral_handle("u", "v")));
    assert!(volumes.mark_ended());
    volumes.release("u").await.unwrap_err();
    volumes.refresh(&pod, &around).await;
    assert_eq!(driver.count("publish"), 2);
    driver.failing.lock().clear();
    volumes.release("u").await.unwrap();
    assert!(storage.mounted_pods().is_empty());
}

/// The host-path driver of kubernetes-csi, which `cargo balsa test` does not build. As root:
/// `BALSA_TEST_CSI_HOSTPATH=…/hostpathplugin cargo balsa test -p nodeagent host_path_driver -- --ignored`.
#[tokio::test]
#[ignore = "needs the binary of kubernetes-csi's host-path driver"]
async fn the_real_host_path_driver() {
    let Some(binary) = std::env::var_os("BALSA_TEST_CSI_HOSTPATH") else {
        return balsa_skip::skip("BALSA_TEST_CSI_HOSTPATH does not name the driver's binary");
    };
    let base = tempfile::tempdir().unwrap();
    let socket = base.path().join("csi.sock");
    let arguments = [
        format!("--endpoint=unix://{}", socket.display()),
        "--drivername=hostpath.csi.k8s.io".to_owned(),
        "--nodeid=n1".to_owned(),
        format!("--statedir={}", base.path().join("data").display()),
    ];
    let mut child = std::process::Command::new(binary).args(arguments).spawn().unwrap();
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    let opened = loop {
        match super::client::Driver::open("hostpath.csi.k8s.io", &socket).await {
            Err(problem) if tokio::time::Instant::now() > deadline => break Err(problem),
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            opened => break opened,
        }
    };
    child.kill().unwrap();
    child.wait().unwrap();
    let (driver, info) = opened.unwrap();
    assert_eq!(info.node_id, "n1");
    assert!(driver.can(rpc::Type::StageUnstageVolume));
}
