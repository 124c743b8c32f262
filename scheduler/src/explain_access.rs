//! Serves [`Explanations`] to those who may read the pod: its verdicts name nodes, labels and other pods.

use balsa_client::Client;
use balsa_client::Optional as _;
use balsa_process::identity::{self, Actor};
use balsa_proto::scheduler as wire;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SubjectAccessReviewSpec};
use k8s_openapi::api::core::v1::Pod;
use tonic::{Code, Request, Response, Status};

use crate::explain::Explanations;

pub struct Guarded {
    pub explanations: Explanations,
    /// Asked for the caller's rights. `None` on a loopback address without TLS.
    pub client: Option<Client>,
}

async fn authorize(client: &Client, actor: Actor, asked: &wire::ExplainRequest) -> Result<(), Status> {
    // `why` has to work while no API server does.
    if actor.is_privileged() {
        return Ok(());
    }
    let attributes = ResourceAttributes {
        verb: Some("get".to_owned()),
        resource: Some("pods".to_owned()),
        namespace: Some(asked.namespace.clone()),
        name: Some(asked.pod.clone()),
        ..ResourceAttributes::default()
    };
    let refusal = format!("{:?} may not get the pod {}/{}", actor.user, asked.namespace, asked.pod);
    let review = SubjectAccessReviewSpec {
        resource_attributes: Some(attributes),
        user: Some(actor.user),
        groups: Some([actor.groups, vec!["system:authenticated".to_owned()]].concat()),
        ..SubjectAccessReviewSpec::default()
    };
    match client.allows(review).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(Status::permission_denied(refusal)),
        Err(error) => Err(Status::unavailable(format!("cannot ask an API server for the caller's rights: {error}"))),
    }
}

#[tonic::async_trait]
impl wire::scheduler_server::Scheduler for Guarded {
    async fn explain(&self, request: Request<wire::ExplainRequest>) -> Result<Response<wire::ExplainResponse>, Status> {
        if let Some(client) = &self.client {
            let actor = identity::caller(request.peer_certs().as_deref().map(Vec::as_slice))?;
            authorize(client, actor, request.get_ref()).await?;
        }
        let asked = request.get_ref();
        let answer = self.explanations.of(asked);
        // A leader that is cut off, or has lost its rights, knows no new pod either. `balsa up` asks in order to find that out.
        if let (Some(client), Err(status)) = (&self.client, &answer)
            && status.code() == Code::NotFound
        {
            let found = client.get::<Pod>(&asked.namespace, &asked.pod).await.optional();
            found.map_err(|error| Status::unavailable(format!("the leader cannot read pods: {error}")))?;
        }
        answer.map(Response::new)
    }
}
