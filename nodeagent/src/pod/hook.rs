//! Runs postStart and preStop hooks: a command, a request, or some rest. IO; when one is due is the planner's matter.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ExecAction, HTTPGetAction, LifecycleHandler};

use super::execute::Executor;
use crate::probe::{check, http};
use crate::runtime::sockets::Route;
use crate::view::{self, Unit};

/// Who calls, as servers see it.
const USER_AGENT: &str = balsa_api::version::HOOK_AGENT;

impl Executor {
    /// Runs it, for this long at most. An `Err` is what the container's status says of it.
    pub(super) async fn hook(&self, unit: &Unit<'_>, hook: &LifecycleHandler, id: &str, within: Duration) -> Result<(), String> {
        let whose = format!("for Container \"{}\" in Pod \"{}\" failed", unit.name(), view::full_name(&self.pod));
        if let Some(exec) = &hook.exec {
            return self.command_hook(exec, id, within, &whose).await;
        }
        if let Some(get) = &hook.http_get {
            let path = get.path.as_deref().unwrap_or_default();
            let asked = self.request_hook(unit, get, id, within).await;
            return asked.map_err(|error| format!("HTTP lifecycle hook ({path}) {whose} - error: {error}"));
        }
        if let Some(sleep) = &hook.sleep {
            tokio::time::sleep(Duration::from_secs(u64::try_from(sleep.seconds).unwrap_or(0)).min(within)).await;
            return Ok(());
        }
        Err("Cannot run handler: use exec, httpGet or sleep".to_owned())
    }

    async fn command_hook(&self, exec: &ExecAction, id: &str, within: Duration, whose: &str) -> Result<(), String> {
        let command = exec.command.clone().unwrap_or_default();
        let words = command.join(" ");
        let (error, output) = match self.shared.runtime.exec(id, &command, within).await {
            Ok(result) if result.exit_code == 0 => return Ok(()),
            Ok(result) => {
                let output = result.output.trim_end().to_owned();
                (format!("command '{words}' exited with {}: {output}", result.exit_code), output)
            }
            Err(error) => (error.to_string(), String::new()),
        };
        Err(format!("Exec lifecycle hook ([{words}]) {whose} - error: {error}, message: {output:?}"))
    }

    /// That there is an answer is enough, whatever it says. A server without TLS is asked without it.
    async fn request_hook(&self, unit: &Unit<'_>, get: &HTTPGetAction, id: &str, within: Duration) -> Result<(), String> {
        let ip = self.sandbox.as_ref().and_then(|(_, ips)| ips.first().cloned()).unwrap_or_default();
        let request = http::request(&unit.container, get, &ip)?;
        match self.shared.runtime.route(id, request.port).await.map_err(|error| error.to_string())? {
            Route::Network => {}
            Route::SimulatedOpen => return Ok(()),
            Route::SimulatedClosed => return Err(check::refused(&request.host, request.port)),
        }
        // `within` can be a grace period of any length: added to an instant, it could overflow.
        let began = tokio::time::Instant::now();
        match http::follow(&request, USER_AGENT, within).await {
            Ok(_) => Ok(()),
            Err(error) if error.lacks_tls => {
                let headers = request.headers.iter().filter(|(name, _)| !name.eq_ignore_ascii_case("authorization"));
                let plain = http::Request { tls: false, headers: headers.cloned().collect(), ..request.clone() };
                let left = within.saturating_sub(began.elapsed());
                http::follow(&plain, USER_AGENT, left).await.map_err(|_| error.message)?;
                let host = request.authority();
                let text = format!("request to HTTPS lifecycle hook {host} got HTTP response, retry with HTTP succeeded");
                self.event(None, true, "LifecycleHTTPFallback", &text);
                Ok(())
            }
            Err(error) => Err(error.message),
        }
    }
}
