/** Tests KEYS, SCAN and the range commands of a table with ordered keys, through client connections. */

import assert from "node:assert/strict";
import { expect, test, vi } from "vitest";
import { RouteTable } from "../../../../node/calls/core/route.ts";
import { CursorPeers } from "../../../../node/calls/multi-slot/cursor-peers.ts";
import { OrderedWalk } from "../../../../node/calls/multi-slot/ordered-walk.ts";
import { STOPPED } from "../../../../node/calls/multi-slot/walk-calls.ts";
import { keyPieceCommand } from "../../../../node/commands/keys/key-piece.ts";
import { MAX_RESTARTS } from "../../../../node/commands/keys/scan-cursors.ts";
import { SCAN_SKIPPED_KEYS } from "../../../../node/commands/keys/scan-pages.ts";
import { OverlayTransaction } from "../../../../node/engine/transactions/overlay-transaction.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { randomName, randomRange } from "../../../support/commands/name-range-model.ts";
import {
  keysOf,
  numberedKeys,
  openOrdered,
  type ScanPage,
  scanPages,
  setKeys,
} from "../../../support/nodes/ordered-nodes.ts";
import { sha256 } from "../../../support/nodes/server-harness.ts";
import { budget, seedOr } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { waitFor } from "../../../support/wait-for.ts";

const NAMES = { from: "SCANX", forward: "PKSCANRANGE", reverse: "PKRSCANRANGE" };
const SPREAD = { slots: 8, isSpread: true };
const RANGES = { firstKeys: ["b", "", "ab", "c\r", "a"], isSpread: true };
const isOrdered = (cursor: string) => Number(cursor) > 2 ** 46;

test.each([
  { name: "one slot", options: { slots: 1 }, isReady: true },
  { name: "spread slots", options: SPREAD, isReady: true },
  { name: "ranges", options: RANGES, isReady: true },
  { name: "a consistent table", options: { slots: 4, isConsistent: true }, isReady: true },
  { name: "a slot without its index", options: SPREAD, isReady: false },
])(
  "with ordered keys, all scan commands return the same results as a sorted map: $name",
  async ({ options, isReady }) => {
    const { nodes, clients, setIndex } = await openOrdered(options);
    const random = new RandomSource(seedOr(1));
    const names = [...new Set(Array.from({ length: 250 }, () => randomName(random)))];
    const strings = names.filter((_, i) => i % 4 > 0);
    const values = new Map(strings.map((key) => [key, `of ${key}`]));
    await clients[0].call("HELLO 3");
    await setKeys(clients[0], [...strings.slice(0, 80), "a gone"]);
    await nodes.flush();
    await setKeys(clients[0], strings.slice(80));
    await Promise.all(names.filter((name) => !values.has(name)).map((name) => clients[0].call(["SADD", name, "m"])));
    await clients[0].call(["DEL", "a gone"]);
    if (!isReady) await setIndex({ missingIn: 5 });
    const recordScans = vi.spyOn(OverlayTransaction.prototype, "scanRecords");
    for (let round = 0; round < budget(6); round++) {
      const client = clients[round % 3] as RespClient;
      const { form, words, replyFor } = randomRange(random);
      const type = form === "from" ? "string" : "string_with_value";
      assert.deepEqual(await client.call([NAMES[form], type, ...words]), replyFor(values, form !== "from"));
      const prefix = random.pick(["a", "c", "\xff", "\x00"]);
      const wanted = names.filter((name) => name.startsWith(prefix)).sort();
      assert.deepEqual(await client.call(["KEYS", `${prefix}*`]), wanted);
      const scan = (cursor: string, i: number) =>
        (clients[i % 3] as RespClient).call(["SCAN", cursor, "MATCH", `${prefix}*`, "TYPE", "string"]);
      const found = keysOf(await scanPages(scan));
      assert.deepEqual(
        isReady ? found : found.sort(),
        wanted.filter((name) => values.has(name)),
      );
    }
    expect(await clients[2].call("KEYS *")).toEqual(names.toSorted());
    expect(recordScans.mock.calls.length > 0).toBe(!isReady);
  },
);

test("a prefix scan costs one request per leader, and one seek per slot that can hold the prefix", async () => {
  const { clients, takeSeekCount } = await openOrdered(SPREAD);
  const [client] = clients;
  await setKeys(client, [...numberedKeys("user:", 40), ...numberedKeys("{t}", 5), ...numberedKeys("other:", 500)]);
  const leaders = vi.spyOn(OrderedWalk.prototype, "overSlots");
  expect(await client.call("KEYS user:*")).toEqual(numberedKeys("user:", 40));
  expect([leaders.mock.calls.length, takeSeekCount()]).toEqual([2, 8]);
  expect(await client.call("SCAN 0 MATCH {t}*")).toEqual(["0", numberedKeys("{t}", 5)]);
  expect(await client.call("KEYS user:00007")).toEqual(["user:00007"]);
  expect(await client.call("SCANX string v MATCH user:*")).toEqual(["", []]);
  expect(takeSeekCount()).toBe(2);
  const [cursor] = (await client.call("SCAN 0 MATCH *r:*")) as ScanPage;
  expect([cursor === "0", isOrdered(cursor), takeSeekCount()]).toEqual([false, false, 0]);
  // Clients cannot call the internal command KEYPIECE, and its calls between nodes are not in the statistics.
  expect(await client.call("KEYPIECE")).toMatchObject({ error: expect.stringMatching(/^ERR unknown command/) });
  expect(await client.call("INFO commandstats")).toMatch(/cmdstat_keys:calls=2,/);
  expect(await clients[1].call("INFO commandstats")).not.toMatch(/cmdstat_(key|scan)/);
});

test("in a Range table, a scan reads no further ranges once its page is full", async () => {
  const { clients, takeSeekCount } = await openOrdered(RANGES);
  await setKeys(clients[0], ["a1", "ab1", "ab2", "b1", "d1"]);
  expect(await clients[0].call(["PKSCANRANGE", "string", "a", "", "LIMIT", "2"])).toEqual(["ab2", ["a1", "ab1"]]);
  expect(takeSeekCount()).toBe(2);
  expect(await clients[0].call("KEYS b*")).toEqual(["b1"]);
  expect(takeSeekCount()).toBe(1);
});

test("scans of many keys do bounded work per step, even if their filter rejects every key", async () => {
  const { nodes, clients } = await openOrdered({ slots: 2 });
  const keys = numberedKeys("k", 5 * SCAN_SKIPPED_KEYS);
  await setKeys(clients[0], keys);
  const jobs = vi.spyOn(nodes.node(0).calls.backlog, "add");
  assert.deepEqual(await clients[2].call("KEYS k*"), keys);
  expect(jobs.mock.calls.length).toBeGreaterThan(3);
  const pages = await scanPages((cursor) => clients[2].call(`SCAN ${cursor} MATCH k* TYPE set`));
  expect(keysOf(pages)).toEqual([]);
  expect(pages.length).toBeGreaterThan(2);
  expect(await clients[2].call(["PKRSCANRANGE", "string", "", "", "MATCH", "k0000?", "LIMIT", "1"])).toEqual([
    "k00008",
    ["k00009"],
  ]);
  expect(await clients[2].call(["SCANX", "string", "", "MATCH", "*04999"])).toEqual(["", ["k04999"]]);
});

test("a SCAN cursor can be reused, even after SWAPDB, but restarts the scan for another database or prefix", async () => {
  const { clients } = await openOrdered(SPREAD);
  const keys = numberedKeys("k", 6);
  const scan = async (index: 0 | 1 | 2, cursor: string, match = "k*") =>
    (await clients[index].call(`SCAN ${cursor} MATCH ${match} COUNT 2`)) as ScanPage;
  await clients[2].call("SELECT 3");
  for (const client of [clients[0], clients[2]]) await setKeys(client, keys);
  const [cursor, first] = await scan(0, "0");
  expect([isOrdered(cursor), first]).toEqual([true, keys.slice(0, 2)]);
  await clients[0].call("SWAPDB 0 3");
  for (const index of [1, 0, 1] as const) expect((await scan(index, cursor))[1]).toEqual(keys.slice(2, 4));
  expect((await scan(2, cursor))[1]).toEqual(first);
  expect((await scan(1, cursor, "k0*"))[1]).toEqual(first);
});

test("a SCAN restarts if its cursor's state is lost, and still finishes if that happens on every call", async () => {
  const { nodes, clients } = await openOrdered({ slots: 4 });
  const keys = numberedKeys("k", 30);
  await setKeys(clients[0], keys);
  const scan = (cursor: string) => clients[0].call(`SCAN ${cursor} MATCH k*`);
  const [cursor] = (await clients[2].call("SCAN 0 MATCH k*")) as ScanPage;
  await nodes.stopNode(nodes.node(2));
  expect(keysOf(await scanPages(scan, cursor))).toEqual(keys);
  vi.spyOn(CursorPeers.prototype, "resume").mockResolvedValue(undefined);
  const pages = await scanPages(scan);
  expect(pages.filter(([one]) => isOrdered(one))).toHaveLength(1 + MAX_RESTARTS);
  expect([...new Set(keysOf(pages))].sort()).toEqual(keys);
});

test.each([1, 4])(
  "SCAN misses no key if the ordered index is dropped or built between its calls (%i slots)",
  async (slots) => {
    const { nodes, clients, setIndex } = await openOrdered({ slots });
    const keys = numberedKeys("k", 60);
    await setKeys(clients[0], keys);
    const scan = (cursor: string) => clients[2].call(`SCAN ${cursor} MATCH k*`);
    const [ordered] = (await scan("0")) as ScanPage;
    nodes.publish({});
    expect(keysOf(await scanPages(scan, ordered)).sort()).toEqual(keys);
    const [byHash, first] = (await scan("0")) as ScanPage;
    await setIndex("complete");
    expect([isOrdered(ordered), isOrdered(byHash)]).toEqual([true, false]);
    expect([...first, ...keysOf(await scanPages(scan, byHash))].sort()).toEqual(keys);
  },
);

test("the client's node completes an ordered scan that a leader aborts", async () => {
  const { clients } = await openOrdered(SPREAD);
  await setKeys(clients[0], numberedKeys("k", 30));
  const { overSlots } = OrderedWalk.prototype;
  const stopped = vi.spyOn(OrderedWalk.prototype, "overSlots").mockImplementation(function (
    this: OrderedWalk,
    question,
  ) {
    const task = overSlots.call(this, question);
    task.finishNow?.();
    return task;
  });
  expect(await clients[0].call("KEYS k*")).toEqual(numberedKeys("k", 30));
  expect(stopped).toHaveBeenCalledTimes(2);
});

test("in a consistent table, KEYS stops waiting for a leader that an election replaces without a new topology", async () => {
  const { nodes, clients } = await openOrdered({ slots: 2, isConsistent: true });
  const index = (await nodes.elected()) === nodes.node(2) ? 1 : 2;
  await setKeys(clients[index], numberedKeys("k", 9));
  const { promise: reply, resolve } = Promise.withResolvers<Buffer>();
  const hung = vi
    .spyOn(OrderedWalk.prototype, "overTable")
    .mockReturnValueOnce({ reply, finishNow: () => resolve(STOPPED) });
  const keys = clients[index].call("KEYS k*");
  await waitFor(() => hung.mock.calls.length > 0);
  // Simulate an election: the route table has no leader until the node has cancelled its request to the old one.
  const routes = vi.spyOn(RouteTable.prototype, "peerOf").mockReturnValue(undefined);
  await reply;
  routes.mockRestore();
  expect(await keys).toEqual(numberedKeys("k", 9));
});

test.each([
  ["KEYS k*", "overTable"],
  ["PKSCANRANGE string k l", "overSlots"],
] as const)("the leader stops %s when the client is killed", async (line, walk) => {
  const { nodes, clients } = await openOrdered({ slots: 1 });
  const id = await clients[2].call("CLIENT ID");
  // Each KEYPIECE reports that more keys follow, so the scan never ends by itself.
  vi.spyOn(keyPieceCommand, "execute").mockImplementation(({ reply }) =>
    reply.raw(Buffer.from("*3\r\n$1\r\nk\r\n:0\r\n*0\r\n")),
  );
  const walks = vi.spyOn(OrderedWalk.prototype, walk);
  void clients[2].call(line);
  await waitFor(() => walks.mock.calls.length > 0);
  expect(await nodes.client(2).call(`CLIENT KILL ID ${id}`)).toBe(1);
  expect(await walks.mock.results[0]?.value.reply).toBe(STOPPED);
});

test("scans need the same ACL permissions with the ordered index as without it, also after READONLY", async () => {
  const { nodes, clients } = await openOrdered({ slots: 1 });
  const [, client] = clients;
  await setKeys(client, ["b", "a2", "a1"]);
  const users = [{ name: "app", rules: "on ~a* +readonly +scan +pkscanrange", passwordHashes: [sha256("pw")] }];
  nodes.publish({ orderedKeys: true, users });
  expect(await client.pipeline("AUTH default_app pw", "READONLY", "SCAN 0 MATCH a*", "KEYS a*")).toEqual([
    ...["OK", "OK", ["0", ["a1", "a2"]]],
    { error: expect.stringMatching(/^NOPERM/) },
  ]);
  expect(await client.call("PKSCANRANGE string_with_value a c")).toMatchObject({ error: expect.any(String) });
});
