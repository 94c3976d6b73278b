/** Tests the round trips and the work that it takes to scan slots that other nodes lead. */

import { describe, expect, test } from "vitest";
import { PREVIOUS_RELEASE } from "../../../../node/base/transitions.ts";
import type { CommandCall, SlotCall } from "../../../../node/calls/slot-call.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { openHarness, openNodes } from "../../../support/nodes/open-nodes.ts";
import { countRoundTrips } from "../../../support/nodes/round-trips.ts";

const namesOf = (count: number) => Array.from({ length: count }, (_, i) => `k${i}`);
const named = (calls: readonly SlotCall[], name: string) =>
  calls.filter((call): call is CommandCall => call.kind === "command" && call.command.name === name);

async function fill(client: RespClient, count: number): Promise<void> {
  for (let from = 0; from < count; from += 1000) {
    const keys = namesOf(Math.min(count, from + 1000)).slice(from);
    await client.ask("MSET", ...keys.flatMap((key) => [key, 1]));
  }
}

async function scanAll(client: RespClient, options: string): Promise<[string, string[]][]> {
  const pages: [string, string[]][] = [];
  do pages.push((await client.call(`SCAN ${pages.at(-1)?.[0] ?? 0} ${options}`.trim())) as [string, string[]]);
  while (pages.at(-1)?.[0] !== "0");
  return pages;
}

async function openFilled(slots: number, keyCount: number) {
  const tables = [{ name: "default", slots }];
  // The clock stands still, so that the slot sizes that one call caches for the next do not expire on a slow machine.
  const clock = new VirtualClock();
  const [cluster, single] = [await openHarness({ nodeCount: 3, tables, clock }), await openHarness({ tables })];
  const [client, model] = [await cluster.client(), await single.client()];
  for (const one of [client, model]) await fill(one, keyCount);
  return { client, model };
}

describe("SCAN", () => {
  test.each([
    { slots: 64, keyCount: 0, options: "" },
    { slots: 256, keyCount: 5, options: "" },
    { slots: 256, keyCount: 25, options: "" },
    { slots: 64, keyCount: 900, options: "COUNT 1000" },
    { slots: 1024, keyCount: 100, options: "COUNT 1000" },
    { slots: 256, keyCount: 1000, options: "MATCH k77* COUNT 100" },
  ])("of $keyCount keys in $slots slots with '$options' takes a few round trips", async (row) => {
    const { client, model } = await openFilled(row.slots, row.keyCount);
    const { result, tripCount } = await countRoundTrips(() => scanAll(client, row.options));
    expect(result).toEqual(await scanAll(model, row.options));
    expect(tripCount).toBeLessThanOrEqual(10);
  });

  test("with small pages takes about one round trip for each call", async () => {
    const { client, model } = await openFilled(256, 200);
    const { result, tripCount } = await countRoundTrips(() => scanAll(client, ""));
    expect(result).toEqual(await scanAll(model, ""));
    expect(tripCount).toBeLessThanOrEqual(result.length + 10);
  });

  test("of a large table asks no more slots than one by one", async () => {
    const { client, model } = await openFilled(16, 8000);
    for (const options of ["COUNT 100", "COUNT 500", "COUNT 2000", "MATCH k1* COUNT 100"]) {
      const { result, calls } = await countRoundTrips(() => scanAll(client, options));
      expect(result).toEqual(await scanAll(model, options));
      expect(named(calls, "scan").length).toBeLessThanOrEqual(result.length + 16);
      expect(named(calls, "dbsize").length).toBeLessThanOrEqual(3 * 16);
    }
  });

  test("counts the keys of the selected database", async () => {
    const { client } = await openFilled(64, 5000);
    await client.askAll(["SELECT 1", "MSET a 1 b 1 c 1"]);
    const { result, tripCount } = await countRoundTrips(() => scanAll(client, ""));
    expect(result.flatMap(([, keys]) => keys).toSorted()).toEqual(["a", "b", "c"]);
    expect(tripCount).toBeLessThanOrEqual(4);
  });
});

describe("in a consistent table", () => {
  async function openConsistent(slots: number, keyCount: number) {
    const nodes = await openNodes({ isConsistent: true, slots });
    // At this level a node reads the slots itself, as in a Spread table, and one election still decides all their leaders.
    nodes.featureLevel = PREVIOUS_RELEASE.featureLevel;
    nodes.publish({});
    const leader = await nodes.elected();
    const client = nodes.client(nodes.node(2) === leader ? 1 : 2);
    await fill(client, keyCount);
    return client;
  }

  test("KEYS, SCAN and PKSCANRANGE of small slots take a few round trips", async () => {
    const client = await openConsistent(32, 100);
    const expected = namesOf(100).toSorted();
    const keys = await countRoundTrips(() => client.ask("KEYS", "*"));
    expect((keys.result as string[]).toSorted()).toEqual(expected);
    const scan = await countRoundTrips(() => scanAll(client, "COUNT 1000"));
    expect(scan.result.flatMap(([, found]) => found).toSorted()).toEqual(expected);
    const range = await countRoundTrips(() => client.ask("PKSCANRANGE", "string", "", "", "LIMIT", 100));
    expect(range.result).toEqual(["", expected]);
    expect([keys.tripCount, scan.tripCount, range.tripCount]).toEqual([2, 3, 2]);
  });

  test("KEYS reads large slots one at a time", async () => {
    const client = await openConsistent(2, 5000);
    const { result, tripCount } = await countRoundTrips(() => client.ask("KEYS", "k1"));
    expect([result, tripCount]).toEqual([["k1"], 1 + 2]);
  });
});
