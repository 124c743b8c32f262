//! Parses and validates image references.

use crate::{RuntimeError, RuntimeResult};

/// An image's name in the engine's two parts: repository, and tag or digest. Without either it is `latest`: the
/// engine would fetch every tag.
///
/// # Errors
/// [`RuntimeError::InvalidImageName`] with Kubernetes' message.
pub fn split_reference(name: &str) -> RuntimeResult<(String, String)> {
    let invalid = |why: &str| RuntimeError::InvalidImageName(format!("{name:?}: {why}"));
    let is_identifier = |text: &str| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if name.strip_prefix("sha256:").is_some_and(is_identifier) {
        return Ok((name.to_owned(), String::new()));
    }
    let (rest, digest) = match name.split_once('@') {
        Some((rest, digest)) => (rest, Some(digest)),
        None => (name, None),
    };
    // A colon before the last slash belongs to the registry's port.
    let slash = rest.rfind('/').map_or(0, |at| at + 1);
    let (repository, tag) = match rest[slash..].split_once(':') {
        Some((image, tag)) => (format!("{}{image}", &rest[..slash]), Some(tag)),
        None => (rest.to_owned(), None),
    };
    check_repository(&repository).map_err(invalid)?;
    if tag.is_some_and(|tag| !is_tag(tag)) {
        return Err(invalid("invalid reference format"));
    }
    match digest {
        Some(digest) if digest.strip_prefix("sha256:").is_some_and(is_identifier) => Ok((repository, digest.to_owned())),
        Some(_) => Err(invalid("invalid reference format")),
        None => Ok((repository, tag.unwrap_or("latest").to_owned())),
    }
}

/// `docker.io/library/busybox` for `busybox:1`: host and path, without tag and digest.
pub fn repository(image: &str) -> String {
    let name = image.split('@').next().unwrap_or(image);
    let slash = name.rfind('/').map_or(0, |at| at + 1);
    let name = name[slash..].find(':').map_or(name, |colon| &name[..slash + colon]);
    match name.split_once('/') {
        Some(("docker.io" | "index.docker.io", rest)) if !rest.contains('/') => format!("docker.io/library/{rest}"),
        Some(("index.docker.io", rest)) => format!("docker.io/{rest}"),
        Some((first, _)) if first.contains(['.', ':']) || first == "localhost" => name.to_owned(),
        Some(_) => format!("docker.io/{name}"),
        None => format!("docker.io/library/{name}"),
    }
}

/// Validates an image reference.
pub fn check_reference(name: &str) -> RuntimeResult<()> {
    split_reference(name).map(|_| ())
}

fn check_repository(repository: &str) -> Result<(), &'static str> {
    let mut parts: Vec<&str> = repository.split('/').collect();
    let is_host = |part: &str| part.contains('.') || part.contains(':') || part == "localhost";
    if parts.len() > 1 && is_host(parts[0]) {
        parts.remove(0);
    }
    if repository.len() > 255 || parts.iter().any(|part| !is_path_part(&part.to_ascii_lowercase())) {
        return Err("invalid reference format");
    }
    if parts.iter().any(|part| part.bytes().any(|byte| byte.is_ascii_uppercase())) {
        return Err("invalid reference format: repository name must be lowercase");
    }
    Ok(())
}

/// Letters and digits, joined by `.`, `_`, `__` or dashes.
fn is_path_part(part: &str) -> bool {
    let alphanumeric = |byte: Option<&u8>| byte.is_some_and(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    let bytes = part.as_bytes();
    alphanumeric(bytes.first())
        && alphanumeric(bytes.last())
        && bytes.iter().all(|byte| alphanumeric(Some(byte)) || b"._-".contains(byte))
        && !part.contains("..")
        && !part.contains("___")
}

fn is_tag(tag: &str) -> bool {
    let word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    tag.len() <= 128 && tag.bytes().next().is_some_and(word) && tag.bytes().all(|byte| word(byte) || byte == b'.' || byte == b'-')
}

/// The inverse of [`split_reference`].
pub fn join_reference(repository: &str, tag: &str) -> String {
    match tag {
        "" => repository.to_owned(),
        digest if digest.starts_with("sha256:") => format!("{repository}@{digest}"),
        tag => format!("{repository}:{tag}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_come_apart() {
        let digest = format!("sha256:{}", "a".repeat(64));
        for (name, repository, tag) in [
            ("busybox", "busybox", "latest"),
            ("busybox:1.36", "busybox", "1.36"),
            ("127.0.0.1:5000/a/b", "127.0.0.1:5000/a/b", "latest"),
            ("localhost:5000/a_b/c-d.e:v1", "localhost:5000/a_b/c-d.e", "v1"),
            ("registry.k8s.io/pause:3.9", "registry.k8s.io/pause", "3.9"),
        ] {
            assert_eq!(split_reference(name), Ok((repository.to_owned(), tag.to_owned())), "{name}");
        }
        assert_eq!(split_reference(&format!("a/b:1@{digest}")), Ok(("a/b".into(), digest.clone())));
        assert_eq!(join_reference("a/b", &digest), format!("a/b@{digest}"));
        assert_eq!(split_reference(&digest), Ok((digest.clone(), String::new())));
    }

    #[test]
    fn what_is_no_reference_is_refused() {
        for name in ["", ":1", "a:", "UPPER", "a//b", "a b", "a:b c", "a@sha256:short", "-a", "a:-x", "/a", "a/"] {
            assert!(matches!(split_reference(name), Err(RuntimeError::InvalidImageName(_))), "{name:?}");
        }
        let error = split_reference("Foo").expect_err("upper case");
        assert!(error.to_string().contains("repository name must be lowercase"), "{error}");
    }
}
