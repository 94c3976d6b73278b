import { afterEach, expect, test } from "vitest";
import { SlotLoads } from "../../../node/member/slot-loads.ts";
import { LinkedNodes } from "../../support/nodes/linked-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

const KEY_COUNT = 600;
const VALUE_BYTES = 1000;
let nodes: LinkedNodes;
afterEach(() => nodes.stop());

test("the size by which moves are planned does not grow with the blind overwrites of an approximate slot", async () => {
  nodes = await new LinkedNodes({ slots: 1, cacheBytes: 256 * 1024, table: { keyCount: "Approximate" } }).start();
  const { engine, replicas } = nodes.node(0).plane;
  const write = async () => {
    const value = "x".repeat(VALUE_BYTES);
    await nodes.client(0).askAll(Array.from({ length: KEY_COUNT }, (_, i) => ["SET", `k${i}`, value]));
    await nodes.flush();
  };
  const readPlannedBytes = () => new SlotLoads().report([...replicas.all()], 0, true)?.[0]?.[1];
  await write();
  await waitFor(async () => String(await nodes.client(0).call("INFO stats")).includes("key_counts_exact:1"));
  const exactBytes = nodes.usedBytes;
  expect(readPlannedBytes()).toBe(exactBytes);
  await engine.sweeper.stop();
  for (let pass = 0; pass < 4; pass++) await write();
  expect(nodes.usedBytes).toBeGreaterThan(2 * exactBytes);
  expect(readPlannedBytes()).toBe(exactBytes);
});
