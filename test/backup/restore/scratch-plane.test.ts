import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { ScratchPlane } from "../../../backup/restore/scratch-plane.ts";
import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { KIND_EXPIRY } from "../../../node/engine/format/key-codec.ts";
import type { SnapshotSource } from "../../../node/shard/replica/replica-log.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";
import { TABLE } from "../../support/storage/test-log.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const MIB = 1024 * 1024;

async function startPlane(): Promise<ScratchPlane> {
  const directory = join(makeFolder(), "plane");
  mkdirSync(directory);
  const options = { directory, table: TABLE, hashKey: { k0: 1, k1: 2 }, isApproximate: false };
  const plane = new ScratchPlane(options, new SystemClock());
  onTestFinished(() => plane.close());
  await plane.start();
  return plane;
}

/** Copies the replica into the plane's slot 0. */
async function install(plane: ScratchPlane, replica: SlotReplica) {
  const base = await replica.openSnapshot(undefined, true);
  const scratch = await plane.begin(0, base);
  for (let some = await base.next(MIB); some.length > 0; some = await base.next(MIB)) await scratch.install(some);
  await base.close();
  await scratch.commit();
  return { scratch, base };
}

async function readExpiryIndex(source: SnapshotSource): Promise<Set<string>> {
  const keys = new Set<string>();
  for (let some = await source.next(MIB); some.length > 0; some = await source.next(MIB))
    for (const { key } of some) if (key[0] === KIND_EXPIRY) keys.add(key.toString("hex"));
  await source.close();
  return keys;
}

test("a replay of postponed expiries keeps no old entry of the expiry index, which 0.7.0 would drop", async () => {
  const keyCount = 6000;
  const node = await new TestDataPlane(new TestDisk(), { cacheBytes: 16 * MIB, level: () => 7 }).lead(1);
  const replica = node.replica(0);
  const setAll = async (seconds: number) => {
    for (let i = 0; i < keyCount; i++) await node.run(0, "SET", `key-${i}`, "v", "EX", seconds);
    await node.endTurn();
  };
  await setAll(100_000);
  const plane = await startPlane();
  const { scratch, base } = await install(plane, replica);
  await setAll(110_000);
  const bodies = present(replica.entriesFrom(base.position.index + 1, Number.POSITIVE_INFINITY), "the log");

  // The reads of the first overwrites make the slot want stubs. Entries could be kept once the stubs' sweep has ended.
  let hasSwept = false;
  const iterate = plane.store.iterate.bind(plane.store);
  vi.spyOn(plane.store, "iterate").mockImplementation((range, snapshot) => {
    const iterator = iterate(range, snapshot);
    const close = () => {
      hasSwept ||= "readAheadBytes" in range;
      return iterator.close();
    };
    return { next: (count, maxBytes) => iterator.next(count, maxBytes), close };
  });
  await scratch.replay(bodies.slice(0, -500));
  await waitFor(() => hasSwept, { what: "the sweep that makes stubs" });
  await scratch.replay(bodies.slice(-500));

  const wanted = await readExpiryIndex(await replica.openSnapshot(undefined, true));
  expect(wanted.size).toBe(keyCount);
  expect(wanted.symmetricDifference(await readExpiryIndex(await scratch.openSnapshot())).size).toBe(0);
});
