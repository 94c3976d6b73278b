/**
 * Brings the logs of an election's winner up to date before it leads. It fetches each slot's most up-to-date log from the voters.
 * Then it truncates the entries that depend on a missing entry of another slot (core/broken-links.ts).
 */

import { assert } from "../../base/assert.ts";
import { delay, nextTurn } from "../../base/clock.ts";
import { OperatingError } from "../../base/errors.ts";
import { EntryHeader, readHeaderOf } from "../../binlog/entry.ts";
import { isGrouped, readGroupLink } from "../../binlog/group-link.ts";
import { readEntries } from "../../shard/replica/load-entries.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { BestLog } from "./core/ballot.ts";
import { findLastWhole, type UncommittedTail } from "./core/broken-links.ts";
import type { GroupWorld } from "./group-world.ts";

const POLL_MS = 2;
/** A fetch is abandoned after this long without progress. */
const STALL_MS = 2000;
/** The most log bytes that `readTail` reads in one turn, so that it does not block the thread. */
const SLICE_BYTES = 1024 * 1024;

export interface Gathering {
  readonly logs: readonly ReplicaLog[];
  readonly best: readonly BestLog[];
  readonly term: number;
  readonly signal: AbortSignal;
}

/**
 * Fetches the entries that the candidate lacks, and truncates incomplete transactions.
 * Returns false if a fetch stalls or the signal aborts.
 */
export async function gatherLogs(world: GroupWorld, gathering: Gathering): Promise<boolean> {
  const { logs, best, signal } = gathering;
  try {
    if (!(await fetchBest(world, gathering))) return false;
  } finally {
    await Promise.all(logs.map(({ table, slot }) => world.follower.unfollow(table, slot)));
  }
  for (const [i, log] of logs.entries()) log.commit(Math.min(best[i]?.commitIndex ?? 0, log.last.index));
  if (logs.length > 1) await cutBrokenLinks(logs);
  return !signal.aborted;
}

async function fetchBest(
  { follower, clock, self }: GroupWorld,
  { logs, best, term, signal }: Gathering,
): Promise<boolean> {
  let left = logs.map((log, i) => ({ log, from: best[i] as BestLog })).filter(({ from }) => from.node !== self);
  for (const { log, from } of left) await follower.follow(log, term, { node: from.node, isFetch: true });
  let progress = -1;
  for (let stalledMs = 0; left.length > 0; stalledMs += POLL_MS) {
    if (signal.aborted || stalledMs >= STALL_MS) return false;
    await delay(clock, POLL_MS);
    left = left.filter(({ log: { last }, from }) => last.index !== from.last.index || last.crc !== from.last.crc);
    const before = progress;
    progress = left.reduce((sum, { log }) => sum + log.last.index, 0);
    if (progress !== before || left.some(({ log }) => follower.isCopying(log.table, log.slot))) stalledMs = 0;
  }
  return true;
}

async function cutBrokenLinks(logs: readonly ReplicaLog[]): Promise<void> {
  const tails: UncommittedTail[] = [];
  for (const log of logs) tails.push(await readTail(log));
  const ends = findLastWhole(tails);
  assert(
    tails.every(({ commitIndex }, i) => (ends[i] as number) >= commitIndex),
    "no committed entry is cut",
  );
  const cuts = await Promise.all(logs.map((log, i) => log.cutBehind({ index: ends[i] as number })));
  if (cuts.every(({ kind }) => kind === "cut")) return;
  throw new OperatingError("LogNotCut", "an incomplete transaction is in the database");
}

async function readTail(log: ReplicaLog): Promise<UncommittedTail> {
  const { commitIndex } = log;
  const header = new EntryHeader();
  const terms: number[] = [];
  const links: UncommittedTail["links"][number][] = [];
  while (commitIndex + terms.length < log.last.index) {
    if (terms.length > 0) await nextTurn();
    const bodies = await readEntries(log, commitIndex + terms.length + 1, SLICE_BYTES);
    if (!bodies?.length) throw new OperatingError("BinlogMissing", "the binlog lacks uncommitted entries");
    for (const body of bodies) {
      readHeaderOf(body, header);
      terms.push(header.term);
      if (isGrouped(body)) links.push({ index: header.index, to: readGroupLink(body) });
    }
  }
  return { commitIndex, terms, links };
}
