/**
 * Tests multi-slot commands that do not fit into the client's lane (its ordered queue of calls).
 * clients/dispatch/pipelining.test.ts tests the commands that fit.
 */

import { expect, test } from "vitest";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import { countRoundTrips } from "../../../support/nodes/round-trips.ts";

const KEYS = Array.from({ length: 200 }, (_, i) => `k${i}`);
const connect = async () => (await openHarness({ nodeCount: 3, tables: [{ name: "default", slots: 64 }] })).client();

test("a connection's first MGET over all slots takes one round trip", async () => {
  const client = await connect();
  expect((await countRoundTrips(() => client.ask("MGET", ...KEYS))).tripCount).toBe(1);
});

test("a large MSET runs after the earlier commands of a pipeline, and before the later ones", async () => {
  const client = await connect();
  const mset = (value: string) => ["MSET", ...KEYS.flatMap((key) => [key, value])];
  const mget = ["MGET", ...KEYS];
  const large = "v".repeat(2000);
  const replies = await client.askAll([mget, mset("a"), mget, mset(large), mget, mset("b"), mget]);
  const expected = [null, "a", large, "b"].map((value) => KEYS.map(() => value));
  expect(replies.filter(Array.isArray)).toEqual(expected);
});
