/**
 * A model of one slot's in-sync set. It has no clocks, snapshots or transactions, and uses the nodes' real rules of candidacy.
 * Messages arrive late, twice or never. The manager never knows which replicas are suspect. Random walks through the model are
 * evidence, not a proof.
 *
 * The rules
 * 1. A leader shows entries to clients only when it has synced them, and its awaited followers and members have them.
 * 2. It opens its term with an entry, and shows nothing before that one.
 * 3. It asks for a drop only after it has synced the log that it inherited, and waits for the follower until a topology drops it.
 * 4. The manager drops a follower only at the request of the current term. That includes a retired member.
 * 5. Once a follower's mark is on the leader's disk, the leader notes its log's end, and reports when the follower has reached it.
 *    The manager makes the follower a member if the mark still has that epoch.
 * 6. The manager promotes only a member.
 * 7. A crash makes a replica suspect until it has caught up. A suspect candidate hears a member that is not, or all members.
 *    A leader is not suspect in the term that follows its own.
 * 8. A leader steps down for a successor only when that has every entry. The successor then becomes a member.
 * 9. A replica on a restored volume waits for a manager, and stays restored until it has caught up and synced.
 *    If it is the candidate or a member, the candidate hears a member that is not suspect, or all replicas.
 */

import { present } from "../../node/base/assert.ts";
import { Prng } from "../../node/base/prng.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import type { SetMark } from "../../node/meta/topology/in-sync-set.ts";
import { decideCandidacy } from "../../node/replication/core/candidacy.ts";
import type { Standing } from "../../node/wire/replication/positions.ts";

export const BUGS = [
  "show-before-acknowledgement",
  "show-before-sync",
  "ignore-awaited",
  "term-without-entry",
  "drop-before-sync",
  "stop-waiting-at-request",
  "drop-of-old-term",
  "drop-retired-at-once",
  "join-before-mark-on-disk",
  "join-before-log-end",
  "join-of-old-epoch",
  "promote-out",
  "promote-awaited",
  "suspect-leads-alone",
  "former-leader-leads-alone",
  "trust-before-caught-up",
  "hand-over-before-acknowledgement",
] as const;

/** The bugs that only a walk with restored volumes can find. */
export const RESTORE_BUGS = [
  "restored-leads-as-suspect",
  "restored-answers-as-suspect",
  "restored-forgotten-before-sync",
  "restored-without-manager",
] as const;

export type Bug = (typeof BUGS | typeof RESTORE_BUGS)[number];

export interface WalkOptions {
  readonly bug?: Bug | undefined;
  /** Whether volumes are restored from snapshots. Only the writes that some replica still has must then survive. */
  readonly hasRestores?: boolean;
}

export interface Walk {
  readonly violation: string | undefined;
  readonly trace: readonly string[];
  readonly shownCount: number;
  readonly joinCount: number;
}

interface Entry {
  readonly term: number;
}

interface Topology {
  readonly epoch: number;
  readonly term: number;
  readonly leader: number;
  /** The replicas' marks, by node id. */
  readonly marks: readonly SetMark[];
}

interface Candidacy {
  readonly kind: "candidate";
  readonly term: number;
  readonly standings: Map<number, Standing>;
}

interface Leadership {
  readonly kind: "leader";
  readonly inheritedLength: number;
  readonly openingLength: number;
  /** The log length that each follower has acknowledged, by node id. */
  readonly lengths: Map<number, number>;
  readonly joinPoints: Map<number, { readonly epoch: number; readonly length: number }>;
  readonly askedToDrop: Set<number>;
}

interface Node {
  readonly id: number;
  term: number;
  log: Entry[];
  syncedLength: number;
  topology: Topology;
  kept: Topology;
  keptAtStart: Topology | undefined;
  /** The epoch at which the manager registered this process. Infinity until it has. */
  registeredEpoch: number;
  /** The epoch of the last failover that replaced this node. It gets no lease with an older topology. */
  fencedEpoch: number;
  /** The last term in which the node stepped down. It has stored that term's successor, and so needs a manager to lead again. */
  handedTerm: number;
  isSuspect: boolean;
  isRestored: boolean;
  /** Whether the volume has the file `restored`, which the next start reads. */
  hasRestoredFile: boolean;
  snapshot: Pick<Node, "term" | "log" | "kept" | "handedTerm">;
  isRetired: boolean;
  role: Candidacy | Leadership | undefined;
}

interface Request {
  readonly kind: "drop" | "join" | "hand-over";
  readonly term: number;
  readonly leader: number;
  readonly follower: number;
  readonly epoch?: number;
}

type Action = (node: Node, other: Node) => void;

const STEPS = 600;
/** The number of requests in flight. Older ones are lost. */
const MAX_REQUESTS = 6;

function positionOf(log: readonly Entry[]): Standing["last"] {
  return { term: log.at(-1)?.term ?? 0, index: log.length, crc: 0 };
}

class Model {
  violation: string | undefined;
  readonly trace: string[] = [];
  /** The log that clients have seen, and the term in which they last saw it. */
  shown: readonly Entry[] = [];
  joinCount = 0;
  #shownTerm = 0;
  #topology: Topology;
  /** The entries that a leader has shown in their own term. */
  readonly #confirmed = new Set<Entry>();
  #wasRestored = false;
  readonly #hasRestores: boolean;
  readonly #bug: Bug | undefined;
  readonly #random: Prng;
  readonly #nodes: Node[];
  readonly #requests: Request[] = [];

  constructor(seed: number, { bug, hasRestores = false }: WalkOptions) {
    this.#bug = bug;
    this.#hasRestores = hasRestores;
    this.#random = new Prng(seed);
    const marks = Array.from({ length: this.#pick([2, 2, 3]) }, () => "member" as const);
    const topology = { epoch: 1, term: 1, leader: 0, marks };
    this.#topology = topology;
    this.#nodes = marks.map((_, id) => ({
      ...{ id, term: 0, log: [], syncedLength: 0, topology, kept: topology, keptAtStart: undefined, role: undefined },
      ...{ registeredEpoch: 1, fencedEpoch: 0, handedTerm: 0, isSuspect: false, isRetired: false },
      ...{ isRestored: false, hasRestoredFile: false, snapshot: { term: 0, log: [], kept: topology, handedTerm: 0 } },
    }));
  }

  /** Runs the random walk. Each stretch of steps makes other actions likely, and leaves some out. */
  walk(): void {
    const actions: (readonly [weight: number, act: Action])[] = [
      [30, (node, other) => this.#act(node, other)],
      [12, (_, other) => this.#deliver(other)],
      [8, (node) => this.#sync(node)],
      [4, (node) => this.#keep(node)],
      [8, () => this.#answer()],
      [10, (node, other) => this.#askToJoin(node, other)],
      [4, (node, other) => this.#askToDrop(node, other)],
      [4, (_, other) => this.#await(other)],
      [6, (_, other) => this.#register(other)],
      [4, (node) => this.#leadWithoutManager(node)],
      [1, (node, other) => this.#handOver(node, other)],
      [1, (_, other) => this.#promote(other)],
      [1, (node) => this.#crash(node)],
    ];
    if (this.#hasRestores) actions.push([1, (node) => this.#takeSnapshot(node)], [1, (node) => this.#restore(node)]);
    const retirementStep = this.#random.nextBelow(3 * STEPS);
    let urn: Action[] = [];
    for (let step = 0; step < STEPS && this.violation === undefined; step++) {
      if (step % 40 === 0)
        urn = actions.flatMap(([weight, act]) => new Array(weight * this.#pick([0, 1, 1, 2])).fill(act));
      // Most actions are a leader's, which need not be the one that the manager names.
      const node = this.#pick(this.#isOneIn(2) ? this.#nodes : this.#nodes.slice(this.#topology.leader).slice(0, 1));
      if (step === retirementStep) this.#retire(node);
      else if (!node.isRetired && urn.length > 0) this.#pick(urn)(node, this.#pick(this.#nodes));
      this.#checkSet();
    }
  }

  #pick<T>(list: readonly T[]): T {
    return present(list[this.#random.nextBelow(list.length)], "something to choose from");
  }

  #isOneIn(count: number): boolean {
    return this.#random.nextBelow(count) === 0;
  }

  #hasShown(log: readonly Entry[]): boolean {
    return this.shown.every((entry, index) => log[index] === entry);
  }

  /** A failover would lose a write that a member lacks, and a power cut one that no member has synced. */
  #checkSet(): void {
    const members = this.#nodes.filter(({ id }) => this.#topology.marks[id] === "member");
    const lacking = members.find(({ log, isSuspect }) => !isSuspect && !this.#hasShown(log));
    if (lacking) this.violation ??= `the member ${lacking.id} lacks a write`;
    if (!this.#nodes.some(({ log }) => this.#hasShown(log))) this.violation ??= "the last copy of a write is cut";
    if (!this.#wasRestored && !members.some(({ log, syncedLength }) => this.#hasShown(log.slice(0, syncedLength))))
      this.violation ??= "no member has synced every write";
  }

  #commit(what: string, change: Partial<Topology>): void {
    this.#topology = { ...this.#topology, ...change, epoch: this.#topology.epoch + 1 };
    const { epoch, term, leader, marks } = this.#topology;
    this.trace.push(`epoch ${epoch} ${what}: ${leader} leads in term ${term} with the marks ${marks}`);
  }

  #mark(id: number, mark: SetMark): Pick<Topology, "marks"> {
    return { marks: this.#topology.marks.with(id, mark) };
  }

  #await({ id }: Node): void {
    const { marks, epoch } = this.#topology;
    if (marks[id] === "out") this.#commit("awaits", this.#mark(id, epoch + 1));
  }

  #promote({ id, isRetired }: Node): void {
    const { marks, term, leader, epoch } = this.#topology;
    const allowed = { "promote-out": "string", "promote-awaited": "number" }[this.#bug as string];
    if (id === leader || isRetired || (marks[id] !== "member" && typeof marks[id] !== allowed)) return;
    present(this.#nodes[leader], "the leader").fencedEpoch = epoch + 1;
    this.#commit("promotes", { term: term + 1, leader: id, ...this.#mark(id, "member") });
  }

  /** The node's disk is lost. The model keeps its log, because a slot that would need it must wait for ever. */
  #retire(node: Node): void {
    this.trace.push(`${node.id} is retired`);
    Object.assign(node, { isRetired: true, role: undefined });
    const isFollower = this.#topology.leader !== node.id;
    if (this.#bug === "drop-retired-at-once" && isFollower) this.#commit("removes", this.#mark(node.id, "out"));
  }

  #answer(): void {
    if (this.#requests.length === 0) return;
    const { kind, term, leader, follower, epoch } = this.#pick(this.#requests);
    const now = this.#topology;
    const mark = now.marks[follower];
    const isCurrent = term === now.term && leader === now.leader;
    if (!isCurrent && !(kind === "drop" && this.#bug === "drop-of-old-term" && follower !== now.leader)) return;
    if (kind === "drop" && mark !== "out") this.#commit("drops", this.#mark(follower, "out"));
    if (kind === "hand-over")
      this.#commit("hands over", { term: term + 1, leader: follower, ...this.#mark(follower, "member") });
    if (kind === "join" && typeof mark === "number" && (mark === epoch || this.#bug === "join-of-old-epoch")) {
      this.#commit("joins", this.#mark(follower, "member"));
      this.joinCount++;
    }
  }

  #register(node: Node): void {
    if (node.registeredEpoch < Number.POSITIVE_INFINITY) return;
    const { leader, term } = this.#topology;
    if (leader === node.id) this.#commit("registers", { term: Math.max(term, node.term) + 1 });
    node.registeredEpoch = this.#topology.epoch;
  }

  #deliver(node: Node): void {
    const topology = this.#topology;
    if (node.registeredEpoch > topology.epoch || node.topology === topology) return;
    if (topology.term !== node.topology.term || topology.leader !== node.id) node.role = undefined;
    if (topology.leader !== node.id) node.term = Math.max(node.term, topology.term);
    node.topology = topology;
  }

  #sync(node: Node): void {
    if (node.syncedLength < node.log.length) this.trace.push(`${node.id} syncs ${node.log.length} entries`);
    node.syncedLength = node.log.length;
    node.hasRestoredFile = node.isRestored;
  }

  #keep(node: Node): void {
    node.kept = node.topology;
  }

  #crash(node: Node): void {
    const log = node.log.slice(0, node.syncedLength + this.#pick([0, 0, 1, STEPS]));
    this.trace.push(`${node.id} crashes, and keeps ${log.length} entries and epoch ${node.kept.epoch}`);
    Object.assign(node, { log, syncedLength: log.length, isSuspect: true, role: undefined });
    Object.assign(node, { topology: node.kept, keptAtStart: node.kept, registeredEpoch: Number.POSITIVE_INFINITY });
    node.isRestored = node.hasRestoredFile;
    if (this.#wasRestored) this.#excuseLoss();
  }

  #takeSnapshot(node: Node): void {
    const { term, log, kept, handedTerm } = node;
    node.snapshot = { term, log: [...log], kept, handedTerm };
  }

  #restore(node: Node): void {
    const { snapshot } = node;
    this.trace.push(`${node.id} is restored`);
    this.#wasRestored = true;
    Object.assign(node, snapshot, { syncedLength: snapshot.log.length, hasRestoredFile: true });
    this.#crash(node);
  }

  /** Forgets the shown entries that no log has any more, because a restore has taken their only synced copy. */
  #excuseLoss(): void {
    const isKept = (entry: Entry, index: number) =>
      this.#confirmed.has(entry) && this.#nodes.some(({ log }) => log[index] === entry);
    const length = this.shown.findLastIndex(isKept) + 1;
    if (length < this.shown.length) this.#shownTerm = 0;
    this.shown = this.shown.slice(0, length);
  }

  #trust(node: Node): void {
    Object.assign(node, { isSuspect: false, isRestored: false });
    if (this.#bug === "restored-forgotten-before-sync") node.hasRestoredFile = false;
  }

  #awaitsManager({ isRestored, topology, registeredEpoch }: Node): boolean {
    return isRestored && topology.epoch < registeredEpoch && this.#bug !== "restored-without-manager";
  }

  #act(node: Node, other: Node): void {
    const { role, topology } = node;
    if (role?.kind === "leader") {
      if (this.#isOneIn(4) && this.#hasLease(node)) node.log.push({ term: node.term });
      if (other !== node && !other.isRetired && !this.#awaitsManager(other)) this.#replicate(node, role, other);
      this.#show(node, role);
    } else if (role !== undefined) this.#campaign(node, role, other);
    else if (topology.leader === node.id && topology.epoch >= node.registeredEpoch) {
      if (topology.term > node.term) node.role = { kind: "candidate", term: topology.term, standings: new Map() };
      // The node reports that its term is used, or the manager cancels its hand-over.
      else if (topology === this.#topology && this.#isOneIn(8)) this.#commit("renews", { term: node.term + 1 });
    }
  }

  #hasLease(node: Node): boolean {
    return this.#topology.leader === node.id && node.topology.epoch >= node.fencedEpoch;
  }

  #isSuspectCandidate({ id, isSuspect, isRestored, keptAtStart, log }: Node, term: number): boolean {
    const lastTerm = positionOf(log).term;
    const hasLed = !isRestored && keptAtStart?.leader === id && keptAtStart.term === lastTerm;
    const isExempt = hasLed && (term <= lastTerm + 1 || this.#bug === "former-leader-leads-alone");
    return isSuspect && !isExempt && this.#bug !== "suspect-leads-alone";
  }

  #standingOf({ role, isSuspect, isRestored, term, log }: Node): Standing {
    const doubt = isRestored && this.#bug !== "restored-answers-as-suspect" ? "restored" : "suspect";
    return {
      kind: role?.kind === "leader" ? "leading" : isSuspect ? doubt : "standing",
      term,
      last: positionOf(log),
    };
  }

  #decide(node: Node, { term, standings }: Candidacy, needsAll: boolean) {
    const { marks } = node.topology;
    const others = this.#nodes.filter((other) => other !== node);
    return decideCandidacy({
      ...{ term, needsAll, seenTerm: node.term, last: positionOf(node.log), minInSync: 0 },
      isSuspect: needsAll || this.#isSuspectCandidate(node, term),
      isRestored: node.isRestored && this.#bug !== "restored-leads-as-suspect",
      isSetMember: marks[node.id] === "member",
      others: others.map(({ id }) => ({
        ...{ node: String(id) as NodeId, standing: standings.get(id), isSetMember: marks[id] === "member" },
        ...{ isAwaited: false, isGivenUp: false, isLearner: false },
      })),
    });
  }

  #campaign(node: Node, candidacy: Candidacy, other: Node): void {
    if (this.#awaitsManager(other)) return;
    if (other !== node && !other.isRetired && this.#isOneIn(2))
      candidacy.standings.set(other.id, this.#standingOf(other));
    const step = this.#decide(node, candidacy, false);
    if (step.kind === "lead") this.#lead(node, candidacy.term);
    else if (step.kind === "yield") Object.assign(node, { term: Math.max(node.term, candidacy.term), role: undefined });
    else if (step.kind === "fetch" && Number(step.node) === other.id && !other.isRetired) {
      candidacy.standings.set(other.id, this.#standingOf(other));
      if (this.#decide(node, candidacy, false).kind === "fetch") this.#copy(other, node, this.#pick([0, 1, STEPS]));
    }
  }

  /** A restarted leader that reaches no manager leads by its stored topology, in a term that all replicas promise. */
  #leadWithoutManager(node: Node): void {
    const isUnregistered = node.registeredEpoch === Number.POSITIVE_INFINITY;
    if (!isUnregistered || node.topology.leader !== node.id || node.role !== undefined) return;
    if (node.topology.term <= node.handedTerm || this.#nodes.some((one) => this.#awaitsManager(one))) return;
    if (!this.#nodes.every(({ topology, isRetired }) => topology.leader === node.id && !isRetired)) return;
    const term = Math.max(node.topology.term, ...this.#nodes.map((one) => one.term)) + 1;
    const standings = new Map(this.#nodes.map((one) => [one.id, this.#standingOf(one)]));
    const step = this.#decide(node, { kind: "candidate", term, standings }, true);
    if (step.kind === "fetch") this.#copy(present(this.#nodes[Number(step.node)], "a node"), node, STEPS);
    if (step.kind !== "lead") return;
    for (const one of this.#nodes) one.term = term;
    this.#lead(node, term);
  }

  #lead(node: Node, term: number): void {
    const inheritedLength = node.log.length;
    this.trace.push(`${node.id} leads in term ${term} with ${inheritedLength} entries`);
    node.term = term;
    if (this.#bug !== "term-without-entry" || inheritedLength === 0) node.log.push({ term });
    if (node.topology.epoch >= node.registeredEpoch) this.#trust(node);
    const lists = { lengths: new Map(), joinPoints: new Map(), askedToDrop: new Set<number>() };
    node.role = { kind: "leader", inheritedLength, openingLength: node.log.length, ...lists };
  }

  /** Cuts the entries that `from` lacks, and appends at most `count` of its entries. */
  #copy(from: Node, to: Node, count: number): void {
    const differing = to.log.findIndex((entry, index) => entry !== from.log[index]);
    const common = differing < 0 ? to.log.length : differing;
    if (differing >= 0 || (count > 0 && common < from.log.length))
      this.trace.push(
        `${to.id} keeps ${common} entries, and has ${Math.min(common + count, from.log.length)} of ${from.id}`,
      );
    to.log = from.log.slice(0, common + count);
    to.syncedLength = Math.min(to.syncedLength, common);
  }

  #replicate(node: Node, { lengths }: Leadership, follower: Node): void {
    if (follower.term !== node.term || follower.topology.leader !== node.id) return;
    this.#copy(node, follower, this.#pick([0, 1, STEPS, STEPS]));
    lengths.set(follower.id, follower.log.length);
    const isCaughtUp = follower.log.length === node.log.length || this.#bug === "trust-before-caught-up";
    if (isCaughtUp && follower.topology.epoch >= follower.registeredEpoch) this.#trust(follower);
  }

  #confirmedLength(node: Node, { lengths, askedToDrop }: Leadership): number {
    const isWaitedFor = (mark: SetMark, id: number) => {
      if (id === node.id || mark === "out" || this.#bug === "show-before-acknowledgement") return false;
      if (this.#bug === "stop-waiting-at-request" && askedToDrop.has(id)) return false;
      return mark === "member" || this.#bug !== "ignore-awaited";
    };
    const acknowledged = node.topology.marks.flatMap((mark, id) =>
      isWaitedFor(mark, id) ? (lengths.get(id) ?? 0) : [],
    );
    return Math.min(this.#bug === "show-before-sync" ? node.log.length : node.syncedLength, ...acknowledged);
  }

  #show(node: Node, leadership: Leadership): void {
    const length = this.#confirmedLength(node, leadership);
    if (length < leadership.openingLength || !this.#hasLease(node)) return;
    if (!this.#hasShown(node.log)) this.violation = "lost write";
    // Clients have seen that an entry of an earlier term was not executed, so it must not appear now.
    else if ((node.log[this.shown.length]?.term ?? node.term) < this.#shownTerm) this.violation = "undone read";
    if (length < this.shown.length) return;
    if (length > this.shown.length) this.trace.push(`${node.id} shows ${length} entries`);
    this.shown = node.log.slice(0, length);
    this.#shownTerm = node.term;
    if (this.#hasRestores) for (const entry of this.shown) if (entry.term === node.term) this.#confirmed.add(entry);
  }

  /** The manager answers only the process that it has registered. */
  #send(node: Node, request: Omit<Request, "term" | "leader">): void {
    if (node.topology.epoch < node.registeredEpoch) return;
    this.#requests.push({ ...request, term: node.term, leader: node.id });
    if (this.#requests.length > MAX_REQUESTS) this.#requests.splice(this.#random.nextBelow(MAX_REQUESTS), 1);
  }

  #askToDrop(node: Node, { id }: Node): void {
    const { role } = node;
    if (role?.kind !== "leader" || id === node.id || node.topology.marks[id] === "out") return;
    if (node.syncedLength < role.inheritedLength && this.#bug !== "drop-before-sync") return;
    role.askedToDrop.add(id);
    this.#send(node, { kind: "drop", follower: id });
  }

  #askToJoin(node: Node, { id }: Node): void {
    const { role } = node;
    const epoch = node.topology.marks[id];
    if (role?.kind !== "leader" || typeof epoch !== "number") return;
    if (node.kept.marks[id] !== epoch && this.#bug !== "join-before-mark-on-disk") return;
    const known = role.joinPoints.get(id);
    const point = known?.epoch === epoch ? known : { epoch, length: node.log.length };
    role.joinPoints.set(id, point);
    const length = this.#bug === "join-before-log-end" ? 0 : point.length;
    if ((role.lengths.get(id) ?? 0) >= length) this.#send(node, { kind: "join", follower: id, epoch });
  }

  #handOver(node: Node, { id }: Node): void {
    const { role, log, topology } = node;
    if (role?.kind !== "leader" || id === node.id || topology.epoch < node.registeredEpoch) return;
    if (role.lengths.get(id) !== log.length && this.#bug !== "hand-over-before-acknowledgement") return;
    if (this.#confirmedLength(node, role) < log.length) return;
    this.trace.push(`${node.id} steps down for ${id}`);
    node.role = undefined;
    node.handedTerm = node.term;
    this.#send(node, { kind: "hand-over", follower: id });
  }
}

export function walkModel(seed: number, options: WalkOptions = {}): Walk {
  const model = new Model(seed, options);
  model.walk();
  const { violation, trace, shown, joinCount } = model;
  return { violation, trace, shownCount: shown.length, joinCount };
}
