/**
 * Reads the headers of a table's log objects, newest first, to find the unbroken sequence of entries (the chain) that leads to a
 * given position in each slot.
 * Restores, standbys, named backups and the readers of changes all use this module.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { comparePositions } from "../../node/meta/api/backup-moment.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type ChainLog, type ChainStart, type Chains, ChainWalk, type LogPosition } from "./core/chain.ts";
import { missingObject, orDamage, SMALL_READS } from "./documents.ts";
import { type ListedLog, LOG_MARGIN_MS, listLogsBackwards, readLogHeader } from "./log-reader.ts";
import type { LogHeader } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";

/** A table's log objects, in the store or behind a cache. */
export interface LogObjects {
  /** Lists the log objects up to and including the key `from`, newest first. */
  listBackwards(from: string, call: StoreCall): AsyncIterable<ListedLog>;
  /** @throws OperatingError ArchiveDamaged, also if the object is missing. */
  readHeader(key: string, call: StoreCall): Promise<LogHeader>;
}

export interface HeadedObject extends ListedLog {
  readonly header: LogHeader;
}

export interface BackwardQuery {
  /** The key of the newest object to read. */
  readonly from: string;
  /** The backward reading stops before the first log object at or before this time. */
  readonly afterMs?: number;
  /** Called for each damaged or missing object. The object is then skipped, unless the callback throws. */
  readonly onDamage?: (error: OperatingError) => void;
}

export interface ChainQuery<Start extends ChainStart> extends Omit<BackwardQuery, "afterMs"> {
  /**
   * `ends` has each slot's last log position, from which the search goes backwards.
   * `starts` has, for each slot, the earlier positions at which the search may stop, such as those of base copies.
   */
  readonly ends: readonly LogPosition[];
  readonly starts: readonly (readonly Start[])[];
  /**
   * The time at which the backward search for a missing entry gives up.
   * By default, it gives up after reading LOG_MARGIN_MS worth of log objects whose checkpoints all end before that entry.
   */
  readonly oldestMs?: number;
  readonly onHeader?: (object: HeadedObject) => void;
}

export interface BrokenChain {
  readonly slot: number;
  /** The log entry that the backward search needed next when it stopped. */
  readonly needed: LogPosition;
  /**
   * True if the backward search went past all of the slot's `starts` without meeting one, as when a failover has undone them.
   * False if the search stopped because the archive lacks the entry `needed`.
   */
  readonly hasPassed: boolean;
}

export interface FoundChains<Start extends ChainStart> {
  /** The log entries that lead from each slot's start to its end. Undefined if `broken` lists any slot. */
  readonly chains: Chains<Start> | undefined;
  readonly broken: readonly BrokenChain[];
  /** The log objects in which needed entries were found, oldest first. Available even if `chains` is undefined. */
  readonly logs: readonly ChainLog[];
}

export function storedLogs(store: ObjectStore, folder: string): LogObjects {
  return {
    listBackwards: (from, call) => listLogsBackwards(store, folder, { ...call, from }),
    readHeader: async (key, call) => {
      const header = await readLogHeader(store, key, call);
      if (header === undefined) throw missingObject(key);
      return header;
    },
  };
}

/** Yields the log objects with their headers, newest first. The read-ahead grows gradually, so a short walk wastes no requests. */
export async function* readBackwards(
  logs: LogObjects,
  { from, afterMs = -1, onDamage }: BackwardQuery,
  call: StoreCall,
): AsyncGenerator<HeadedObject> {
  async function* list(): AsyncGenerator<ListedLog> {
    for await (const log of logs.listBackwards(from, call)) {
      if (log.timeMs <= afterMs) return;
      yield log;
    }
  }
  const widthAfter = (count: number) => Math.min(SMALL_READS, count / 4);
  const read = async (log: ListedLog) => ({ log, header: await orDamage(logs.readHeader(log.key, call)) });
  for await (const { log, header } of readAhead(list(), widthAfter, read)) {
    if (header instanceof OperatingError) onDamage?.(header);
    else yield { ...log, header };
  }
}

/**
 * Follows each slot's log backwards from its position in `ends` until it reaches one of its `starts`. Only headers are read.
 * A slot is reported in `broken` if an entry is missing, or if its log contains none of its starts.
 */
export async function followChains<Start extends ChainStart>(
  logs: LogObjects,
  query: ChainQuery<Start>,
  call: StoreCall,
): Promise<FoundChains<Start>> {
  const { ends, starts, oldestMs, onHeader } = query;
  const walk = new ChainWalk(ends, starts);
  const listBroken = (): BrokenChain[] =>
    walk.open.map(({ slot, needed }) => {
      const isPassed = ({ copy: { position } }: Start) => needed.index <= position.index || needed.term < position.term;
      return { slot, needed, hasPassed: (starts[slot] ?? []).every(isPassed) };
    });
  const listSought = () => listBroken().filter(({ hasPassed }) => !hasPassed);
  /** For each slot, the time of the log object at which the search went past the needed entry without finding it. */
  const lackingMs = new Map<number, number>();
  for await (const object of listSought().length > 0 ? readBackwards(logs, query, call) : []) {
    const { key, timeMs, header } = object;
    walk.visit(key, header);
    onHeader?.(object);
    const hopeful = listSought().filter(({ slot, needed }) => {
      if (comparePositions(header.slots[slot]?.position ?? needed, needed) >= 0) lackingMs.delete(slot);
      else if (!lackingMs.has(slot)) lackingMs.set(slot, timeMs);
      // Keep searching for LOG_MARGIN_MS after passing the needed entry.
      // These headers may be from a lagging archiver, and another archiver may have stored the entry in an older object.
      return timeMs >= (oldestMs ?? (lackingMs.get(slot) ?? 0) - LOG_MARGIN_MS);
    });
    if (hopeful.length === 0) break;
  }
  return { chains: walk.finish(), broken: listBroken(), logs: walk.logs };
}
