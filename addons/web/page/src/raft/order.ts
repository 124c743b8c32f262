// Puts the members' events into causal order. Clocks decide only between events that do not depend on each other. Pure.
import type { Kind, RaftEvent } from "./protocol";

/** An event so long before the candidacy may be of an earlier attempt. */
const EARLIER_US = 5_000_000;

/** The event of another member that led to this one, if it is recorded. */
export function causeOf(event: RaftEvent, all: RaftEvent[]): RaftEvent | undefined {
  const { member, peer, vote } = event;
  const others = all.filter((other) => other.member !== member && other.election === event.election);
  const by = (sender: string | null, kind: Kind) =>
    others.find((other) => other.member === sender && other.kind === kind && (other.peer ?? member) === member);
  const byAny = (...kinds: Kind[]) => others.find((other) => kinds.includes(other.kind) && other.peer === member);
  switch (event.kind) {
    case "vote-saved":
      if (vote.elected) return others.find((other) => other.member === vote.member && other.previousVote && other.vote.elected);
      return vote.member === member ? byAny("nominated", "handed-over") : by(vote.member, "vote-asked");
    case "vote-granted":
    case "vote-refused":
      return by(peer, "vote-asked");
    case "vote-won":
      return by(peer, "vote-granted");
    case "vote-lost":
      return by(peer, "vote-refused");
    case "appended":
      return vote.member === member ? byAny("forwarded") : by(vote.member, "sent");
    case "acknowledged":
      return by(peer, "synced");
    case "committed":
    case "succeeded":
      return by(vote.member, "committed");
    default:
      return undefined;
  }
}

/** A member that was cut off asks in vain for the next term, while the others go on committing. That is not this election. */
function withoutEarlierAttempts(events: RaftEvent[]): RaftEvent[] {
  const candidacy = events.find((event) => event.kind === "vote-saved" && event.vote.member === event.member);
  if (!candidacy) return events;
  return events.filter(
    ({ atUs, log, vote }) =>
      vote.term >= candidacy.vote.term || atUs > candidacy.atUs - EARLIER_US || log.last >= candidacy.log.committed,
  );
}

export function causalOrder(events: RaftEvent[]): RaftEvent[] {
  const all = withoutEarlierAttempts([...events].sort((a, b) => a.atUs - b.atUs));
  const causes = new Map(all.map((event) => [event, causeOf(event, all)]));
  // A corrected start time varies a little within one process, and a restart takes longer than that.
  const inProcess = (a: RaftEvent, b: RaftEvent) =>
    Math.abs(a.startedUs - b.startedUs) > 200_000 ? a.startedUs - b.startedUs : a.number - b.number;
  const members = [...new Set(all.map((event) => event.member))];
  const queues = members.map((member) => all.filter((event) => event.member === member).sort(inProcess));
  const ordered = new Set<RaftEvent>();
  const isReady = (event: RaftEvent) => {
    const cause = causes.get(event);
    return !cause || ordered.has(cause);
  };
  for (;;) {
    const heads = queues.flatMap((queue) => queue.slice(0, 1)).sort((a, b) => a.atUs - b.atUs);
    // With gaps in the record, causes can form a cycle.
    const next = heads.find(isReady) ?? heads[0];
    if (!next) return [...ordered];
    queues[members.indexOf(next.member)]?.shift();
    ordered.add(next);
  }
}
