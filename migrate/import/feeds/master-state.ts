/**
 * A master's state according to INFO. Comparing two polls reveals changes that the source does not announce,
 * such as a restart. Pure.
 */

import type { SlotMap } from "./slot-map.ts";

export type Info = ReadonlyMap<string, string>;

export interface KeyCounts {
  readonly keyCount: number;
  /** The number of keys without an expiry. */
  readonly lastingCount: number;
}

export interface MasterState extends KeyCounts {
  /** `host:port` */
  readonly name: string;
  readonly runId: string;
  readonly replicationId: string;
  /** The number of calls by command. Undefined if the server does not report them. */
  readonly calls: ReadonlyMap<string, number> | undefined;
  /** `rdb_changes_since_last_save`, which does not count expiries. Undefined if the server does not report it. */
  readonly unsavedCount?: number | undefined;
  readonly slotMap: SlotMap | undefined;
}

export interface Loss {
  readonly who: string;
  readonly before: KeyCounts;
  readonly now: KeyCounts;
}

const FLUSHES = ["flushall", "flushdb", "sflush", "trimslots", "cluster|flushslot"];
/**
 * Commands that can change keys without a notification for each key.
 * All of DEBUG is included, because INFO commandstats does not count subcommands such as DEBUG RELOAD separately.
 */
const UNANNOUNCED = [...FLUSHES, "swapdb", "debug", "pfdebug"];
/**
 * The commands after which all keys of a Redis Cluster must be copied again.
 * MIGRATE and RESTORE-ASKING are added because they move keys between masters, so a running SCAN can miss those keys.
 */
const UNANNOUNCED_IN_CLUSTER = [...UNANNOUNCED, "migrate", "restore-asking"];
/**
 * Write commands that can change a key without a notification. For example, BITFIELD with OVERFLOW FAIL creates or extends a
 * string even if the operation then fails.
 * Applications may call these constantly, so the import does not copy all keys again each time.
 * It does so once, when it finishes.
 */
const SILENT_WRITES = ["bitfield", "xcfgset", "xidmprecord"];
/** Losing half of its keys suggests data loss only if the server had at least this many. Smaller counts often halve in normal use. */
const MIN_HALVED_KEYS = 100;

export function parseInfo(text: string): Info {
  return new Map([...text.matchAll(/^([^#:\s]+):(.*?)\r?$/gm)].map(([, name = "", value = ""]) => [name, value]));
}

export function countKeysIn(info: Info): KeyCounts {
  const counts = { keyCount: 0, lastingCount: 0 };
  for (const [name, value] of info) {
    const [, keys = 0, expires = 0] = (/^db\d+$/.test(name) && /^keys=(\d+),expires=(\d+)/.exec(value)) || [];
    counts.keyCount += Number(keys);
    counts.lastingCount += Number(keys) - Number(expires);
  }
  return counts;
}

export function countCallsIn(info: Info): MasterState["calls"] {
  const calls = new Map<string, number>();
  for (const [name, value] of info) {
    if (name.startsWith("cmdstat_")) calls.set(name.slice(8).toLowerCase(), Number(/calls=(\d+)/.exec(value)?.[1]));
  }
  return calls.size === 0 ? undefined : calls;
}

function sumOf(counts: readonly KeyCounts[]): KeyCounts {
  return {
    keyCount: counts.reduce((sum, { keyCount }) => sum + keyCount, 0),
    lastingCount: counts.reduce((sum, { lastingCount }) => sum + lastingCount, 0),
  };
}

/**
 * Compares the masters' states at two polls, to find events that change keys without a notification,
 * such as a failover or SWAPDB.
 * Returns a description of the first such event, or undefined.
 */
export function findChange(before: readonly MasterState[], now: readonly MasterState[]): string | undefined {
  const reasons = now.map((state) => {
    const former = findPredecessor(before, state);
    return former === undefined ? `${state.name} has become a master` : findUnannounced(former, state);
  });
  return reasons.find(Boolean);
}

/**
 * Counts the writes between two polls, from `rdb_changes_since_last_save`. Returns undefined if a master lacks that counter.
 * The result can be too low, because an RDB save resets the counter.
 */
export function countChanges(before: readonly MasterState[], now: readonly MasterState[]): number | undefined {
  let count = 0;
  for (const { runId, name, unsavedCount } of now) {
    if (unsavedCount === undefined) return undefined;
    const former = before.find((state) => state.runId === runId && state.name === name);
    count += Math.max(0, unsavedCount - (former?.unsavedCount ?? unsavedCount));
  }
  return count;
}

/**
 * Compares the masters' key counts at two polls, to detect the losses that a master's history does not show
 * (follow/history-guard.ts): a DEBUG RELOAD from an old save, and slots that have changed hands without their keys.
 * Returns the counts before and after the loss, or undefined if there was none.
 */
export function findLoss(before: readonly MasterState[], now: readonly MasterState[]): Loss | undefined {
  const removed = new Set(before);
  for (const state of now) {
    const former = findPredecessor(before, state);
    if (former === undefined) continue;
    if (hasLostData(former, state)) return { who: `the source at ${state.name}`, before: former, now: state };
    removed.delete(former);
  }
  // If masters have left the cluster, check that the other masters have gained their keys. Otherwise those keys are lost.
  const [had, has, moved] = [sumOf(before), sumOf(now), sumOf([...removed])];
  const arrived = {
    keyCount: Math.max(Math.min(1, has.keyCount), moved.keyCount + has.keyCount - had.keyCount),
    lastingCount: moved.lastingCount + has.lastingCount - had.lastingCount,
  };
  return hasShrunk(moved, arrived) ? { who: "the source", before: had, now: has } : undefined;
}

function findUnannounced(before: MasterState, now: MasterState): string | undefined {
  const { name } = now;
  if (before.runId !== now.runId) return `${name} has restarted or failed over`;
  if (before.replicationId !== now.replicationId) return `the replication id of ${name} has changed`;
  if (before.slotMap?.owners !== now.slotMap?.owners || before.slotMap?.ownEpoch !== now.slotMap?.ownEpoch) {
    return "slots of the source have moved";
  }
  const command = findCalled(before, now, now.slotMap === undefined ? UNANNOUNCED : UNANNOUNCED_IN_CLUSTER);
  if (command !== undefined) return `${name} has run ${command.toUpperCase().replace("|", " ")}`;
  // Detect CONFIG RESETSTAT by any counter that has decreased.
  // Its own counter would miss a second reset, because it is 1 after each.
  const wasReset = [...(before.calls ?? [])].some(([called, count]) => (now.calls?.get(called) ?? 0) < count);
  return wasReset ? `the command statistics of ${name} were reset, which could hide a SWAPDB` : undefined;
}

/** Returns the name of a command that ran between the two polls and may have changed a key without a notification, if any. */
export function findSilentWrite(before: MasterState, now: MasterState): string | undefined {
  return findCalled(before, now, SILENT_WRITES)?.toUpperCase();
}

/**
 * Finds this master in the previous poll, by its `run_id`.
 * After a restart or a failover, it finds the master that had the same slots.
 */
function findPredecessor(before: readonly MasterState[], now: MasterState): MasterState | undefined {
  return (
    before.find(({ runId }) => runId === now.runId && runId !== "") ??
    before.find(({ slotMap }) => slotMap?.ownSlots === now.slotMap?.ownSlots)
  );
}

/** Whether the master has reloaded far fewer keys than it had, although nobody has flushed it. */
function hasLostData(before: MasterState, now: MasterState): boolean {
  const isReloaded = before.runId === now.runId && findCalled(before, now, ["debug"]) !== undefined;
  const hasSameSlots = before.slotMap?.ownSlots === now.slotMap?.ownSlots;
  return isReloaded && hasSameSlots && findCalled(before, now, FLUSHES) === undefined && hasShrunk(before, now);
}

/**
 * Returns whether the server has lost all its keys, or more than half of them.
 * A check for zero keys alone would miss a loss, because applications start to refill an empty server at once.
 */
function hasShrunk(before: KeyCounts, now: KeyCounts): boolean {
  if (now.keyCount === 0) return before.keyCount > 0;
  // Count only keys without an expiry, because the others may have expired during the outage.
  // If there are too few, count all keys.
  const measure = before.lastingCount >= MIN_HALVED_KEYS ? "lastingCount" : "keyCount";
  return before[measure] >= MIN_HALVED_KEYS && 2 * now[measure] < before[measure];
}

function findCalled(before: MasterState, now: MasterState, commands: readonly string[]): string | undefined {
  return commands.find((command) => (now.calls?.get(command) ?? 0) > (before.calls?.get(command) ?? 0));
}
