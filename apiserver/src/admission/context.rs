//! The part of the server that admission may use. The pipeline supplies it, so admission does not import the pipeline.

use std::sync::Weak;

use async_trait::async_trait;
use balsa_api::status::ApiResult;

use super::switches::PlugIn;
use crate::authz::Authorizer;
use crate::dial::Dial;
use crate::reader::Reader;
use crate::request::{Call, Change, Write};

/// Updates an object other than the one under review, such as a ResourceQuota's usage.
#[async_trait]
pub trait Writer: Sync {
    /// Applies `change` to the current object, retrying on conflicts.
    async fn write(&self, call: &Call, write: Write<'_>, change: Change<'_>) -> ApiResult<()>;
}

/// The dependencies of admission plug-ins, webhooks and policies.
pub struct Context<'a> {
    /// Looks up other objects.
    pub reader: &'a Reader,
    /// Checks further permissions of the caller.
    pub authorizer: &'a Authorizer,
    /// Charges quotas.
    pub writer: &'a dyn Writer,
    /// The requests that wait for that.
    pub quota_queues: &'a super::quota_charges::Queues,
    /// Connects to webhooks behind Services; `None` during start-up.
    pub dial: Option<&'a Weak<dyn Dial>>,
    /// Those that are on, of the plug-ins that flags can switch.
    pub plug_ins: &'a [PlugIn],
    /// The defaults and exemptions of Pod Security.
    pub pod_security: &'a super::pod_security::config::Configuration,
}

impl Context<'_> {
    /// Whether a plug-in is on.
    pub fn has(&self, plug_in: PlugIn) -> bool {
        self.plug_ins.contains(&plug_in)
    }
}
