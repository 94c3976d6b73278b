/** The forms of PKPATTERNMATCHDEL, on a standalone node. */

import { expect, test } from "vitest";
import { openNode } from "../../../support/nodes/open-nodes.ts";
import { numberedKeys, setKeys } from "../../../support/nodes/ordered-nodes.ts";

test.each([1, 4])(
  "PKPATTERNMATCHDEL accepts the syntax of both Pika 3.5 and Pika 4, in a table of %i slots",
  async (slots) => {
    const node = await openNode({ slots });
    const client = node.client();
    await setKeys(client, [...numberedKeys("k", 220), "", "*", "other"]);
    await client.pipeline("HSET kh f v", "RPUSH kl v", "SADD ks v", "ZADD kz 1 v", "XADD kx * f v", "JSON.SET kj $ 1");
    const run = (...forms: string[]) => client.pipeline(...forms.map((form) => `PKPATTERNMATCHDEL k* ${form}`.trim()));
    expect(await run("HASH", "list", "set", "zset", "stream", "ReJSON-RL", "hash")).toEqual([1, 1, 1, 1, 1, 1, 0]);
    expect(await run("", "string", "7", "string 1", "100", "")).toEqual([100, 100, 7, 1, 12, 0]);
    for (const pattern of ["", "\\*"]) expect(await client.call(["PKPATTERNMATCHDEL", pattern])).toBe(1);
    expect(await client.call("KEYS *")).toEqual(["other"]);
    const { live, replayed } = await node.digests();
    expect([replayed, node.complaints]).toEqual([live, []]);
  },
);

test("PKPATTERNMATCHDEL with invalid arguments deletes nothing", async () => {
  const client = (await openNode()).client();
  await client.call("SET k v");
  const cases = {
    "max must be from 1 to 100": [["0"], ["-1"], ["101"], ["1.5"], [""], ["string", "x"], ["9".repeat(30)]],
    "invalid DB": [["strings"], ["none"], ["5", "string"], ["", "5"]],
    "syntax error": [["string", "1", "1"]],
  };
  for (const [text, forms] of Object.entries(cases)) {
    for (const form of forms)
      expect(await client.call(["PKPATTERNMATCHDEL", "*", ...form])).toEqual({ error: expect.stringContaining(text) });
  }
  expect(await client.pipeline("DELOFTYPE 1 k", "EXISTS k")).toEqual([
    { error: expect.stringContaining("unknown command") },
    1,
  ]);
});
