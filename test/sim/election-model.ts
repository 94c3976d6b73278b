/**
 * A model of how one consensus group elects leaders while the manager changes its voters.
 * The model has one log, and no clocks, snapshots or transactions. Random walks through the model are evidence, not a proof.
 *
 * The rules
 * 1. A node takes the set of voters from the topology on its disk. Topologies arrive late, and some never arrive.
 * 2. A node refuses a candidate if the node's topology is newer than the candidate's and has different voters.
 * 3. A candidate with the votes (promises) of a majority adopts the best of their logs, and starts its term with a new entry.
 * 4. A leader reports its voters as established once a majority of them has acknowledged two things in the leader's term: the
 *    topology with these voters, and the log up to the index at which the leader adopted that topology.
 * 5. The manager changes one voter at a time, and only after such a report about the current voters.
 * 6. The new topology records the term of that report. A leader of an earlier term steps down when it stores that topology.
 */

import { present } from "../../node/base/assert.ts";
import { Prng } from "../../node/base/prng.ts";

export const BUGS = [
  "change-without-report",
  "trust-report-of-old-epoch",
  "two-changes-at-once",
  "promise-to-old-topology",
  "establish-without-log",
  "establish-without-topology",
  "hear-topology-after-promise",
  "topology-in-memory",
  "lead-past-recorded-term",
  "count-learner",
  "commit-old-term",
  "forget-promise",
  "skip-fetch",
] as const;

export type Bug = (typeof BUGS)[number];

export interface Walk {
  readonly violation: string | undefined;
  readonly trace: readonly string[];
  readonly committedCount: number;
  readonly changeCount: number;
}

interface Entry {
  readonly term: number;
}

interface Topology {
  readonly epoch: number;
  readonly voters: readonly number[];
  readonly term: number;
}

interface Candidacy {
  readonly kind: "candidate";
  /** The log that each voter had when it voted for this candidate, by node id. */
  readonly promises: Map<number, readonly Entry[]>;
}

interface Leadership {
  readonly kind: "leader";
  readonly openingLength: number;
  adopted: Topology & { readonly length: number };
  /** The log length that each node has acknowledged, by node id. `epochs` holds the acknowledged epochs. */
  readonly lengths: Map<number, number>;
  readonly epochs: Map<number, number>;
}

interface Node {
  readonly id: number;
  term: number;
  log: Entry[];
  kept: Topology;
  role: Candidacy | Leadership | undefined;
}

const STEPS = 400;
const NODE_COUNT = 5;

function lastTermOf(log: readonly Entry[]): number {
  return log.at(-1)?.term ?? 0;
}

function differ(one: Topology, other: Topology): boolean {
  return one.voters.join() !== other.voters.join();
}

function isMajority({ voters }: Topology, has: (id: number) => boolean): boolean {
  return 2 * voters.filter(has).length > voters.length;
}

class Model {
  violation: string | undefined;
  readonly trace: string[] = [];
  /** The committed entries, each with the term in which it was first committed. */
  readonly committed: { readonly entry: Entry; term: number }[] = [];
  readonly topologies: Topology[];
  readonly #bug: Bug | undefined;
  readonly #random: Prng;
  readonly #nodes: Node[];
  /** The epoch for which a leader last reported its voters as established. That leader may have been replaced since. */
  #reportedEpoch = -1;
  #reportedTerm = 0;

  constructor(seed: number, bug: Bug | undefined) {
    this.#bug = bug;
    this.#random = new Prng(seed);
    const kept = { epoch: 0, term: 0, voters: [0, 1, 2, 3].slice(0, this.#pick([3, 3, 4])) };
    this.topologies = [kept];
    this.#nodes = Array.from({ length: NODE_COUNT }, (_, id) => ({ id, term: 0, log: [], kept, role: undefined }));
  }

  /** Runs the random walk. In each stretch of steps, one node acts and can reach only a random subset of the others. */
  walk(): void {
    const calmSteps = this.#pick([6, 12, 25, 50]);
    let [node, reach, informed] = [this.#pick(this.#nodes), this.#nodes, this.#nodes];
    for (let step = 0; step < STEPS && this.violation === undefined; step++) {
      if (this.#isOneIn(calmSteps)) {
        node = this.#pick(this.#nodes);
        reach = this.#nodes.filter((one) => one === node || !this.#isOneIn(3));
        informed = this.#nodes.filter(() => !this.#isOneIn(3));
        if (this.#isOneIn(3)) this.#restart(this.#pick(this.#nodes));
      }
      if (this.#isOneIn(4)) this.#changeVoters();
      if (informed.length > 0 && this.#isOneIn(2)) this.#deliver(this.#pick(informed));
      this.#act(node, this.#pick(reach));
    }
  }

  #pick<T>(list: readonly T[]): T {
    return present(list[this.#random.nextBelow(list.length)], "something to choose from");
  }

  #isOneIn(count: number): boolean {
    return this.#random.nextBelow(count) === 0;
  }

  #restart(node: Node): void {
    this.trace.push(`${node.id} restarts`);
    node.role = undefined;
    if (this.#bug === "forget-promise") node.term = lastTermOf(node.log);
    if (this.#bug === "topology-in-memory") node.kept = this.#pick(this.topologies.slice(0, node.kept.epoch + 1));
  }

  #changeVoters(): void {
    const { epoch, voters } = present(this.topologies.at(-1), "a topology");
    const neededEpoch = { "change-without-report": -1, "trust-report-of-old-epoch": 0 }[this.#bug as string] ?? epoch;
    if (this.#reportedEpoch < neededEpoch) return;
    const changed = new Set(
      Array.from({ length: this.#bug === "two-changes-at-once" ? 2 : 1 }, () => this.#pick(this.#nodes).id),
    );
    const next = [...new Set(voters).symmetricDifference(changed)].sort();
    if (next.length < 2) return;
    this.topologies.push({ epoch: epoch + 1, voters: next, term: this.#reportedTerm });
    this.trace.push(`epoch ${epoch + 1} has the voters ${next}`);
  }

  #deliver(node: Node): void {
    const newer = this.topologies.slice(node.kept.epoch + 1);
    if (newer.length === 0) return;
    node.kept = this.#pick(this.#isOneIn(3) ? newer : newer.slice(-1));
    this.trace.push(`${node.id} keeps epoch ${node.kept.epoch}`);
    if (node.kept.term > node.term && this.#bug !== "lead-past-recorded-term") {
      node.term = node.kept.term;
      node.role = undefined;
    }
    if (node.role?.kind === "leader" && differ(node.role.adopted, node.kept))
      node.role.adopted = { ...node.kept, length: node.log.length };
  }

  #act(node: Node, other: Node): void {
    const { role } = node;
    if (role === undefined) this.#campaign(node, other);
    else if (role.kind === "candidate") {
      this.#ask(node, role, other);
      if (node.role === role && this.#isOneIn(2)) this.#tryToLead(node, role);
    } else {
      if (this.#isOneIn(6)) node.log.push({ term: node.term });
      this.#replicate(node, role, other);
      this.#commit(node, role);
      this.#report(node, role);
    }
  }

  #campaign(node: Node, other: Node): void {
    if (!node.kept.voters.includes(node.id)) return;
    node.term = Math.max(node.term, other.term) + 1;
    node.role = { kind: "candidate", promises: new Map([[node.id, node.log]]) };
  }

  #ask(node: Node, { promises }: Candidacy, voter: Node): void {
    if (voter.term >= node.term) {
      if (!promises.has(voter.id) && this.#isOneIn(3)) node.role = undefined;
      return;
    }
    const isOutdated = voter.kept.epoch > node.kept.epoch && differ(voter.kept, node.kept);
    if (isOutdated && this.#bug !== "promise-to-old-topology") return;
    voter.term = node.term;
    voter.role = undefined;
    promises.set(voter.id, [...voter.log]);
    this.trace.push(`${voter.id} promises term ${node.term} to ${node.id}`);
  }

  #tryToLead(node: Node, { promises }: Candidacy): void {
    if (!isMajority(node.kept, (id) => promises.has(id))) return;
    for (const log of this.#bug === "skip-fetch" ? [] : promises.values())
      if ((lastTermOf(log) - lastTermOf(node.log) || log.length - node.log.length) > 0) node.log = [...log];
    this.trace.push(
      `${node.id} leads in term ${node.term} by epoch ${node.kept.epoch}, with ${node.log.length} entries`,
    );
    const lost = this.committed.findIndex(({ entry, term }, index) => term < node.term && node.log[index] !== entry);
    if (lost >= 0) this.violation = `lost write: entry ${lost + 1}`;
    const length = node.log.push({ term: node.term });
    node.role = {
      kind: "leader",
      openingLength: length,
      adopted: { ...node.kept, length },
      lengths: new Map(),
      epochs: new Map(),
    };
  }

  /** Replicates to one follower, which truncates its conflicting entries and then appends some of the entries that it lacks. */
  #replicate(node: Node, { lengths, epochs }: Leadership, follower: Node): void {
    if (follower.term <= node.term || this.#bug === "hear-topology-after-promise")
      epochs.set(follower.id, follower.kept.epoch);
    if (follower.term > node.term) {
      if (this.#isOneIn(8)) node.role = undefined;
      return;
    }
    if (follower !== node) {
      follower.term = node.term;
      follower.role = undefined;
      const differing = follower.log.findIndex((entry, index) => entry !== node.log[index]);
      follower.log = node.log.slice(
        0,
        (differing < 0 ? follower.log.length : differing) + this.#pick([0, 1, 2, STEPS]),
      );
    }
    if (lengths.get(follower.id) !== follower.log.length)
      this.trace.push(`${follower.id} has ${follower.log.length} entries of ${node.id}`);
    lengths.set(follower.id, follower.log.length);
  }

  #commit(node: Node, { lengths, openingLength }: Leadership): void {
    const { kept, log, term } = node;
    const isStored = (length: number) => {
      const holders = [...lengths.keys()].filter((id) => (lengths.get(id) ?? 0) >= length);
      if (this.#bug === "count-learner") return 2 * holders.length > kept.voters.length;
      return isMajority(kept, (id) => holders.includes(id));
    };
    const length = Math.max(0, ...[...lengths.values()].filter(isStored));
    if (length < openingLength && this.#bug !== "commit-old-term") return;
    if (length > this.committed.length) this.trace.push(`${node.id} commits ${length} entries by epoch ${kept.epoch}`);
    for (const [index, entry] of log.slice(0, length).entries()) {
      const known = this.committed[index] ?? { entry, term };
      if (known.entry !== entry) this.violation = `changed commit: entry ${index + 1}`;
      known.term = Math.min(known.term, term);
      this.committed[index] = known;
    }
  }

  #report(node: Node, { adopted, lengths, epochs }: Leadership): void {
    const hasLog = (id: number) => (lengths.get(id) ?? 0) >= adopted.length || this.#bug === "establish-without-log";
    const hasTopology = (id: number) =>
      (epochs.get(id) ?? -1) >= adopted.epoch || this.#bug === "establish-without-topology";
    if (node.term < this.#reportedTerm) return;
    if (this.#reportedEpoch >= node.kept.epoch || !isMajority(adopted, (id) => hasLog(id) && hasTopology(id))) return;
    this.#reportedEpoch = node.kept.epoch;
    this.#reportedTerm = node.term;
    this.trace.push(`${node.id} reports the voters of epoch ${node.kept.epoch} as established`);
  }
}

export function walkModel(seed: number, bug?: Bug): Walk {
  const model = new Model(seed, bug);
  model.walk();
  const { violation, trace, committed, topologies } = model;
  return { violation, trace, committedCount: committed.length, changeCount: topologies.length - 1 };
}
