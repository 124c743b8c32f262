//! `bench day`: rounds of ordinary use on a running cluster, and what each process holds afterwards.
//!
//! Every round deletes what it made, so whatever grows from round to round is waste. No service is restarted: that would
//! hide its growth.

mod objects;
mod round;
mod usage;

use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use self::usage::Meter;
use super::{joined, print_line};
use crate::layout::Layout;
use crate::{http, pki};

/// The idle phase is reported in steps of this length.
const IDLE_STEP: Duration = Duration::from_secs(60);

/// Prints one line at the start, one after each round, and one for each idle minute.
pub fn measure(layout: &Layout, rounds: u32, idle: Duration) -> Result<()> {
    let (_, admin) = pki::admin(layout)?;
    let ports: Vec<u16> = (0..usize::from(layout.apiservers)).map(|index| layout.api_port_of(index)).collect();
    let mut meter = Meter::new(layout)?;
    let runtime = http::runtime()?;
    print_line(&joined(&json!({"bench": "day", "round": 0}), meter.read()?));
    for (number, port) in (1..=rounds).zip(ports.iter().cycle()) {
        runtime.block_on(round::run(&admin, *port, number))?;
        print_line(&joined(&json!({"bench": "day", "round": number}), meter.read()?));
    }
    let mut waited = Duration::ZERO;
    while waited < idle {
        let step = IDLE_STEP.min(idle - waited);
        std::thread::sleep(step);
        waited += step;
        print_line(&joined(&json!({"bench": "day", "idle_seconds": waited.as_secs()}), meter.read()?));
    }
    Ok(())
}
