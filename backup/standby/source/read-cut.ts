/**
 * Reads the log entries of a standby's next cut. As in a restore, an incomplete transaction at the end is left out.
 * A small cut stays in memory, and a large one goes to scratch files.
 */

import { assert } from "../../../node/base/assert.ts";
import { crc32 } from "../../../node/base/bytes/crc32.ts";
import { EntryHeader, readHeader, viewOf } from "../../../node/binlog/entry.ts";
import { chainEntries } from "../../archive/chains.ts";
import type { ChainLog, Chains, LogPosition } from "../../archive/core/chain.ts";
import { latestEntryMs, type MomentPlace } from "../../archive/core/named-place.ts";
import { readAhead } from "../../archive/read-ahead.ts";
import { Cut, linkOf } from "../../restore/core/cut.ts";
import { LogSpool } from "../../restore/log-spool.ts";
import { createScratchDirectory, removeScratch } from "../../restore/scratch-directory.ts";
import { lowerCut } from "../../restore/sort-log.ts";
import type { CutPlan, SlotStep } from "../ports.ts";
import type { LogCache } from "./log-cache.ts";
import type { Breaks, RouteStart } from "./routes.ts";

/** A cut up to this size stays in memory. A normal cut fits, because it exceeds CUT_BYTES by at most one log object. */
const MEMORY_BYTES = 48 * 1024 * 1024;
/** How many log objects are prefetched. Each has up to about 8 MiB before compression. */
const LOGS_AHEAD = 4;

export interface CutJob {
  readonly place: MomentPlace;
  readonly chains: Chains<RouteStart>;
  readonly breaks: Breaks;
  /**
   * Where a cut that is too large for memory is spooled: in a subdirectory of `parent`,
   * named after this replicator's unique `id`.
   */
  readonly scratch: { readonly parent: string; readonly id: string };
}

export type CutEntries = Pick<CutPlan, "steps" | "close">;

/**
 * The slots whose data has diverged from the archived log.
 * Their last entry matches an archived one in term and index, but not in CRC.
 */
export interface ForeignPositions {
  readonly foreignSlots: readonly number[];
}

/** @throws OperatingError ArchiveDamaged, ScratchFull, ScratchFailed, or an error of the store. */
export async function readCut(
  cache: LogCache,
  job: CutJob,
  signal: AbortSignal,
): Promise<CutEntries | ForeignPositions> {
  const { place, chains, breaks, scratch } = job;
  let directory: string | undefined;
  const spool = new LogSpool(() => {
    directory = createScratchDirectory(scratch.parent, scratch.id);
    return directory;
  }, MEMORY_BYTES);
  let isClosed = false;
  const close = async (): Promise<void> => {
    isClosed = true;
    for (const slot of chains.ends.keys()) spool.remove(slot);
    if (directory !== undefined) removeScratch(directory);
  };
  try {
    const spans = chains.bases.map(({ copy }, slot) => ({
      base: copy.position,
      last: chains.ends[slot] as LogPosition,
    }));
    const cut = new Cut(spans, latestEntryMs(place));
    const foreignSlots = await spoolEntries(cache, { job, cut, spool }, signal);
    if (foreignSlots.length > 0) {
      await close();
      return { foreignSlots };
    }
    await lowerCut(cut, spool, signal);
    const steps = chains.bases.flatMap(({ copy: { position }, base }, slot): SlotStep[] => {
      const count = cut.endOf(slot) - position.index;
      const cause = breaks.get(slot)?.cause;
      if (count === 0 && base === undefined) return [];
      const bodies = () => flatten(spool.read(slot)).take(count);
      const read = cut.readOf(slot);
      const last = read.index === cut.endOf(slot) ? read : findLast(bodies(), position);
      async function* entries(reading: AbortSignal): AsyncGenerator<Buffer> {
        assert(!isClosed, "a plan's entries are read before it is closed");
        for (const body of bodies()) {
          reading.throwIfAborted();
          yield body;
        }
      }
      return [{ slot, copy: base && cause && { base, cause }, last, entries }];
    });
    return { steps, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/**
 * Reads the cut's log entries into the spool.
 * Returns the slots that must be copied instead, because their first entry does not follow the standby's position.
 */
async function spoolEntries(
  cache: LogCache,
  { job: { place, chains }, cut, spool }: { readonly job: CutJob; readonly cut: Cut; readonly spool: LogSpool },
  signal: AbortSignal,
): Promise<number[]> {
  const foreign = new Set<number>();
  const latestMs = latestEntryMs(place);
  const header = new EntryHeader();
  const read = async (log: ChainLog) =>
    chainEntries(log, await cache.unpack(log.key, { keepsAfterMs: place.timeMs, signal }));
  for await (const runs of readAhead(chains.logs, LOGS_AHEAD, read)) {
    signal.throwIfAborted();
    for (const { key, slot, bodies } of runs) {
      const start = chains.bases[slot] as RouteStart;
      for (const body of foreign.has(slot) ? [] : bodies) {
        readHeader(viewOf(body), 0, header);
        if (header.nowMs > latestMs) break;
        if (cut.take(slot, body) === "broken") {
          if (start.base !== undefined || cut.readOf(slot) !== start.copy.position) {
            throw cache.reject(key, `an entry of slot ${slot} does not follow the one before it`);
          }
          foreign.add(slot);
          break;
        }
        const link = linkOf(body);
        if (link !== undefined) spool.add("links", link);
        spool.add(slot, body);
      }
    }
  }
  return [...foreign];
}

function* flatten(batches: Iterable<readonly Buffer[]>): Generator<Buffer> {
  for (const batch of batches) yield* batch;
}

function findLast(bodies: Iterable<Buffer>, start: LogPosition): LogPosition {
  let last: Buffer | undefined;
  for (const body of bodies) last = body;
  if (last === undefined) return start;
  const header = new EntryHeader();
  readHeader(viewOf(last), 0, header);
  return { term: header.term, index: header.index, crc: crc32(last, 0, last.length) };
}
