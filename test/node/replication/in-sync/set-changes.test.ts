/** Tests when a leader asks the manager to drop a follower from the in-sync set, or to admit one. */

import { describe, expect, it } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { replicaId } from "../../../../node/meta/ids.ts";
import { DEFAULT_DETECTION_MS } from "../../../../node/meta/lease-rules.ts";
import type { Channel } from "../../../../node/replication/channel.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { SyncNodes } from "../../../support/nodes/sync-nodes.ts";
import { nodeIdOf, topologyNode } from "../../../support/topology-arbitrary.ts";

const SLOTS = [0, 1, 2, 3];
/** How long a leader waits for a node's first link. */
const START_MS = 5000;
/** Long enough for a stalled follower to be dropped. */
const DETECTED_MS = DEFAULT_DETECTION_MS + 600;

/** Returns the slots that the requests name, in order and without repetitions. */
function slotsOf(requests: readonly (readonly unknown[])[]): unknown[] {
  return [...new Set(requests.map((request) => request[1]))].toSorted();
}

async function stopFollower(cluster: SyncNodes): Promise<void> {
  await cluster.finish(cluster.nodes.stopNode(cluster.nodes.node(1)));
  await cluster.settle();
}

describe("a leader asks for a drop", () => {
  it("when the follower's link has stayed closed, and goes on waiting until it sees the topology", async () => {
    const cluster = await SyncNodes.open();
    const follower = cluster.log(0, 1).replica;
    await stopFollower(cluster);
    const held = await cluster.write(cluster.client(), "INCR b\r\n");
    expect(cluster.drops).toEqual([]);
    await cluster.pass(400);
    expect(cluster.drops[0]).toEqual([1, 0, 1, follower, "unlinked"]);
    expect(slotsOf(cluster.drops)).toEqual(SLOTS);
    const later = cluster.client().send("INCR a\r\n");
    await cluster.pass(500);
    expect([held.received, later.received, await cluster.client().call("GET a")]).toEqual(["", "", null]);
    cluster.mark(["member", "out"]);
    await held.expect(":1\r\n");
    await later.expect(":1\r\n");
  });

  it("when the follower owes an acknowledgement for the detection time, but not while it owes none", async () => {
    const cluster = await SyncNodes.open();
    cluster.holdAcks();
    await cluster.pass(DETECTED_MS);
    await cluster.write(cluster.client(), "INCR b\r\n");
    await cluster.pass(DEFAULT_DETECTION_MS - 400);
    expect(cluster.drops).toEqual([]);
    await cluster.pass(1000);
    expect([cluster.dropReasons, slotsOf(cluster.drops)]).toEqual([["stalled"], SLOTS]);
  });

  it("when the follower cannot write its log", async () => {
    const cluster = await SyncNodes.open();
    const { files } = cluster.nodes.node(1);
    files.freeBytes = 0;
    await cluster.write(cluster.client(), command("SET", "b", "x".repeat(10_000)));
    await cluster.passUntil(() => cluster.drops.length > 0);
    expect(cluster.dropReasons).toEqual(["unwritable"]);
    files.freeBytes = Number.POSITIVE_INFINITY;
    cluster.nodes.complaints.length = 0;
  });

  it("when a reply waits for a follower that needs a snapshot", async () => {
    const cluster = await SyncNodes.open({ table: { leaders: undefined } });
    const followers = cluster.leader.peering.replication.leader.followersOf(cluster.log(0));
    present(followers?.get(cluster.log(0, 1).replica), "the follower").track.become("copying");
    await cluster.write(cluster.client(), "INCR b\r\n");
    await cluster.pass(400);
    expect([cluster.dropReasons, slotsOf(cluster.drops)]).toEqual([["copying"], [0]]);
  });

  it("at once when the follower announces its stop, and writes go on meanwhile", async () => {
    const cluster = await SyncNodes.open();
    const { leader } = cluster.leader.peering.replication;
    const channel = leader.followersOf(cluster.log(0))?.get(cluster.log(0, 1).replica)?.stream?.channel;
    const { handlers } = cluster.leader.peering.replication.cleanStop.accepted;
    handlers.stopping(present(channel, "the follower's link"), 0, { isDrained: false });
    expect([cluster.dropReasons, slotsOf(cluster.drops)]).toEqual([["stopping"], SLOTS]);
    await cluster.client().send("INCR b\r\n").expect(":1\r\n");
  });

  it("for a follower that a move removes, once its replacement is a member", async () => {
    const cluster = await SyncNodes.open({ marks: ["member", "member", 5] });
    const [from, to] = [cluster.log(0, 1).replica, cluster.log(0, 2).replica];
    cluster.change((_, slot) => (slot === 0 ? { move: { from, to } } : {}));
    await cluster.pass(400);
    expect(cluster.drops).toEqual([]);
    cluster.mark(["member", "member", "member"]);
    await cluster.settle();
    expect(cluster.drops[0]).toEqual([1, 0, 1, from, "moved"]);
    expect(slotsOf(cluster.drops)).toEqual([0]);
  });

  it("at once for its fenced predecessor, but only after it has synced the log that it inherited", async () => {
    const cluster = await SyncNodes.open();
    const { topology } = cluster.nodes;
    await cluster.nodes.node(1).peering.replication.roles.stop();
    cluster.leader.files.holdsSyncs = true;
    await cluster.write(cluster.client(), "INCR b\r\n");
    const bars = { [nodeIdOf(2)]: { epoch: topology.value.epoch + 1, isLifted: false } };
    topology.value = { ...topology.value, leases: { granters: [], sinceEpoch: 1, bars, detectionMs: 2000 } };
    cluster.change(() => ({ term: 2 }));
    await cluster.pass(400);
    expect(cluster.drops).toEqual([]);
    cluster.leader.files.releaseSyncs();
    await cluster.settle();
    expect([cluster.dropReasons, cluster.drops[0]?.[2]]).toEqual([["fenced"], 2]);
  });
});

describe("a leader asks for no drop, and fails no reply,", () => {
  it("while bytes move on a slow follower's link", async () => {
    const cluster = await SyncNodes.open();
    cluster.holdAcks();
    const client = await cluster.write(cluster.client(), "INCR b\r\n");
    const filler = cluster.client();
    for (let second = 0; second < 8; second++) {
      await cluster.write(filler, command("SET", "c", "x".repeat(150_000)));
      await cluster.pass(1000);
      expect(cluster.drops).toEqual([]);
    }
    cluster.releaseAcks();
    await client.expect(":1\r\n");
  });

  it("while a command blocks the follower's thread", async () => {
    const cluster = await SyncNodes.open();
    cluster.leader.peering.replication.setChanges.owed.blocked.probe = async () => true;
    cluster.holdAcks();
    const client = await cluster.write(cluster.client(), "INCR b\r\n");
    await cluster.pass(8000);
    cluster.releaseAcks();
    await client.expect(":1\r\n");
    expect(cluster.drops).toEqual([]);
  });

  it("while it is stopping itself", async () => {
    const cluster = await SyncNodes.open();
    cluster.leader.peering.replication.cleanStop.announce();
    await stopFollower(cluster);
    await cluster.pass(DETECTED_MS);
    expect(cluster.drops).toEqual([]);
  });
});

describe("a follower on a node that has only just registered", () => {
  /** Gives each slot a member on a new node, which does not dial the leader. */
  function addStartingNode(cluster: SyncNodes): void {
    const { topology } = cluster.nodes;
    const node = topologyNode(4, { peerPort: cluster.nodes.node(2).peering.port });
    topology.replace({ nodes: new Map([...topology.value.nodes, [node.id, node]]) });
    cluster.change(({ term, replicas }, slot) => ({
      term: term + 1,
      replicas: [...replicas, { id: replicaId(100 + slot), node: node.id, isSetMember: true }],
    }));
  }

  it("is dropped only if it has not connected after the time that a start may take", async () => {
    const cluster = await SyncNodes.open();
    addStartingNode(cluster);
    await cluster.pass(START_MS - 400);
    expect(cluster.drops).toEqual([]);
    await cluster.pass(800);
    expect(cluster.dropReasons).toEqual(["unlinked"]);
  });

  it("gets the whole detection time to open its streams", async () => {
    const cluster = await SyncNodes.open();
    addStartingNode(cluster);
    await cluster.pass(DETECTED_MS);
    const { leader, setChanges } = cluster.leader.peering.replication;
    const send = () => {};
    const channel: Channel = { peer: nodeIdOf(4), isOpen: true, hasBulkRoom: true, send, sendUrgent: send };
    for (const listener of [leader, setChanges.accepted]) listener.onOpen(channel);
    await cluster.pass(DEFAULT_DETECTION_MS - 400);
    expect(cluster.drops).toEqual([]);
    await cluster.pass(1000);
    expect(cluster.dropReasons).toEqual(["stalled"]);
  });
});

describe("a leader reports a join", () => {
  it("only once the follower's mark is on its disk", async () => {
    const cluster = await SyncNodes.open({ marks: ["member", "out"] });
    cluster.kept = cluster.nodes.topology.value;
    cluster.mark(["member", 7]);
    await cluster.pass(400);
    expect(cluster.joins).toEqual([]);
    cluster.kept = undefined;
    await cluster.pass(200);
    expect(cluster.joins[0]).toEqual([1, 0, 1, cluster.log(0, 1).replica, 7]);
  });

  it.each([
    ["Together", []],
    [undefined, [1, 2, 3]],
  ] as const)(
    "only when the follower has the writes that were confirmed without it (leaders: %s)",
    async (leaders, early) => {
      const cluster = await SyncNodes.open({ marks: ["member", "out"], table: { leaders } });
      cluster.holdAcks();
      await cluster.client().call("INCR b");
      cluster.mark(["member", 7]);
      await cluster.pass(400);
      expect(slotsOf(cluster.joins)).toEqual(early);
      cluster.releaseAcks();
      await cluster.pass(200);
      expect(slotsOf(cluster.joins)).toEqual(SLOTS);
    },
  );
});
