/**
 * Frees the buffers of streamed data promptly, by forcing a young-generation garbage collection (about 1 ms) every few MiB.
 * Slot copies and large values allocate many buffers but little heap, and V8 schedules collections by heap size.
 * Left alone, V8 would free these buffers only in full collections, which block for 50 ms or more.
 *
 * Invariant: no collection is forced while an incremental full collection is running.
 * V8 would then finish the full collection in a single pause.
 */

import type { Service } from "../base/lifecycle.ts";
import { largeReads } from "../base/network/large-reads.ts";
import type { CollectionLog } from "./collection-log.ts";

const SWEEP_EVERY_BYTES = 3 * 1024 * 1024;
/** Each database entry counts as this many extra bytes, for the fixed cost of freeing its buffers. */
const ENTRY_BYTES = 1024;

export interface BufferSweeperDeps {
  readonly log: Pick<CollectionLog, "start" | "stop" | "endedCount" | "askIfMarking">;
  readonly collectYoung: () => void;
}

export class BufferSweeper implements Service {
  /** Called after every few MiB that were read, possibly during a command. */
  onLargeReads: (() => void) | undefined;
  readonly #deps: BufferSweeperDeps;
  #isRunning = false;
  #isAsking = false;
  /**
   * The number of garbage collections that the sweeper knows of. It can be ahead of `log.endedCount`, which includes the
   * sweeper's own collections only a turn later.
   */
  #knownCount = 0;
  #unsweptBytes = 0;
  #unreportedBytes = 0;

  constructor(deps: BufferSweeperDeps) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    this.#deps.log.start();
    this.#isRunning = true;
    largeReads.listener = this.#noteBytes;
  }

  async stop(): Promise<void> {
    if (largeReads.listener === this.#noteBytes) largeReads.listener = undefined;
    this.#isRunning = false;
    this.#deps.log.stop();
  }

  /** Reports that the database has returned `count` entries of `sizeBytes` in total. Their buffers will soon be garbage. */
  readonly noteEntries = (count: number, sizeBytes: number): void => this.#noteBytes(sizeBytes + count * ENTRY_BYTES);

  readonly #noteBytes = (sizeBytes: number): void => {
    this.#unreportedBytes += sizeBytes;
    if (this.#unreportedBytes >= SWEEP_EVERY_BYTES) {
      this.#unreportedBytes = 0;
      this.onLargeReads?.();
    }
    this.#unsweptBytes += sizeBytes;
    if (this.#unsweptBytes < SWEEP_EVERY_BYTES || !this.#isRunning || this.#isAsking) return;
    if (this.#takeOthers()) return;
    this.#isAsking = true;
    this.#deps.log.askIfMarking((isMarking) => {
      this.#isAsking = false;
      this.#unsweptBytes = 0;
      if (this.#takeOthers() || isMarking || !this.#isRunning) return;
      this.#deps.collectYoung();
      this.#knownCount++;
    });
  };

  /**
   * Returns whether V8 has run a garbage collection by itself since the last check.
   * If so, none needs to be forced, and `#unsweptBytes` is reset.
   */
  #takeOthers(): boolean {
    const { endedCount } = this.#deps.log;
    if (endedCount <= this.#knownCount) return false;
    this.#knownCount = endedCount;
    this.#unsweptBytes = 0;
    return true;
  }
}
