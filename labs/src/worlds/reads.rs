//! Lab 1: three replicas of one number. Writes and elections are correct; the student decides who answers a read.

use anyhow::Result;

use super::NODES;
use crate::sim::{Rule, Step, World};
use crate::solutions::reads::{Answer, Replica, Reply, may_answer};

const FRESH: Rule = Rule::safety("every read sees the last write");
const ANSWERS: Rule = Rule::liveness("a leader that reaches a majority answers");
const CLIENT: usize = 3;

#[derive(Clone, Copy, PartialEq)]
pub enum Move {
    Write,
    Heartbeat,
    Read(usize),
    Elect(usize),
    Cut(usize),
    Heal,
    Wait,
}

#[derive(Clone, Copy)]
struct Node {
    leader: bool,
    term: usize,
    value: usize,
    heard_recently: bool,
}

pub struct Reads {
    nodes: [Node; 3],
    /// The leader of the newest term. It has the last write.
    leader: usize,
    cut: Option<usize>,
}

impl Reads {
    fn connected(&self, a: usize, b: usize) -> bool {
        self.cut != Some(a) && self.cut != Some(b)
    }

    /// Brings the replicas that the leader reaches up to date.
    fn broadcast(&mut self, label: &str, step: &mut Step) {
        let leader = self.leader;
        self.nodes[leader].heard_recently = true;
        for other in (0..3).filter(|other| *other != leader) {
            step.send(leader, other, label).lost = !self.connected(leader, other);
            if self.connected(leader, other) {
                self.nodes[other] = Node { leader: false, heard_recently: false, ..self.nodes[leader] };
            }
        }
    }

    fn read(&mut self, at: usize, step: &mut Step) -> Result<String> {
        let (Node { leader, term, value, heard_recently }, name) = (self.nodes[at], NODES[at]);
        let mut replica = Replica { leader, term, members: 3, heard_recently, asked: false, replies: vec![] };
        step.send(CLIENT, at, "read x");
        let mut answer = step.ask("may_answer", may_answer, replica.clone())?;
        if answer == Answer::Ask {
            for other in (0..3).filter(|other| *other != at) {
                step.send(at, other, format!("still term {term}?")).lost = !self.connected(at, other);
                if self.connected(at, other) {
                    if self.nodes[other].term < term {
                        self.nodes[other] = Node { leader: false, term, heard_recently: false, ..self.nodes[other] };
                    }
                    step.send(other, at, format!("term {}", self.nodes[other].term));
                    replica.replies.push(Reply { name: NODES[other].into(), term: self.nodes[other].term });
                }
            }
            answer = step.ask("may_answer", may_answer, Replica { asked: true, ..replica })?;
        }
        if answer != Answer::Yes {
            step.send(at, CLIENT, "refused");
            if at == self.leader && self.cut != Some(at) {
                step.broke(ANSWERS, format!("{name} is the newest leader and reaches a majority, but did not answer."));
            }
            return Ok(format!("the client reads at {name} and is refused"));
        }
        step.send(at, CLIENT, format!("x = {value}"));
        let last = self.nodes[self.leader].value;
        if value != last {
            step.broke(
                FRESH,
                format!("The read at {name} got x = {value}, but must get {last}: that write was already acknowledged."),
            );
        }
        Ok(format!("the client reads at {name} and gets x = {value}"))
    }
}

impl World for Reads {
    type Move = Move;
    const RULES: &[Rule] = &[FRESH, ANSWERS];
    const STEPS: usize = 40;

    fn new(_: u64) -> Self {
        Self {
            nodes: [true, false, false].map(|leader| Node { leader, term: 1, value: 7, heard_recently: leader }),
            leader: 0,
            cut: None,
        }
    }

    fn moves(&self) -> Vec<(u64, Move)> {
        let mut moves = vec![(1, Move::Wait)];
        if self.cut != Some(self.leader) {
            moves.extend([(5, Move::Write), (1, Move::Heartbeat)]);
        }
        moves.extend(self.cut.map(|_| (3, Move::Heal)));
        for node in 0..3 {
            moves.push((3, Move::Read(node)));
            if self.cut.is_none() {
                moves.push((2, Move::Cut(node)));
            }
            if node != self.leader && self.cut != Some(node) && self.nodes[node].value == self.nodes[self.leader].value {
                moves.push((if self.cut == Some(self.leader) { 5 } else { 1 }, Move::Elect(node)));
            }
        }
        moves
    }

    fn apply(&mut self, next: Move, step: &mut Step) -> Result<String> {
        Ok(match next {
            Move::Read(at) => self.read(at, step)?,
            Move::Write => {
                self.nodes[self.leader].value += 1;
                let write = format!("x = {}", self.nodes[self.leader].value);
                step.send(CLIENT, self.leader, format!("write {write}"));
                self.broadcast(&write, step);
                step.send(self.leader, CLIENT, "ok");
                format!("the client writes {write} at {}; a majority stores it", NODES[self.leader])
            }
            Move::Heartbeat => {
                self.broadcast("heartbeat", step);
                format!("{} sends a heartbeat", NODES[self.leader])
            }
            Move::Elect(node) => {
                let term = self.nodes[self.leader].term + 1;
                self.nodes[node] = Node { leader: true, term, ..self.nodes[node] };
                self.leader = node;
                self.broadcast(&format!("I lead term {term}"), step);
                format!("{} is elected leader of term {term}", NODES[node])
            }
            Move::Cut(node) => {
                self.cut = Some(node);
                format!("{} is cut off from the other replicas", NODES[node])
            }
            Move::Heal => {
                self.cut = None;
                "the network is repaired".into()
            }
            Move::Wait => {
                self.nodes.iter_mut().for_each(|node| node.heard_recently = false);
                "time passes on every clock".into()
            }
        })
    }

    fn lanes(&self) -> Vec<(&'static str, String)> {
        let lanes = self.nodes.iter().enumerate().map(|(at, node)| {
            let role = if node.leader { "leader" } else { "follower" };
            let cut = if self.cut == Some(at) { "\ncut off" } else { "" };
            (NODES[at], format!("{role}, term {}\nx = {}{cut}", node.term, node.value))
        });
        lanes.chain([("client", String::new())]).collect()
    }
}
