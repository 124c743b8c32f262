//! Looks into a replica: compares what it applies with the [`truth`], notes its votes, and repeats some calls of its peers.

use balsa_store::disk::state::State;
use balsa_store::mvcc::Position;
use balsa_store::mvcc::writer::Changes;
use balsa_store::peers;
use balsa_store::raft::inspector::Inspector;
use balsa_store::raft::network::Rare;
use balsa_store::raft::{TypeConfig, codec};
use openraft::raft::VoteResponse;

use crate::truth;
use crate::world::{self, millis, name};

pub struct Recorder {
    pub number: usize,
}

impl Recorder {
    fn compare(&self, state: &State, index: u64) {
        let hash = match truth::hash(state) {
            Ok(hash) => hash,
            Err(fault) => return world::halt(format!("{} cannot read its state: {fault}", name(self.number))),
        };
        let (known, other) = world::with(|world| *world.truth.hashes.entry(index).or_insert((hash, self.number)));
        if known != hash {
            world::violation(format!("{} and {} differ at applied index {index}", name(self.number), name(other)));
        }
    }
}

impl Inspector for Recorder {
    fn applied(&self, state: &State, changes: &Changes, position: Position, index: u64) {
        world::note(format_args!("{} applied {index}, revision {}", name(self.number), position.revision));
        if let Err(text) = world::with(|world| world.truth.learn(self.number, changes, world::now())) {
            world::violation(text);
        }
        if index.is_multiple_of(8) {
            self.compare(state, index);
        }
    }

    fn replaced(&self, state: &State, position: Position, index: u64) {
        world::note(format_args!("{} is at {index}, revision {}", name(self.number), position.revision));
        if index > 0 {
            self.compare(state, index);
        }
    }

    fn served(&self, call: Rare, request: &[u8], answer: &[u8]) {
        if call == Rare::Vote && codec::from_json::<VoteResponse<TypeConfig>>(answer).is_ok_and(|answer| answer.vote_granted) {
            world::with(|world| world.granted.insert(self.number));
        }
        if world::chance(20) {
            // Not a task of the replica: the copy may arrive after a restart.
            tokio::spawn(repeat(self.number, call, request.to_vec()));
        }
    }

    fn blocks_replication(&self) -> bool {
        world::with(|world| world.replication_blocked)
    }
}

/// TCP delivers nothing twice, but Raft has to stand it.
async fn repeat(number: usize, call: Rare, request: Vec<u8>) {
    tokio::time::sleep(millis(0, 400)).await;
    if let Some(world::Running { process, replica }) = world::running(number) {
        world::note(format_args!("{} gets a {call:?} again", name(number)));
        drop(process.run(async move { peers::rare(&replica, call, &request).await }));
    }
}
