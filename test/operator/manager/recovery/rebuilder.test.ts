import { afterEach, expect, test } from "vitest";
import { HastyClock } from "../../../support/clocks/hasty-clock.ts";
import { Playground, putClusterRequest, putTableRequest, waitForLeader } from "../../../support/managers/managers.ts";
import { notesOf } from "../../../support/managers/notes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const playground = new Playground();
afterEach(() => playground.stop());

/** Starts two nodes with a table, and then stops the manager and the second node. */
async function loseMetadata() {
  const { manager, store: former } = await playground.manager(await playground.embedded());
  const { url } = await waitForLeader([manager]);
  const client = playground.client([{ url }]);
  const [first, second] = [await playground.node([url], { name: "a" }), await playground.node([url], { name: "b" })];
  await client.putCluster(putClusterRequest(2));
  await client.putTable("orders", putTableRequest({ slots: 2 }));
  await waitFor(() => [first, second].every(({ agent }) => agent.topologySaver.kept?.assignments.size === 1));
  const { clusterId } = await client.status();
  await manager.stop();
  await second.agent.stop();
  // Speed the manager's clock up, because a rebuild waits seven seconds for other nodes.
  const start = async (rebuildClusterId: string, store?: Awaited<ReturnType<Playground["embedded"]>>) => {
    const options = { port: Number(new URL(url).port), rebuildClusterId, clock: new HastyClock(5), leaseTtlMs: 60_000 };
    return await playground.manager(store ?? (await playground.embedded()), options);
  };
  const says = (text: string) =>
    expect.poll(async () => notesOf(await client.status()).join(), { timeout: 20_000 }).toContain(text);
  return { url, client, first, second, clusterId, start, says, former };
}

test("a rebuilding manager serves no topology and accepts no change while a node is missing, even after a restart", async () => {
  const { url, client, first, second, clusterId, start, says } = await loseMetadata();
  const before = first.agent.current();
  const { manager, store } = await start(clusterId);
  await says("waiting for 1 of 2 nodes: b");
  await manager.stop();
  await start(clusterId, store);
  await says("waiting for 1 of 2 nodes: b");
  const refusal = { code: "ManagerSettling", message: expect.stringContaining("rebuilding the metadata") };
  await expect(client.putTable("orders", putTableRequest({ slots: 2 }))).rejects.toMatchObject(refusal);
  await expect(client.tables()).rejects.toMatchObject(refusal);
  await expect(client.topology()).rejects.toMatchObject(refusal);
  expect(await client.status()).toMatchObject({ isReady: false, isSettling: true });
  expect(first.agent.current()).toBe(before);

  // Its disk is lost, so an empty node takes its name.
  const replacement = await playground.node([url], { name: "b" });
  const after = await waitFor(() => replacement.agent.current());
  expect(after.tables).toEqual(before?.tables);
  expect((await client.node(second.nodeId)).state).toBe("retired");
  expect(first.fatal).toEqual([]);
});

test("if all nodes return empty under their old names, their slots wait as lost, and a rebuild brings the old disks back", async () => {
  const { url, client, first, second, clusterId, start, former } = await loseMetadata();
  await first.agent.stop();
  const readSlots = async () => (await client.table("orders").catch(() => undefined))?.slots;
  const { manager } = await start(clusterId, former);
  const empty = [await playground.node([url], { name: "a" }), await playground.node([url], { name: "b" })];
  await waitFor(() => empty.every(({ agent }) => agent.isConfirmed));
  await expect.poll(readSlots, { timeout: 20_000 }).toMatchObject({ withLeader: 0, lost: 2 });
  for (const { agent } of empty) await agent.stop();
  await manager.stop();

  await start(clusterId);
  const restart = ({ nodeId, directory }: typeof first, name: string) =>
    playground.node([url], { name, nodeId, directory, clusterId: first.clusterId });
  const old = [await restart(first, "a"), await restart(second, "b")];
  await expect.poll(readSlots, { timeout: 20_000 }).toMatchObject({ withLeader: 2, lost: 0 });
  expect(old.flatMap(({ fatal }) => fatal)).toEqual([]);
  expect((await client.nodes()).map(({ id }) => id).sort()).toEqual([first.nodeId, second.nodeId].sort());
});

test("a rebuild with a mistyped cluster id reports the mismatch; existing nodes keep running, and new nodes do not get the wrong id", async () => {
  const { url, first, clusterId, start, says } = await loseMetadata();
  await start("f".repeat(32));
  const empty = await playground.node([url], { name: "c" });
  await empty.agent.admitted;
  await says(`the nodes that call belong to cluster ${clusterId}, not ${"f".repeat(32)}`);
  expect([first.fatal, empty.clusterId]).toEqual([[], undefined]);
});

test("a rebuild leaves a store with the same cluster unchanged, and refuses another cluster's store", async () => {
  const store = await playground.embedded();
  const { manager } = await playground.manager(store);
  const { clusterId = "" } = await waitForLeader([manager]);
  await manager.stop();
  await expect(playground.manager(store, { rebuildClusterId: "f".repeat(32) })).rejects.toMatchObject({
    code: "WrongCluster",
  });
  const again = await waitForLeader([(await playground.manager(store, { rebuildClusterId: clusterId })).manager]);
  expect(await playground.client([again]).putCluster(putClusterRequest(1))).toMatchObject({ clusterId });
});
