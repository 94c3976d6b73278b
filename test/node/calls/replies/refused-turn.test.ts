/**
 * Tests that a write gets an error if and only if the log has refused its entry.
 * This must also hold when replication or the expirer ends the turn, and thereby writes the log.
 */

import { afterEach, beforeEach, expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import type { SlotShard } from "../../../../node/shard/slot-shard.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import type { LiveNode } from "../../../support/nodes/live-node.ts";

let nodes: LinkedNodes;
let leader: LiveNode;

beforeEach(async () => {
  nodes = await new LinkedNodes({ slots: 2, cacheBytes: 8 * 1024 * 1024 }).start();
  leader = nodes.node(0);
});

afterEach(async () => {
  leader.files.failWriteWith = undefined;
  await nodes.stop();
});

const shardOf = (slot: number) => leader.plane.executors.find(tableId(1), slot) as SlotShard;

/** Executes a SET as if a client had sent it. Returns whether it was acknowledged, and whether it is in the binlog. */
async function write(slot: number): Promise<{ isAcknowledged: boolean; isLogged: boolean }> {
  const shard = shardOf(slot);
  expect(
    shard.execute({ command: commandNamed("set"), argv: Argv.of("SET", "k", "v") }, new ReplyWriter(testMemory)),
  ).toBe("done");
  const { index } = shard.log;
  const error = await leader.calls.turn.ended();
  return { isAcknowledged: error === undefined, isLogged: shard.log.index >= index };
}

test("a write is not acknowledged if its binlog write fails right after another failed binlog write", async () => {
  const { executors } = leader.plane;
  executors.onWritten(shardOf(0), () => executors.requestEnd());
  leader.files.failWriteWith = "EIO";
  shardOf(0).advanceTime();
  executors.requestEnd();
  await nextTurn();
  expect(await write(1)).toEqual({ isAcknowledged: false, isLogged: false });
});

test("a write that reaches the binlog is acknowledged even if the previous binlog write failed", async () => {
  leader.files.failWriteWith = "EIO";
  shardOf(0).advanceTime();
  leader.plane.executors.requestEnd();
  const later = nextTurn().then(() => {
    leader.files.failWriteWith = undefined;
    return write(1);
  });
  leader.calls.turn.schedule();
  expect(await later).toEqual({ isAcknowledged: true, isLogged: true });
});
