//! What the images hold besides our own program: CNI plugins and `nft` for nodes, busybox for `docker exec` and pods.
//!
//! A packaged `balsa` carries them behind its own end, compressed, with their licences. A program that was built from a checkout takes
//! those of this machine,
//! and builds busybox.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_host::needs::{Need, Packages, ensure};
use balsa_host::run;
use sha2::{Digest as _, Sha256};

use crate::docker::busybox;
use crate::support::archive::{Builder, gzip};

/// Ends a program that carries tools; before it stands their size.
const MARK: &[u8; 16] = b"balsa-tools-v1\0\n";

/// Plugins for a node's network, the built-in configuration's and those that other ones use most.
const PLUGINS: [&str; 6] = ["bridge", "host-local", "loopback", "portmap", "ptp", "tuning"];

const NEEDS: [Need; 2] = [
    Need {
        what: "CNI plugins",
        packages: Packages {
            apt: &["containernetworking-plugins"],
            dnf: &["containernetworking-plugins"],
            zypper: &["cni-plugins"],
            pacman: &["cni-plugins"],
        },
        present: || cni_folder().is_some(),
    },
    Need {
        what: "nft",
        packages: Packages { apt: &["nftables"], dnf: &["nftables"], zypper: &["nftables"], pacman: &["nftables"] },
        present: || run::exists("nft"),
    },
];

/// Where busybox cannot be built from its source.
const BUSYBOX: Need = Need {
    what: "a static busybox",
    packages: Packages { apt: &["busybox-static"], dnf: &["busybox"], zypper: &["busybox-static"], pacman: &["busybox"] },
    present: || static_busybox().is_some(),
};

/// A file of the tools: path, content, mode.
struct File {
    path: String,
    content: Vec<u8>,
    mode: u32,
}

/// The files, and the names that busybox answers to.
pub struct Tools {
    files: Vec<File>,
    applets: Vec<String>,
}

/// Where CNI plugins are on this machine.
fn cni_folder() -> Option<&'static Path> {
    ["/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni"]
        .map(Path::new)
        .into_iter()
        .find(|folder| ["ptp", "host-local"].iter().all(|plugin| folder.join(plugin).exists()))
}

/// A busybox that needs no libraries.
fn static_busybox() -> Option<PathBuf> {
    run::find("busybox").filter(|path| is_static(path))
}

/// Whether a program is there and needs no libraries.
pub fn is_static(program: &Path) -> bool {
    let needs_loader = |bytes: &[u8]| bytes.windows(12).any(|window| window == b"/ld-linux-x8" || window == b"/ld-linux-aa");
    std::fs::read(program).is_ok_and(|bytes| !needs_loader(&bytes))
}

/// The libraries that a program needs, the loader among them.
pub fn libraries_of(program: &Path) -> Vec<PathBuf> {
    // A static program makes ldd fail: it needs nothing.
    let listing = run::output(Command::new("ldd").arg(program)).unwrap_or_default();
    let paths = listing.lines().filter_map(|line| line.split_whitespace().find(|word| word.starts_with('/')));
    paths.map(PathBuf::from).collect()
}

/// This program without what it carries.
pub fn own_program() -> Result<Vec<u8>> {
    let path = std::env::current_exe().context("cannot locate this program")?;
    let mut bytes = std::fs::read(&path).with_context(|| format!("{}", path.display()))?;
    if let Some(start) = payload_start(&bytes) {
        bytes.truncate(start);
    }
    Ok(bytes)
}

/// Where the tools begin that a program carries.
fn payload_start(program: &[u8]) -> Option<usize> {
    let rest = program.strip_suffix(MARK)?;
    let (rest, size) = rest.split_last_chunk::<8>()?;
    rest.len().checked_sub(usize::try_from(u64::from_le_bytes(*size)).ok()?)
}

/// Appends the tools to a program.
pub fn embed(mut program: Vec<u8>, tools: &Tools) -> Result<Vec<u8>> {
    let mut archive = Builder::default();
    for File { path, content, mode } in &tools.files {
        archive.file(path, content, *mode)?;
    }
    archive.file("applets", tools.applets.join("\n").as_bytes(), 0o644)?;
    let packed = gzip(&archive.finish()?)?;
    program.extend_from_slice(&packed);
    program.extend_from_slice(&(packed.len() as u64).to_le_bytes());
    program.extend_from_slice(MARK);
    Ok(program)
}

fn embedded(program: &[u8]) -> Result<Option<Tools>> {
    let Some(start) = payload_start(program) else { return Ok(None) };
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(&program[start..]));
    let mut tools = Tools { files: Vec::new(), applets: Vec::new() };
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = format!("/{}", entry.path()?.display());
        let mode = entry.header().mode()?;
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;
        if path == "/applets" {
            tools.applets = String::from_utf8_lossy(&content).lines().map(str::to_owned).collect();
        } else {
            tools.files.push(File { path, content, mode });
        }
    }
    Ok(Some(tools))
}

/// Undoes [`embed`].
pub fn separate(program: &[u8]) -> Result<(&[u8], Tools)> {
    let tools = embedded(program).context("cannot read the embedded tools")?;
    let (start, tools) = payload_start(program).zip(tools).context("the program has no embedded tools")?;
    Ok((&program[..start], tools))
}

/// Identifies the tools that a program carries, from its last bytes.
fn embedded_checksum(program: &Path) -> Result<Option<String>> {
    // gzip ends with the CRC and the size of its content, in 8 bytes. The compressed size takes another 8.
    let mut end = [0; 16 + MARK.len()];
    let file = std::fs::File::open(program)?;
    let offset = file.metadata()?.len().saturating_sub(end.len() as u64);
    file.read_exact_at(&mut end, offset)?;
    Ok(end.strip_suffix(MARK).map(hex::encode))
}

/// Those that this program carries, else this machine's, which are installed where they are missing and this user may.
pub fn tools(say: &dyn Fn(&str)) -> Result<Tools> {
    let path = std::env::current_exe().context("cannot locate this program")?;
    // This saves reading all of a program that carries nothing.
    if embedded_checksum(&path).with_context(|| format!("{}", path.display()))?.is_none() {
        return Tools::of_machine(say);
    }
    let own = std::fs::read(&path).with_context(|| format!("{}", path.display()))?;
    match embedded(&own).context("cannot read the embedded tools")? {
        Some(tools) => Ok(tools),
        None => Tools::of_machine(say),
    }
}

/// Identifies what [`tools`] returns, and the libraries of `program`, without reading them.
pub fn identify(program: &Path, say: &dyn Fn(&str)) -> Result<String> {
    if let Some(checksum) = embedded_checksum(program).with_context(|| program.display().to_string())? {
        return Ok(checksum);
    }
    let installed = Installed::find(say)?.sources.into_iter().map(|(_, source)| source);
    sizes_and_times(installed.chain(libraries_of(program)))
}

fn sizes_and_times(files: impl Iterator<Item = PathBuf>) -> Result<String> {
    let mut hash = Sha256::new();
    for file in files {
        let found = std::fs::metadata(&file).with_context(|| file.display().to_string())?;
        hash.update(format!("{} {}.{}\n", found.len(), found.mtime(), found.mtime_nsec()));
    }
    Ok(hex::encode(hash.finalize()))
}

/// Where this machine has the tools.
struct Installed {
    /// Each file's path in an image, and on this machine.
    sources: Vec<(String, PathBuf)>,
    busybox: PathBuf,
    built: Option<busybox::Built>,
}

impl Installed {
    /// Installs or builds what is missing.
    fn find(say: &dyn Fn(&str)) -> Result<Self> {
        ensure(&NEEDS.iter().collect::<Vec<_>>(), say)?;
        let cni = cni_folder().context("no CNI plugins on this machine")?;
        let nft = run::find("nft").context("no nft on this machine")?;
        let built = busybox::built(say);
        let busybox = match &built {
            Some(built) => built.program(),
            None => {
                ensure(&[&BUSYBOX], say)?;
                static_busybox().context("no static busybox on this machine")?
            }
        };
        let mut sources: Vec<(String, PathBuf)> = PLUGINS
            .iter()
            .map(|plugin| (format!("/opt/cni/bin/{plugin}"), cni.join(plugin)))
            .filter(|(_, path)| path.exists())
            .collect();
        let mut libraries: BTreeSet<PathBuf> = sources.iter().flat_map(|(_, plugin)| libraries_of(plugin)).collect();
        libraries.extend(libraries_of(&nft));
        sources.push(("/usr/sbin/nft".to_owned(), nft));
        sources.push(("/bin/busybox".to_owned(), busybox.clone()));
        sources.extend(libraries.into_iter().map(|library| (library.display().to_string(), library)));
        Ok(Self { sources, busybox, built })
    }
}

impl Tools {
    /// Collects those of this machine.
    pub fn of_machine(say: &dyn Fn(&str)) -> Result<Self> {
        let Installed { sources, busybox, built } = Installed::find(say)?;
        let read = |(path, source): &(String, PathBuf)| {
            let content = std::fs::read(source).with_context(|| format!("{}", source.display()))?;
            Ok(File { path: path.clone(), content, mode: 0o755 })
        };
        let mut files = sources.iter().map(read).collect::<Result<Vec<_>>>()?;
        files.extend(licences(sources.iter().map(|(_, source)| source.as_path())));
        files.extend(built.map(|built| File {
            path: format!("{NOTICES}busybox"),
            content: built.notice().into_bytes(),
            mode: 0o644,
        }));
        let applets = run::output(Command::new(&busybox).arg("--list"))?;
        let applets = applets.lines().filter(|applet| !applet.is_empty() && *applet != "busybox").map(str::to_owned).collect();
        Ok(Self { files, applets })
    }

    /// Everything, for a node's image.
    pub fn all(&self, layer: &mut Builder) -> Result<()> {
        self.write(layer, |_| true)
    }

    /// Busybox and its licence.
    pub fn userland(&self, layer: &mut Builder) -> Result<()> {
        self.write(layer, |path| path.contains("/busybox"))
    }

    /// Licences and sources of the tools, for the documentation of a package: file name and text.
    pub fn notices(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.files.iter().filter_map(|file| Some((file.path.strip_prefix(NOTICES)?, file.content.as_slice())))
    }

    fn write(&self, layer: &mut Builder, wanted: impl Fn(&str) -> bool) -> Result<()> {
        for File { path, content, mode } in self.files.iter().filter(|file| wanted(&file.path)) {
            layer.file(path, content, *mode)?;
        }
        self.applets.iter().try_for_each(|applet| layer.link(&format!("/bin/{applet}"), "/bin/busybox"))
    }
}

/// Where the licences of the tools are in images.
const NOTICES: &str = "/usr/share/doc/third-party/";

/// Where the source of a package is, on the distribution with this `/etc/os-release`.
fn origin(os_release: &str, source: &str) -> String {
    let value = |name: &str| os_release.lines().find_map(|line| Some(line.strip_prefix(name)?.trim_matches(['"', '\''])));
    match value("ID=") {
        Some("debian") => format!("Debian's source package {source} (https://snapshot.debian.org)"),
        Some("ubuntu") => format!("Ubuntu's source package {source} (https://launchpad.net/ubuntu)"),
        _ => format!("the source package {source} of {}", value("PRETTY_NAME=").unwrap_or("an unknown distribution")),
    }
}

/// The licence of each package of dpkg that one of these files comes from, with the version of its source.
fn licences<'p>(files: impl Iterator<Item = &'p Path>) -> Vec<File> {
    // One call for all files: each call reads the whole database.
    let mut search = Command::new("dpkg-query");
    search.arg("-S");
    for path in files {
        // Packages name files below /usr by either path where /bin and /lib are links.
        let merged = Path::new("/usr").join(path.strip_prefix("/").unwrap_or(path));
        let real = std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let unmerged = real.strip_prefix("/usr").map(|rest| Path::new("/").join(rest)).unwrap_or_else(|_| real.clone());
        search.args([path.to_owned(), merged, real, unmerged]);
    }
    // It exits with 1 because some of these paths are in no package.
    let found = search.output().map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    let packages: BTreeSet<&str> = found.lines().filter_map(|line| line.split(':').next()).collect();
    let format = "-f=${Package} ${source:Package} ${source:Version}\n";
    let sources = run::output(Command::new("dpkg-query").args(["-W", format])).unwrap_or_default();
    let os_release = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let notice = |package: &&str| {
        let copyright = std::fs::read_to_string(format!("/usr/share/doc/{package}/copyright")).ok()?;
        let source = sources.lines().find_map(|line| line.strip_prefix(package)?.strip_prefix(' ')).unwrap_or_default();
        let text = format!("Source: {}\n\n{copyright}", origin(&os_release, source));
        Some(File { path: format!("{NOTICES}{package}"), content: text.into_bytes(), mode: 0o644 })
    };
    packages.iter().filter_map(notice).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn some() -> Tools {
        let file = |path: &str, text: &str| File { path: path.to_owned(), content: text.as_bytes().to_vec(), mode: 0o755 };
        let files =
            vec![file("/bin/busybox", "b"), file("/usr/sbin/nft", "n"), file("/usr/share/doc/third-party/busybox-static", "GPL")];
        Tools { files, applets: vec!["sh".to_owned(), "ls".to_owned()] }
    }

    #[test]
    fn a_tool_with_another_size_or_time_is_noticed() -> Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        let identity = |text: &str, seconds| {
            std::fs::write(&file, text)?;
            file.as_file().set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds))?;
            sizes_and_times(std::iter::once(file.path().to_owned()))
        };
        let first = identity("1.0", 1)?;
        assert_eq!(identity("1.0", 1)?, first);
        assert_ne!(identity("1.1", 2)?, first);
        assert_ne!(identity("1.10", 1)?, first);
        Ok(())
    }

    #[test]
    fn what_a_program_carries_comes_out_again() {
        let program = embed(b"program".to_vec(), &some()).expect("packed");
        let (alone, tools) = separate(&program).expect("readable");
        assert_eq!(alone, b"program");
        assert_eq!((tools.files.len(), tools.applets.as_slice()), (3, ["sh".to_owned(), "ls".to_owned()].as_slice()));
        assert_eq!(tools.notices().next(), Some(("busybox-static", b"GPL".as_slice())));
        assert!(embedded(b"program").expect("readable").is_none());
        assert_eq!(payload_start(&[&[255u8; 8][..], MARK].concat()), None, "a size that cannot be");
    }

    #[test]
    fn the_checksum_changes_with_a_tool() -> Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        let checksum = |program: Vec<u8>| {
            std::fs::write(&file, program)?;
            embedded_checksum(file.path())
        };
        assert_eq!(checksum(vec![0; 100])?, None);
        let mut tools = some();
        let first = checksum(embed(vec![0; 100], &tools)?)?;
        assert_eq!(checksum(embed(vec![0; 100], &tools)?)?, first);
        tools.files[0].content = b"c".to_vec();
        assert_ne!(checksum(embed(vec![0; 100], &tools)?)?, first);
        Ok(())
    }

    #[test]
    fn a_notice_names_the_distribution_that_the_tool_came_from() {
        for (os_release, expected) in [
            ("VERSION_ID=\"12\"\nID=debian", "Debian's source package nftables 1"),
            ("ID_LIKE=debian\nID=ubuntu", "Ubuntu's source package nftables 1"),
            ("PRETTY_NAME=\"Linux Mint 22\"\nID=linuxmint", "the source package nftables 1 of Linux Mint 22"),
        ] {
            assert!(origin(os_release, "nftables 1").starts_with(expected), "{os_release}");
        }
    }

    #[test]
    fn pods_get_busybox_alone() {
        let mut layer = Builder::default();
        some().userland(&mut layer).expect("written");
        let tar = layer.finish().expect("a layer");
        let names: Vec<String> = tar::Archive::new(tar.as_slice())
            .entries()
            .expect("entries")
            .map(|entry| entry.expect("an entry").path().expect("a path").display().to_string())
            .collect();
        assert_eq!(names, ["bin/busybox", "usr/share/doc/third-party/busybox-static", "bin/sh", "bin/ls"]);
    }
}
