import { expect, onTestFinished, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { listLogEnds, skipHousekeeping } from "../../../../node/member/insight/log-ends.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";

test("the reported end of a log is its last write, ignoring later no-op entries for expiry", async () => {
  const node = await LiveNode.start({ slots: 1, cacheBytes: 32 * 1024 * 1024 });
  const client = new RespClient(node.port);
  onTestFinished(() => {
    client.close();
    return node.stop();
  });
  const { replicas, executors: shards } = node.plane;
  const shard = present([...shards.all()][0], "the slot");
  const { log, housekeeping } = shard;
  const readEnd = () => skipHousekeeping(listLogEnds(replicas.all(), [log.table]), shards).slots[0]?.[3];
  for (const value of ["first", "second"]) {
    await client.ask("SET", "k", value);
    const written = log.index;
    expect(readEnd()).toBe(written);
    shard.advanceTime();
    shard.advanceTime();
    shards.requestEnd();
    await client.ask("GET", "k");
    expect(listLogEnds(replicas.all(), [log.table]).slots[0]?.[3]).toBe(written + 2);
    expect(readEnd()).toBe(written);
  }
  // A write may reuse a no-op's log index, either in a later term or after a failed write of the log.
  expect(housekeeping.skipBack(log.term + 1, log.index)).toBe(log.index);
  housekeeping.undoTurn();
  expect(readEnd()).toBe(log.index);
});
