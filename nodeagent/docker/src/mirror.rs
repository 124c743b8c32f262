//! Registry mirrors. An image is pulled under the mirror's name, and then gets its own too.
//!
//! The engine pulls from its machine's network, where the names of containers do not resolve. So a mirror that is a container is
//! reached at the port that it publishes.

use std::str::FromStr;

use balsa_nodeagent_runtime::reference::{join_reference, repository, split_reference};
use balsa_nodeagent_runtime::{ImageInfo, RegistryAuth, RuntimeError, RuntimeResult};
use bollard::query_parameters::TagImageOptionsBuilder;

use super::error::Op;
use super::{Docker, SHORT};

/// `REGISTRY=[http[s]://]HOST[:PORT][/PATH]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mirror {
    /// `*` for all.
    registry: String,
    host: String,
    port: u16,
    /// Empty, or with a slash in front.
    path: String,
}

impl FromStr for Mirror {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let usage = "use REGISTRY=MIRROR, such as docker.io=localhost:5001";
        let (registry, url) = text.split_once('=').ok_or(usage)?;
        let url = if url.contains("://") { url.to_owned() } else { format!("https://{url}") };
        let url: hyper::Uri = url.parse().map_err(|_| usage)?;
        let authority = url.authority().ok_or(usage)?;
        let port = match url.scheme_str() {
            Some("http" | "https") if authority.as_str() != authority.host() => authority.port_u16().ok_or(usage)?,
            Some("http") => 80,
            Some("https") => 443,
            _ => return Err(usage),
        };
        if registry.is_empty() || registry.contains('/') || text.contains('@') {
            return Err(usage);
        }
        // The engine adds the API's prefix itself.
        let path = url.path().split('/').filter(|part| !part.is_empty()).skip_while(|part| *part == "v2");
        let path = path.flat_map(|part| ["/", part]).collect();
        Ok(Self { registry: registry.to_owned(), host: authority.host().to_owned(), port, path })
    }
}

impl Mirror {
    /// The path of an image's repository on this mirror, if that is for the image's registry.
    fn path_of(&self, image: &str) -> Option<String> {
        let repository = repository(image);
        let (registry, path) = repository.split_once('/')?;
        ["*", registry].contains(&self.registry.as_str()).then(|| format!("{}/{path}", self.path))
    }
}

impl Docker {
    async fn published_address(&self, mirror: &Mirror) -> Option<String> {
        let api = &self.engine().await.ok()?.api;
        let container = self.call(Op::Other, SHORT, api.inspect_container(&mirror.host, None)).await.ok()?;
        let binding = container.network_settings?.ports?.remove(&format!("{}/tcp", mirror.port))??.into_iter().next()?;
        let host = binding.host_ip.filter(|ip| !["", "0.0.0.0", "127.0.0.1", "::", "::1"].contains(&ip.as_str()));
        Some(format!("{}:{}", host.as_deref().unwrap_or("localhost"), binding.host_port?))
    }

    /// The other names that an image has on its mirrors.
    async fn mirrored_names(&self, image: &str) -> RuntimeResult<Vec<String>> {
        let mut names = Vec::new();
        for mirror in &self.inner.config.mirrors {
            let Some(path) = mirror.path_of(image) else { continue };
            let address = self.published_address(mirror).await.unwrap_or_else(|| format!("{}:{}", mirror.host, mirror.port));
            let mirrored = address + &path;
            if mirrored != repository(image) {
                names.push(join_reference(&mirrored, &split_reference(image)?.1));
            }
        }
        Ok(names)
    }

    /// The name under which the engine has an image. A digest cannot be tagged, so it keeps the mirror's name.
    pub(super) async fn stored_name(&self, image: &str) -> RuntimeResult<String> {
        if image.contains('@') {
            for name in self.mirrored_names(image).await? {
                if self.find_image(&name).await?.is_some() {
                    return Ok(name);
                }
            }
        }
        Ok(image.to_owned())
    }

    /// Anonymously: the credentials are for the registry, and a mirror must not get them.
    async fn pull_as(&self, mirrored: &str, image: &str, progress: &(dyn Fn(String) + Send + Sync)) -> RuntimeResult<ImageInfo> {
        let pulled = self.pull(mirrored, None, progress).await?;
        if !image.contains('@') {
            let api = &self.engine().await?.api;
            let (repository, tag) = split_reference(image)?;
            let options = TagImageOptionsBuilder::new().repo(&repository).tag(&tag).build();
            self.call(Op::Other, SHORT, api.tag_image(&pulled.id, Some(options))).await?;
        }
        Ok(pulled)
    }

    /// Tries the mirrors in their order, and then the registry.
    pub(super) async fn pull_with_mirrors(
        &self,
        image: &str,
        auth: Option<&RegistryAuth>,
        progress: &(dyn Fn(String) + Send + Sync),
    ) -> RuntimeResult<ImageInfo> {
        let mut of_mirrors = String::new();
        for mirrored in self.mirrored_names(image).await? {
            match self.pull_as(&mirrored, image, progress).await {
                Ok(pulled) => return Ok(pulled),
                Err(error) => {
                    tracing::info!(image, mirrored, %error, "cannot pull from a mirror");
                    of_mirrors += &format!("; mirror {mirrored}: {error}");
                }
            }
        }
        self.pull(image, auth, progress).await.map_err(|error| match error {
            RuntimeError::Pull(message) => RuntimeError::Pull(message + &of_mirrors),
            other => other,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_keeps_its_path_on_the_mirrors_of_its_registry() {
        for (mirror, image, expected) in [
            ("docker.io=http://cache:5000/", "nginx:1", Some("cache:5000/library/nginx")),
            ("docker.io=cache", "quay.io/a/b", None),
            ("*=https://harbor.test/v2/proxy", "localhost:5001/a/b:1", Some("harbor.test:443/proxy/a/b")),
        ] {
            let mirror: Mirror = mirror.parse().unwrap();
            assert_eq!(mirror.path_of(image).map(|path| format!("{}:{}{path}", mirror.host, mirror.port)).as_deref(), expected);
        }
        for bad in ["cache:5000", "=cache", "a.io=", "a.io=cache:port", "a.io=ftp://cache", "a.io=u:p@cache:1"] {
            assert!(bad.parse::<Mirror>().is_err(), "{bad}");
        }
    }
}
