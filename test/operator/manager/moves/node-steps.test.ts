/** Tests draining and retiring nodes through the manager's API, on both metadata stores. */

import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { codeOf } from "../../../../node/base/errors.ts";
import { atEpoch } from "../../../../operator/cli/steps/at-epoch.ts";
import type { ManagerClient } from "../../../../operator/manager/api/client.ts";
import { type Etcd, hasEtcd, startEtcd } from "../../../support/managers/etcd.ts";
import { Playground, putClusterRequest, putTableRequest, waitForLeader } from "../../../support/managers/managers.ts";
import { waitFor } from "../../../support/wait-for.ts";

const isEtcdThere = hasEtcd();
const play = new Playground();
let etcd: Etcd | undefined;
beforeAll(async () => {
  if (isEtcdThere) etcd = await startEtcd();
});
afterEach(() => play.stop());
afterAll(() => etcd?.stop());

const drain = async (client: ManagerClient, node: string, isDraining = true) =>
  atEpoch(client, (expectedEpoch) => client.drain(node, { expectedEpoch, isDraining, owner: "test" }));
/** Waits until the manager considers the node down, and then retires it. */
const retire = async (client: ManagerClient, node: string) => {
  await waitFor(async () => !(await client.node(node)).isAlive);
  return await atEpoch(client, (expectedEpoch) => client.retire(node, { expectedEpoch, isForced: false }));
};

describe.each(["embedded", ...(isEtcdThere ? ["etcd"] : [])])("on the %s store", (kind) => {
  const openStore = async () => (kind === "etcd" ? play.etcd(etcd?.url ?? "") : await play.embedded());

  test("a retired node fails with NodeRetired if it restarts on its old disk, but joins as a new node on an empty disk", async () => {
    const store = await openStore();
    const prefix = `/pika/test/leaving-${kind}`;
    const { manager } = await play.manager(store, { prefix });
    await waitForLeader([manager]);
    const client = play.client([manager]);
    await client.putCluster(putClusterRequest(2));
    await client.putTable("t", putTableRequest({ slots: 4, replicas: 2 }));
    for (const name of ["a", "b"]) await play.node([manager.url], { name });
    await waitFor(async () => (await client.status()).isReady);
    const third = await play.node([manager.url], { name: "c" });
    await waitFor(() => third.agent.isConfirmed);

    await expect(client.drain("c", { expectedEpoch: 0, isDraining: true, owner: "test" })).rejects.toMatchObject({
      code: "EpochChanged",
    });
    const drained = await drain(client, "c");
    expect(drained.node).toMatchObject({ name: "c", state: "draining", replicas: 0, tables: [], drainedBy: "test" });
    await client.putTable("u", putTableRequest({ slots: 4, replicas: 2 }));
    await waitFor(async () => (await client.table("u")).isReady);
    expect((await client.node("c")).replicas).toBe(0);
    expect((await drain(client, "c", false)).node).toMatchObject({ state: "active", drainedBy: null });
    await drain(client, "c");

    const { id } = await client.node("c");
    const early = { isForced: false };
    await expect(
      atEpoch(client, (expectedEpoch) => client.retire(id, { ...early, expectedEpoch })),
    ).rejects.toMatchObject({ code: "NodeAlive" });
    await third.agent.stop();
    expect((await retire(client, id)).node).toMatchObject({ id, state: "retired" });
    expect((await retire(client, id)).node.state).toBe("retired");
    await expect(client.node("c")).rejects.toMatchObject({ code: "NotFound" });

    // The retirement is stored, so the next manager knows of it too.
    await manager.stop();
    const next = await play.manager(store, { prefix });
    await waitForLeader([next.manager]);
    const again = play.client([next.manager]);
    expect((await again.node(id)).state).toBe("retired");
    const back = await play.node([next.manager.url], { ...third, name: "c" });
    await waitFor(() => back.fatal[0]);
    expect(back.fatal[0]).toMatchObject({ code: "NodeRetired" });
    const fresh = await play.node([next.manager.url], { name: "c" });
    await waitFor(() => fresh.agent.isConfirmed);
    expect(await again.node("c")).toMatchObject({ id: fresh.nodeId, state: "active" });
  });

  test("a draining node that still holds replicas is not retired, and the error lists them", async () => {
    const { manager } = await play.manager(await openStore(), { prefix: `/pika/test/holding-${kind}` });
    await waitForLeader([manager]);
    const client = play.client([manager]);
    await client.putCluster(putClusterRequest(1));
    await client.putTable("t", putTableRequest({ slots: 4, replicas: 1 }));
    const node = await play.node([manager.url], { name: "a" });
    await waitFor(async () => (await client.status()).isReady);
    expect((await drain(client, "a")).node.tables).toEqual([{ table: "t", leads: 4, replicas: 4, only: 4 }]);
    await node.agent.stop();
    await expect(retire(client, "a")).rejects.toMatchObject({
      code: "HoldsReplicas",
      message: expect.stringContaining("t: 4 replicas"),
    });
    const forced = { isForced: true };
    // A forced retirement waits longer before it considers a node dead, so it is refused with NodeAlive at first.
    const codeOfForced = () =>
      atEpoch(client, (expectedEpoch) => client.retire("a", { ...forced, expectedEpoch })).then(
        () => "retired",
        codeOf,
      );
    expect(await codeOfForced()).toBe("NodeAlive");
    const code = await waitFor(async () => [await codeOfForced()].find((each) => each !== "NodeAlive"));
    expect(code).toBe("HoldsReplicas");
  });
});
