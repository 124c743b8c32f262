//! The faults of the network, by the numbers of replicas.

use std::cell::RefCell;
use std::sync::Arc;

use balsa_simulator::CLIENT;
use balsa_simulator::network::{self, Effect, Rule};
use tokio::time::sleep;

use crate::world::{self, MOST_REPLICAS, millis, name};

thread_local! {
    static FAULTS: RefCell<Vec<Arc<Rule>>> = RefCell::default();
    static CUT: RefCell<Vec<(usize, usize)>> = RefCell::default();
    static LOSS: RefCell<Option<Arc<Rule>>> = RefCell::default();
}

fn machines() -> Vec<String> {
    (0..MOST_REPLICAS).map(name).chain([CLIENT.to_owned()]).collect()
}

/// Sets the loss and the longest delay of all links.
pub fn set_quality(loss_percent: u8, delay_millis: u64) {
    LOSS.set((loss_percent > 0).then(|| Rule::add(&machines(), &machines(), Effect::Loss(loss_percent))));
    network::set_latency(delay_millis);
}

fn add(from: usize, to: usize, effect: Effect) -> Arc<Rule> {
    let rule = Rule::add(&[name(from)], &[name(to)], effect);
    FAULTS.with_borrow_mut(|faults| faults.push(rule.clone()));
    rule
}

pub fn cut_one_way(from: usize, to: usize) {
    add(from, to, Effect::Loss(100));
    CUT.with_borrow_mut(|cut| cut.push((from, to)));
}

/// Nothing gets from one side to the other.
pub fn cut(one: &[usize], other: &[usize]) {
    for (from, to) in one.iter().flat_map(|from| other.iter().map(move |to| (*from, *to))) {
        cut_one_way(from, to);
        cut_one_way(to, from);
    }
}

/// Makes a running replica look dead to one caller: new connections are refused, and those between the two keep breaking.
pub fn refuse(from: usize, to: usize) {
    world::note(format_args!("{} refuses {}", name(to), name(from)));
    let rule = Arc::downgrade(&add(from, to, Effect::Refusal));
    tokio::spawn(async move {
        while rule.strong_count() > 0 {
            reset(from, name(to));
            sleep(millis(100, 1_500)).await;
        }
    });
}

/// Ends all cuts and refusals.
pub fn mend() {
    FAULTS.take();
    let cut = CUT.take();
    // TCP would now deliver all that a cut has held back. Mostly the connections break instead, so that messages are lost.
    if world::chance(750) {
        for (from, to) in cut {
            if let Some(receiver) = world::running(to) {
                receiver.process.silence(&[name(from)]);
            }
            reset(from, name(to));
            reset(to, name(from));
        }
    }
}

fn reset(number: usize, peer: String) {
    if let Some(running) = world::running(number) {
        running.process.reset(&[peer]);
    }
}

/// Now and then a link stalls, or its connections break, or both. What they have carried may then arrive after newer messages.
pub async fn disturb() {
    loop {
        sleep(millis(0, 1_500)).await;
        let replicas = world::with(|world| world.places.len()) as u64;
        let number = world::below(replicas) as usize;
        let other = world::below(replicas) as usize;
        let peer = if other == number { CLIENT.to_owned() } else { name(other) };
        let _stall = Rule::add(&[name(number)], std::slice::from_ref(&peer), Effect::Delay(millis(0, 400)));
        sleep(millis(0, 200)).await;
        if world::chance(400) {
            world::note(format_args!("the connections of {} and {peer} break", name(number)));
            reset(number, peer);
        }
    }
}
