/**
 * The checks that run after every step, listed in `CHECKS`. Each check returns a message for each problem that it finds. Pure.
 */

import { present } from "../../../node/base/assert.ts";
import { outcomeUnknownText, REPLY_LOST } from "../../../node/calls/replies/refusals.ts";
import type { CachedRead, Contents, Episode, SwarmOperation } from "./episode.ts";
import { findAnomalies } from "./history.ts";
import type { TablePromise } from "./promises.ts";

/**
 * The maximum age of a write that may be lost as unsynced. `fsync: everysec` leaves up to two seconds unsynced, and the rest is a
 * margin for a busy machine.
 */
const UNSYNCED_MS = 10_000;
/** The errors that docs/develop/errors.md lists for a slot that is unavailable. */
const PASSING_ERRORS = ["ERR outcome unknown", "CLUSTERDOWN", "TRYAGAIN", "NOREPLICAS", REPLY_LOST];
/**
 * No node gives up on a write sooner than this. A call waits at least 9 s for a leader, and a consistent slot's leader waits 8 s
 * for a commit, which it counts in heartbeat rounds.
 */
const LEADER_WAIT_MS = 7500;

function promiseOf({ promises }: Episode, table: string): TablePromise {
  return present(promises.get(table), `the promise of ${table}`);
}

function operationsOf({ operations }: Episode, { key }: { readonly key: string }): SwarmOperation[] {
  return operations.filter((operation) => operation.key === key);
}

function describe({ kind, key, node, value, length, error, sentMs, endedMs }: SwarmOperation): string {
  const result = error ?? (kind === "write" ? `length ${length}` : value);
  const times = `${(sentMs / 1000).toFixed(2)} to ${(endedMs / 1000).toFixed(2)} s`;
  return `${kind}${kind === "write" ? ` of ${value}` : ""} on ${key} at node ${node}, ${times}: ${result}`;
}

/**
 * Checks that each number that existed before the step, or was acknowledged in it, still exists, unless the table's
 * guarantees allow its loss.
 */
function findLostWrites(episode: Episode): string[] {
  return episode.sequences.flatMap((sequence) => {
    const { loss, mayExpire } = promiseOf(episode, sequence.table);
    if (sequence.expires && mayExpire) return [];
    const written = operationsOf(episode, sequence).filter(
      ({ kind, outcome }) => kind === "write" && outcome === "done",
    );
    const kept = new Set(sequence.after);
    const isAllowed = (value: number) => {
      if (episode.replicated.has(value)) return false;
      const ageMs = episode.startMs - (episode.writtenMs.get(value) ?? Number.NEGATIVE_INFINITY);
      if (loss === "saved") return ageMs <= 0 && episode.saved.has(value);
      return loss === "any" || (loss === "recent" && ageMs <= 0) || (loss === "unsynced" && ageMs <= UNSYNCED_MS);
    };
    const lost = [...sequence.before, ...written.map(({ value }) => value)].filter(
      (value) => !kept.has(value) && !isAllowed(value),
    );
    if (lost.length === 0) return [];
    const savedCount = lost.filter((value) => episode.saved.has(value)).length;
    return `${sequence.key} lost ${lost.length} writes (allowed: ${loss}; ${savedCount} in lost-writes): ${lost.slice(0, 5).join(", ")}`;
  });
}

/** Checks that no write is duplicated, misplaced, or executed after a refusal, and that no read is stale. */
function findWrongOrder(episode: Episode): string[] {
  return episode.sequences.flatMap((sequence) => {
    const own = operationsOf(episode, sequence).filter(({ kind, mayReadStale }) => kind === "write" || !mayReadStale);
    const { table, key, before, after } = sequence;
    const earlier = before.map((value, index): SwarmOperation => {
      const times = { sentMs: Number.NEGATIVE_INFINITY, endedMs: episode.startMs - 1 };
      return {
        kind: "write",
        table,
        key,
        node: "any",
        mayReadStale: false,
        outcome: "done",
        value,
        length: index + 1,
        ...times,
      };
    });
    const earlierSet = new Set(earlier);
    return findAnomalies([...earlier, ...own], after)
      .map(({ kind, operation }) => ({ kind, operation: operation as SwarmOperation }))
      .filter(({ kind, operation }) => kind !== "lost" && !(kind === "stale" && earlierSet.has(operation)))
      .map(({ kind, operation }) => `${kind}: ${describe(operation)}`);
  });
}

/**
 * Checks that a sequence and its reads contain only numbers that were written to it. If the table guarantees `readsLast`, every
 * number that a client has read from a leader must also still exist after the step.
 */
function findPhantoms(episode: Episode): string[] {
  return episode.sequences.flatMap((sequence) => {
    const own = operationsOf(episode, sequence);
    const sent = new Set([
      0,
      ...sequence.before,
      ...own.filter(({ kind }) => kind === "write").map(({ value }) => value),
    ]);
    const kept = new Set([0, ...sequence.after]);
    const { readsLast, followerReadsLast, mayExpire } = promiseOf(episode, sequence.table);
    const mustLast = ({ mayReadStale }: SwarmOperation) =>
      (mayReadStale ? followerReadsLast : readsLast) && !(sequence.expires && mayExpire);
    const reads = own.filter(
      (one) => one.kind === "read" && one.outcome === "done" && !(mustLast(one) ? kept : sent).has(one.value),
    );
    return [
      ...sequence.after
        .filter((value) => !sent.has(value))
        .map((value) => `${sequence.key} has ${value}, which this step did not write`),
      ...reads.map((read) => `a read saw what the table does not have: ${describe(read)}`),
    ];
  });
}

/** Checks each counter against the number of its increments, to find identical writes that were merged or executed twice. */
function findWrongCounts(episode: Episode): string[] {
  return episode.counters.flatMap(({ table, key, count }) => {
    const possible = operationsOf(episode, { key }).filter(({ outcome }) => outcome !== "refused");
    const mayLose = promiseOf(episode, table).loss !== "none";
    const least = mayLose ? 0 : possible.filter(({ outcome }) => outcome === "done").length;
    if (count >= least && count <= possible.length) return [];
    return `${key} counts ${count} writes, instead of ${least} to ${possible.length}`;
  });
}

function findWrongReplies({ operations }: Episode): string[] {
  return operations.filter(({ isWrong }) => isWrong).map(describe);
}

/** Whether the step hit the operation's node, or that node was down for a restart during the operation. */
function isAtVictim({ hit, outages }: Episode, { node, sentMs, endedMs }: SwarmOperation): boolean {
  const name = `node-${node}`;
  return (
    hit.includes(name) || outages.some((one) => one.node === name && endedMs >= one.sinceMs && sentMs <= one.untilMs)
  );
}

/**
 * Checks the clients' errors. A table that the step does not disturb must see no error and no closed connection. Other tables may
 * see only documented errors.
 */
function findErrors(episode: Episode): string[] {
  const allowed = [...PASSING_ERRORS, ...episode.extraErrors];
  const failed = episode.operations.filter(({ error, isWrong }) => error !== undefined && !isWrong);
  return failed.flatMap((operation) => {
    const { table, outcome, error = "" } = operation;
    const isExcused = isAtVictim(episode, operation) || operation.endedMs >= episode.starvedMs;
    if (!promiseOf(episode, table).mayFail && !isExcused)
      return `table ${table} should see no error: ${describe(operation)}`;
    const cause = error.replace(/^EXECABORT Transaction discarded because of: /, "");
    const isKnown = outcome === "broken" || allowed.some((start) => cause.startsWith(start));
    return isKnown ? [] : `an error that this fault does not explain: ${describe(operation)}`;
  });
}

/**
 * Checks that a surviving node finds out the outcome of each write that it has forwarded, and closes no connection of a pop.
 * A leader's own texts for an unknown outcome are accepted, because the client's node may have been that leader.
 */
function findUnknownOutcomes(episode: Episode): string[] {
  if (episode.hasReceiptGap) return [];
  const operations = episode.operations.concat(episode.errand ?? []);
  const isUnknown = ({ outcome, error = "", isPop }: SwarmOperation) =>
    outcome === "broken" ? isPop === true : error.includes(outcomeUnknownText(""));
  return operations
    .filter((one) => isUnknown(one) && promiseOf(episode, one.table).knowsOutcomes && !isAtVictim(episode, one))
    .filter((one) => one.endedMs - findLastServiceMs(operations, one) < LEADER_WAIT_MS)
    .map((one) => `a surviving node should know the outcome: ${describe(one)}`);
}

/**
 * Returns when the key's leader last served the node of `failed`, or else when that node got its first operation on the key.
 * The wait for a leader may begin before `failed` was sent, because the calls of a connection share one deadline.
 */
function findLastServiceMs(operations: readonly SwarmOperation[], failed: SwarmOperation): number {
  const own = operations.filter(({ key, node }) => key === failed.key && node === failed.node);
  const served = own.findLast(
    ({ kind, outcome, mayReadStale, endedMs }) =>
      outcome === "done" && (kind === "write" || !mayReadStale) && endedMs <= failed.sentMs,
  );
  return served?.endedMs ?? own.reduce((firstMs, { sentMs }) => Math.min(firstMs, sentMs), failed.sentMs);
}

/** Finds processes whose exit the fault does not explain, for example after a failed assertion. */
function findCrashes({ exits, hit, damaged }: Episode): string[] {
  const isExplained = ({ name, how }: Episode["exits"][number]) =>
    (hit.includes(name) && /^SIGKILL|^SIGTERM|^exit code (0|143)$/.test(how)) ||
    (damaged.includes(name) && /^exit code|^SIGBUS/.test(how));
  return exits.filter((exit) => !isExplained(exit)).map(({ name, how }) => `${name} ended by itself: ${how}`);
}

/** Finds nodes that exceeded their memory limit. In a container, the kernel would have killed them. */
function findMemoryExcess({ memoryShares }: Episode): string[] {
  return [...memoryShares].flatMap(([node, share]) =>
    share > 1 ? `${node} has used ${Math.ceil(100 * share)} % of its memory limit` : [],
  );
}

/** Checks that each record with which a leader warms its successor's cache equals the record in the successor's database. */
function findWarmingMismatches({ warmingMismatches }: Episode): string[] {
  return [...warmingMismatches].flatMap(([node, count]) =>
    count > 0 ? `${node} has accepted records that differ from its database, in ${count} warmings` : [],
  );
}

export const CHECKS = {
  "lost write": findLostWrites,
  "wrong order": findWrongOrder,
  "wrong count": findWrongCounts,
  phantom: findPhantoms,
  "wrong reply": findWrongReplies,
  error: findErrors,
  "unknown outcome": findUnknownOutcomes,
  crash: findCrashes,
  memory: findMemoryExcess,
  warming: findWarmingMismatches,
} as const satisfies Record<string, (episode: Episode) => string[]>;

/**
 * Lists the tracking clients that cache an outdated value. The caller retries, because an invalidation may still be in flight.
 */
export function findStaleCaches(cached: readonly CachedRead[], contents: Contents): string[] {
  const stale = cached.filter(({ key, value }) => value !== (contents.get(key)?.at(-1) ?? 0));
  return stale.map(({ client, value }) => `${client} still caches ${value}`);
}

/** Compares a restored sequence with its source at the restore point. Returns the difference, or an empty list. */
export function compareRestored(key: string, source: readonly number[], restored: readonly number[]): string[] {
  if (`${source}` === `${restored}`) return [];
  const ends = `ending in ${restored.at(-1)}, instead of ${source.length}, ending in ${source.at(-1)}`;
  return [`${key} was restored with ${restored.length} numbers, ${ends}`];
}
