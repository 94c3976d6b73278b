/** Tests a replay on a disk where each batch of reads takes one event-loop iteration, whatever its size. */

import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";

const COUNT = 1500;
const VALUE = "v".repeat(1500);
const OPTIONS = { cacheBytes: 32 * 1024 * 1024, segmentBytes: 10_000_000 };

type Write = (n: number, value: string) => readonly string[];

const WRITES: Record<string, Write> = {
  strings: (n, value) => ["SET", `k${n}`, value],
  "several keys in a command": (n, value) => ["MSET", `a${n}`, value, `b${n}`, value],
  "the fields of a large hash": (n, value) => ["HSET", "h", `f${n}`, value],
};

/**
 * Writes each key twice, and crashes the node. The returned disk has the old values in its database, and the new ones in its log.
 */
async function crash(write: Write, hasPeers: boolean): Promise<TestDisk> {
  const node = await new TestDataPlane(new TestDisk(), { ...OPTIONS, hasPeers: () => hasPeers }).lead(1);
  for (let n = 0; n < COUNT; n++) await node.run(0, ...write(n, VALUE));
  await node.endTurn();
  await node.plane.engine.flusher.flushAll();
  const random = new Prng(1);
  for (let left = COUNT; left > 0; left--) await node.run(0, ...write(random.nextBelow(COUNT), `${left}`));
  await node.run(0, ...write(0, "last"));
  await node.endTurn();
  return await node.die();
}

test.each(Object.keys(WRITES).flatMap((name) => [false, true].map((hasPeers) => ({ name, hasPeers }))))(
  "log replay loads uncached data in batches: $name, with peers $hasPeers",
  async ({ name, hasPeers }) => {
    const disk = await crash(WRITES[name] as Write, hasPeers);
    const node = new TestDataPlane(disk, { ...OPTIONS, hasPeers: () => hasPeers });
    let waitCount = 0;
    disk.store.faults.onReadSync = () => {
      waitCount++;
      node.clock.advance(1);
    };
    let wait: Promise<void> | undefined;
    disk.store.faults.delayRead = () => {
      wait ??= nextTurn().then(() => {
        waitCount++;
        wait = undefined;
      });
      return wait;
    };
    await node.lead(1);
    const { misses, isReadAsynchronous } = node.plane.engine.stats;
    expect({ isReadAsynchronous, hasMissed: misses > 0 }).toEqual({ isReadAsynchronous: true, hasMissed: true });
    expect(waitCount).toBeLessThan(COUNT / 15);
    const last = name.includes("hash") ? ["HGET", "h", "f0"] : ["GET", name === "strings" ? "k0" : "b0"];
    expect([await node.run(0, ...last), node.fatals]).toEqual(["$4\r\nlast\r\n", []]);
    await node.endTurn();
    await node.plane.stop();
  },
);
