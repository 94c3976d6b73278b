/**
 * The interface through which code asks for memory before a large allocation. limits/memory-guard.ts implements it.
 * Commands get it from `ReplyWriter.memory`.
 */

export interface WorkingMemory {
  /** The maximum size of one command's reply. */
  readonly maxReplyBytes: number;
  /** The largest size for which `tryMakeRoom` could ever succeed. Each call of `tryMakeRoom` updates it. */
  readonly capacityBytes: number;
  /**
   * Collects garbage and shrinks the cache as needed, even during a command, and returns whether `sizeBytes` more may then be
   * allocated. Each call measures the process's memory, which takes some tens of microseconds.
   */
  tryMakeRoom(sizeBytes: number): boolean;
  /** Makes room for an allocation that cannot be refused. Unlike `tryMakeRoom`, it shrinks the cache even if that does not suffice. */
  makeRoom(sizeBytes: number): void;
}

/** Grants every request. It serves programs without a memory account, and work that never needs much memory. */
export const UNMEASURED_MEMORY: WorkingMemory = Object.freeze({
  maxReplyBytes: 1024 * 1024 * 1024,
  capacityBytes: Number.POSITIVE_INFINITY,
  tryMakeRoom: () => true,
  makeRoom: () => {},
});
