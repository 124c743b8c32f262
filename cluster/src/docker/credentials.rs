//! The login that `docker login` has stored for a registry: in `config.json`, or with a credential helper.

use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

pub const HUB: &str = "docker.io";
/// Docker's own name of [`HUB`].
const HUB_URL: &str = "https://index.docker.io/v1/";
const IDENTITY_TOKEN: &str = "Docker's login is an identity token, which nodes cannot use: give --username and --password-stdin";

/// `HOST[:PORT]` of a registry in any of the spellings that `docker login` takes.
pub fn registry(text: &str) -> Result<String, &'static str> {
    let bare = text.trim_start_matches("https://").trim_start_matches("http://");
    let host = bare.split('/').next().unwrap_or_default().to_ascii_lowercase();
    if host.contains('@') || host.parse::<http::uri::Authority>().is_err() {
        return Err("use HOST or HOST:PORT");
    }
    let is_hub = ["index.docker.io", "registry-1.docker.io"].contains(&host.as_str());
    Ok(if is_hub { HUB.to_owned() } else { host })
}

/// The field `auth` of Docker's configuration.
pub fn auth(user: &str, password: &str) -> Result<String> {
    ensure!(!user.is_empty() && !user.contains(':'), "the user name is empty or has a colon");
    ensure!(!password.is_empty(), "the password is empty");
    Ok(STANDARD.encode(format!("{user}:{password}")))
}

fn ask_helper(helper: &str, registry: &str) -> Result<Option<String>> {
    let program = format!("docker-credential-{helper}");
    let child = Command::new(&program).arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = child.with_context(|| format!("cannot run {program}, which Docker's configuration names"))?;
    if let Some(mut input) = child.stdin.take() {
        // If the helper has exited, its answer says more than this error.
        input.write_all(if registry == HUB { HUB_URL } else { registry }.as_bytes()).ok();
    }
    let output = child.wait_with_output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    if text.starts_with("credentials not found") {
        return Ok(None);
    }
    ensure!(output.status.success(), "{program} failed: {}", text.trim());
    let answer: Value = serde_json::from_str(&text).ok().with_context(|| format!("{program} did not answer with JSON"))?;
    ensure!(answer["Username"] != "<token>", IDENTITY_TOKEN);
    Ok(of_fields(&answer["Username"], &answer["Secret"]))
}

fn of_fields(user: &Value, password: &Value) -> Option<String> {
    auth(user.as_str()?, password.as_str()?).ok()
}

/// The [`auth`] for a [`registry`], given Docker's configuration.
pub fn find(config: &Value, wanted: &str) -> Result<Option<String>> {
    let entry = |field: &str| {
        let mut entries = config[field].as_object().into_iter().flatten();
        entries.find(|(name, _)| registry(name).as_deref() == Ok(wanted)).map(|(_, entry)| entry)
    };
    let text = |field: &Value| field.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
    if let Some(helper) = text(entry("credHelpers").unwrap_or_else(|| &config["credsStore"])) {
        return ask_helper(&helper, wanted);
    }
    let Some(stored) = entry("auths") else { return Ok(None) };
    ensure!(text(&stored["identitytoken"]).is_none(), IDENTITY_TOKEN);
    let Some(encoded) = text(&stored["auth"]) else { return Ok(of_fields(&stored["username"], &stored["password"])) };
    let decoded = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
    let (user, password) = decoded.split_once(':').context("Docker's login is not USER:PASSWORD in base64")?;
    auth(user, password).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_found_under_any_name_of_its_registry() {
        let config = serde_json::json!({
            "auths": {HUB_URL: {"auth": "dTpw"}, "https://quay.io": {}, "a.io": {"identitytoken": "t"}, "b.io": {"auth": "?"}},
            "credHelpers": {"gcr.io": "balsa-absent"},
        });
        assert_eq!(find(&config, HUB).unwrap(), auth("u", "p").ok());
        assert_eq!(find(&config, "quay.io").unwrap(), None);
        for (registry, cause) in [("a.io", "identity token"), ("b.io", "base64"), ("gcr.io", "docker-credential-balsa-absent")] {
            assert!(find(&config, registry).unwrap_err().to_string().contains(cause), "{registry}");
        }
    }
}
