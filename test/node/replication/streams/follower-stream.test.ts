/** Tests one replication stream of a follower. The test acts as the leader, and can block the follower's disk. */

import { beforeEach, expect, it, vi } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { CopyTotals } from "../../../../node/replication/core/copy-progress.ts";
import { NO_ANSWER } from "../../../../node/replication/core/leader-end.ts";
import { FollowerStream } from "../../../../node/replication/streams/follower-stream.ts";
import { GroupGate } from "../../../../node/replication/streams/group-gate.ts";
import type { SlotReplica } from "../../../../node/shard/replica/slot-replica.ts";
import type { MessageName, MessageOf } from "../../../../node/wire/messages.ts";
import type { LogPosition } from "../../../../node/wire/replication/binlog-sync.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { makeEntries, ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { appendSet, TestLog } from "../../../support/storage/test-log.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TERM = 2;

class TestChannel {
  readonly peer = nodeIdOf(1);
  readonly hasBulkRoom = true;
  isOpen = true;
  readonly sent: MessageName[] = [];

  send<N extends MessageName>(name: N, _id: number, _message: MessageOf<N>): void {
    this.sent.push(name);
  }

  sendUrgent<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void {
    this.send(name, id, message);
  }
}

let machine: ReplicaMachine;
let releaseDisk: () => void;
let clock: VirtualClock;
let replica: SlotReplica;
let stream: FollowerStream;
let channel: TestChannel;
let streamCount: number;
let acknowledged: number[];

beforeEach(async () => {
  clock = new VirtualClock();
  streamCount = 0;
  acknowledged = [];
  machine = await ReplicaMachine.withReplicas(1, 7);
  releaseDisk = machine.holdDisk();
  replica = machine.replica(0);
  replica.becomeFollower(TERM);
  channel = new TestChannel();
  stream = new FollowerStream(
    replica,
    { term: TERM, isFetch: false },
    {
      clock,
      logger: silentLogger,
      random: () => 0.5,
      epoch: () => 1,
      totals: new CopyTotals(),
      gate: new GroupGate({
        clock,
        findStream: () => stream,
        findLog: () => replica,
        streams: () => [],
        wantsTogether: () => false,
        listSiblings: (_, slot) => [slot],
        leaderHeardMs: () => 0,
      }),
      isLearner: () => false,
      onLearned: () => {},
      noteWhole: () => {},
      answerOn: () => NO_ANSWER,
      onLost: () => {},
      register: () => ++streamCount,
      unregister: () => {},
      acknowledge: ({ acknowledged: { appendedIndex } }) => acknowledged.push(appendedIndex),
    },
  );
  stream.connected(channel);
});

function sync(entries: readonly Buffer[], term = TERM): void {
  stream.onBinlogSync({ term, lastIndex: entries.length, entries });
}

/** Gives the follower five entries that the leader lacks. Returns while it is still saving them as lost writes. */
async function cutting(): Promise<void> {
  sync(await makeEntries(1, 5));
  machine.plane.executors.endTurn();
  stream.disconnected();
  stream.connected(channel);
  stream.onProbe({ term: TERM, positions: [{ term: 0, index: 0, crc: 0 }] });
  await settle();
  expect(stream.state).toBe("cutting");
}

it("a follower delays opening its stream until a log truncation has finished", async () => {
  await cutting();
  channel.sent.length = 0;
  stream.disconnected();
  stream.connected(channel);
  expect(stream.state).toBe("waiting");
  expect(channel.sent).toEqual([]);
  releaseDisk();
  await waitFor(() => stream.state !== "waiting");
  expect(channel.sent).toEqual(["binlogSyncOpen"]);
  expect(replica.last.index).toBe(0);
  expect(machine.watch.violations).toEqual([]);
});

it("a probe that waits for old log is dropped with its link, although the next link's stream has the same id", async () => {
  sync(await makeEntries(1, 5));
  machine.plane.executors.endTurn();
  const loads: (() => void)[] = [];
  const probeOnNewLink = (position: LogPosition | undefined): void => {
    streamCount = 0;
    stream.connected(channel);
    vi.spyOn(replica, "entriesFrom").mockImplementationOnce((_index, _maxBytes, wait) => {
      wait?.onLoading(new Promise((resolve) => loads.push(resolve)), false);
      return [];
    });
    stream.onProbe({ term: TERM, positions: [present(position, "a position")] });
  };
  probeOnNewLink(replica.positionAt(1));
  probeOnNewLink(replica.positionAt(4));
  const cutBehind = vi.spyOn(replica, "cutBehind");
  for (const endLoad of loads) endLoad();
  await settle();
  expect(cutBehind.mock.calls).toMatchObject([[{ index: 4 }]]);
});

it("a follower delays opening its stream until an interrupted snapshot is cleaned up", async () => {
  const begin = {
    term: TERM,
    position: { term: 1, index: 9, crc: 1 },
    nowMs: 0,
    keyCount: 1,
    expiringCount: 0,
    sizeBytes: 1,
  };
  stream.onSnapshotBegin({ ...begin, cause: "logGone" });
  await settle();
  expect(stream.state).toBe("copying");
  stream.disconnected();
  stream.connected(channel);
  expect(stream.state).toBe("waiting");
  releaseDisk();
  await waitFor(() => stream.state !== "waiting");
  expect(stream.state).toBe("opening");
  stream.onSnapshotBegin({ ...begin, cause: "logGone" });
  await settle();
  expect(machine.watch.violations).toEqual([]);
});

it("stop() waits for a log truncation in progress", async () => {
  await cutting();
  let isStopped = false;
  const stopping = stream.stop().then(() => {
    isStopped = true;
  });
  await settle();
  expect(isStopped).toBe(false);
  releaseDisk();
  await stopping;
  expect(replica.last.index).toBe(0);
});

it("a stream ignores entries, probes and snapshots from another term", async () => {
  sync(await makeEntries(1, 3), TERM - 1);
  sync(await makeEntries(1, 3), TERM + 1);
  machine.plane.executors.endTurn();
  expect(replica.last.index).toBe(0);
  expect(stream.state).toBe("opening");
  stream.onProbe({ term: TERM - 1, positions: [{ term: 0, index: 0, crc: 0 }] });
  const snapshot = { position: { term: 1, index: 9, crc: 1 }, nowMs: 0, keyCount: 1, expiringCount: 0, sizeBytes: 1 };
  stream.onSnapshotBegin({ term: TERM - 1, ...snapshot, cause: "logGone" });
  expect(stream.state).toBe("opening");
});

it("after reconnecting, a follower acknowledges only the entries that the new stream has sent", async () => {
  const entries = await makeEntries(1, 3);
  sync(entries);
  // The link breaks before the entries are written to the log file, so the new stream starts at a position before them.
  stream.disconnected();
  stream.connected(channel);
  stream.onBinlogSync({ term: TERM, lastIndex: 3, entries: [] });
  machine.plane.executors.endTurn();
  expect(replica.last.index).toBe(3);
  expect(stream.acknowledged).toMatchObject({ appendedIndex: 0, durableIndex: 0 });
  acknowledged = [];
  sync(entries);
  // The follower already has these entries, so it acknowledges them at once, without waiting for the end of a turn.
  expect(acknowledged).toEqual([3]);
  expect(stream.acknowledged).toMatchObject({ appendedIndex: 3, durableIndex: 0 });
  machine.plane.log.syncer.syncNow();
  expect(stream.acknowledged).toMatchObject({ appendedIndex: 3, durableIndex: 3 });
});

/** Returns a large log entry followed by a small one, and the CRC of the large one. */
function largeAndSmall() {
  const log = new TestLog().open();
  const { crc } = appendSet(log, 0, Buffer.alloc(3_000_000));
  const slot = appendSet(log, 0, "small");
  log.writer.endTurn();
  const bodies: Buffer[] = [];
  log.reader.read(slot, { from: 1, to: 2 }, ({ buf, start, end }) => bodies.push(buf.subarray(start, end)) > 0);
  return { large: bodies.slice(0, 1), small: bodies.slice(1), crc };
}

it("a large entry is appended over several ticks, and acknowledged only once it is written", async () => {
  const { large, crc } = largeAndSmall();
  sync(large);
  await nextTurn();
  expect([replica.shard.log.index, stream.isInSync, acknowledged]).toEqual([0, false, []]);
  await waitFor(() => acknowledged.includes(1));
  expect(replica.last.crc).toBe(crc);
});

it("entries that arrive while a large entry is being prepared are appended after it", () => {
  const { large, small } = largeAndSmall();
  sync(large);
  sync(small);
  machine.plane.executors.endTurn();
  expect(acknowledged).toEqual([2]);
});

it("a partly prepared large entry is discarded when its stream is reopened", async () => {
  sync(largeAndSmall().large);
  stream.connected(channel);
  sync([]);
  for (let turn = 0; turn < 10; turn++) await nextTurn();
  expect(replica.shard.log.index).toBe(0);
});

it("a fully received large entry is still appended if the link then breaks", () => {
  const { large, crc } = largeAndSmall();
  sync(large);
  channel.isOpen = false;
  stream.disconnected();
  machine.plane.executors.endTurn();
  expect(replica.last).toMatchObject({ index: 1, crc });
});
