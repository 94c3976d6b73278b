/**
 * Loads the data of a command, transaction or log entry that misses the cache repeatedly, without blocking the thread.
 * It pins what the attempts miss, and after each miss loads twice as many of the named keys. The last attempt finds everything in
 * memory, and runs in one piece, so it needs no lock.
 *
 *   const outcome = loads.attempt(() => slot.execute({ command, argv, loads }, reply));
 *   after a miss: await Promise.all([outcome.loaded, loads.noteMiss()]), and try again. In the end: loads.close()
 *
 * Invariant: the attempts end. A miss either makes progress, which the number of pins limits, or counts towards MAX_MISSES.
 */

import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import { Pace } from "../../base/time/pace.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import type { WorkKind } from "../../base/time/work-kinds.ts";
import { needOf } from "../../commands/table/command.ts";
import { slotOfKey } from "../../commands/table/key-slots.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import type { Engine } from "../../engine/engine.ts";
import type { PinSet } from "../../engine/pins/pin-set.ts";
import type { WantedRecord } from "../../engine/reads/read-path.ts";
import { Loads } from "../../engine/transactions/loads.ts";
import type { TableId } from "../../meta/ids.ts";
import type { SlotLayout } from "../../meta/slot.ts";
import type { KeyedCommand } from "../long-runs/key-set.ts";
import { MAX_MISSES, type SlotData } from "../slot-data.ts";
import { CHUNK_KEYS, LoadWindow } from "./load-window.ts";

const FIRST_ROUND_READS = 2 * CHUNK_KEYS;
/**
 * An attempt that takes longer than this for each entry that it newly misses counts as no progress.
 * Every attempt starts from the beginning, so a long command that finds its pages one by one would take quadratic time.
 */
const MAX_MS_PER_ENTRY = 20;

export interface LoadRequest {
  readonly table: TableId;
  /** The kind of work for which the reads and the time are counted. */
  readonly kind: WorkKind;
  /** The commands whose keys are loaded. Their arguments must stay valid until `close`. */
  readonly steps: Iterable<KeyedCommand>;
  /** Undefined if all keys are in one slot. */
  readonly layout?: SlotLayout | undefined;
  /** Returns undefined if the commands can no longer run in the slot, which ends the current round of reads. */
  readonly dataOf: (slot: number) => SlotData | undefined;
}

interface NodeLoadsDeps {
  readonly clock: Clock;
  readonly account: TimeAccount;
  readonly engine: Pick<Engine, "isDiskRemote" | "openPins">;
}

/** The state that all CallLoads of a node share. */
export class NodeLoads {
  /** The object that a replay's transaction carries until its entry has its own CallLoads. */
  readonly ofReplays = new Loads("replay");
  /** The size of the log entries that replays keep in memory while they load their data. */
  entryBytes = 0;
  readonly deps: NodeLoadsDeps;
  readonly #windows = new Map<TableId, LoadWindow>();

  constructor(deps: NodeLoadsDeps) {
    this.deps = deps;
  }

  get isDiskRemote(): boolean {
    return this.deps.engine.isDiskRemote;
  }

  /** The result must be closed. */
  open(request: LoadRequest): CallLoads {
    return new CallLoads(this, request);
  }

  windowOf(table: TableId): LoadWindow {
    return this.#windows.getOrInsertComputed(table, () => new LoadWindow());
  }
}

/** Yields the records to load, and undefined where a round must end. */
type Records = Iterator<WantedRecord | undefined>;

export class CallLoads {
  /** The object that the attempts' transactions must carry, so that their misses are pinned. */
  readonly carried: Loads;
  readonly #node: NodeLoads;
  readonly #request: LoadRequest;
  readonly #pins: PinSet;
  readonly #pace: Pace;
  /** The named keys that are not pinned yet. Undefined once there are none, or there is no room for their values. */
  #named: Records | undefined;
  /** The keys of the command at which a script has just missed. */
  #called: Records | undefined;
  #roundReads = FIRST_ROUND_READS;
  /** The misses since all named keys were loaded, and how many of the last ones have made no progress. */
  #lateCount = 0;
  #fruitlessCount = 0;
  #hasProgressed = true;
  #isClosed = false;

  constructor(node: NodeLoads, request: LoadRequest) {
    this.#node = node;
    this.#request = request;
    this.#pins = node.deps.engine.openPins();
    this.carried = new Loads(request.kind, this.#pins);
    this.#pace = new Pace(node.deps.account, request.kind, request.table);
    this.#named = this.#recordsOf(request.steps);
  }

  /** False if the next attempt must read synchronously. On a fast disk, that is cheaper than many attempts. */
  get mayMiss(): boolean {
    return this.#fruitlessCount < MAX_MISSES && (!this.hasMissedOften || this.#node.isDiskRemote);
  }

  /** Whether the attempts keep missing data that could not be known ahead. */
  get hasMissedOften(): boolean {
    return this.#lateCount >= MAX_MISSES;
  }

  get hasKeysLeft(): boolean {
    return this.#named !== undefined;
  }

  /** Runs one attempt. After a MISS, `work` must start the load of the missed data before it returns. */
  attempt<Result>(work: () => Result): Result {
    assert(!this.#isClosed, "closed loads make no attempt, because nothing would release its pins");
    const node = this.#node;
    const { missedCount } = this.#pins;
    const fromMs = node.deps.clock.monotonicMs();
    try {
      return this.#pins.attempt(work);
    } finally {
      const worthMs = MAX_MS_PER_ENTRY * (this.#pins.missedCount - missedCount);
      this.#hasProgressed = node.deps.clock.monotonicMs() - fromMs < worthMs;
    }
  }

  /** Names the command at which the running attempt's script has missed. The script may not have declared its keys. */
  noteCalled(step: KeyedCommand): void {
    this.#called = this.#recordsOf([step]);
  }

  /** Counts a miss, and loads the next keys. */
  async noteMiss(): Promise<void> {
    const called = this.#called;
    this.#called = undefined;
    if (!this.hasKeysLeft) {
      this.#lateCount++;
      this.#fruitlessCount = this.#hasProgressed ? 0 : this.#fruitlessCount + 1;
    }
    if (called !== undefined) await this.#load(called, Number.POSITIVE_INFINITY);
    await this.loadKeys(this.#roundReads);
    this.#roundReads *= 2;
  }

  /** Loads further named keys, until about `maxReads` of them have needed the disk. */
  async loadKeys(maxReads = Number.POSITIVE_INFINITY): Promise<void> {
    if (this.#named !== undefined && !(await this.#load(this.#named, maxReads))) this.#named = undefined;
  }

  /** Releases the pins, and starts no further read. */
  close(): void {
    this.#isClosed = true;
    this.#pins.release();
  }

  /** Returns whether there may be more records. */
  async #load(records: Records, maxReads: number): Promise<boolean> {
    const window = this.#node.windowOf(this.#request.table);
    const loads: Promise<void>[] = [];
    let hasMore = true;
    for (let leftCount = maxReads; leftCount > 0 && !this.#isClosed;) {
      const chunk: WantedRecord[] = [];
      hasMore = fillChunk(chunk, records);
      if (chunk.length === 0) break;
      await window.reserve();
      if (this.#pace.isOver()) await this.#pace.nextSlice();
      const { readCount, loaded } = this.#pins.load(this.#isClosed ? [] : chunk, this.#request.kind);
      this.#pace.end();
      window.release(CHUNK_KEYS - readCount);
      loads.push(loaded.then(() => window.release(readCount)));
      leftCount = chunk.length < CHUNK_KEYS ? 0 : leftCount - readCount;
    }
    await Promise.all(loads);
    return hasMore;
  }

  *#recordsOf(steps: Iterable<KeyedCommand>): Records {
    const { layout, dataOf } = this.#request;
    for (const { command, argv } of steps) {
      const need = needOf(command, argv);
      for (const position of findKeyPositions(command.keys, argv) ?? []) {
        if (need === "value" && this.#pins.hasLostValues) break;
        const slot = layout === undefined ? 0 : slotOfKey(argv, position, layout);
        if (slot < 0) continue;
        const space = dataOf(slot)?.space;
        const key = { buf: argv.buf, start: argv.start(position), end: argv.end(position) };
        yield space && { space, database: argv.database, key, need };
      }
    }
  }
}

/** Moves the next records into `chunk`. Returns false if they were the last. */
function fillChunk(chunk: WantedRecord[], records: Records): boolean {
  while (chunk.length < CHUNK_KEYS) {
    const { done, value } = records.next();
    if (value === undefined) return !done;
    chunk.push(value);
  }
  return true;
}
