//! Errors in a container's output that lead to one of its variables or files.

use super::POD;
use crate::object::Object;
use crate::upstream;
use crate::why::container::Container;
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::Finding;
use crate::why::repair::supply;
use crate::why::settings::{self, Form, Setting};
use crate::why::trouble::Trouble;
use crate::why::{addresses, change, command, dependency, references};
use crate::words::{listed, quoted, similar};

pub const MISSING: Rule = rule("variable-missing", POD, "", Check::Container(variable_missing));
pub const DUPLICATE: Rule = rule("variable-duplicate", POD, "", Check::Container(variable_duplicate));
pub const LOGIN: Rule = rule("login-rejected", POD, "", Check::Container(login_rejected));
pub const REJECTED: Rule = rule("setting-rejected", POD, "", Check::Container(setting_rejected));

fn variable_missing(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let (trouble, line) = Trouble::said(container, |line| upstream::missing_variable(line).is_some())?;
    let name = upstream::missing_variable(&line)?;
    let finding = |reason: String| trouble.because(container, &line, &reason);
    let variables = settings::variables(cx, pod, spec);
    if let Some(own) = variables.iter().find(|one| one.name == name) {
        return (own.value.as_deref() == Some("")).then(|| finding(format!("{own} is empty")).remedy("give it a value"));
    }
    let unset = format!("the variable {name} is not set");
    let configs = ["ConfigMap", "Secret"].into_iter().flat_map(|kind| cx.list(kind, pod.namespace()));
    let holders = Vec::from_iter(configs.filter(|one| references::keys_of(one).is_some_and(|keys| keys.contains(&name))));
    let mut optional = references::of_environment(spec).into_iter().filter(|config| config.is_optional);
    let absent = optional.find_map(|config| references::unresolved(cx, "an optional reference", pod.namespace(), &config));
    let unset = absent.map_or_else(|| unset.clone(), |absent| format!("{unset} ({})", absent.cause));
    if let [config] = holders[..] {
        let command = supply::variable(container, name, &Setting::of_key(Form::Variable, name.to_owned(), config, name));
        return Some(
            finding(format!("{unset}, although {config} has that key"))
                .remedy(format!("set {name} from {config}"))
                .command(command),
        );
    }
    let meant = similar(name, variables.iter().map(|one| one.name.as_str()));
    let Some(other) = variables.iter().find(|one| Some(one.name.as_str()) == meant) else {
        return Some(finding(unset).remedy(format!("add {name} to the container's env")));
    };
    // DB_HOST is similar to DB_PORT, but no typo of it.
    let is_typo = strsim::damerau_levenshtein(name, &other.name.to_uppercase()) < 2;
    let command = supply::variable(container, name, other).filter(|_| is_typo);
    let remedy = format!("add {name} to the container's env, or rename {} if that was meant", other.name);
    Some(finding(format!("{unset}, only {other}")).remedy(remedy).command(command))
}

fn variable_duplicate(container: &Container) -> Option<Finding> {
    let all = list!(container.spec.env);
    all.iter().enumerate().find_map(|(index, last)| {
        let name = &last.name;
        let value = text!(last.value);
        all[..index].iter().find(|one| one.name == *name && *one != last)?;
        // A later definition may extend the earlier one.
        if all[index + 1..].iter().any(|one| one.name == *name) || value.contains(&format!("$({name})")) {
            return None;
        }
        let hosts = addresses::in_text(value).into_iter().filter(|one| one.is_host).map(|one| one.host);
        let words = Vec::from_iter(hosts.chain([name.clone(), value.to_owned()]).filter(|word| word.len() > 2));
        let (trouble, line) =
            Trouble::said(container, |line| words.iter().any(|word| !settings::positions(line, word).is_empty()))?;
        // An override that names an existing Service is probably meant.
        if upstream::is_network_error(&line) && !dependency::services(container, &trouble.lines).is_empty() {
            return None;
        }
        let removal = supply::without_variable(container, index);
        let reason = format!("the variable {name} is defined more than once, and the last value hides the earlier one");
        Some(trouble.because(container, &line, &reason).remedy(format!("remove the last {name} from env")).command(removal))
    })
}

/// The one password among the variables of a server.
fn password_of<'a>(container: &Container<'a>, server: &'a Object) -> Option<(&'a Object, Setting<'a>)> {
    let variables = list!(server, Pod.spec.containers).iter().flat_map(|spec| settings::variables(container.cx, server, spec));
    let mut passwords = variables.filter(|one| one.is_password() && !one.name.contains("ROOT"));
    let password = passwords.next()?;
    passwords.next().is_none().then_some((server, password))
}

pub fn login_rejected(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let (trouble, line) = Trouble::said(container, upstream::is_refused_login)?;
    let servers = dependency::servers(container, &trouble.lines);
    // A server logs the same words about its clients.
    if servers.is_empty() && container.is_ready() {
        return None;
    }
    let mut own = settings::variables(cx, pod, spec);
    own.retain(Setting::is_credential);
    let is_about_password = line.to_lowercase().contains("pass") || line.contains("NOAUTH");
    if is_about_password && own.iter().any(Setting::is_password) {
        own.retain(Setting::is_password);
    }
    let finding = |reason: String| trouble.because(container, &line, &reason);
    // The running container has the values from its start, not those that are compared below.
    let stale = own.iter().find_map(|setting| {
        let started = container.running_since().filter(|_| trouble.exit.is_none())?;
        let (config, key) = setting.source?;
        let (_, change) = change::of_data(cx, config, &[key]).filter(|(at_us, _)| *at_us > started + 1_000_000)?;
        Some(finding(format!("it has not been restarted, and still has the old value of {setting}")).since(Some(change)))
    });
    if let Some(stale) = stale {
        return Some(stale.external().remedy("restart the pods").command(command::restart(cx, pod)));
    }
    // PostgreSQL tells only its own log that the user is unknown.
    let unknown_user = line.split_once("for user \"").and_then(|(_, rest)| {
        let (user, _) = rest.split_once('"')?;
        let detail = format!("Role \"{user}\" does not exist");
        let mut containers = servers.iter().flat_map(|server| Container::all(cx, server));
        let server = containers.find(|one| one.log(None).find(|text| text.contains(&detail)).is_some())?.pod;
        Some(finding(format!("the role {user} does not exist in the database of {server}")))
    });
    if let Some(unknown) = unknown_user {
        return Some(unknown.remedy("create the role, or correct the user name"));
    }
    let expected =
        Vec::from_iter(servers.into_iter().filter(|_| is_about_password).filter_map(|one| password_of(container, one)));
    Some(match (&own[..], &expected[..]) {
        ([], [(server, theirs)]) => finding(format!("it has no variable with a password, while {server} has {theirs}"))
            .remedy("give the client that password"),
        ([], _) => return None,
        ([own], [(server, theirs)]) if own.is_password() && own.value.is_some() && theirs.value.is_some() => {
            if own.value == theirs.value {
                let reason = format!("the user is wrong, or {server} has stored an earlier password than that in {own}");
                return Some(
                    finding(reason).remedy("check the user name; a database reads its password only when it creates its data"),
                );
            }
            let command = supply::variable(container, &own.name, theirs).filter(|_| server.namespace() == pod.namespace());
            finding(format!("the password in {own} differs from that of {server}, which is in {theirs}"))
                .remedy("give the client the server's password")
                .command(command)
        }
        _ => finding(format!("its login with {} is rejected", listed(&own)))
            .remedy("correct the credentials, and restart the pods"),
    })
}

/// Whether a line names a setting, or quotes from it.
fn is_about(line: &str, setting: &Setting) -> bool {
    let mut quotes = ['"', '\''].into_iter().flat_map(|mark| line.split(mark).skip(1)).map(|text| text.trim_end_matches('\\'));
    let is_named = || !settings::positions(line, &setting.name).is_empty();
    match setting.form {
        Form::Variable => is_named() || quotes.any(|text| text.len() > 1 && text == setting.text()),
        // An interpreter names the script in every error, whatever the cause.
        Form::File if line.starts_with(&setting.name) => false,
        Form::File => is_named() || quotes.any(|text| text.contains(' ') && setting.text().lines().any(|own| own == text)),
        Form::CommandLine => false,
    }
}

fn setting_rejected(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let trouble = Trouble::of(container)?;
    let all = settings::all(cx, pod, spec);
    let mut complaints = trouble.lines.iter().filter(|line| upstream::is_bad_value(line) && !upstream::is_refused_login(line));
    let (line, setting) = complaints.find_map(|line| {
        // Clients of databases begin each error with the server's name, which is not what they complain about.
        let complaint = line.rsplit_once("FATAL: ").map_or(line.as_str(), |(_, rest)| rest);
        // Parsers often give the place in the next line. A stack frame there names a script, which is not at fault.
        pattern!(DATA_FILE = r"\.(ya?ml|json|toml|ini|conf|cfg|cnf|properties|xml)$");
        let next = trouble.log.excerpt(Some(line.as_str())).into_iter().skip_while(|one| one != line).nth(1).unwrap_or_default();
        let is_place = |one: &&Setting| DATA_FILE.is_match(&one.name) && is_about(&next, one);
        Some((line, all.iter().find(|one| is_about(complaint, one)).or_else(|| all.iter().find(is_place))?))
    })?;
    let is_shown = setting.form == Form::Variable && !setting.is_secret() && !setting.may_hold_password();
    let reason = match setting.value.as_deref().filter(|_| is_shown) {
        Some(value) => format!("{setting} is {}", quoted(value)),
        None => format!("of a mistake in {setting}"),
    };
    Some(trouble.because(container, line, &reason).blaming(setting.config()).remedy(format!("correct {setting}")))
}
