import { expect, test } from "vitest";
import { listDownPeers } from "../../../../../operator/manager/failover/core/down-peers.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const [lost, witness] = [nodeIdOf(1), nodeIdOf(2)];

test.each([
  ["has died", { isAlive: false, isReady: true, isWitnessed: false }, true],
  ["is starting or stopping", { isAlive: true, isReady: false, isWitnessed: false }, true],
  ["is cut off from all nodes, but not from the manager", { isAlive: true, isReady: true, isWitnessed: false }, false],
  [
    "is cut off from the manager, but not from a third node",
    { isAlive: false, isReady: true, isWitnessed: true },
    false,
  ],
])("listDownPeers judges an unreachable peer that %s", (_, { isAlive, isReady, isWitnessed }, isDown) => {
  const peers = [lost, witness].map((node) => ({ node, isReachable: node === witness, silentMs: 0 }));
  const downPeers = listDownPeers(peers, {
    isAlive: (node) => node === witness || isAlive,
    reportOf: (node) =>
      node === lost
        ? { isReady, peers: [] }
        : { isReady: true, peers: [{ node: lost, isReachable: isWitnessed, silentMs: 0 }] },
  });
  expect(downPeers).toEqual(isDown ? [lost] : []);
});
