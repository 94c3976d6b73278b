/** KEYS in a `Together` table shows one moment. The tests hold its walk before the last slot, and write meanwhile. */

import * as fc from "fast-check";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { PREVIOUS_RELEASE } from "../../../../node/base/transitions.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { SlotShard } from "../../../../node/shard/slot-shard.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import type { LinkedOptions } from "../../../support/nodes/linked-nodes.ts";
import { openHarness, openNodes } from "../../../support/nodes/open-nodes.ts";
import { numberedKeys, openOrdered } from "../../../support/nodes/ordered-nodes.ts";
import { budget } from "../../../support/random-budget.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TABLE = tableId(1);
/** In a table of four slots, `{b}` is the first slot and `{a}` the last. */
const NAMES = ["{b}1", "{b}2", "{c}1", "{a}1", "{a}2", "{a}other"];

/** Makes the slot's part of each KEYS wait, as for a slow disk, until `during` has finished. */
function interrupt(shard: SlotShard | undefined, during: () => Promise<unknown>, times = 1): void {
  const slot = present(shard, "the slot");
  const execute = slot.execute.bind(slot);
  let [leftCount, isRetry] = [times, false];
  const spy = vi.spyOn(slot, "execute").mockImplementation((request, reply) => {
    if (!["keys", "keypiece"].includes(request.command.name)) return execute(request, reply);
    isRetry = !isRetry;
    if (isRetry) return { loaded: during().then(() => undefined) };
    if (--leftCount === 0) spy.mockRestore();
    return execute(request, reply);
  });
}

async function listKeys(client: RespClient, pattern = "*"): Promise<string[]> {
  return (await client.ask("KEYS", pattern)) as string[];
}

async function open(options: LinkedOptions) {
  const nodes = options.table?.orderedKeys ? (await openOrdered(options)).nodes : await openNodes(options);
  const leader = options.isConsistent ? await nodes.elected() : nodes.node(0);
  const at = [0, 1, 2].findIndex((index) => nodes.node(index) === leader);
  const last = leader.plane.executors.find(TABLE, 3);
  return {
    nodes,
    leader,
    last,
    writer: leader.client(),
    readers: [leader.client(), nodes.client((at + 2) % 3)] as const,
  };
}

const name = fc.constantFrom(...NAMES);
const write = fc.oneof(
  fc.tuple(fc.constantFrom("RENAME", "COPY"), name, name),
  fc.tuple(fc.constantFrom("SET", "SADD", "SREM"), name, fc.constant("x")),
  fc.tuple(fc.constant("DEL"), name),
  fc.tuple(fc.constantFrom("MOVE", "PEXPIRE"), name, fc.constant("1")),
);

describe.each<[string, LinkedOptions]>([
  ["a default table", {}],
  ["a table with ordered keys", { table: { orderedKeys: true } }],
  ["a consistent table", { isConsistent: true }],
])("in %s", (_, options) => {
  test("KEYS shows the keys of its start, at the leader and forwarded, while writes go on", async () => {
    const { nodes, last, writer, readers } = await open(options);
    const inOrder = (keys: string[]) => (options.table?.orderedKeys ? keys : keys.toSorted());
    const writes = fc.array(write, { minLength: 1, maxLength: 8 });
    const property = fc.asyncProperty(fc.subarray(NAMES), writes, fc.nat(1), async (before, commands, reader) => {
      await writer.askAll(["FLUSHALL", ...before.map((key) => `SET ${key} v`)]);
      interrupt(last, () => writer.pipeline(...commands));
      const listed = await listKeys(present(readers[reader], "a reader"), "*[12]");
      expect(inOrder(listed)).toEqual(before.filter((key) => /[12]$/.test(key)).sort());
    });
    const renames = [0, 1].flatMap((reader): [string[], [string, string, string][], number][] => [
      [["{b}1"], [["RENAME", "{b}1", "{a}1"]], reader],
      [["{a}1"], [["RENAME", "{a}1", "{b}1"]], reader],
    ]);
    await fc.assert(property, { numRuns: budget(30), examples: renames as never });
    expect(nodes.complaints).toEqual([]);
  });
});

test.each([
  [false, "stays"],
  [true, "stays"],
  [false, "is removed"],
])("with ordered keys %s, KEYS shows a key that expires during the walk and %s", async (orderedKeys, fate) => {
  const { last, writer, readers } = await open(orderedKeys ? { table: { orderedKeys } } : {});
  await writer.askAll([`DEBUG SET-ACTIVE-EXPIRE ${Number(fate !== "stays")}`, "SET {a}1 v", "SET {a}2 v PX 1"]);
  await waitFor(async () => (await writer.ask("EXISTS", "{a}2")) === 0);
  interrupt(last, async () => {
    await writer.askAll(["PEXPIRE {a}1 20", "SET {a}2 v"]);
    await waitFor(async () => (await writer.ask("EXISTS", "{a}1")) === 0);
    if (fate !== "stays") await waitFor(() => last?.recordCount === 1);
  });
  expect(await listKeys(readers[0])).toEqual(["{a}1"]);
});

test("an overwrite in an approximate table neither hides a key from KEYS nor adds one", async () => {
  const { nodes, last, writer, readers } = await open({ table: { keyCount: "Approximate" }, cacheBytes: 256 * 1024 });
  const keys = numberedKeys("{a}", 600);
  const fill = (some: readonly string[]) => writer.askAll(some.map((key) => ["SET", key, "x".repeat(1000)]));
  await fill(keys);
  await nodes.flush();
  interrupt(last, () => fill([...keys, "{a}new"]));
  expect((await listKeys(readers[0])).sort()).toEqual(keys);
});

test.each([1, 100])("KEYS shows one database although SWAPDB interrupts %i of its walks", async (times) => {
  const { last, writer, readers } = await open({});
  await writer.askAll(["MSET {b}1 v {a}1 v", "SELECT 1", "MSET {b}2 v {a}2 v"]);
  interrupt(last, () => writer.ask("SWAPDB", 0, 1), times);
  expect((await listKeys(readers[1])).sort().join()).toMatch(/^\{a\}(\d),\{b\}\1$/);
});

test("KEYS starts again at the new leader after a hand-over", async () => {
  const harness = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 4, leaders: "Together" }] });
  const [reader, writer] = [await harness.client(0, "SET {b}1 v"), await harness.client(1)];
  interrupt(harness.executors.find(TABLE, 3), async () => {
    for (const slot of [0, 1, 2, 3]) harness.move(slot, 1);
    await writer.askAll(["SET {b}1 v", "RENAME {b}1 {a}1"]);
  });
  expect(await listKeys(reader)).toEqual(["{a}1"]);
});

test("KEYS fails if too many matching keys change, and a killed KEYS stops recording them", async () => {
  const { nodes, leader, last, writer, readers } = await open({});
  const limit = vi.spyOn(leader.calls.memory, "maxReplyBytes", "get").mockReturnValue(10_000);
  onTestFinished(() => limit.mockRestore());
  const create = (prefix: string) => writer.askAll(numberedKeys(prefix, 200).map((key) => ["SET", key, "v"]));
  interrupt(last, () => create("other"));
  expect(await listKeys(readers[0], "k*")).toEqual([]);
  interrupt(last, () => create("k"));
  await expect(listKeys(readers[0], "k*")).rejects.toThrow(/too many keys .* SCAN/);

  const id = Number(await readers[1].ask("CLIENT", "ID"));
  const disk = Promise.withResolvers<void>();
  interrupt(last, () => disk.promise);
  void readers[1].call("KEYS *");
  await waitFor(() => last?.data.space.keySnapshots !== undefined);
  await nodes.client(2).ask("CLIENT", "KILL", "ID", id);
  await waitFor(() => last?.data.space.keySnapshots === undefined);
  disk.resolve();
});

test("a node sends no KEYS for a snapshot while the leader may be of the previous release", async () => {
  const { nodes, leader, writer, readers } = await open({});
  nodes.featureLevel = PREVIOUS_RELEASE.featureLevel;
  nodes.publish({});
  await writer.ask("SET", "k", "v");
  const asked = vi.spyOn(leader.calls.split, "callOfSnapshot");
  expect([await listKeys(readers[1]), asked.mock.calls]).toEqual([["k"], []]);
});
