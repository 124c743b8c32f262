//! Literal samples of what released versions write to disk and send to their peers. Much of the JSON is derived by openraft, so
//! an update of it can change the bytes. If a test here fails, convert in `raft/codec.rs`; do not change the sample.

use balsa_proto::etcd::etcdserverpb::PutRequest;
use balsa_proto::raft as wire;
use balsa_store::command::Command;
use balsa_store::disk::keys;
use balsa_store::mvcc::Version;
use balsa_store::raft::{Description, Membership, TypeConfig, Vote, codec, handle, log_id, server};
use openraft::EntryPayload;
use openraft::raft::{AppendError, TransferLeaderRequest, TransferLeaderResponse, VoteResponse};
use prost::Message as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

const LEADER: &str = r#"{"leader_id":{"term":2,"voted_for":1},"committed":true}"#;
const CANDIDATE: &str = r#"{"leader_id":{"term":3,"voted_for":7},"committed":false}"#;
const LOG_ID: &str = r#"{"leader_id":2,"index":9}"#;
const NODES: &str = r#"{"1":{"name":"a","peer_url":"http://a:1"},"7":{"name":"","peer_url":"http://b:1","more_peer_urls":["http://c:1"],"joining":true}}"#;

/// Decodes a sample, which has to be encoded to the same text again.
fn round_trip<T: Serialize + DeserializeOwned>(sample: &str) -> T {
    let value = codec::from_json(sample.as_bytes()).unwrap();
    assert_eq!(json(&value), sample);
    value
}

fn json(value: &impl Serialize) -> String {
    String::from_utf8(codec::to_json(value).unwrap()).unwrap()
}

fn vote_request(is_transfer: bool) -> String {
    format!(r#"{{"vote":{CANDIDATE},"last_log_id":{LOG_ID},"leadership_transfer":{is_transfer}}}"#)
}

#[test]
fn votes_and_transfers() {
    let leader: Vote = round_trip(LEADER);
    assert_eq!(leader, Vote::new_committed(2, 1));
    for is_transfer in [false, true] {
        let request = codec::from_wire_vote_request(round_trip(&vote_request(is_transfer)), Some(leader));
        assert_eq!(request.leadership_transfer_from, is_transfer.then_some(leader));
        assert_eq!(json(&codec::wire_vote_request(request)), vote_request(is_transfer));
    }
    let answer: VoteResponse<TypeConfig> =
        round_trip(&format!(r#"{{"vote":{CANDIDATE},"vote_granted":true,"last_log_id":{LOG_ID}}}"#));
    assert_eq!(answer, VoteResponse::new(Vote::new(3, 7), Some(log_id(2, 9)), true));
    let transfer: TransferLeaderRequest<TypeConfig> =
        round_trip(&format!(r#"{{"from_leader":{LEADER},"to_node_id":7,"last_log_id":null}}"#));
    assert_eq!(transfer, handle::succession(1, 2, 7));
    assert_eq!(round_trip::<TransferLeaderResponse<TypeConfig>>(r#"{"Ok":null}"#), Ok(()));
}

#[test]
fn a_transfer_overrides_only_the_lease_of_the_previous_terms_leader() {
    for own in [Vote::new_committed(1, 1), Vote::new(2, 1), Vote::new_committed(3, 1)] {
        let request = codec::from_wire_vote_request(round_trip(&vote_request(true)), Some(own));
        assert_eq!(request.leadership_transfer_from, None, "{own}");
    }
}

#[test]
fn memberships_and_snapshot_headers() {
    let joint = format!(r#"{{"configs":[[1],[1,7]],"nodes":{NODES}}}"#);
    let entry = wire::Entry { term: 2, index: 9, payload: Some(wire::entry::Payload::Membership(joint.clone().into())) };
    assert!(entry.encode_to_vec().starts_with(b"\x08\x02\x10\x09\x22"));
    assert_eq!(codec::wire_entry(&codec::from_wire_entry(entry.clone()).unwrap()).unwrap(), entry);

    let stored = format!(r#"{{"log_id":{LOG_ID},"membership":{joint}}}"#);
    assert_eq!(round_trip::<Membership>(&stored).voter_ids().collect::<Vec<_>>(), [1, 7]);

    let header = format!(r#"[{LEADER},{{"last_log_id":{LOG_ID},"last_membership":{stored},"snapshot_id":""}}]"#);
    assert_eq!(json(&server::snapshot_header(header.as_bytes()).unwrap()), header);

    round_trip::<Description>(&format!(r#"{{"cluster_id":5,"members":{NODES},"agreed":9,"started":[1]}}"#));
}

#[test]
fn appends_and_their_answers() {
    let vote = b"\x0a\x06\x08\x02\x10\x01\x18\x01";
    let previous = b"\x12\x04\x08\x01\x10\x07";
    let blank = b"\x1a\x04\x08\x02\x10\x08";
    let put = b"\x1a\x0d\x08\x02\x10\x09\x1a\x07\x01\x0a\x01k\x12\x01v";
    let commit = b"\x22\x04\x08\x01\x10\x06";
    let sample = [&vote[..], previous, blank, put, commit].concat();
    let request = codec::from_wire_append(wire::AppendRequest::decode(&sample[..]).unwrap()).unwrap();
    assert_eq!(request.vote, Vote::new_committed(2, 1));
    assert_eq!(request.prev_log_id, Some(log_id(1, 7)));
    assert_eq!(request.leader_commit, Some(log_id(1, 6)));
    assert_eq!(request.entries[1].log_id, log_id(2, 9));
    let EntryPayload::Normal(command) = &request.entries[1].payload else { panic!("the entry has no command") };
    assert_eq!(command.0, Command::Put(PutRequest { key: "k".into(), value: "v".into(), ..Default::default() }).encode());
    assert_eq!(codec::wire_append(request).unwrap().encode_to_vec(), sample);

    let answers: [(&[u8], codec::AppendResult); 4] = [
        (b"", Ok(None)),
        (b"\x0a\x04\x08\x02\x10\x09", Ok(Some(log_id(2, 9)))),
        (b"\x12\x04\x08\x02\x10\x09", Err(AppendError::Conflict { log_id: log_id(2, 9), hint: None })),
        (b"\x1a\x04\x08\x03\x10\x07", Err(AppendError::HigherVote(Vote::new(3, 7)))),
    ];
    for (sample, answer) in answers {
        assert_eq!(codec::wire_append_result(&answer).encode_to_vec(), sample);
        assert_eq!(codec::from_wire_append_result(wire::AppendResponse::decode(sample).unwrap()), answer);
    }
}

#[test]
fn keys_and_versions_in_the_state() {
    assert_eq!(keys::version(b"k\0", 5, 1), b"k\0\xff\0\x01\xff\xff\xff\xff\xff\xff\xff\xfa\xff\xff\xff\xff\xff\xff\xff\xfe");
    assert_eq!(&keys::revision(5, 1), b"\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x01");
    assert_eq!(keys::attachment(4, b"k"), b"\0\0\0\0\0\0\0\x04k");
    let version = Version { main: 5, sub: 1, create: 2, version: 3, lease: 4, value: "v".into() };
    assert_eq!(keys::encode_version(&version), b"\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04v");
}
