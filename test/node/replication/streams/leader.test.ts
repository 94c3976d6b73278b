/** Tests the leader's side of replication: the messages that a peer gets, and the streams that it can keep open. */

import { expect, it, vi } from "vitest";
import { silentLogger } from "../../../../node/base/log.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { Channel } from "../../../../node/replication/channel.ts";
import { FollowerTrack } from "../../../../node/replication/core/follower-track.ts";
import { Gate } from "../../../../node/replication/gate.ts";
import { ReplicationLeader } from "../../../../node/replication/streams/leader.ts";
import { LeaderStream } from "../../../../node/replication/streams/leader-stream.ts";
import { TableOutlets } from "../../../../node/replication/table-outlet.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const TABLE = tableId(1);

async function asked(slotCount: number) {
  const { host } = await ReplicaMachine.withReplicas(slotCount);
  for (const replica of host.all()) replica.becomeFollower(1);
  const leader = new ReplicationLeader({ clock: new VirtualClock(), logger: silentLogger, epoch: () => 1, host });
  const sent: { readonly name: string; readonly id: number }[] = [];
  const send = (name: string, id: number) => sent.push({ name, id });
  const channel = { peer: nodeIdOf(2), isOpen: true, hasBulkRoom: true, send, sendUrgent: send } as Channel;
  leader.onOpen(channel);
  const last = { term: 0, index: 0, crc: 0 };
  const fetch = (id: number, slot: number) =>
    leader.handlers.binlogSyncOpen(channel, id, {
      table: TABLE,
      slot,
      replica: 900,
      term: 2,
      epoch: 1,
      canResume: false,
      wantsSnapshot: false,
      isFetch: true,
      windowBytes: 1024,
      last,
    });
  /** Whether the leader has the stream. Acknowledging unsent entries throws for an open stream, and is ignored otherwise. */
  const isServed = (id: number) => {
    const streams = [{ stream: id, appendedIndex: 99, durableIndex: 99 }];
    try {
      leader.handlers.binlogSyncAck(channel, 0, { streams });
      return false;
    } catch {
      return true;
    }
  };
  return { leader, channel, sent, fetch, isServed };
}

it("a repeated fetch of a slot replaces the peer's earlier stream for that slot", async () => {
  const { sent, fetch, isServed } = await asked(2);
  for (let id = 1; id <= 1000; id++) fetch(id, 0);
  fetch(1001, 1);
  expect(sent.filter(({ name }) => name === "binlogSyncRefused")).toEqual([]);
  expect(Array.from({ length: 1001 }, (_, i) => i + 1).filter(isServed)).toEqual([1000, 1001]);
});

it("a peer can fetch 16,384 slots at once, and closing its link ends all those streams", async () => {
  const { leader, channel, sent, fetch, isServed } = await asked(16_384);
  for (let slot = 0; slot < 16_384; slot++) fetch(slot + 1, slot);
  expect(sent.filter(({ name }) => name === "binlogSync").length).toBe(16_384);
  expect([1, 8000, 16_384].every(isServed)).toBe(true);
  leader.onClose(channel);
  expect([1, 8000, 16_384].some(isServed)).toBe(false);
});

// A newer snapshot would need a flush. In a consistent table, a flush waits for a commit, which may need this follower.
it("a diverged follower is offered a snapshot that need not be newer than its own last index", async () => {
  const { host } = await ReplicaMachine.withReplicas(1);
  const [log] = host.all();
  if (log === undefined) throw new Error("the machine has no replica");
  const openSnapshot = vi.spyOn(log, "openSnapshot").mockRejectedValue(new Error("not needed"));
  const send = () => {};
  const channel = { peer: nodeIdOf(2), isOpen: true, hasBulkRoom: true, send, sendUrgent: send } as Channel;
  const stream = new LeaderStream({
    id: 1,
    outlet: new TableOutlets(() => undefined).of(channel, TABLE),
    log,
    term: 2,
    startedAt: undefined,
    epoch: 1,
    track: new FollowerTrack(),
    snapshots: new Gate(1),
    onProgress: () => {},
  });
  stream.open({
    table: TABLE,
    slot: 0,
    replica: 900,
    term: 2,
    epoch: 1,
    last: { term: 1, index: 7, crc: 1 },
    canResume: false,
    wantsSnapshot: true,
    isFetch: false,
    windowBytes: 1024,
  });
  await expect.poll(() => openSnapshot.mock.calls.map(([index]) => index)).toEqual([6]);
});
