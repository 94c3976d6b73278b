/** Tests a replicator's calls to nodes, with real nodes on loopback and with a fake channel that the test answers. */

import { setImmediate as nextIteration } from "node:timers/promises";
import { describe, expect, test, vi } from "vitest";
import { StandbyLinks } from "../../../../backup/standby/links/standby-links.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { replicaId, tableId } from "../../../../node/meta/ids.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import type { Channel } from "../../../../node/replication/channel.ts";
import type { ReplicaLog } from "../../../../node/shard/replica/replica-log.ts";
import { MAX_PIECE_BYTES } from "../../../../node/shard/standby/standby-slot.ts";
import { MAX_STANDBY_BYTES, MAX_STANDBY_CALLS } from "../../../../node/wire/replication/standby.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { CLAIM, cutOf, StandbyNodes } from "../../../support/nodes/standby-nodes.ts";
import { nodeIdOf, topologyNode } from "../../../support/topology-arbitrary.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TABLE = tableId(1);
const START = { term: 0, index: 0, crc: 0 };
const STATE = { position: START, nowMs: 0, keyCount: 0, expiringCount: 0, sizeBytes: 0 };
const LONG_MS = 20_000;

const replicaAt = (nodes: StandbyNodes, index: number) => nodes.node(index).plane.replicas.find(TABLE, 0) as ReplicaLog;
const codeOfFailure = (call: Promise<unknown>) =>
  call.then(
    () => "none",
    (error: OperatingError) => error.code,
  );
const entriesOf = (count: number, sizeBytes: number) =>
  Array.from({ length: count }, (_, at) => ({ key: Buffer.from([at]), value: Buffer.alloc(sizeBytes, at) }));

/** Replaces the result of the leader's `stageCopy` with a mock that only records its calls. */
function replaceStager(nodes: StandbyNodes) {
  const stager = { write: vi.fn(async () => {}), finish: vi.fn(async () => {}), abort: vi.fn(async () => {}) };
  vi.spyOn(replicaAt(nodes, 0).standby, "stageCopy").mockResolvedValue(stager);
  return stager;
}

describe("a replicator's links to real nodes", () => {
  test("a large slot copy and a large log entry reach both the leader and its follower", async () => {
    const nodes = await StandbyNodes.open();
    const { slot } = nodes;
    await nodes.write(...Array.from({ length: 50 }, (_, at) => ["SET", `k${at}`, "v".repeat(100_000)]));
    await nodes.copy();
    await nodes.replicate(["SET", "large", "w".repeat(2.5 * MAX_PIECE_BYTES)], "SET small 1");
    await nodes.write("SET never 1");
    await nodes.stage();
    expect((await slot.status()).staged).toEqual({
      kind: "entries",
      cut: cutOf(3),
      last: nodes.source.replica(0).last,
    });
    await slot.discard(CLAIM);
    await slot.seal(CLAIM, cutOf(2));
    expect(await slot.confirm(LONG_MS)).toEqual({ behindCount: 0 });
    expect(replicaAt(nodes, 1).last).toEqual(replicaAt(nodes, 0).last);
    expect(await slot.status()).toMatchObject({ claim: CLAIM, cut: cutOf(2), staged: undefined, sealed: cutOf(2) });
    expect(await nodes.client(2).pipeline("DBSIZE", "STRLEN large")).toEqual([52, 2.5 * MAX_PIECE_BYTES]);
    expect(nodes.complaints).toEqual([]);
  });

  test("a sealed slot is confirmed only when a power cut would take nothing from its leader or its follower", async () => {
    const nodes = await StandbyNodes.open();
    const [leader, follower] = [nodes.node(0), nodes.node(1)];
    await nodes.write("SET copied 1");
    await nodes.copy();
    await nodes.replicate("SET logged 1");
    await nodes.slot.confirm(LONG_MS);
    follower.files.holdsSyncs = true;
    await nodes.slot.seal(CLAIM, cutOf(2));
    const whole = { keyCount: nodes.leader.recordCount, entryCount: leader.entryCount };
    const early = await nodes.slot.confirm(50).finally(() => follower.files.releaseSyncs());
    expect([early, await leader.countAfterPowerCut()]).toEqual([{ behindCount: 1 }, whole]);
    expect([await nodes.slot.confirm(LONG_MS), await follower.countAfterPowerCut()]).toEqual([
      { behindCount: 0 },
      whole,
    ]);
  });

  test("a node's refusal reaches the caller with its error code and the node's name", async () => {
    const nodes = await StandbyNodes.open();
    const topology = nodes.topology.value;
    const message = expect.stringContaining(`node ${topology.nodes.get(nodeIdOf(1))?.name}: slot 0 has claim 1`);
    await expect(nodes.slot.discard(2)).rejects.toMatchObject({ code: "Unclaimed", message });
    expect(await codeOfFailure(nodes.slot.apply(CLAIM, 7))).toBe("OutOfStep");
    for (const leader of [1, -1]) {
      const slots = topology.assignments.get(TABLE)?.map((one) => ({ ...one, leader })) ?? [];
      nodes.links.apply({ ...topology, assignments: new Map([[TABLE, slots]]) });
      expect(await codeOfFailure(nodes.slot.confirm(0))).toBe("NotLeading");
    }
    nodes.publish({ standby: undefined });
    expect(await codeOfFailure(nodes.slot.status())).toBe("NotStandby");
  });

  test("confirm counts a follower as behind while it installs a snapshot, but not if its node is down", async () => {
    const nodes = await StandbyNodes.open();
    const follower = replicaAt(nodes, 1);
    const install = follower.installSnapshot.bind(follower);
    const held = Promise.withResolvers<void>();
    const installing = vi.spyOn(follower, "installSnapshot").mockImplementation(async (...parts) => {
      await held.promise;
      return await install(...parts);
    });
    await nodes.write("SET a 1");
    await nodes.copy();
    await waitFor(() => installing.mock.calls.length > 0, { what: "the follower's snapshot" });
    expect([await nodes.slot.confirm(0), await nodes.slot.confirm(5)]).toEqual([
      { behindCount: 1 },
      { behindCount: 1 },
    ]);
    const confirmed = nodes.slot.confirm(LONG_MS);
    held.resolve();
    expect([await confirmed, follower.last]).toEqual([{ behindCount: 0 }, replicaAt(nodes, 0).last]);
    await nodes.stopNode(nodes.node(1));
    await nodes.replicate("SET a 2");
    expect(await nodes.slot.confirm(LONG_MS)).toEqual({ behindCount: 0 });
  });

  test("closing a link fails its pending calls, and aborts only unfinished slot copies", async () => {
    const nodes = await StandbyNodes.open();
    const finished = replaceStager(nodes);
    await (await nodes.slot.stageCopy(CLAIM, STATE)).finish(cutOf(1));
    const unfinished = replaceStager(nodes);
    const sender = await nodes.slot.stageCopy(CLAIM, STATE);
    const call = codeOfFailure(nodes.slot.status());
    await nodes.pool.stop();
    await waitFor(() => unfinished.abort.mock.calls.length === 1, { what: "the abort" });
    const later = [sender.finish(cutOf(2)), nodes.slot.status()].map(codeOfFailure);
    expect(await Promise.all([call, ...later])).toEqual(["NotLeading", "NotLeading", "NotLeading"]);
    expect(finished.abort).not.toHaveBeenCalled();
  });

  test("a failed write of a chunk aborts the slot copy, and the caller gets the error", async () => {
    const nodes = await StandbyNodes.open();
    const stager = replaceStager(nodes);
    stager.write.mockRejectedValueOnce(new OperatingError("NoRoom", "the disk is full"));
    const sender = await nodes.slot.stageCopy(CLAIM, STATE);
    const sent = sender.write(entriesOf(8, 100_000)).then(() => sender.finish(cutOf(1)));
    expect(await codeOfFailure(sent)).toBe("NoRoom");
    await sender.abort();
    expect([stager.write, stager.finish, stager.abort].map(({ mock }) => mock.calls.length)).toEqual([1, 0, 1]);
  });
});

describe("a replicator's link to a node that does not answer", () => {
  function open() {
    const clock = new VirtualClock();
    const links = new StandbyLinks({ clock, explain: () => undefined });
    const node = topologyNode(1);
    const ids: number[] = [];
    const send = (_name: string, id: number) => void ids.push(id);
    const channel: Channel = { peer: node.id, isOpen: true, hasBulkRoom: true, send, sendUrgent: send };
    const slots = [{ term: 1, leader: 0, replicas: [{ id: replicaId(1), node: node.id }] }];
    links.apply({ nodes: new Map([[node.id, node]]), assignments: new Map([[TABLE, slots]]) } as unknown as Topology);
    links.onOpen(channel);
    const answer = async (at: number): Promise<void> => {
      await nextIteration();
      links.handlers.standbyDone(channel, ids[at] as number, {});
      await nextIteration();
    };
    return { clock, links, channel, ids, answer, slot: links.at(TABLE, 0) };
  }

  test("apply waits for as long as the link is open, and other calls fail after two minutes", async () => {
    const { clock, links, channel, slot } = open();
    const codes: string[] = [];
    for (const call of [slot.status(), slot.apply(CLAIM, 1)]) void codeOfFailure(call).then((code) => codes.push(code));
    await nextIteration();
    clock.advance(3_600_000);
    await nextIteration();
    expect(codes).toEqual(["NotLeading"]);
    links.onClose(channel);
    await nextIteration();
    expect(codes).toEqual(["NotLeading", "NotLeading"]);
  });

  test.each([
    ["calls", 0, MAX_STANDBY_CALLS],
    ["bytes", MAX_PIECE_BYTES, MAX_STANDBY_BYTES / MAX_PIECE_BYTES],
  ])("the %s in flight are bounded", async (_, sizeBytes, limit) => {
    const { slot, ids, answer } = open();
    const piece = { claim: CLAIM, after: START, number: 0, bytes: Buffer.alloc(sizeBytes) };
    for (let count = 0; count < limit + 5; count++) void slot.stage(piece);
    await answer(0);
    expect(ids).toHaveLength(limit + 1);
  });

  test("a slot copy has at most 32 chunks in flight", async () => {
    const { slot, ids, answer } = open();
    const opening = slot.stageCopy(CLAIM, STATE);
    await answer(0);
    void (await opening).write(entriesOf(100, 96 * 1024));
    await answer(1);
    expect(ids).toHaveLength(1 + 32 + 1);
  });
});
