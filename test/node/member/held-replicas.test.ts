import { expect, test } from "vitest";
import { HeldReplicas } from "../../../node/member/held-replicas.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

/** Creates a `HeldReplicas` over fake lists of replicas and peers, which the test can change. */
function scene() {
  const clock = new VirtualClock();
  const replicas: { table: number; slot: number; replica: number; role: string; shard: { isServing: boolean } }[] = [
    { table: 1, slot: 0, replica: 10, role: "recovering", shard: { isServing: false } },
    { table: 1, slot: 1, replica: 11, role: "recovering", shard: { isServing: false } },
  ];
  const peers = [{ name: "node-1", wasTried: false }];
  const following: { replica: number; isInSync: boolean }[] = [];
  const held = new HeldReplicas({
    clock,
    host: { all: () => replicas as unknown as SlotReplica[] },
    peering: { peers: () => peers as never, following: () => following as never },
  });
  return { clock, replicas, peers, following, held };
}

test("a restarted node has rejoined once it has dialled its peers and each of its replicas leads or is in sync", async () => {
  const { clock, replicas, peers, following, held } = scene();
  let isBack = false;
  const waited = held.back(10_000, undefined).then(() => {
    isBack = true;
  });
  expect(held.missing()).toMatch(/the links to node-1/);
  Object.assign(peers[0] as object, { wasTried: true });
  expect(held.missing()).toMatch(/2 replicas.*slot 0, table 1, has no role/);
  Object.assign(replicas[0] as object, { role: "leader" });
  expect(held.missing()).toMatch(/2 replicas.*replaying its log/);
  Object.assign(replicas[0] as object, { shard: { isServing: true } });
  Object.assign(replicas[1] as object, { role: "follower" });
  following.push({ replica: 11, isInSync: false });
  expect(held.missing()).toMatch(/1 replica to recover.*slot 1, table 1, is not in sync/);
  await clock.advanceAsync(1000);
  expect(isBack).toBe(false);
  Object.assign(following[0] as object, { isInSync: true });
  await clock.advanceAsync(1000);
  await waited;
  expect(held.missing()).toBeUndefined();
});

test("the wait to rejoin ignores dropped replicas, new replicas, and replicas that were ready once", () => {
  const { replicas, peers, held } = scene();
  peers.length = 0;
  replicas.shift();
  Object.assign(replicas[0] as object, { role: "leader", shard: { isServing: true } });
  replicas.push({ table: 2, slot: 0, replica: 12, role: "follower", shard: { isServing: false } });
  expect(held.missing()).toBeUndefined();
  Object.assign(replicas[0] as object, { shard: { isServing: false } });
  expect(held.missing()).toBeUndefined();
});

test("the wait to rejoin ends at its deadline or when it is aborted", async () => {
  const { clock, held } = scene();
  const waited = held.back(500, undefined);
  await clock.advanceAsync(700);
  await waited;
  const stopping = new AbortController();
  const aborted = expect(held.back(500, stopping.signal)).rejects.toThrow("stop");
  stopping.abort(new Error("stop"));
  await aborted;
});
