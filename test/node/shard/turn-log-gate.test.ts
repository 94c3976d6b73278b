import { expect, test } from "vitest";
import { TurnLogGate } from "../../../node/shard/turn-log-gate.ts";
import { leadSlots, type TestDataPlane } from "../../support/storage/test-data-plane.ts";

async function open() {
  const node = await leadSlots();
  const gate = new TurnLogGate();
  gate.log = node.plane.log;
  gate.shards = node.plane.executors;
  return { node, gate };
}

function applied(node: TestDataPlane) {
  const { table, slot, state } = node.shard(0);
  return { table, slot, index: state.index };
}

test("syncExecuted resolves once all executed writes are durable in the log", async () => {
  const { node, gate } = await open();
  node.execute(0, "SET", "a", 1);
  await gate.syncExecuted([]);
  expect(node.plane.log.writer.hasUnwritten).toBe(false);
  expect(node.plane.log.syncer.durable).toEqual(node.plane.log.syncer.written);
  const again = await (await node.restart(4)).leadAll();
  expect(again.execute(0, "GET", "a").reply).toBe("$1\r\n1\r\n");
});

test("syncExecuted fails with LogRefused if the log write fails", async () => {
  const { node, gate } = await open();
  node.execute(0, "SET", "a", 1);
  node.disk.files.failWriteWith = "ENOSPC";
  await expect(gate.syncExecuted([])).rejects.toMatchObject({ code: "LogRefused" });
  node.disk.files.failWriteWith = undefined;
  await gate.syncExecuted([]);
});

test("syncExecuted fails for a position whose log write had already failed", async () => {
  const { node, gate } = await open();
  node.execute(0, "SET", "a", 1);
  expect(node.plane.executors.endTurn()).toBeUndefined();
  node.execute(0, "SET", "a", 2);
  const frozen = applied(node);
  node.disk.files.failWriteWith = "ENOSPC";
  expect(node.plane.executors.endTurn()).toMatch(/^MISCONF /);
  node.disk.files.failWriteWith = undefined;
  await expect(gate.syncExecuted([frozen])).rejects.toMatchObject({ code: "LogRefused" });
  await node.shard(0).undone();
  const { index } = applied(node);
  expect(index).toBe(frozen.index - 1);
  await gate.syncExecuted([applied(node)]);
});
