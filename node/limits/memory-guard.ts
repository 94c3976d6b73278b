/**
 * Keeps the buffers of a running node within its limit of memory: large replies end where there is no room for them, and what a
 * burst left behind is collected soon.
 */

import type { Clock } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import { heapCollector } from "../base/process/heap-collector.ts";
import { measureAnonymousBytes, measureMemory } from "../base/process/process-memory.ts";
import type { DataPlane } from "../data-plane.ts";
import { commandLimit, replyLimit } from "../resp/limits.ts";
import { BufferRoom } from "./buffer-room.ts";
import { collectInSteps, GarbageWatch } from "./garbage-watch.ts";
import type { MemoryBudget } from "./memory.ts";

export class MemoryGuard implements Service {
  readonly #budget: MemoryBudget;
  readonly #room: BufferRoom;
  readonly #watch: GarbageWatch;
  readonly #before = { reply: { ...replyLimit }, command: { ...commandLimit } };

  constructor(budget: MemoryBudget, deps: { readonly clock: Clock; readonly plane: DataPlane }) {
    const { clock, plane } = deps;
    const buffers = {
      bufferBytes: () => measureMemory().arrayBuffers,
      knownBytes: () => plane.engine.stats.cacheBytes,
    };
    this.#budget = budget;
    this.#room = new BufferRoom(budget, {
      clock,
      ...buffers,
      collect: heapCollector(),
      processBytes: measureAnonymousBytes,
    });
    this.#watch = new GarbageWatch({
      clock,
      ...buffers,
      collect: collectInSteps,
      garbageBytes: budget.bufferBytes / 2,
    });
  }

  async start(): Promise<void> {
    commandLimit.bytes = this.#budget.commandBytes;
    replyLimit.bytes = this.#budget.replyBytes;
    replyLimit.hasRoom = (sizeBytes) => this.#room.hasRoom(sizeBytes);
    await this.#watch.start();
  }

  async stop(): Promise<void> {
    await this.#watch.stop();
    Object.assign(commandLimit, this.#before.command);
    Object.assign(replyLimit, this.#before.reply);
  }
}
