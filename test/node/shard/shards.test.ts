import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { TABLE } from "../../support/storage/test-log.ts";
import { TestShards } from "../../support/storage/test-shards.ts";

test("slots are found by table and slot, leaders by table", async () => {
  const node = new TestShards();
  await node.replicas[1]?.becomeLeader(1);
  expect(node.shards.find(TABLE, 2)).toBe(node.shard(2));
  expect(node.shards.find(TABLE, 3)).toBeUndefined();
  expect(node.shards.find(2 as typeof TABLE, 0)).toBeUndefined();
  expect([...node.shards.leading(TABLE)]).toEqual([node.shard(1)]);
  expect([...node.shards.all()].length).toBe(3);
  node.shards.remove(node.shard(1));
  expect(node.shards.find(TABLE, 1)).toBeUndefined();
});

test("listeners hear of turns that wrote their slot, until they are forgotten", async () => {
  const node = await new TestShards().leadAll();
  const heard: number[] = [];
  const forget = node.shards.onWritten(node.shard(0), () => heard.push(node.shard(0).log.index));
  node.run(0, "SET", "a", 1);
  node.run(0, "SET", "a", 2);
  node.shards.endTurn();
  node.run(1, "SET", "a", 1);
  node.shards.endTurn();
  forget();
  node.run(0, "SET", "a", 3);
  node.shards.endTurn();
  expect(heard).toEqual([2]);
});

test("without clients, a requested end writes the turn by itself", async () => {
  const node = await new TestShards().leadAll();
  node.run(0, "SET", "a", 1);
  node.shards.requestEnd();
  await nextTurn();
  expect(node.replicas[0]?.last.index).toBe(1);
});
