/** Tests the sample of keys from which split keys are chosen, on linked nodes of which node 0 leads. */

import { expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { drawKeys } from "../../../../node/member/insight/key-draw.ts";
import { type AnswerOf, insightAnswerRequestSchema } from "../../../../node/meta/api/insight-relay.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { sendMany } from "../../../support/clients/common-calls.ts";
import type { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";

/**
 * Samples the table's keys on one node.
 * @param share the fraction of the table that the node holds, according to the request.
 * @param stepMs how far the clock advances each time it is read.
 */
async function draw(nodes: LinkedNodes, { node = 0, share = 1, stepMs = 0 } = {}) {
  const { executors: shards, engine } = nodes.node(node).plane;
  const [clock, random] = [new SystemClock(), new Prng(1)];
  let nowMs = 0;
  clock.monotonicMs = () => (nowMs += stepMs);
  const keys = nodes.leaders.reduce((sum, { recordCount }) => sum + recordCount, 0);
  const size = { tableKeys: keys / share, tableBytes: nodes.usedBytes / share };
  const world = { clock, shards, engine, random: () => random.nextFloat() };
  let answer: AnswerOf<"sample"> = { kind: "sample", led: [], slots: [] };
  // Block flushes while sampling, because a flush between two reads would hide some records.
  await engine.lock.runAlone(async () => {
    answer = await drawKeys(world, { kind: "sample", table: tableId(1), ...size }, new AbortController().signal);
  });
  expect(insightAnswerRequestSchema.shape.answer.safeParse(answer).error).toBeUndefined();
  return { ...answer, keys: answer.slots.flatMap(({ drawn }) => drawn.map(([key]) => key)) };
}

test("a key sample covers all databases evenly, including unflushed keys", async () => {
  const nodes = await openNodes({ slots: 2 });
  const client = nodes.client(0);
  await sendMany(client, 1500, (i) => `SET old${i} v`);
  await nodes.flush();
  await client.call("SELECT 3");
  await sendMany(client, 1500, (i) => `SET new${i} v`);
  const whole = await draw(nodes);
  expect([whole.led, whole.keys.length, new Set(whole.keys).size]).toEqual([[0, 1], 3000, 3000]);
  const part = await draw(nodes, { share: 1 / 32 });
  for (const prefix of ["old", "new"])
    expect(part.keys.filter((key) => key.startsWith(prefix)).length).toBeCloseTo(256, -1.3);
  expect(await draw(nodes, { node: 1 })).toMatchObject({ led: [], slots: [] });
  const late = await draw(nodes, { stepMs: 600 });
  expect(late.slots.map(({ drawn }) => drawn.length > 0).sort()).toEqual([false, true]);
});

test("a key sample lists large keys separately with their current size, and truncates long key names", async () => {
  const nodes = await openNodes({ firstKeys: ["m", ""] });
  const client = nodes.client(0);
  for (const key of ["huge", "shrunk"]) await client.call(["SET", key, "v".repeat(200_000)]);
  await client.pipeline("SET shrunk v");
  await client.call(["EVAL", "redis.call('SET', 'z\\255\\0' .. string.rep('k', 300), 'v')", "1", "z"]);
  const { slots } = await draw(nodes);
  expect(slots.find(({ slot }) => slot === 1)).toMatchObject({
    drawn: [],
    large: [["huge", expect.closeTo(200_000, -4)]],
  });
  const { drawn = [], large } = slots.find(({ slot }) => slot === 0) ?? {};
  expect([drawn.map(([key]) => key).sort(), large]).toEqual([["shrunk", `z\xff\0${"k".repeat(253)}`], []]);
});
