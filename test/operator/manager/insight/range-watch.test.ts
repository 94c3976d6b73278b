/**
 * Tests the warnings about uneven ranges, from the heartbeats to the event timeline and the table's status.
 * The warnings must appear even if no client is watching the cluster.
 */

import { expect, test } from "vitest";
import { eventsReplySchema } from "../../../../node/meta/api/insight-api.ts";
import { tableReplySchema } from "../../../../node/meta/api/manager-api.ts";
import { rangesReplySchema } from "../../../../node/meta/api/ranges-api.ts";
import { CLEAR_AFTER_MS, RAISE_AFTER_MS } from "../../../../operator/manager/insight/core/uneven-range.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const GIB = 2 ** 30;
/** The delay after which the warning is raised, plus two polls as a margin. */
const RAISED_MS = RAISE_AFTER_MS + 10_000;

async function startWith(names: readonly string[]): Promise<ScriptedNodes> {
  const play = await ScriptedNodes.onMachines(["a"], { slots: 2, replicas: 1 });
  const spec = tableSpec({ replicas: 1, splitKeys: ["planted\n"] });
  for (const name of names) await play.session.putTable(name, { owner: "o", generation: 1, spec });
  play.stepMs = 500;
  return play;
}

async function eventsOf(play: ScriptedNodes) {
  const { events } = eventsReplySchema.parse(await play.get("/v1/events"));
  return events.filter(({ kind }) => kind.startsWith("Range")).toReversed();
}

async function warningsOf(play: ScriptedNodes, table: string) {
  return tableReplySchema.parse(await play.get(`/v1/tables/${table}`)).unevenRanges;
}

test("a range causes one event when it becomes too large or hot and one when it recovers, even across a manager election", async () => {
  const play = await startWith(["users"]);
  play.loadOf = (slot) => (slot === 1 ? [GIB, 2000] : [1000, 10]);
  await play.pass(RAISED_MS);
  expect(play.session.insight.relay.isWatched).toBe(false);
  const events = await eventsOf(play);
  expect(events).toMatchObject([
    {
      kind: "RangeTooLarge",
      severity: "warning",
      tables: ["users"],
      text: expect.stringMatching(/slot 1 .*pika ranges users/),
    },
    {
      kind: "RangeTooHot",
      severity: "warning",
      tables: ["users"],
      text: expect.stringMatching(/slot 1 .*hottest keys/),
    },
  ]);
  expect(JSON.stringify(events)).not.toContain("planted");
  const warnings = events.map(({ kind, slot, text }) => ({ kind, slot, message: text }));
  expect([await warningsOf(play, "users"), await warningsOf(play, "t")]).toEqual([warnings, undefined]);

  play.loadOf = (slot) => (slot === 1 ? [GIB, 0] : [1000, 0]);
  await play.elect();
  await play.pass(RAISED_MS);
  expect([await eventsOf(play), await warningsOf(play, "users")]).toEqual([events, warnings]);
  await play.pass(CLEAR_AFTER_MS);
  await play.elect();
  await play.pass(RAISED_MS);
  expect(await eventsOf(play)).toMatchObject([...events, { kind: "RangeLoadEven", severity: "info" }]);
  expect(await warningsOf(play, "users")).toEqual(warnings.slice(0, 1));
});

test("RangeTooLarge in many tables causes a single event, which a newly elected manager does not repeat", async () => {
  const names = Array.from({ length: 12 }, (_, index) => `r${index}`);
  const play = await startWith(names);
  play.loadOf = (slot) => [slot === 0 ? GIB : 0, 0];
  await play.pass(RAISED_MS);
  await play.elect();
  await play.pass(RAISED_MS);
  expect(await eventsOf(play)).toMatchObject([{ kind: "RangeTooLarge", tableCount: 12 }]);
  for (const name of names) expect(await warningsOf(play, name)).toMatchObject([{ slot: 0 }]);
});

test("a table that is deleted and recreated does not inherit the old table's range warning", async () => {
  const play = await startWith(["users"]);
  play.loadOf = (slot) => [slot === 0 ? GIB : 0, 0];
  await play.pass(RAISED_MS);
  const { spec } = tableReplySchema.parse(await play.get("/v1/tables/users"));
  await play.session.deleteTable("users", { owner: "o", generation: 2 });
  await play.session.putTable("users", { owner: "p", generation: 1, spec });
  await play.elect();
  await play.pass(10_000);
  play.node(0).pulse = "gone";
  await play.pass(RAISED_MS);
  expect([await warningsOf(play, "users"), (await eventsOf(play)).length]).toEqual([undefined, 1]);
  expect(rangesReplySchema.parse(await play.get("/v1/tables/users/ranges"))).toMatchObject({
    ranges: [
      { slot: 0, firstKey: "", endKey: "planted\\n", leader: null, keys: null, bytes: GIB },
      { slot: 1, firstKey: "planted\\n", endKey: null, leader: null, keys: null, bytes: 0 },
    ],
    missing: [{ reason: "down" }],
  });
  expect(await play.get("/v1/tables/users/split-keys")).toMatchObject({ count: 2, splitKeys: [], sampledKeys: 0 });
  expect(await play.get("/v1/tables/users/split-keys", { count: "1025" })).toMatchObject({ error: { path: "count" } });
});
