/** Tests the recovery of a Range table. Recovery must work without knowing the table's ranges. */

import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { KeyRanges } from "../../../../node/meta/tables/key-ranges.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { retryMisses } from "../../../support/storage/test-run.ts";

const ranges = new KeyRanges(["t", "", "g"].map((key) => Buffer.from(key)));
const REACH = { slots: 3, ranges, hasOrderedKeys: true, isTogether: true };

const lead = (disk: TestDisk) => new TestDataPlane(disk).lead(REACH.slots);

test("commands over several ranges are replayed after a crash, each key into its own slot", async () => {
  const node = await lead(new TestDisk());
  const lines = ["mset a 1 w1 9 w2 3", "rename a h", "rpush b 1 2", "sort b by w* store i", "lmove i u left left"];
  const batch = lines
    .map((line) => Argv.of(...line.split(" ")))
    .map((argv) => ({ argv, command: commandNamed(argv.text(0)) }));
  const { shard } = node.replica(0);
  for (const step of batch) {
    await retryMisses(() => shard.executeAll({ steps: [step], table: REACH }, new ReplyWriter(testMemory)));
  }
  await node.endTurn();
  const recovered = await lead(await node.die(1));
  expect(await recovered.run(0, "LRANGE", "u", 0, -1)).toBe("*1\r\n$1\r\n2\r\n");
  expect(await recovered.run(2, "LRANGE", "i", 0, -1)).toBe("*1\r\n$1\r\n1\r\n");
  expect(await recovered.run(2, "GET", "h")).toBe("$1\r\n1\r\n");
  expect([0, 1, 2].map((slot) => recovered.replica(slot).shard.recordCount)).toEqual([3, 1, 2]);
  expect(recovered.fatals).toEqual([]);
});
