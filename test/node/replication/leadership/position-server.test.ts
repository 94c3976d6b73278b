import { beforeEach, expect, it } from "vitest";
import { silentLogger } from "../../../../node/base/log.ts";
import { type ReplicaId, replicaId, tableId } from "../../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import type { Topology, TopologyTable } from "../../../../node/meta/topology/topology.ts";
import { PositionServer } from "../../../../node/replication/leadership/position-server.ts";
import { ReplicationFollower } from "../../../../node/replication/streams/follower.ts";
import type { SlotReplica } from "../../../../node/shard/replica/slot-replica.ts";
import type { MessageName, MessageOf } from "../../../../node/wire/messages.ts";
import type { AskedSlot, PositionsAnswer } from "../../../../node/wire/replication/positions.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { topologyOf } from "../../../support/replication/peer-node.ts";
import { makeEntries, ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TABLE = tableId(1);
const CANDIDATE = replicaId(1);
const OTHER = replicaId(2);
const OWN = replicaId(3);
const NOTHING = { term: 0, index: 0, crc: 0 };

class TestChannel {
  readonly peer = nodeIdOf(1);
  readonly hasBulkRoom = true;
  readonly isOpen = true;
  readonly answers: PositionsAnswer[] = [];

  send<N extends MessageName>(_name: N, _id: number, message: MessageOf<N>): void {
    this.answers.push(message as unknown as PositionsAnswer);
  }

  sendUrgent(): void {}
}

let replica: SlotReplica;
let topology: Topology;
let server: PositionServer;
let channel: TestChannel;
let promisedCount: number;
let isSuspect: boolean;
let isRestored: boolean;
let machine: ReplicaMachine;
let follower: ReplicationFollower;

beforeEach(async () => {
  promisedCount = 0;
  isSuspect = false;
  isRestored = false;
  machine = await ReplicaMachine.withReplicas(1, OWN);
  replica = machine.replica(0);
  topology = ledBy(CANDIDATE, 9);
  const logger = silentLogger;
  const deps = { clock: new VirtualClock(), logger, random: () => 0, epoch: () => 9, defer: queueMicrotask };
  follower = new ReplicationFollower({
    ...deps,
    onLost: () => {},
    findLog: () => replica,
    wantsTogether: () => true,
  });
  server = new PositionServer({
    host: machine.host,
    follower,
    source: {
      current: () => topology,
      isConfirmed: true,
      onChange: () => () => {},
    },
    logger,
    isSuspect: () => isSuspect,
    isRestored: () => isRestored,
    onPromised: () => promisedCount++,
  });
  channel = new TestChannel();
});

function ledBy(leader: ReplicaId, epoch: number): Topology {
  const ids = [CANDIDATE, OTHER, OWN];
  const replicas = ids.map((id, i) => ({ id, node: nodeIdOf(i + 1) }));
  const assignment = { term: 3, leader: ids.indexOf(leader), replicas };
  return { ...topologyOf([], epoch), assignments: new Map([[TABLE, [assignment]]]) };
}

function asked(term: number, more: Partial<AskedSlot> = {}): AskedSlot {
  return { table: TABLE, slot: 0, replica: CANDIDATE, term, last: NOTHING, ...more };
}

async function ask(slot: AskedSlot, wantsPromise: boolean, epoch = 9): Promise<PositionsAnswer | undefined> {
  channel.answers.length = 0;
  server.handlers.positionsAsk(channel, 1, { epoch, wantsPromise, slots: [slot] });
  return await waitFor(() => channel.answers[0]);
}

it("a reply lists a slot only if its position differs from the candidate's, or its term is newer", async () => {
  replica.becomeFollower(4);
  expect(await ask(asked(5), false)).toEqual({ slots: [] });
  const differs = { ...NOTHING, index: 1 };
  const listed = { table: TABLE, slot: 0, kind: "standing", term: 4, last: NOTHING };
  expect(await ask(asked(5, { last: differs }), false)).toEqual({ slots: [listed] });
  expect(await ask(asked(3), false)).toEqual({ slots: [listed] });
  expect(replica.promised).toBeUndefined();
});

it("a suspect replica is reported even if its position equals the candidate's", async () => {
  isSuspect = true;
  expect(await ask(asked(5), false)).toMatchObject({ slots: [{ kind: "suspect" }] });
});

it.each([
  [MAX_FEATURE_LEVEL, ["restored", "restored"]],
  [MIN_FEATURE_LEVEL, ["suspect", "absent"]],
])(
  "at level %i, a restored volume answers %j for a replica that it has and one that it lacks",
  async (level, kinds) => {
    [isSuspect, isRestored] = [true, true];
    topology = { ...topology, featureLevel: level };
    const answers = [await ask(asked(5), false), await ask({ ...asked(5), slot: 1 }, false)];
    expect(answers).toMatchObject(kinds.map((kind) => ({ slots: [{ kind }] })));
  },
);

it("the reported position includes entries appended in the current tick", async () => {
  const entries = await makeEntries(4, 1);
  replica.becomeFollower(4);
  replica.appendFromLeader(entries);
  expect(replica.last).toEqual(NOTHING);
  expect(await ask(asked(5), false)).toMatchObject({ slots: [{ last: { term: 4, index: 1 } }] });
});

it.each(["torn", "a learner of only some slots"])(
  "a replica offers a candidate its log but no snapshot while it is %s",
  async (state) => {
    replica.becomeFollower(4);
    replica.appendFromLeader(await makeEntries(4, 1));
    await settle();
    const old = replica.last;
    await replica.becomeLeader(5);
    for (let turn = 0; turn < 10; turn++) {
      machine.write(0, 10);
      await settle();
    }
    const recent = replica.positionAt(replica.last.index - 1) ?? NOTHING;
    replica.becomeFollower(5);
    await machine.dropLog();
    const kinds = async () => {
      const answers = [];
      for (const last of [old, recent, NOTHING]) answers.push(await ask(asked(6, { last }), false));
      return answers.map((answer) => answer?.slots[0]?.kind);
    };
    topology = { ...topology, tables: new Map([[TABLE, { leaders: "Together" } as TopologyTable]]) };
    expect(await kinds()).toEqual(["standing", "standing", "standing"]);
    const learned = { term: 5, leader: -1, replicas: [{ id: OWN, node: nodeIdOf(3), isLearner: true as const }] };
    if (state === "torn") follower.gate.noteJump(replica);
    else topology = { ...topology, assignments: new Map([[TABLE, [learned, { ...learned, replicas: [] }]]]) };
    expect(await kinds()).toEqual(["copying", "standing", "standing"]);
  },
);

it("a node that leads the slot, or has no replica of it, reports that and does not vote", async () => {
  await replica.becomeLeader(4);
  expect(await ask(asked(5), false)).toMatchObject({ slots: [{ kind: "leading", term: 4 }] });
  expect(await ask(asked(5), true)).toMatchObject({ slots: [{ kind: "leading", term: 4 }] });
  expect(await ask(asked(5, { slot: 8 }), true)).toMatchObject({ slots: [{ slot: 8, kind: "absent" }] });
  expect(promisedCount).toBe(0);
});

it("a vote is sent only once it is durable, and goes to only one replica per term", async () => {
  const releaseDisk = machine.holdDisk();
  const answer = ask(asked(5), true);
  for (let turn = 0; turn < 10; turn++) await settle();
  expect(channel.answers).toEqual([]);
  releaseDisk();
  expect(await answer).toEqual({ slots: [] });
  expect(replica.promised).toEqual({ term: 5, vote: CANDIDATE });
  expect(promisedCount).toBe(1);
  // A repeated request, as after a broken link, gets the same vote.
  expect(await ask(asked(5), true)).toEqual({ slots: [] });
  topology = ledBy(OTHER, 9);
  expect(await ask(asked(5, { replica: OTHER }), true)).toMatchObject({ slots: [{ kind: "refusing", term: 5 }] });
  expect(await ask(asked(4, { replica: OTHER }), true)).toMatchObject({ slots: [{ kind: "refusing", term: 5 }] });
  expect(await ask(asked(6, { replica: OTHER }), true)).toEqual({ slots: [] });
  expect(await ask(asked(5), true)).toMatchObject({ slots: [{ kind: "refusing", term: 6 }] });
});

it("a replica keeps following a newer term when its vote for an older term finally reaches the disk", async () => {
  const releaseDisk = machine.holdDisk();
  const answer = ask(asked(5), true);
  await settle();
  replica.becomeFollower(6);
  await follower.follow(replica, 6, { node: nodeIdOf(1), isFetch: false });
  releaseDisk();
  expect(await answer).toMatchObject({ slots: [{ kind: "refusing", term: 6 }] });
  expect(follower.streamOf(TABLE, 0)).toBeDefined();
});

it("a candidate that the local topology does not name as leader gets a vote only if its epoch is newer", async () => {
  topology = ledBy(OTHER, 9);
  expect(await ask(asked(5), true)).toMatchObject({ slots: [{ kind: "refusing" }] });
  expect(await ask(asked(5), true, 8)).toMatchObject({ slots: [{ kind: "refusing" }] });
  expect(replica.promised).toBeUndefined();
  expect(await ask(asked(5), true, 10)).toEqual({ slots: [] });
  expect(replica.promised).toEqual({ term: 5, vote: CANDIDATE });
});
