/** The start of evictions, and quotas that wait for a confirmation, at a leading manager with scripted nodes. */

import { expect, test } from "vitest";
import { eventsReplySchema } from "../../../../node/meta/api/insight-api.ts";
import { statusReplySchema, tableReplySchema } from "../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const CACHE = { maxBytes: 2 ** 20, evictionPolicy: "allkeys-lru" } as const;
const declare = (maxBytes: number) => ({
  owner: "o",
  generation: 2,
  spec: tableSpec({ slots: 16, quota: { ...CACHE, maxBytes } }),
});

test("a table's reply sums the data that its leaders have yet to verify", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b"], { quota: CACHE });
  const sumOf = async (...reported: (number | undefined)[]) => {
    for (const [index, unverifiedBytes] of reported.entries()) {
      const report = { table: tableId(1), isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys: 0 };
      Object.assign(play.node(index).health, { quotas: [{ ...report, unverifiedBytes }] });
    }
    await play.pass(500);
    return tableReplySchema.parse(await play.get("/v1/tables/t")).quota?.unverifiedBytes;
  };
  expect([await sumOf(300, 50), await sumOf(undefined, 20), await sumOf(undefined, undefined)]).toEqual([
    350,
    20,
    undefined,
  ]);
});

test("continuous key evictions emit one event, which repeats only after an hour without evictions or a lowered quota", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b"], { quota: CACHE });
  const countStarts = async (evictedKeys: number) => {
    const quotas = [{ table: tableId(1), isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys }];
    Object.assign(play.node(1).health, { quotas });
    await play.pass(500);
    const { events } = eventsReplySchema.parse(await play.get("/v1/events"));
    return events.filter(({ kind }) => kind === "Eviction").length;
  };
  expect([await countStarts(0), await countStarts(5), await countStarts(90), await countStarts(3)]).toEqual([
    0, 1, 1, 1,
  ]);
  expect(tableReplySchema.parse(await play.get("/v1/tables/t")).quota?.evictionStartMs).toBeGreaterThan(0);
  await play.session.putTable("t", declare(2 ** 21));
  expect(await countStarts(10)).toBe(1);
  await play.session.putTable("t", declare(2 ** 20));
  expect([await countStarts(10), await countStarts(11)]).toEqual([1, 2]);
  play.clock.advance(60 * 60_000);
  expect([await countStarts(11), await countStarts(12)]).toEqual([2, 3]);
  await play.pass(6000);
  await play.elect();
  expect([await countStarts(12), await countStarts(12)]).toEqual([3, 3]);
});

test("the finding EvictionNotConfirmed clears after a minute, or as soon as the unconfirmed quota is withdrawn", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b"], { quota: CACHE });
  const isShown = async () =>
    statusReplySchema
      .parse(await play.get("/v1/status"))
      .findings?.some(({ reason }) => reason === "EvictionNotConfirmed");
  const held = { ...declare(2 ** 20), heldQuota: { ...CACHE, maxBytes: 20 } };
  await play.session.putTable("t", { ...held, generation: 0 });
  expect(await isShown()).toBe(false);
  await play.session.putTable("t", held);
  expect(await isShown()).toBe(true);
  await play.session.putTable("t", declare(2 ** 20));
  expect(await isShown()).toBe(false);
  await play.session.putTable("t", held);
  play.clock.advance(60_000);
  expect(await isShown()).toBe(false);
});
