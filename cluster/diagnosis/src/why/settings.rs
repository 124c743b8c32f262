//! The values that a container is given, and where each is written: in its spec, a ConfigMap or a Secret.

use std::fmt;

use k8s_openapi::api::core::v1;

use super::references;
use crate::facts::Facts;
use crate::object::Object;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Variable,
    File,
    CommandLine,
}

#[derive(Clone)]
pub struct Setting<'a> {
    pub form: Form,
    /// Of the variable or the file.
    pub name: String,
    /// `None` if it is not known, as that of a Secret in the record.
    pub value: Option<String>,
    /// The ConfigMap or Secret, and the key.
    pub source: Option<(&'a Object, &'a str)>,
}

/// `the variable DB_HOST (key host of configmap app)`, never with its value.
impl fmt::Display for Setting<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.form, self.source) {
            (Form::CommandLine, _) => write!(f, "the command line"),
            (Form::File, Some((config, key))) => write!(f, "the file {key} of {config}"),
            (_, Some((config, key))) if key == self.name => write!(f, "the variable {key} (from {config})"),
            (_, Some((config, key))) => write!(f, "the variable {} (key {key} of {config})", self.name),
            (_, None) => write!(f, "the variable {}", self.name),
        }
    }
}

impl<'a> Setting<'a> {
    pub fn of_key(form: Form, name: String, config: &'a Object, key: &'a str) -> Self {
        let secret = map!(config, Secret.data).get(key).and_then(|bytes| String::from_utf8(bytes.0.clone()).ok());
        let value = secret.filter(|value| !value.starts_with("hmac:")).or_else(|| map!(config, ConfigMap.data).get(key).cloned());
        Self { form, name, value, source: Some((config, key)) }
    }

    pub fn text(&self) -> &str {
        self.value.as_deref().unwrap_or_default()
    }

    pub fn config(&self) -> Option<&'a Object> {
        self.source.map(|(config, _)| config)
    }

    pub fn is_secret(&self) -> bool {
        self.source.is_some_and(|(config, _)| config.kind() == "Secret")
    }

    pub fn is_password(&self) -> bool {
        self.form == Form::Variable && ["PASSWORD", "PASSWD", "_PASS", "_PWD", "_AUTH"].iter().any(|end| self.name.ends_with(end))
    }

    /// Whether it is a variable with a password, a token, or an address with a login.
    pub fn is_credential(&self) -> bool {
        self.form == Form::Variable && self.may_hold_password()
    }

    /// Then no answer and no command shows its value.
    pub fn may_hold_password(&self) -> bool {
        pattern!(LOGIN = r":[^ /\n]*@|passw|requirepass|pwd=|(token|secret|api.?key).?[:=]");
        let is_token = ["TOKEN", "KEY", "SECRET"].iter().any(|end| self.name.ends_with(end));
        self.is_password() || is_token || LOGIN.is_match(&self.text().to_ascii_lowercase())
    }
}

/// The environment. Of two variables with one name, the later counts.
pub fn variables<'a>(facts: &'a Facts, pod: &Object, container: &'a v1::Container) -> Vec<Setting<'a>> {
    let mut all: Vec<Setting> = Vec::new();
    let mut set = |new: Setting<'a>| {
        all.retain(|old| old.name != new.name);
        all.push(new);
    };
    for source in list!(container.env_from) {
        let of_map = get!(source.config_map_ref).and_then(|one| facts.get("ConfigMap", pod.namespace(), &one.name));
        let Some(config) = of_map.or_else(|| facts.get("Secret", pod.namespace(), get!(source.secret_ref.name)?)) else {
            continue;
        };
        for key in references::keys_of(config).unwrap_or_default() {
            set(Setting::of_key(Form::Variable, format!("{}{key}", text!(source.prefix)), config, key));
        }
    }
    for variable in list!(container.env) {
        let name = variable.name.clone();
        let of_map = get!(variable.value_from.config_map_key_ref).map(|one| ("ConfigMap", &one.name, &one.key));
        let of_secret = get!(variable.value_from.secret_key_ref).map(|one| ("Secret", &one.name, &one.key));
        let Some((kind, config, key)) = of_map.or(of_secret) else {
            let value = variable.value_from.is_none().then(|| text!(variable.value).to_owned());
            set(Setting { form: Form::Variable, name, value, source: None });
            continue;
        };
        let has_key = |config: &&Object| references::keys_of(config).is_none_or(|keys| keys.contains(&key.as_str()));
        if let Some(config) = facts.get(kind, pod.namespace(), config).filter(has_key) {
            set(Setting::of_key(Form::Variable, name, config, key));
        }
    }
    all
}

/// The variables, the command line, and the files that are mounted from ConfigMaps.
pub fn all<'a>(facts: &'a Facts, pod: &'a Object, container: &'a v1::Container) -> Vec<Setting<'a>> {
    let mut all = variables(facts, pod, container);
    let words = [list!(container.command), list!(container.args), list!(container.readiness_probe.exec.command)].concat();
    all.push(Setting { form: Form::CommandLine, name: String::new(), value: Some(words.join(" ")), source: None });
    for mount in list!(container.volume_mounts) {
        let volumes = list!(pod, Pod.spec.volumes).iter().filter(|volume| volume.name == mount.name);
        for reference in volumes.flat_map(references::of_volume).filter(|reference| reference.kind == "ConfigMap") {
            let Some(config) = facts.get(reference.kind, pod.namespace(), reference.name) else { continue };
            for key in map!(config, ConfigMap.data).keys().filter(|key| reference.uses(key)) {
                let path = match &mount.sub_path {
                    None => format!("{}/{key}", mount.mount_path.trim_end_matches('/')),
                    Some(file) if file == key => mount.mount_path.clone(),
                    Some(_) => continue,
                };
                all.push(Setting::of_key(Form::File, path, config, key));
            }
        }
    }
    all
}

/// Where a text has this word, other than as part of a longer name or number, or as the scheme of a URL.
pub fn positions(text: &str, word: &str) -> Vec<usize> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_whole = |start: &usize| {
        let after = &text[start + word.len()..];
        !text[..*start].ends_with(is_part) && !after.trim_start_matches('.').starts_with(is_part) && !after.starts_with("://")
    };
    text.match_indices(word).map(|(start, _)| start).filter(is_whole).collect()
}

/// The text with a word replaced; `None` unless it occurs exactly once.
pub fn replaced(text: &str, wrong: &str, right: &str) -> Option<String> {
    let [start] = positions(text, wrong)[..] else { return None };
    // The final dot of an absolute name would keep a shorter name from resolving.
    let rest = text[start + wrong.len()..].trim_start_matches('.');
    Some(format!("{}{right}{rest}", &text[..start]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_absolute_name_is_replaced_with_its_final_dot() {
        assert_eq!(replaced("http://bd.a.svc.:80/", "bd.a.svc", "db").as_deref(), Some("http://db:80/"));
    }
}
