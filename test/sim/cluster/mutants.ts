/** Mutants: deliberate bugs that the simulation must find. Each is patched into the product's source as that source is loaded. */

import { present } from "../../../node/base/assert.ts";
import { FLAG_ABSENT } from "../../../node/engine/cache/cache-entry.ts";
import { type Patch, patchSources, replaceSources } from "../../support/runner/source-patches.ts";
import type { Shape } from "./cluster.ts";
import { RECEIPT_MUTANTS } from "./receipts/mutants.ts";
import { SYNCHRONOUS_MUTANTS } from "./synchronous/mutants.ts";

export interface Mutant extends Patch {
  /** A second patch, for a bug that the product guards against in two files. */
  readonly also?: Patch;
  /** Matches the failures that count as finding the mutant. A mutant that merely crashes proves nothing about the checks. */
  readonly foundBy: RegExp;
  /** The story that exposes the mutant. */
  readonly story: string;
  /** The cluster settings that expose the mutant in a story of scenarios.ts. They override those that the seed chooses. */
  readonly shape?: Partial<Shape>;
}

/** Repeats a constant of cluster.ts, which must not be loaded before a mutant is planted. */
const ASYNCHRONOUS = { replication: "Asynchronous", minInSyncReplicas: 0, featureLevel: undefined } as const;

const LOSS = /^(lost (write|commit)|changed commit|vanished read|stale read)/;
const TORN = /^(half a transaction|broken pipeline|vanished read)/;

/**
 * Returns an edit that removes one of the product's assertions.
 * The assertion would otherwise stop the node before the simulation's own check could find the mutant.
 */
function withoutAssertion(statement: string): Patch["edits"][number] {
  return [statement, ""];
}

/** The file that decides which cached records a warming may transfer. Both the sender and the receiver use it. */
const PORTABLE_RECORDS = "node/engine/warming/portable-records.ts";

/**
 * Returns a mutant that removes one of the conditions under which a node accepts a record from another node's cache.
 * The condition `isInDoubt` has no mutant, because no wrong record gets through without it. The keys of a failed batch stay
 * dirty, and a reverted slot replays them before the database is reopened. warm-intake.test.ts tests that condition instead.
 */
function inIntake(...edits: Patch["edits"]): Mutant {
  const file = "node/engine/warming/warm-intake.ts";
  return { file, edits, foundBy: /^wrong warmed record/, story: "warming" };
}

const WITHOUT_RANGE_ASSERTION = withoutAssertion(
  'assert(isInRange, "the record was read between the stored and the applied index");',
);
const WITHOUT_ENTRY_ASSERTION: Patch = {
  file: "node/engine/cache/record-cache.ts",
  edits: [
    withoutAssertion(
      'assert(this.index.find(generation, hash, buf, keyStart, keyEnd) === 0, "a warmed record replaces no entry");',
    ),
  ],
};

export const MUTANTS: Readonly<Record<string, Mutant>> = {
  "skip-failover-fence": {
    file: "operator/manager/failover/core/failover.ts",
    edits: [["if (!isFenced(state, fencing, view)) return state;", ""]],
    foundBy: /^two leaders/,
    story: "hiddenLeader",
    shape: ASYNCHRONOUS,
  },
  "skip-hand-over-fence": {
    file: "node/replication/leadership/hand-overs.ts",
    edits: [["log.setFenced(true)", "log.setFenced(false)"]],
    foundBy: /^(lost write|error reply|early hand-over)/,
    story: "plannedChanges",
    shape: ASYNCHRONOUS,
  },
  "ignore-successors-backlog": {
    file: "operator/manager/failover/core/backlogs.ts",
    edits: [["if (longestMs <= PROMPT_REPLAY_MS) return nodes;", "return nodes;"]],
    foundBy: /^slow successor/,
    story: "slowFollower",
  },
  "campaign-with-backlog": {
    file: "node/replication/consensus/campaign-timing.ts",
    edits: [["countUnapplied(log) > 0", "false"]],
    foundBy: /^slow successor/,
    story: "consistent/slowFollower",
  },
  "keep-replaying-leader": {
    file: "operator/manager/failover/core/faulty-leaders.ts",
    edits: [["if (leaders.size === 0) return [];", "return [];"]],
    foundBy: /^late/,
    story: "slowSuccessor",
  },
  "promote-copying-replica": {
    file: "operator/manager/failover/core/failover.ts",
    edits: [
      ["!== REPLICA_COPYING", "!== undefined"],
      // A replica that loses its leader during a snapshot copy is reported as catching up, so the readiness check must go too.
      ["this.#isReady(slot, replica)", "true"],
    ],
    foundBy: /^unfinished copy/,
    story: "deathDuringCopy",
    shape: ASYNCHRONOUS,
  },
  "ignore-term": {
    file: "node/replication/replicas/replica-roles.ts",
    edits: [["const isNewTerm =", 'if (log.role === "leader") continue; const isNewTerm =']],
    foundBy: /^two leaders/,
    story: "oneDeath",
    shape: ASYNCHRONOUS,
  },
  "lead-without-fetch": {
    file: "node/replication/core/candidacy.ts",
    edits: [['if (best !== undefined) return { kind: "fetch", node: best.node };', ""]],
    foundBy: /^not fetched/,
    story: "quickRestarts",
  },
  "acknowledge-too-much": {
    file: "node/replication/core/follower-track.ts",
    edits: [["Math.max(this.appendedIndex, appendedIndex)", "this.sentIndex"]],
    foundBy: /^false acknowledgement/,
    story: "storm",
  },
  "answer-before-log": {
    file: "node/calls/scheduling/turn.ts",
    edits: [["const error = this.#append();", "const error = void setImmediate(this.#append);"]],
    foundBy: /^(lost write|not set aside)/,
    story: "storm",
    shape: ASYNCHRONOUS,
  },
  "forget-grants-at-restart": {
    file: "node/replication/leadership/granter.ts",
    edits: [["?? this.#startedMs", "?? -Infinity"]],
    foundBy: /^two leaders/,
    story: "hiddenLeader",
    shape: { ...ASYNCHRONOUS, nodes: 3 },
  },
  "lead-unconfirmed": {
    file: "node/replication/core/replica-roles.ts",
    edits: [
      [
        "(replica.successor === undefined ? raise : follow).push(replica)",
        "lead.push({ ...replica, term: Math.max(replica.term, own?.term ?? 0) + 1 })",
      ],
    ],
    foundBy: /^two (leaders|entries)/,
    story: "restartAfterHandOver",
  },
  "keep-stop-record-after-start": {
    file: "operator/manager/failover/core/complete-followers.ts",
    edits: [["record?.startId === state.nodes.get(of)?.startId", "true"]],
    foundBy: /^(lost write|two entries|incomplete member)/,
    story: "stopOfEverything",
  },
  "keep-stop-record-after-promise": {
    file: "node/replication/stop/stop-records.ts",
    edits: [[" || promisedTermOf(log) !== promisedTerm", ""]],
    foundBy: /^(lost write|two entries)/,
    story: "stopOfEverything",
  },
  "trust-follower-from-before-min-in-sync": {
    file: "node/replication/replicas/intact-replicas.ts",
    edits: [["if (isDurable) this.#deps.syncMark?.setIncomplete(true);", ""]],
    foundBy: /^lost write/,
    story: "stopOfEverything",
  },
  "promote-starved-follower": {
    file: "operator/manager/failover/core/loss-window.ts",
    edits: [["!this.#lacksOlderEntries(slot, follower)", "true"]],
    also: {
      file: "node/replication/core/leader-end.ts",
      edits: [["this.index >= 0 && index >= this.index", "this.index >= 0"]],
    },
    foundBy: /^lost write/,
    story: "slowMachines",
  },
  "read-starved-follower": {
    file: "node/replication/streams/follower.ts",
    edits: [["else end?.raise(lastIndex);", ""]],
    foundBy: /^old read/,
    story: "slowMachines",
  },
  "count-only-followers-grants": {
    file: "node/replication/leadership/lease-renewer.ts",
    edits: [
      [
        ".filter((node) => node !== self)",
        `.filter((node) => node !== self && [...source.current().assignments.values()].flat().some(
          ({ replicas, leader }) => replicas[leader]?.node === self && replicas.some((one) => one.node === node)))`,
      ],
    ],
    foundBy: /^two leaders/,
    story: "hiddenLeader",
    shape: { ...ASYNCHRONOUS, nodes: 5, replicas: 3, leaders: "Together" },
  },
  "append-part-of-group": {
    file: "node/replication/streams/held-entries.ts",
    edits: [["if (this.isEmpty && !entries.some(isOfGroup)) return false;", "return false;"]],
    foundBy: /^half a transaction/,
    story: "transactions",
  },
  "promote-torn-follower": {
    file: "node/member/node-report.ts",
    edits: [['status.isTorn && state !== "copying"', "false"]],
    foundBy: /^(half a transaction|unfinished copy)/,
    story: "deathAmidSnapshots",
  },
  "fetch-snapshot-of-torn": {
    file: "node/replication/leadership/position-server.ts",
    edits: [["isWithheld || ", ""]],
    foundBy: /^half a transaction/,
    story: "deathAmidSnapshots",
  },
  "recover-part-of-group": {
    file: "node/binlog/recovery.ts",
    edits: [["!hasGroupEnd(bytes, view, end)", "false"]],
    foundBy: /^half a transaction/,
    story: "transactions",
  },
  "count-appended-entry": {
    file: "node/replication/consensus/led-group.ts",
    edits: [
      ["this.#logOf(slot).durableIndex >= index ? 1 : 0", "1"],
      ["?.track.durableIndex ?? 0) >= index", "?.track.appendedIndex ?? 0) >= index"],
    ],
    foundBy: LOSS,
    story: "consistent/slowSyncs",
  },
  "count-learner": {
    file: "node/replication/consensus/led-group.ts",
    edits: [
      [
        "return count >= this.#electorate.majority;",
        "return 1 + [...(this.#world.leader.followersOf(this.#logOf(slot))?.values() ?? [])].filter(({ track }) => track.durableIndex >= index).length >= this.#electorate.majority;",
      ],
    ],
    foundBy: LOSS,
    story: "consistent/onlyLearner",
  },
  "commit-old-term": {
    file: "node/replication/consensus/log-gathering.ts",
    edits: [["Math.min(best[i]?.commitIndex ?? 0, log.last.index)", "log.last.index"]],
    foundBy: LOSS,
    story: "consistent/unopenedTerm",
  },
  "commit-slot-by-slot": {
    file: "node/replication/consensus/led-group.ts",
    edits: [
      [
        "return count >= this.#electorate.majority;",
        "if (count >= this.#electorate.majority) this.#logOf(slot).commit(index); return count >= this.#electorate.majority;",
      ],
    ],
    foundBy: /^(half a transaction|broken pipeline|(lost|changed) commit)/,
    story: "consistent/tornTurns",
  },
  "flush-past-commit": {
    file: "node/engine/flush/flush-queue.ts",
    edits: [["this.#deps.commitIndexOf?.(space) ?? ", ""]],
    foundBy: /^past the commit/,
    story: "consistent/noMajority",
  },
  "not-hold-read": {
    file: "node/calls/replies/reply-gate.ts",
    edits: [["if (dependency === NO_DEPENDENCY || ", "if (!isOfWrite(dependency) || "]],
    foundBy: /^(vanished read|stale read|lost write)/,
    story: "consistent/cut",
  },
  "omit-expiry-noop": {
    file: "node/shard/replica/leaderships.ts",
    edits: [["if (expiredMs === 0) return 0;", "return 0;"]],
    foundBy: /^revived key/,
    story: "consistent/expiry",
  },
  "forget-promise": {
    file: "node/binlog/recovery.ts",
    edits: [
      ["this.#raftStates.set(state);", ";"],
      ["this.#raftStates.set(decodeRaftState(body));", ";"],
    ],
    foundBy: /^forgotten promise/,
    story: "consistent/deathAtPromise",
  },
  "promise-before-sync": {
    file: "node/shard/replica/slot-replica.ts",
    edits: [["if (shards.failedTurnCount === failedTurnCount) await node.log.syncer.sync();", ""]],
    foundBy: /^forgotten promise/,
    story: "consistent/deathAtPromise",
  },
  "promise-term-twice": {
    file: "node/replication/consensus/group.ts",
    edits: [
      ["return ask.term > this.#term;", "return ask.term >= this.#term;"],
      withoutAssertion('assert(term > this.#ownTerm, "a node promises a term once");'),
    ],
    foundBy: /^two promises/,
    story: "consistent/deathAtPromise",
  },
  "promise-within-grant": {
    file: "node/replication/consensus/group.ts",
    edits: [["return isReleased ? this.#startBoundMs : Math.max(untilMs, this.#startBoundMs);", "return 0;"]],
    foundBy: /^stale read/,
    story: "consistent/hiddenLeader",
  },
  "read-by-node-lease": {
    file: "node/replication/consensus/led-group.ts",
    edits: [["if (nowMs < this.#grantedUntilMs) return true;", "if (this.#world.host.lease.isHeld) return true;"]],
    foundBy: /^stale read/,
    story: "consistent/hiddenLeader",
  },
  "ask-old-voters": {
    file: "node/replication/consensus/group.ts",
    edits: [["electorate.epoch > ask.epoch && electorate.fingerprint !== ask.fingerprint", "false"]],
    foundBy: LOSS,
    story: "consistent/outdatedVoters",
  },
  "overlap-voter-changes": {
    file: "operator/manager/consensus/core/voter-gate.ts",
    edits: [[" && this.isSettled({ table, index, slot })", ""]],
    foundBy: LOSS,
    story: "consistent/unawareVoters",
  },
  "change-two-voters": {
    file: "operator/manager/consensus/core/voter-gate.ts",
    edits: [["changeCount > 1 || ", ""]],
    also: {
      file: "operator/manager/consensus/core/voter-changes.ts",
      edits: [["withVote(node, true)", "(slot) => promotable.reduce((next, one) => withVote(one, true)(next), slot)"]],
    },
    foundBy: /^voters/,
    story: "consistent/unawareVoters",
  },
  "keep-broken-ring": {
    file: "node/replication/consensus/log-gathering.ts",
    edits: [["if (logs.length > 1) await cutBrokenLinks(logs);", ""]],
    foundBy: TORN,
    story: "consistent/tornTurns",
  },
  "omit-dependency": {
    file: "node/replication/consensus/led-group.ts",
    edits: [["this.queue.isCommitted || this.#lastEntry?.slot === slot ?", "true ?"]],
    foundBy: TORN,
    story: "consistent/tornTurns",
  },
  "omit-read-slot": {
    file: "node/binlog/group-writer.ts",
    edits: [["writer.appendDependency(members[0].log, stamp);", ";"]],
    foundBy: /^vanished read/,
    story: "consistent/tornCopy",
  },
  "skip-fetch": {
    file: "node/replication/consensus/log-gathering.ts",
    edits: [["from.node !== self", "false"]],
    foundBy: LOSS,
    story: "consistent/tornTails",
  },
  "index-misses-flush": {
    file: "node/engine/ordered/slot-index.ts",
    edits: [["piece.flushedSince.push(...flushed)", "void 0"]],
    foundBy: /^(missing|extra) key/,
    story: "ordered",
  },
  "build-one-database": {
    file: "node/engine/ordered/index-builder.ts",
    edits: [["keyspace === INTERNAL_DATABASE", "keyspace !== 0"]],
    foundBy: /^missing key/,
    story: "ordered",
  },
  "end-forgotten-walk": {
    file: "node/commands/keys/scan-cursors.ts",
    edits: [["scope.prefix, restartCount: restartCount + 1", 'scope.prefix + "\\xff\\xff\\xff", restartCount: 0']],
    foundBy: /^missing key/,
    story: "ordered",
  },
  "bypass-index": {
    file: "node/calls/multi-slot/ordered-walk.ts",
    edits: [["!reply.equals(NO_INDEX_REPLY)", 'scan.kind !== "keys" && !reply.equals(NO_INDEX_REPLY)']],
    foundBy: /^index unused/,
    story: "ordered",
  },
  "warm-from-other-log": inIntake(['if (!isInLog(position)) return "late";', ""]),
  "warm-before-stored-index": inIntake(
    ['if (position.index < storedIndex) return "late";', ""],
    WITHOUT_RANGE_ASSERTION,
  ),
  "warm-after-applied-index": inIntake(
    ['if (position.index > space.appliedIndex) return "early";', ""],
    WITHOUT_RANGE_ASSERTION,
  ),
  "warm-cached-key": {
    ...inIntake(["cached !== 0", "false"]),
    also: WITHOUT_ENTRY_ASSERTION,
    foundBy: /^second cache entry/,
  },
  "warm-over-tombstone": {
    ...inIntake(["cached !== 0", `cached !== 0 && (cache.flagsOf(cached) & ${FLAG_ABSENT}) === 0`]),
    also: WITHOUT_ENTRY_ASSERTION,
    foundBy: /^second cache entry/,
  },
  "warm-tree": { ...inIntake(["!isRecordTree(buf, start) && ", ""]), file: PORTABLE_RECORDS },
  // This mutant must also weaken the check for expired records, which would reject a hash whose last field has expired.
  "warm-field-expiries": {
    ...inIntake(
      ["{ isRecordExpired }", "{ hasFieldExpiries, isRecordExpired }"],
      ["isRecordExpired(buf,", "!hasFieldExpiries(buf, valueStart) && isRecordExpired(buf,"],
    ),
    also: { file: PORTABLE_RECORDS, edits: [[" && !hasFieldExpiries(buf, start)", ""]] },
  },
  "warm-expired-record": inIntake([" || isRecordExpired(buf, valueStart, space.nowMs)", ""]),
  "warm-remapped-database": inIntake(
    ['if (space.remappedIndex > storedIndex) return "late";', ""],
    withoutAssertion('assert(space.remappedIndex <= storedIndex, "the stored slot has the same databases");'),
  ),
  ...SYNCHRONOUS_MUTANTS,
  ...RECEIPT_MUTANTS,
};

/**
 * Returns the patched source files of a mutant, by URL.
 * @throws unless each of the mutant's patterns occurs exactly once in its file.
 */
export function mutate(name: string): ReadonlyMap<string, string> {
  const mutant = present(MUTANTS[name], `a mutant named ${name}`);
  return patchSources(name, mutant.also ? [mutant, mutant.also] : [mutant]);
}

export function plant(name: string): void {
  replaceSources(mutate(name));
}
