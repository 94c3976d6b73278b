/** KEYS, SCAN and the range commands of a table with ordered keys, inside MULTI and scripts. */

import assert from "node:assert/strict";
import { expect, test, vi } from "vitest";
import { OverlayTransaction } from "../../../../node/engine/transactions/overlay-transaction.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import {
  keysOf,
  numberedKeys,
  openOrdered,
  type ScanPage,
  scanPages,
  setKeys,
} from "../../../support/nodes/ordered-nodes.ts";

/** A script that deletes all keys that match a pattern. Its cursor must survive Lua's `tostring`, which keeps 14 digits. */
const DELETE_PREFIX = `
  local cursor, deleted = 0, {}
  repeat
    local page = redis.call('scan', cursor, 'match', ARGV[1], 'count', 20)
    cursor = tonumber(tostring(tonumber(page[1])))
    for _, key in ipairs(page[2]) do
      redis.call('del', key)
      deleted[#deleted + 1] = key
    end
  until cursor == 0
  return deleted`;

async function exec(client: RespClient, ...lines: string[]): Promise<unknown> {
  return (await client.pipeline("MULTI", ...lines, "EXEC")).at(-1);
}

test.each([
  { name: "hashed slots on one leader", options: { slots: 4 }, isReady: true },
  { name: "ranges on one leader", options: { firstKeys: ["k3", "", "k2"] }, isReady: true },
  { name: "a slot without its index", options: { slots: 4 }, isReady: false },
])(
  "scans in a transaction return sorted keys and include the transaction's own writes: $name",
  async ({ options, isReady }) => {
    const { nodes, clients, setIndex } = await openOrdered(options);
    await setKeys(clients[0], ["j", "k1", "k2", "k4", "k5", "l"]);
    await nodes.flush();
    if (!isReady) await setIndex({ missingIn: 2 });
    const writes = ["SET k3 new", "DEL k4", "SADD k0 m", "PEXPIREAT k5 1"];
    const reads = [
      "KEYS k*",
      "PKRSCANRANGE string_with_value k9 a LIMIT 2",
      "SCANX set k",
      "SCANX stream k",
      "SCAN 0 MATCH k* COUNT 99",
    ];
    const replies = ((await exec(clients[2], ...writes, ...reads)) as unknown[]).slice(writes.length);
    const [cursor, scanned] = replies.pop() as ScanPage;
    expect([cursor, isReady ? scanned : scanned.sort()]).toEqual(["0", ["k0", "k1", "k2", "k3"]]);
    expect(replies).toEqual([
      ["k0", "k1", "k2", "k3"],
      ["k1", ["k3", "new", "k2", "of k2"]],
      ["", ["k0"]],
      { error: "ERR invalid DB for ''" },
    ]);
  },
);

test("a script that scans and deletes a prefix visits each key only a few times", async () => {
  const { nodes, clients } = await openOrdered({ slots: 4 });
  const keys = numberedKeys("k", 1000);
  await setKeys(clients[0], [...keys, "j", "l"]);
  await nodes.flush();
  const { scanKeys } = OverlayTransaction.prototype;
  const visits = new Map<OverlayTransaction, number>();
  vi.spyOn(OverlayTransaction.prototype, "scanKeys").mockImplementation(function (
    this: OverlayTransaction,
    span,
    visit,
  ) {
    return scanKeys.call(this, span, (...parts) => {
      visits.set(this, (visits.get(this) ?? 0) + 1);
      return visit(...parts);
    });
  });
  assert.deepEqual(await clients[2].call(["EVAL", DELETE_PREFIX, "0", "k*"]), keys);
  // Each slot has 250 keys. The bound allows for a second run of the script, in case the first one ran out of time.
  expect(Math.max(...visits.values())).toBeLessThan(8 * 250);
  await nodes.caughtUp();
  const counts = [0, 1, 2, 3].map((slot) => nodes.node(1).plane.executors.find(tableId(1), slot)?.recordCount ?? 0);
  expect(counts.reduce((sum, count) => sum + count)).toBe(2);
});

test("a SCAN cursor can be passed between scripts, transactions and plain commands", async () => {
  const { clients } = await openOrdered({ slots: 4 });
  const keys = numberedKeys("k", 35);
  await setKeys(clients[0], keys);
  const pages = await scanPages(async (cursor, index) => {
    if (index === 1) return ((await exec(clients[1], `SCAN ${cursor} MATCH k*`)) as unknown[])[0];
    if (index === 3) return await clients[2].call(`SCAN ${cursor} MATCH k*`);
    return await clients[2].call(["EVAL_RO", "return redis.call('scan', ARGV[1], 'match', 'k*')", "0", cursor]);
  });
  expect([pages.length, keysOf(pages)]).toEqual([4, keys]);
});

test.each([
  { name: "a range", options: { firstKeys: ["", "k", "l"] }, prefix: "k", slot: 1, isReady: true },
  { name: "a hash tag", options: { slots: 8 }, prefix: "{a}", slot: 7, isReady: true },
  { name: "a hash tag whose slot has no index", options: { slots: 8 }, prefix: "{a}", slot: 7, isReady: false },
])(
  "in a Spread table, a transaction may scan only within one slot: $name",
  async ({ options, prefix, slot, isReady }) => {
    const { clients, setIndex } = await openOrdered({ ...options, isSpread: true });
    const [client] = clients;
    const keys = numberedKeys(prefix, 50);
    await setKeys(client, [...keys, "b", "z"]);
    if (!isReady) await setIndex({ missingIn: slot });
    expect(await exec(client, `KEYS ${prefix}*`, `PKSCANRANGE string ${prefix}00048 ${prefix}9`)).toEqual([
      keys,
      ["", keys.slice(48)],
    ]);
    const refusals = await client.pipeline("MULTI", "GET b", `KEYS ${prefix}*`, "KEYS *", "DISCARD");
    expect(refusals.slice(2, 4)).toEqual(Array(2).fill({ error: expect.stringMatching(/^CROSSSLOT/) }));
    const remove = (key: string) => client.call(["EVAL", DELETE_PREFIX, "1", key, `${prefix}*`]);
    expect(await remove("b")).toMatchObject({ error: expect.stringMatching(/non local key/) });
    const deleted = (await remove(prefix)) as string[];
    expect(isReady ? deleted : deleted.sort()).toEqual(keys);
    expect(await client.call("KEYS *")).toEqual(["b", "z"]);
  },
);
