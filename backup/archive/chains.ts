/**
 * Finds the objects needed to restore a moment: a base copy of each slot, and the runs of log entries that follow it.
 * Only headers and documents are read. A damaged or missing object is an error only if a slot's chain needs it.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { followChains, storedLogs } from "./backward-log.ts";
import { nameSome } from "./catalog.ts";
import { type ChainLog, type Chains, countedRuns, type StoredBase } from "./core/chain.ts";
import { latestBaseMs, type MomentPlace, type SlotEnd } from "./core/named-place.ts";
import {
  type ListedBase,
  listBases,
  listBasesOfSlot,
  missingObject,
  orDamage,
  readBase,
  SMALL_READS,
} from "./documents.ts";
import { LOG_MARGIN_MS, readLogHeader } from "./log-reader.ts";
import { entriesOfRun, type LogHeader, type SlotCheckpoint } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";

const MAX_NAMED_DAMAGE = 5;

export type { MomentPlace };

interface Search extends StoreCall {
  readonly timeMs: number;
  /** Collects the keys of damaged objects. */
  readonly damaged: string[];
}

function noteDamage({ damaged }: Search, error: OperatingError): void {
  if (damaged.length < MAX_NAMED_DAMAGE) damaged.push(String(error.data.key));
}

interface SlotSearch {
  /** The slot's base copies that were taken early enough to restore the moment, oldest first. */
  readonly listed: readonly ListedBase[];
  readonly checkpoint: SlotCheckpoint;
  readonly end: SlotEnd | undefined;
}

/** Whether the slot's log is known to lead from this base copy to the moment. If so, older copies need not be considered. */
function isOnChain({ copy: { timeMs, position } }: StoredBase, { checkpoint, end }: SlotSearch): boolean {
  const isOfCheckpoint = timeMs === checkpoint.base.timeMs && position.index === checkpoint.base.index;
  if (end === undefined) return isOfCheckpoint;
  // The checkpoint's base copy is known to lead to `end` only if the checkpoint is at or after `end` in the same term.
  // With another term, a failover may have undone `end`.
  const passesEnd = checkpoint.position.term === end.position.term && checkpoint.position.index >= end.position.index;
  return timeMs === end.baseMs || position.term === end.position.term || (isOfCheckpoint && passesEnd);
}

/**
 * Reads the done.json of the slot's base copies, newest first, and returns those from which the moment might be restored.
 * It stops at the first copy from which the log is known to continue.
 */
async function readCandidates(store: ObjectStore, slot: SlotSearch, search: Search): Promise<StoredBase[]> {
  const candidates: StoredBase[] = [];
  for (const one of slot.listed.toReversed()) {
    const base = await orDamage(readBase(store, one, { signal: search.signal }));
    if (base instanceof OperatingError) noteDamage(search, base);
    if (base instanceof OperatingError || base === undefined) continue;
    if (slot.end !== undefined && base.copy.position.index > slot.end.position.index) continue;
    candidates.push(base);
    if (isOnChain(base, slot)) break;
  }
  return candidates;
}

export interface SlotBases {
  /** The base copies from which the slot might be restored, newest first. */
  readonly candidates: readonly StoredBase[];
  /** The base copy in `candidates` that is known to lead to the moment, if there is one. Using it needs no search through the log. */
  readonly certain: StoredBase | undefined;
}

/**
 * Returns the base copies of one slot from which the moment may be restored.
 * @param checkpoint the slot's checkpoint in the moment's log object.
 */
export async function findSlotBases(
  store: ObjectStore,
  {
    moment,
    slot,
    checkpoint,
  }: { readonly moment: MomentPlace; readonly slot: number; readonly checkpoint: SlotCheckpoint },
  call: StoreCall,
): Promise<SlotBases> {
  const all = await listBasesOfSlot(store, { table: moment.folder, slot }, call);
  const listed = all.filter((base) => base.timeMs <= latestBaseMs(moment, slot));
  const wanted = { listed, checkpoint, end: moment.ends?.[slot] };
  const candidates = await readCandidates(store, wanted, { timeMs: moment.timeMs, signal: call.signal, damaged: [] });
  return { candidates, certain: candidates.find((base) => isOnChain(base, wanted)) };
}

/** Consecutive entries of one slot, in the log object `key`. */
export interface LogEntries {
  readonly key: string;
  readonly slot: number;
  readonly bodies: readonly Buffer[];
}

/**
 * Yields the entries of a log object that `log` selects for replay, in order.
 * Duplicates and entries undone by a failover are left out.
 */
export function* chainEntries(
  log: ChainLog,
  { header, runs }: { readonly header: LogHeader; readonly runs: readonly Buffer[] },
): Generator<LogEntries> {
  const { key } = log;
  for (const { run, slot, firstIndex, lastIndex } of countedRuns(log, header)) {
    const startIndex = (header.runs[run]?.previous.index ?? 0) + 1;
    const bodies = [...entriesOfRun({ key, bytes: runs[run] as Buffer })];
    yield { key, slot, bodies: bodies.slice(firstIndex - startIndex, lastIndex - startIndex + 1) };
  }
}

export function brokenMoment(timeMs: number, problem: string): OperatingError {
  const remedy = "run 'pika backup verify' to see which moments can still be restored";
  return new OperatingError("ArchiveDamaged", `${formatTime(timeMs)} cannot be restored: ${problem}; ${remedy}`);
}

function brokenChain({ timeMs, damaged }: Search, problem: string): OperatingError {
  return brokenMoment(timeMs, damaged.length === 0 ? problem : `${problem} (damaged: ${nameSome(damaged)})`);
}

/**
 * Finds the base copy and the log entries that restore each slot to the moment.
 * @throws OperatingError ArchiveDamaged if any of them is missing, ArchiveTooNew, or an error of the store.
 */
export async function walkChains(store: ObjectStore, moment: MomentPlace, call: StoreCall = {}): Promise<Chains> {
  const { folder, timeMs, logKey } = moment;
  const start = await readLogHeader(store, logKey, call);
  if (start === undefined) throw missingObject(logKey);
  const search: Search = { timeMs, signal: call.signal, damaged: [] };
  const listed = await listBases(store, folder, call);
  const bases = await Array.fromAsync(
    readAhead(start.slots.entries(), SMALL_READS, ([slot, checkpoint]) => {
      const early = (listed.get(slot) ?? []).filter((base) => base.timeMs <= latestBaseMs(moment, slot));
      return readCandidates(store, { listed: early, checkpoint, end: moment.ends?.[slot] }, search);
    }),
  );
  const bare = bases.findIndex((candidates) => candidates.length === 0);
  if (bare >= 0) throw brokenChain(search, `${folder} has no complete base copy of slot ${bare} up to that time`);
  const query = {
    from: logKey,
    ends: (moment.ends ?? start.slots).map(({ position }) => position),
    starts: bases,
    oldestMs: bases.flat().reduce((least, { copy }) => Math.min(least, copy.logAfterMs), timeMs) - LOG_MARGIN_MS,
    onDamage: (error: OperatingError) => noteDamage(search, error),
  };
  const { chains, broken } = await followChains(storedLogs(store, folder), query, call);
  if (chains !== undefined) return chains;
  const gaps = broken.map(({ slot, needed }) => `entry ${needed.index} of slot ${slot}`);
  throw brokenChain(search, `no log object or base copy in ${folder} has ${nameSome(gaps)}`);
}
