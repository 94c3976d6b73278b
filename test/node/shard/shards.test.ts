import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { leadSlots, openSlots } from "../../support/storage/test-data-plane.ts";
import { TABLE } from "../../support/storage/test-log.ts";

test("find() returns a slot's executor, and leading() lists only the slots that the node leads", async () => {
  const node = await openSlots();
  await node.replica(1).becomeLeader(1);
  expect(node.plane.executors.find(TABLE, 2)).toBe(node.shard(2));
  expect(node.plane.executors.find(TABLE, 3)).toBeUndefined();
  expect(node.plane.executors.find(2 as typeof TABLE, 0)).toBeUndefined();
  expect([...node.plane.executors.leading(TABLE)]).toEqual([node.shard(1)]);
  expect([...node.plane.executors.all()].length).toBe(3);
  node.plane.executors.remove(node.shard(1));
  expect(node.plane.executors.find(TABLE, 1)).toBeUndefined();
});

test("onWritten calls its listener once per tick that wrote to the slot, until it is unsubscribed", async () => {
  const node = await leadSlots();
  const heard: number[] = [];
  const forget = node.plane.executors.onWritten(node.shard(0), () => heard.push(node.shard(0).log.index));
  node.execute(0, "SET", "a", 1);
  node.execute(0, "SET", "a", 2);
  node.plane.executors.endTurn();
  node.execute(1, "SET", "a", 1);
  node.plane.executors.endTurn();
  forget();
  node.execute(0, "SET", "a", 3);
  node.plane.executors.endTurn();
  expect(heard).toEqual([2]);
});

test("requestEnd writes the pending log entries even if no client is connected", async () => {
  const node = await leadSlots();
  node.execute(0, "SET", "a", 1);
  node.plane.executors.requestEnd();
  await nextTurn();
  expect(node.replica(0).last.index).toBe(1);
});
