/**
 * Keeps a running node within its memory limit. It connects the memory account to the process and the cache, and sets the size
 * limits of commands and replies. It also frees the garbage of a burst promptly.
 */

import { type Clock, every, type Timer } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import { returnFreePages } from "../base/process/allocator.ts";
import { heapCollector } from "../base/process/heap-collector.ts";
import { measureAnonymousBytes, measureMemory } from "../base/process/process-memory.ts";
import type { ElasticCache } from "../engine/cache/elastic-cache.ts";
import { commandLimit } from "../resp/limits.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { BufferSweeper } from "./buffer-sweeper.ts";
import { collectInSteps, GarbageWatch } from "./garbage-watch.ts";
import type { MemoryBudget } from "./memory.ts";
import { MemoryAccount } from "./memory-account.ts";
import type { SocketMemory } from "./socket-memory.ts";

/**
 * How often the cache is resized to fit the measured memory use. What a long command allocates in this time must fit in the
 * margin between `processBytes` and the node's memory limit.
 */
const BALANCE_EVERY_MS = 100;

export interface MemoryGuardDeps {
  readonly clock: Clock;
  /**
   * Returns the record cache. It is a function because the cache is created after this guard, by an engine that needs the guard.
   * `start` calls it.
   */
  readonly cache: () => ElasticCache;
  readonly sockets: SocketMemory;
  readonly sweeper: Pick<BufferSweeper, "onLargeReads">;
}

export class MemoryGuard implements Service, WorkingMemory {
  readonly maxReplyBytes: number;
  capacityBytes = Number.POSITIVE_INFINITY;
  readonly #budget: MemoryBudget;
  readonly #deps: MemoryGuardDeps;
  readonly #formerCommandBytes = commandLimit.bytes;
  /** Set while the guard runs. At other times, every request is granted. */
  #account: MemoryAccount | undefined;
  #watch: GarbageWatch | undefined;
  #timer: Timer | undefined;

  constructor(budget: MemoryBudget, deps: MemoryGuardDeps) {
    this.maxReplyBytes = budget.replyBytes;
    this.#budget = budget;
    this.#deps = deps;
  }

  tryMakeRoom(sizeBytes: number): boolean {
    if (this.#account === undefined) return true;
    const hasRoom = this.#account.tryMakeRoom(sizeBytes);
    this.capacityBytes = this.#account.capacityBytes;
    return hasRoom;
  }

  makeRoom(sizeBytes: number): void {
    this.#account?.makeRoom(sizeBytes);
  }

  async start(): Promise<void> {
    const { clock, sockets, sweeper } = this.#deps;
    const budget = this.#budget;
    const cache = this.#deps.cache();
    const bufferBytes = () => measureMemory().arrayBuffers;
    const processBytes = () => measureAnonymousBytes() + sockets.measureBytes();
    const collectHeap = heapCollector();
    const collect = () => {
      collectHeap();
      returnFreePages();
    };
    const account = new MemoryAccount(
      { bufferBytes: budget.bufferBytes + budget.cacheBytes, processBytes: budget.processBytes },
      { clock, cache, bufferBytes, processBytes, collect },
    );
    this.#watch = new GarbageWatch({
      clock,
      bufferBytes,
      knownBytes: () => cache.sizeBytes,
      collect: () => void collectInSteps().then(returnFreePages),
      garbageBytes: budget.bufferBytes / 2,
    });
    this.#account = account;
    this.capacityBytes = account.capacityBytes;
    commandLimit.bytes = budget.commandBytes;
    const balance = () => account.balance();
    this.#timer = every(clock, BALANCE_EVERY_MS, balance);
    sweeper.onLargeReads = balance;
    await this.#watch.start();
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#deps.sweeper.onLargeReads = undefined;
    await this.#watch?.stop();
    commandLimit.bytes = this.#formerCommandBytes;
    this.#account = undefined;
  }
}
