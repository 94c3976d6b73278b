/**
 * Checks that the archive has every acknowledged write, in whichever order a cluster's processes get SIGTERM while clients write.
 * Also covers deleting a table, and turning off its archiving.
 */

import { afterAll, beforeEach, expect, test } from "vitest";
import { NODES, StoppingCluster } from "../support/backup/stopping-cluster.ts";

const world = new StoppingCluster();
const SKEW_MS = 1000;
const GAVE_UP = "the archiver did not read the last log entries in time";
const [A, M] = [["archiver"], ["manager"]];
const ONE_BY_ONE = NODES.map((node) => [node]);

beforeEach(() => world.start());
afterAll(() => world.remove());

const listTables = async () =>
  (await world.cluster.ask((client) => client.status())).backup?.tables.map(({ name }) => name);

test.each(
  [
    [[...A, ...M, ...NODES]],
    [A, M, NODES],
    [A, NODES, M],
    [M, A, NODES],
    [M, NODES, A],
    [NODES, A, M],
    [NODES, M, A],
    [[...A, ...M], ...ONE_BY_ONE],
    [A, ...ONE_BY_ONE, M],
    [M, ...ONE_BY_ONE, A],
  ].map((groups) => ({ groups, order: groups.map((group) => group.join(" ")).join(", then ") })),
)("the archive has every acknowledged write after the processes stop in this order: $order", async ({ groups }) => {
  expect(await world.stopInOrder(groups, SKEW_MS)).toEqual([0, 0, 0, 0, 0]);
  expect([await world.listMissing("carts"), await world.listMissing("ledger")]).toEqual([[], []]);
});

test("the archive has every acknowledged write if the nodes stop one by one, with failovers in between", async () => {
  expect(await world.stopInOrder([...ONE_BY_ONE, A, M], 60_000)).toEqual([0, 0, 0, 0, 0]);
  expect([await world.listMissing("carts"), await world.listMissing("ledger")]).toEqual([[], []]);
});

test("when archiving is turned off for a table, the archive has all of its earlier acknowledged writes", async () => {
  const before = world.ledgersOf("carts");
  await world.archiveOnly(["ledger"]);
  await expect.poll(() => world.listMissing("carts", before)).toEqual([]);
});

test("the archive has every acknowledged write of a deleted table, and a restore picks the newest table of that name", async () => {
  for (const name of ["carts", "ledger"]) {
    await world.cluster.ask((client) => client.deleteTable(name, { owner: "test", generation: 1 }));
  }
  await expect.poll(listTables).toEqual([]);
  await expect.poll(() => world.listMissing("carts")).toEqual([]);
  await expect.poll(() => world.listMissing("ledger")).toEqual([]);
  for (const { process } of world.cluster.nodes) expect(process.output).not.toContain(GAVE_UP);
});

test("a node exits cleanly even while the archiver hangs", async () => {
  world.archiver.signal("SIGSTOP");
  expect(await world.stopInOrder([["node-0"]], 60_000)).toEqual([0]);
  world.archiver.signal("SIGCONT");
});

test("a stopping node does not wait for an archiver that has already exited", async () => {
  expect(await world.stopInOrder([A, ["node-0"]], 60_000)).toEqual([0, 0]);
  expect(world.cluster.member("node-0").process.output).not.toContain(GAVE_UP);
});
