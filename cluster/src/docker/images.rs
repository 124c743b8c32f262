//! The images, made from this program: an archive as `docker save` writes it, handed to the engine, so that no base image and no
//! registry are needed. A command without services takes the [`carried`] program instead.
//!
//! All services are one program, and their images share the layer that holds it. An image carries a fingerprint of its content as
//! a label and is left alone while that has not changed. An `Inventory` tells that without reading the program or its tools.
//!
//! Each installation of the program has its own tag, which its clusters run from. The tag `1`, which pods and Compose use, follows
//! the last `up`; an image that loses it keeps a name.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::docker::carried::{self, About, Carried};
use crate::docker::engine::{Engine, Made};
use crate::docker::tools::{self, Tools, is_static, libraries_of, own_program};
use crate::support::archive::Builder;
use crate::support::{files, system};

/// The services of a cluster. Each is this program under the name `balsa-SERVICE`, and has an image.
pub const SERVICES: [&str; 9] =
    ["store", "apiserver", "scheduler", "controllers", "nodeagent", "ingress", "observer", "door", "page"];

/// The label that holds the fingerprint.
const FINGERPRINT: &str = "balsa.fingerprint";
/// The label of the helpers' image that holds the program's [`build_id`].
const BUILD: &str = "balsa.build";
/// The label of the helpers' image that holds the [`Inventory`].
const INVENTORY: &str = "balsa.inventory";
/// The repository of the helpers' image.
const HELPER: &str = "balsa/nodeagent";
/// The search path in containers, for `docker exec`.
const PATH: &str = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// mimalloc would touch two huge pages before `main` can switch them off, which is most of a small service's memory.
const NO_HUGE_PAGES: &str = "MIMALLOC_ALLOW_THP=0";

/// The tag of the images that pods and Compose use.
pub const SHARED_TAG: &str = "1";

/// macOS reports the link that a program was started by.
fn own_path() -> Result<PathBuf> {
    Ok(files::resolve(&std::env::current_exe().context("cannot locate this program")?))
}

/// `None` if this program has the services itself.
fn carried_program() -> Result<Option<Carried>> {
    carried::REQUIRED_VERSION.get().map(|version| Carried::beside(&own_path()?, version, architecture())).transpose()
}

/// The tag of this installation's images: its version, and a hash of the program's path.
pub fn own_tag() -> String {
    let path = own_path().unwrap_or_default();
    format!("{}-{}", env!("CARGO_PKG_VERSION"), &hex::encode(Sha256::digest(path.as_os_str().as_encoded_bytes()))[..8])
}

/// The image of short-lived containers that run this program's own verbs.
pub fn helper_image() -> String {
    format!("{HELPER}:{}", own_tag())
}

/// The carried program's hash, or the one that the linker has given this program, if it has one of the usual size near its start.
fn build_id() -> Option<String> {
    /// An ELF note of the type NT_GNU_BUILD_ID with 20 bytes.
    const NOTE: &[u8] = b"\x04\0\0\0\x14\0\0\0\x03\0\0\0GNU\0";
    if let Some(carried) = carried_program().ok()? {
        return Some(carried.about.build);
    }
    let mut start = [0; 4096];
    std::fs::File::open(std::env::current_exe().ok()?).ok()?.read_exact(&mut start).ok()?;
    start.windows(NOTE.len() + 20).find_map(|window| window.strip_prefix(NOTE)).map(hex::encode)
}

/// Makes the images unless [`helper_image`] has this program. That is quicker than [`make`], which may read and hash all of it.
pub fn ensure_helper(engine: &Engine) -> Result<()> {
    if build_id().is_some_and(|own| engine.image_label(&helper_image(), BUILD) == Some(own)) {
        return Ok(());
    }
    make(engine, None, &|_| {}).map(drop)
}

/// Identifies all that the images are made from. `None` if the linker has given this program no build id.
fn sources(say: &dyn Fn(&str)) -> Result<Option<String>> {
    let Some(build) = build_id() else { return Ok(None) };
    // The build id of a carried program covers its tools.
    let is_carried = carried::REQUIRED_VERSION.get().is_some();
    let tools = if is_carried { String::new() } else { tools::identify(&own_path()?, say)? };
    let roots = hex::encode(Sha256::digest(root_certificates().unwrap_or_default()));
    Ok(Some(format!("{build} {tools} {roots}")))
}

/// The images that were made together with the helpers' image, and from what.
#[derive(Serialize, Deserialize)]
struct Inventory {
    sources: String,
    /// By repository.
    fingerprints: BTreeMap<String, String>,
}

impl Inventory {
    /// Labels the helpers' image with the fingerprints of the others.
    fn attach(sources: String, images: &mut [Image<'_>]) {
        let others = images.iter().filter(|image| image.repository() != HELPER);
        let fingerprints = others.map(|image| (image.repository().to_owned(), image.config().1)).collect();
        if let Some(helper) = images.iter_mut().find(|image| image.repository() == HELPER) {
            helper.run["Labels"][INVENTORY] = json!(Self { sources, fingerprints }).to_string().into();
        }
    }

    /// The repositories of all images, if each is there as it was made from `sources`. `label` reads a label of a repository's image.
    fn unchanged(sources: &str, label: impl Fn(&str, &str) -> Option<String>) -> Option<Vec<String>> {
        let inventory: Self = serde_json::from_str(&label(HELPER, INVENTORY)?).ok()?;
        let is_there = |(repository, wanted): (&String, &String)| label(repository, FINGERPRINT).as_ref() == Some(wanted);
        if inventory.sources != sources || !inventory.fingerprints.iter().all(is_there) {
            return None;
        }
        Some(inventory.fingerprints.into_keys().chain([HELPER.to_owned()]).collect())
    }
}

/// Files as a layer of images.
struct Layer {
    tar: Bytes,
    digest: String,
}

impl Layer {
    fn of(files: Builder) -> Result<Self> {
        let tar = files.finish()?;
        // On processors without SHA instructions, ring is several times as fast as sha2.
        let digest = hex::encode(ring::digest::digest(&ring::digest::SHA256, &tar));
        Ok(Self { tar: tar.into(), digest })
    }
}

/// An image: a name, what the engine is to run, and layers from the lowest up.
struct Image<'l> {
    name: String,
    run: Value,
    layers: Vec<&'l Layer>,
}

impl<'l> Image<'l> {
    /// With this installation's tag.
    fn own(name: &str, run: Value, layers: Vec<&'l Layer>) -> Self {
        Self { name: format!("balsa/{name}:{}", own_tag()), run, layers }
    }

    fn repository(&self) -> &str {
        self.name.split(':').next().unwrap_or(&self.name)
    }

    /// The image's configuration and its fingerprint.
    fn config(&self) -> (String, String) {
        let digests: Vec<String> = self.layers.iter().map(|layer| format!("sha256:{}", layer.digest)).collect();
        let fingerprint = hex::encode(Sha256::digest(format!("{} {}", self.run, digests.join(" "))));
        let mut run = self.run.clone();
        run["Labels"][FINGERPRINT] = json!(fingerprint);
        let history: Vec<Value> = digests.iter().map(|_| json!({"created": EPOCH, "created_by": "balsa"})).collect();
        let config = json!({
            "architecture": architecture(), "os": "linux", "created": EPOCH, "config": run,
            "rootfs": {"type": "layers", "diff_ids": digests}, "history": history,
        });
        (config.to_string(), fingerprint)
    }
}

/// The time of creation of every image: the same content is the same image.
const EPOCH: &str = "1970-01-01T00:00:00Z";

/// This machine's architecture in the words of images.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// The archive of some images; each layer is in it once.
fn archive(images: &[&Image<'_>]) -> Result<Vec<Bytes>> {
    let mut parts = Vec::new();
    let mut manifest = Vec::new();
    let mut written: Vec<&str> = Vec::new();
    let mut add = |path: &str, content: Bytes| -> Result<()> {
        let mut header = Builder::header(tar::EntryType::Regular, 0o644, content.len() as u64);
        header.set_path(path)?;
        header.set_cksum();
        let padding = content.len().next_multiple_of(512) - content.len();
        parts.extend([Bytes::copy_from_slice(header.as_bytes()), content, Bytes::from(vec![0; padding])]);
        Ok(())
    };
    let layer_path = |layer: &Layer| format!("{}/layer.tar", layer.digest);
    for image in images {
        for layer in &image.layers {
            if !written.contains(&layer.digest.as_str()) {
                written.push(&layer.digest);
                add(&layer_path(layer), layer.tar.clone())?;
            }
        }
        let (config, _) = image.config();
        let path = format!("{}.json", hex::encode(Sha256::digest(&config)));
        add(&path, config.into())?;
        let layers: Vec<String> = image.layers.iter().map(|layer| layer_path(layer)).collect();
        // Podman would put a name without a registry below `localhost`.
        manifest.push(json!({"Config": path, "RepoTags": [format!("docker.io/{}", image.name)], "Layers": layers}));
    }
    add("manifest.json", Value::from(manifest).to_string().into())?;
    // An archive ends with two empty blocks.
    parts.push(Bytes::from(vec![0; 1024]));
    Ok(parts)
}

/// Where Debian, Fedora, SUSE and macOS keep their root certificates. The API server needs them for a webhook without a `caBundle`.
const ROOTS: [&str; 4] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"];

fn root_certificates() -> Option<Vec<u8>> {
    ROOTS.iter().find_map(|path| std::fs::read(path).ok())
}

/// The program under all its names, with the libraries that it needs where it is not static, and this machine's root certificates.
fn program(content: &[u8], libraries: &[PathBuf]) -> Result<Layer> {
    let mut layer = Builder::default();
    layer.file("/balsa", content, 0o755)?;
    for service in SERVICES {
        layer.link(&format!("/balsa-{service}"), "/balsa")?;
    }
    for library in libraries {
        let content = std::fs::read(library).with_context(|| format!("{}", library.display()))?;
        layer.file(&library.to_string_lossy(), &content, 0o755)?;
    }
    if let Some(roots) = root_certificates() {
        layer.file(ROOTS[0], &roots, 0o644)?;
    }
    layer.folder("tmp", 0o1777)?;
    Layer::of(layer)
}

/// A small userland for pods.
fn userland(tools: &Tools) -> Result<Layer> {
    let mut layer = Builder::default();
    tools.userland(&mut layer)?;
    layer.folder("tmp", 0o1777)?;
    layer.folder("root", 0o700)?;
    layer.folder("etc", 0o755)?;
    layer.file("/etc/passwd", b"root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n", 0o644)?;
    layer.file("/etc/group", b"root:x:0:\nnogroup:x:65534:\n", 0o644)?;
    layer.folder("www", 0o755)?;
    layer.file("/www/index.html", b"Balsa: this page comes from a pod.\n", 0o644)?;
    Layer::of(layer)
}

/// How a 64-bit program for macOS begins.
pub const MACH_O: [u8; 4] = [0xcf, 0xfa, 0xed, 0xfe];

/// Refuses an etcd program that cannot run in an image of its own.
pub fn check_etcd(program: &Path) -> Result<()> {
    if !is_static(program) {
        bail!("{} is missing or dynamically linked: name a static etcd with --etcd", program.display());
    }
    if std::fs::read(program)?.starts_with(&MACH_O) {
        bail!("{} is a program for macOS: name a static etcd for Linux with --etcd", program.display());
    }
    Ok(())
}

/// A real etcd, for a cluster on it.
fn etcd(program: &Path) -> Result<Layer> {
    let mut layer = Builder::default();
    layer.file("/etcd", &std::fs::read(program)?, 0o755)?;
    layer.folder("tmp", 0o1777)?;
    Layer::of(layer)
}

/// The layers of all images but etcd's.
struct Layers {
    program: Layer,
    on_node: Layer,
    userland: Layer,
    pause: Layer,
}

impl Layers {
    fn of(program: Layer, pause_program: &[u8], tools: &Tools) -> Result<Self> {
        let mut pause = Builder::default();
        pause.file("/pause", pause_program, 0o755)?;
        let mut on_node = Builder::default();
        tools.all(&mut on_node)?;
        Ok(Self { program, on_node: Layer::of(on_node)?, userland: userland(tools)?, pause: Layer::of(pause)? })
    }

    /// From the carried program, or else from this one.
    fn read(say: &dyn Fn(&str)) -> Result<Self> {
        if let Some(carried) = carried_program()? {
            let packed = carried.read(carried::PROGRAM)?;
            let (content, tools) = tools::separate(&packed)?;
            return Self::of(program(content, &[])?, &carried.read(carried::PAUSE)?, &tools);
        }
        let tools = tools::tools(say)?;
        let libraries = libraries_of(&own_path()?);
        let program = program(&own_program()?, &libraries)?;
        Self::of(program, own_pause()?, &tools)
    }
}

fn own_pause() -> Result<&'static [u8]> {
    system::PAUSE.context("only the program for Linux has the one for pause containers")
}

/// The file for a package without services, from a static program of this build that has its tools embedded.
pub fn pack_carried(program: &[u8], version: &str) -> Result<Vec<u8>> {
    let about = About {
        version: version.to_owned(),
        architecture: architecture().to_owned(),
        build: hex::encode(Sha256::digest(program)),
    };
    carried::pack(&about, program, own_pause()?)
}

/// The verb `image-files`: each layer as a folder, from which `deploy/Dockerfile` makes the images of a package.
pub fn write_files(folder: &Path) -> Result<()> {
    let Layers { program, on_node, userland, pause } = Layers::read(&|_| {})?;
    for (name, layer) in [("program", program), ("parts/node", on_node), ("parts/userland", userland), ("parts", pause)] {
        let target = folder.join(name);
        let mut archive = tar::Archive::new(&layer.tar[..]);
        // For the sticky bit of /tmp.
        archive.set_preserve_permissions(true);
        archive.unpack(&target).with_context(|| target.display().to_string())?;
    }
    Ok(())
}

/// The name under which a release publishes an image in `repository`.
pub fn released(repository: &str, name: &str) -> String {
    format!("{repository}/{name}:{}", env!("CARGO_PKG_VERSION"))
}

/// Gives the released images that pods use the names by which agents, controllers and examples know them.
pub fn share_released(engine: &Engine, repository: &str) -> Result<()> {
    for name in ["pause", "ingress", "busybox"] {
        share(engine, &released(repository, name), &format!("balsa/{name}"), &[])?;
    }
    Ok(())
}

/// Makes every image whose content has changed. `real_etcd` is the program to run in place of our store, if any.
pub fn make(engine: &Engine, real_etcd: Option<&Path>, say: &dyn Fn(&str)) -> Result<Made> {
    if let Some(made) = engine.images.get().filter(|_| real_etcd.is_none()) {
        return Ok(made.clone());
    }
    let tag = own_tag();
    let sources = sources(say)?;
    let label = |repository: &str, label: &str| engine.image_label(&format!("{repository}:{tag}"), label);
    let unchanged = sources.as_deref().and_then(|sources| Inventory::unchanged(sources, label));
    let etcd_layer = real_etcd.map(etcd).transpose()?;
    // It is not in the inventory, so that the helpers' image is the same for all clusters.
    let mut images =
        Vec::from_iter(etcd_layer.iter().map(|layer| Image::own("etcd", json!({"Entrypoint": ["/etcd"]}), vec![layer])));
    let layers;
    if let Some(repositories) = unchanged {
        for repository in repositories {
            share(engine, &format!("{repository}:{tag}"), &repository, &[])?;
        }
    } else {
        say("reading this program");
        layers = Layers::read(say)?;
        images.extend(own_images(&layers, sources));
    }
    let made = load_changed(engine, &images, say)?;
    engine.images.get_or_init(|| made.clone());
    Ok(made)
}

/// All images but etcd's.
fn own_images(layers: &Layers, sources: Option<String>) -> Vec<Image<'_>> {
    let Layers { program, on_node, userland, pause } = layers;
    let mut images = Vec::new();
    for service in SERVICES {
        let mut run = json!({"Entrypoint": [format!("/balsa-{service}")], "Env": [PATH, NO_HUGE_PAGES]});
        let mut layers = vec![program];
        if service == "nodeagent" {
            layers.push(on_node);
            run["Labels"][BUILD] = json!(build_id().unwrap_or_default());
        }
        images.push(Image::own(service, run, layers));
    }
    // For the verbs in a release's Compose file. A clone's file builds it with kubectl and Python.
    images.push(Image::own("toolbox", json!({"Entrypoint": ["/balsa"], "Env": [PATH]}), vec![program]));
    images.push(Image::own("pause", json!({"Entrypoint": ["/pause"]}), vec![pause]));
    images.push(Image::own("busybox", json!({"Cmd": ["sh"], "Env": [PATH]}), vec![userland]));
    if let Some(sources) = sources {
        Inventory::attach(sources, &mut images);
    }
    images
}

/// Loads the images that the engine lacks.
fn load_changed(engine: &Engine, images: &[Image<'_>], say: &dyn Fn(&str)) -> Result<Made> {
    let changed: Vec<&Image<'_>> = images
        .iter()
        .filter(|image| engine.image_label(&image.name, FINGERPRINT).is_none_or(|there| there != image.config().1))
        .collect();
    let replaced: Vec<String> = changed.iter().filter_map(|image| engine.image_id(&image.name)).collect();
    let mut note = "unchanged".to_owned();
    if !changed.is_empty() {
        say("loading");
        let parts = archive(&changed)?;
        note = format!("{} built, {} MB", changed.len(), parts.iter().map(Bytes::len).sum::<usize>() / 1_000_000);
        engine.load(parts)?;
    }
    for image in images {
        share(engine, &image.name, image.repository(), &replaced)?;
    }
    Ok(Made { note, replaced })
}

/// Moves the shared tag of `repository` to one of our images. An image of another version that would be left without a name gets `kept-ID`.
fn share(engine: &Engine, image: &str, repository: &str, replaced: &[String]) -> Result<()> {
    let holder = engine.image_id(&format!("{repository}:{SHARED_TAG}"));
    if holder == engine.image_id(image) {
        return Ok(());
    }
    if let Some(id) = holder.filter(|id| !replaced.contains(id) && engine.image_names(id).len() == 1) {
        let short: String = id.trim_start_matches("sha256:").chars().take(12).collect();
        engine.tag_image(&id, repository, &format!("kept-{short}"))?;
    }
    engine.tag_image(image, repository, SHARED_TAG)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_layer_that_two_images_share_is_in_the_archive_once() {
        let mut shared = Builder::default();
        shared.file("/a", b"content", 0o755).expect("a file");
        let layer = Layer::of(shared).expect("a layer");
        let image = |name: &str| Image { name: name.to_owned(), run: json!({"Entrypoint": ["/a"]}), layers: vec![&layer] };
        let (one, two) = (image("x/one:1"), image("x/two:1"));
        let bytes = archive(&[&one, &two]).expect("an archive").concat();
        let mut archive = tar::Archive::new(bytes.as_slice());
        let mut names = Vec::new();
        let mut manifest = String::new();
        for entry in archive.entries().expect("entries") {
            let mut entry = entry.expect("an entry");
            let name = entry.path().expect("a path").display().to_string();
            if name == "manifest.json" {
                entry.read_to_string(&mut manifest).expect("text");
            }
            names.push(name);
        }
        assert_eq!(names.iter().filter(|name| name.ends_with("layer.tar")).count(), 1, "{names:?}");
        let manifest: Value = serde_json::from_str(&manifest).expect("JSON");
        assert_eq!(manifest[1]["RepoTags"], json!(["docker.io/x/two:1"]));
        assert_eq!(manifest[0]["Layers"], manifest[1]["Layers"]);
    }

    #[test]
    fn images_are_unchanged_only_with_the_same_sources_and_all_fingerprints() {
        let unchanged = |sources: &str, present: &[Image<'_>]| {
            Inventory::unchanged(sources, |repository, label| {
                let image = present.iter().find(|image| image.repository() == repository)?;
                let config: Value = serde_json::from_str(&image.config().0).ok()?;
                config["config"]["Labels"][label].as_str().map(str::to_owned)
            })
        };
        let repositories = ["balsa/pause", HELPER];
        let mut images = repositories.map(|name| Image { name: format!("{name}:tag"), run: json!({}), layers: Vec::new() });
        assert_eq!(unchanged("a", &images), None, "made by an earlier version");
        Inventory::attach("a".to_owned(), &mut images);
        assert_eq!(unchanged("a", &images).unwrap_or_default(), repositories);
        assert_eq!(unchanged("b", &images), None, "made by another build");
        assert_eq!(unchanged("a", &images[1..]), None, "one was removed");
        images[0].run["Cmd"] = json!(["sh"]);
        assert_eq!(unchanged("a", &images), None, "one was replaced");
    }

    #[test]
    fn an_etcd_for_macos_is_refused() -> Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, MACH_O)?;
        assert!(check_etcd(file.path()).is_err_and(|error| error.to_string().contains("for macOS")));
        Ok(())
    }

    #[test]
    fn the_same_content_has_the_same_fingerprint() {
        let layer = |text: &[u8]| {
            let mut builder = Builder::default();
            builder.file("/a", text, 0o644).expect("a file");
            Layer::of(builder).expect("a layer")
        };
        let of = |layer: &Layer| Image { name: "x".to_owned(), run: json!({}), layers: vec![layer] }.config().1;
        assert_eq!(of(&layer(b"1")), of(&layer(b"1")));
        assert_ne!(of(&layer(b"1")), of(&layer(b"2")));
    }
}
