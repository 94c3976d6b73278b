/**
 * Keeps a running node within its memory limit. It connects the memory account to the process and the cache, and sets the size
 * limits of commands and replies. It also frees the garbage of a burst promptly.
 */

import { type Clock, every, type Timer } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import { returnFreePages } from "../base/process/allocator.ts";
import { heapCollector } from "../base/process/heap-collector.ts";
import { measureAnonymousBytes, measureMemory } from "../base/process/process-memory.ts";
import type { DataPlane } from "../data-plane.ts";
import { commandLimit, replyLimit } from "../resp/limits.ts";
import type { BufferSweeper } from "./buffer-sweeper.ts";
import { collectInSteps, GarbageWatch } from "./garbage-watch.ts";
import type { MemoryBudget } from "./memory.ts";
import { MemoryAccount } from "./memory-account.ts";
import type { SocketMemory } from "./socket-memory.ts";

/** Short enough that a long command's allocations in one interval fit between `processBytes` and the node's memory limit. */
const BALANCE_EVERY_MS = 100;

export interface MemoryGuardDeps {
  readonly clock: Clock;
  readonly plane: DataPlane;
  readonly sockets: SocketMemory;
  readonly sweeper: Pick<BufferSweeper, "onLargeReads">;
}

export class MemoryGuard implements Service {
  readonly #budget: MemoryBudget;
  readonly #deps: MemoryGuardDeps;
  readonly #account: MemoryAccount;
  readonly #watch: GarbageWatch;
  readonly #before = { reply: { ...replyLimit }, command: { ...commandLimit } };
  #timer: Timer | undefined;

  constructor(budget: MemoryBudget, deps: MemoryGuardDeps) {
    const { clock, plane, sockets } = deps;
    const cache = plane.engine.elasticCache;
    const bufferBytes = () => measureMemory().arrayBuffers;
    const processBytes = () => measureAnonymousBytes() + sockets.measureBytes();
    this.#budget = budget;
    const collectHeap = heapCollector();
    const collect = () => {
      collectHeap();
      returnFreePages();
    };
    this.#deps = deps;
    this.#account = new MemoryAccount(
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
  }

  async start(): Promise<void> {
    commandLimit.bytes = this.#budget.commandBytes;
    replyLimit.bytes = this.#budget.replyBytes;
    replyLimit.workBytes = this.#account.capacityBytes;
    replyLimit.hasRoom = (sizeBytes) => {
      const hasRoom = this.#account.hasRoom(sizeBytes);
      replyLimit.workBytes = this.#account.capacityBytes;
      return hasRoom;
    };
    replyLimit.makeRoom = (sizeBytes) => this.#account.makeRoom(sizeBytes);
    const balance = () => this.#account.balance();
    this.#timer = every(this.#deps.clock, BALANCE_EVERY_MS, balance);
    this.#deps.sweeper.onLargeReads = balance;
    await this.#watch.start();
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#deps.sweeper.onLargeReads = undefined;
    await this.#watch.stop();
    Object.assign(commandLimit, this.#before.command);
    Object.assign(replyLimit, this.#before.reply);
  }
}
