//! A client's gRPC call, and what is known of its effect if it gets no answer.

use std::time::Duration;

use balsa_process::{errors, net};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use crate::world;

pub const CLIENT_PORT: u16 = 2379;

#[derive(Debug)]
pub enum Failure {
    /// The replica's own answer.
    Answered(Status),
    /// There was no connection, so the call had no effect.
    NotSent,
    /// It may have had an effect, now or later.
    Lost,
}

/// Calls a replica by its number.
pub async fn call<T, F>(number: usize, limit: Duration, request: impl FnOnce(Channel) -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Status>>,
{
    let channel = world::with(|world| world.places[number].channel.get_or_insert_with(|| connect(number)).clone());
    match tokio::time::timeout(limit, request(channel)).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(status)) if errors::causes(&status).any(|cause| cause.is::<tonic::ConnectError>()) => Err(Failure::NotSent),
        Ok(Err(status)) if errors::causes(&status).next().is_none() => Err(Failure::Answered(status)),
        Ok(Err(_)) => Err(Failure::Lost),
        Err(_) => {
            // The connection may be dead.
            world::with(|world| world.places[number].channel.take());
            Err(Failure::Lost)
        }
    }
}

fn connect(number: usize) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{}:{CLIENT_PORT}", world::name(number))).unwrap();
    net::channel(&endpoint.connect_timeout(Duration::from_millis(500)))
}
