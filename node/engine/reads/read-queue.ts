/**
 * Orders the reads that wait for the thread pool. Pure.
 *
 * Invariants
 * 1. Maintenance, which is the work of low priority in work-kinds.ts, gets the share of the reads that `take` is given.
 *    Either side may use what the other leaves.
 * 2. Within each side, readers share the reads by their weights. A reader is one kind of work of one table.
 * 3. A reader's single reads alternate with its groups, and the groups take turns. So a command with thousands of reads
 *    delays another command by about one read for each of its own.
 * 4. A read may be added several times. It is taken once, from the place that is reached first.
 */

import { assert, present } from "../../base/assert.ts";
import { BoundedQueue } from "../../base/bounded-queue.ts";
import { chooseNext, Share } from "../../base/time/fair-share.ts";
import { MAX_JOB_KEYS } from "./read-mode.ts";
import type { Reader } from "./readers.ts";

/** The callers bound the reads: a command waits for its own, and read-ahead has a limit in read-path.ts. */
const NO_LIMITS = { maxCount: Number.POSITIVE_INFINITY, maxWeight: Number.POSITIVE_INFINITY };
/** What a Share is charged for one read. It is small enough that no job reaches the cap on a Share's lead. */
const READ_COST = 1 / MAX_JOB_KEYS;

export interface QueuedRead {
  /** Set by the queue when it hands the read out. */
  isTaken: boolean;
}

/** The waiting reads of one reader. */
class Flow<Read extends QueuedRead> {
  readonly share = new Share();
  readonly reader: Reader;
  isListed = false;
  readonly #singles = new BoundedQueue<Read>(NO_LIMITS);
  readonly #groups = new BoundedQueue<BoundedQueue<Read>>(NO_LIMITS);
  #newest: { readonly id: number; readonly reads: BoundedQueue<Read> } | undefined;
  #isGroupNext = false;

  constructor(reader: Reader) {
    this.reader = reader;
  }

  add(read: Read, group: number | undefined): void {
    if (group === undefined) {
      this.#singles.push(read, 0);
      return;
    }
    if (this.#newest?.id !== group) this.#newest = { id: group, reads: new BoundedQueue(NO_LIMITS) };
    const { reads } = this.#newest;
    if (reads.count === 0) this.#groups.push(reads, 0);
    reads.push(read, 0);
  }

  shift(): Read | undefined {
    const grouped = this.#isGroupNext ? this.#shiftGrouped() : undefined;
    const single = grouped === undefined ? shiftWaiting(this.#singles) : undefined;
    this.#isGroupNext = single !== undefined;
    return grouped ?? single ?? this.#shiftGrouped();
  }

  #shiftGrouped(): Read | undefined {
    for (let group = this.#groups.shift(); group !== undefined; group = this.#groups.shift()) {
      const read = shiftWaiting(group);
      if (group.count > 0) this.#groups.push(group, 0);
      if (read !== undefined) return read;
    }
    return undefined;
  }
}

/** The readers of one priority that may have waiting reads. */
class Side<Read extends QueuedRead> {
  readonly share = new Share();
  readonly flows: Flow<Read>[] = [];

  take(count: number): Read[] {
    const reads: Read[] = [];
    while (reads.length < count && this.flows.length > 0) {
      const flow = present(chooseNext(this.flows, isListed), "a listed flow");
      const read = flow.shift();
      if (read === undefined) {
        flow.isListed = false;
        this.flows.splice(this.flows.indexOf(flow), 1);
      } else {
        assert(!read.isTaken, "a read is taken once");
        read.isTaken = true;
        reads.push(read);
        flow.share.charge(READ_COST / flow.reader.weight);
      }
    }
    return reads;
  }
}

export class ReadQueue<Read extends QueuedRead> {
  readonly #urgent = new Side<Read>();
  readonly #maintenance = new Side<Read>();
  readonly #sides = [this.#urgent, this.#maintenance];
  readonly #flows = new WeakMap<Reader, Flow<Read>>();

  /** @param group an id that consecutive reads of one command share. A single read has none. */
  add(read: Read, reader: Reader, group?: number): void {
    let flow = this.#flows.get(reader);
    if (flow === undefined) {
      flow = new Flow(reader);
      this.#flows.set(reader, flow);
    }
    if (!flow.isListed) (reader.isMaintenance ? this.#maintenance : this.#urgent).flows.push(flow);
    flow.isListed = true;
    flow.add(read, group);
  }

  /** Takes up to `count` reads of one side for a job. The result is empty only if no read waits. */
  take(count: number, maintenanceShare: number): Read[] {
    assert(maintenanceShare > 0 && maintenanceShare < 1, "both sides have a share");
    for (;;) {
      const side = chooseNext(this.#sides, hasFlows);
      if (side === undefined) return [];
      const reads = side.take(count);
      const weight = side === this.#maintenance ? maintenanceShare : 1 - maintenanceShare;
      side.share.charge((reads.length * READ_COST) / weight);
      if (reads.length > 0) return reads;
    }
  }
}

function shiftWaiting<Read extends QueuedRead>(reads: BoundedQueue<Read>): Read | undefined {
  let read = reads.shift();
  while (read?.isTaken) read = reads.shift();
  return read;
}

function isListed(flow: Flow<QueuedRead>): boolean {
  return flow.isListed;
}

function hasFlows({ flows }: Side<QueuedRead>): boolean {
  return flows.length > 0;
}
