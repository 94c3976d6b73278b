/**
 * The kernel's socket buffers that count against this node's memory limit, such as replies that clients have not read.
 *
 * cgroup v2 charges them to the group, and reports them as `sock` in `memory.stat`. cgroup v1 keeps them outside of the
 * limit and has no such line, so nothing is counted there. Nothing is counted in a group without a limit either.
 */

import type { Clock } from "../base/clock.ts";
import { readTextIfReadable } from "../base/files/read-file.ts";
import { type Read, readMemoryGroups } from "../base/process/place.ts";

/** How long a measurement is cached. Reading `memory.stat` is costly, because the kernel sums the counters of all CPUs. */
const MAX_AGE_MS = 20;
const SOCKET_LINE = /^sock (\d+)$/m;

export class SocketMemory {
  readonly #clock: Clock;
  readonly #read: Read;
  readonly #path: string | undefined;
  /**
   * The fraction of the cgroup's socket memory that this node counts: its limit divided by the cgroup's.
   * The nodes of `pika up` share one cgroup.
   */
  readonly #share: number;
  #sizeBytes = 0;
  #measuredMs = Number.NEGATIVE_INFINITY;

  constructor(nodeLimitBytes: number, clock: Clock, read: Read = readTextIfReadable) {
    const { folders, limitBytes } = readMemoryGroups(read);
    const paths = Number.isFinite(limitBytes) ? folders.map((folder) => `${folder}/memory.stat`) : [];
    this.#clock = clock;
    this.#read = read;
    this.#path = paths.findLast((path) => SOCKET_LINE.test(read(path) ?? ""));
    this.#share = Math.min(1, nodeLimitBytes / limitBytes);
  }

  /**
   * Returns this node's part of the cgroup's socket memory, cached for MAX_AGE_MS.
   * If `memory.stat` cannot be read, for example because no file descriptor is free, returns the previous value.
   */
  measureBytes(): number {
    if (this.#path === undefined) return 0;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#measuredMs < MAX_AGE_MS) return this.#sizeBytes;
    this.#measuredMs = nowMs;
    const found = SOCKET_LINE.exec(this.#read(this.#path) ?? "");
    if (found !== null) this.#sizeBytes = this.#share * Number(found[1]);
    return this.#sizeBytes;
  }
}
