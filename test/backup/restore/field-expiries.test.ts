/** Tests that a restore keeps the expiries of hash fields, from a base copy or the log, for hashes sent whole or in pieces. */

import { expect, test } from "vitest";
import { startBench } from "../../support/backup/restore-bench.ts";
import { waitFor } from "../../support/wait-for.ts";

const FAR_MS = 4_000_000_000_000;
const VALUES = { small: "v", large: "v".repeat(4000) };
const FIELDS = Array.from({ length: 300 }, (_, i) => `f${i}`);

test("a restore keeps the expiries of hash fields, and omits the fields that have expired since the backup", async () => {
  const bench = await startBench();
  const { source, client } = bench;
  await source.client.askAll([["DEBUG", "SET-ACTIVE-EXPIRE", 0]]);
  for (const [key, value] of Object.entries(VALUES)) {
    await source.client.askAll([
      ["HSET", key, ...FIELDS.flatMap((field) => [field, value])],
      ...FIELDS.slice(100).map((field, i) => ["HPEXPIREAT", key, FAR_MS + (i % 5), "FIELDS", 1, field]),
      ["HPEXPIRE", key, 50, "FIELDS", 2, "f0", "f1"],
    ]);
  }
  await source.copy();
  await source.client.askAll([
    ["COPY", "large", "{large}logged"],
    ["HPERSIST", "{large}logged", "FIELDS", 1, "f100"],
    ["HSETEX", "gone", "PX", 50, "FIELDS", 1, "f", "v"],
  ]);
  await source.seal();
  await waitFor(async () => (await source.client.ask("EXISTS", "gone")) === 0);
  await bench.restore();
  for (const key of [...Object.keys(VALUES), "{large}logged", "gone"]) {
    for (const command of [
      ["HPEXPIRETIME", key, "FIELDS", FIELDS.length, ...FIELDS],
      ["HMGET", key, ...FIELDS],
    ]) {
      expect(await client.call(command)).toEqual(await source.client.call(command));
    }
  }
  expect(await client.ask("HLEN", "large")).toBe(FIELDS.length - 2);
});
