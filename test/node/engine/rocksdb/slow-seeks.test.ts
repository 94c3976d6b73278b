import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { SlowSeeks } from "../../../../node/engine/rocksdb/slow-seeks.ts";

interface Read {
  readonly name?: string;
  readonly cpuMs: number;
  readonly waitMs?: number;
  readonly count?: number;
}

class Thread {
  nowMs = 0;
  cpuMs = 0;
  readonly compacted: string[] = [];
  compaction = Promise.withResolvers<void>();
  readonly #seeks = new SlowSeeks({
    monotonicMs: () => this.nowMs,
    cpuMs: () => this.cpuMs,
    compact: ({ gte }) => {
      this.compacted.push(gte.toString());
      return this.compaction.promise;
    },
  });

  trips(times: number, ...reads: Read[]): void {
    for (let i = 0; i < times; i++) {
      this.#seeks.measure(reads, ({ name = "", cpuMs, waitMs = 0, count = 0 }) => {
        this.cpuMs += cpuMs;
        this.nowMs += cpuMs + waitMs;
        return { count, sizeBytes: 0, range: () => ({ gte: Buffer.from(name), lt: Buffer.from("z") }) };
      });
    }
  }
}

test("reads that wait for the disk, return much or are a little slow start no compaction", () => {
  const thread = new Thread();
  thread.trips(1000, { cpuMs: 0.1, waitMs: 50 });
  thread.trips(1000, { cpuMs: 20, count: 4096 });
  thread.trips(1000, { cpuMs: 5 });
  expect(thread.compacted).toEqual([]);
});

test("the slowest range is compacted after a second of waste, and the next one after as much as that took", async () => {
  const thread = new Thread();
  const reads = [
    { name: "a", cpuMs: 41 },
    { name: "b", cpuMs: 60 },
  ];
  thread.trips(9, ...reads);
  expect(thread.compacted).toEqual([]);
  thread.trips(30, ...reads);
  expect(thread.compacted).toEqual(["b"]);
  thread.compaction.reject(new Error("no room"));
  await nextTurn();
  thread.trips(29, ...reads);
  expect(thread.compacted).toEqual(["b"]);
  thread.trips(1, ...reads);
  expect(thread.compacted).toEqual(["b", "b"]);
});
