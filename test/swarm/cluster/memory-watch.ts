/**
 * Samples each node's anonymous memory, which the kernel cannot reclaim, and compares it with the node's limit. The limit is not
 * enforced by a real cgroup, because that would also be charged for the node's disk, which is a tmpfs. machine-preload.ts only
 * makes the node see the limit.
 */

import { readFileSync } from "node:fs";
import { every, SystemClock } from "../../../node/base/clock.ts";

const SAMPLE_MS = 100;

function readAnonymousBytes(pid: number): number {
  try {
    return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

export class MemoryWatch {
  #shares = new Map<string, number>();

  /** Starts sampling, which continues until the test process exits. */
  start(limitBytes: number, listProcesses: () => readonly { readonly name: string; readonly pid: number }[]): void {
    every(new SystemClock(), SAMPLE_MS, () => {
      for (const { name, pid } of listProcesses().filter((one) => one.name.startsWith("node-")))
        this.#shares.set(name, Math.max(this.#shares.get(name) ?? 0, readAnonymousBytes(pid) / limitBytes));
    });
  }

  /** Returns each node's peak memory use since the last call, as a fraction of its limit. */
  take(): ReadonlyMap<string, number> {
    const shares = this.#shares;
    this.#shares = new Map();
    return shares;
  }
}
