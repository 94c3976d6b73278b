import { expect, test, vi } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { silentLogger } from "../../../node/base/log.ts";
import type { HeartbeatRequest, ReplicaPosition, StatusReply } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { encodeTopology } from "../../../node/meta/topology/codec.ts";
import {
  answerNodes,
  answerRestartSafety,
  answerStatus,
  answerTables,
  countAllNodes,
  countAllSlots,
  type Question,
} from "../../../operator/manager/api/answers.ts";
import { answerDrain, answerRetire } from "../../../operator/manager/api/node-steps.ts";
import { toTopology } from "../../../operator/manager/core/cluster-state.ts";
import { LeaderSession } from "../../../operator/manager/leader-session.ts";
import { NUMBERS_BEGIN_MS } from "../../../operator/manager/recovery/core/numbers.ts";
import { MetadataKeys } from "../../../operator/manager/store/keys.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { registerRequest, tableSpec } from "../../support/managers/cluster-states.ts";
import { MemoryMetadata, MemoryMetadataStore } from "../../support/managers/memory-metadata-store.ts";
import { notesOf } from "../../support/managers/notes.ts";
import { CLUSTER, nodeIdOf } from "../../support/topology-arbitrary.ts";

const keys = new MetadataKeys("/p");
const ALIVE_MS = 2000;
/** The longest time that a live node needs to find a new leading manager, plus the time for which it then counts as alive. */
const SETTLED_MS = 5000 + ALIVE_MS;

function setUp() {
  const clock = new VirtualClock();
  const store = new MemoryMetadataStore(new MemoryMetadata(clock));
  /** Elects a new manager, whose only knowledge is the content of the metadata store. */
  const elect = async ({ loadMs = 0, managerLevels = [MIN_FEATURE_LEVEL] } = {}): Promise<LeaderSession> => {
    const leader = { key: keys.leader, value: Buffer.from("x") };
    await store.commit({ compares: [], writes: [{ kind: "delete", key: keys.leader }] });
    await store.commit({ compares: [], writes: [{ kind: "put", ...leader }] });
    const token = (await store.get(keys.leader))?.createdRevision ?? 0;
    const url = "http://127.0.0.1:9230";
    const options = { token, selfId: "m".repeat(32), selfUrl: url, secretIds: () => [], heartbeatMs: 500 };
    const session = new LeaderSession(
      { ...options, aliveMs: ALIVE_MS },
      {
        store,
        keys,
        clock,
        logger: silentLogger,
        randomHex: (sizeBytes) => "0".repeat(2 * sizeBytes),
        election: { managers: [], highestEpoch: 0 },
        isLeading: () => true,
        managerUrls: () => [url],
        probeLiveness: async () => "silent",
        managerLevels: () => managerLevels,
        onFailed: (reason) => {
          throw new Error(reason);
        },
      },
    );
    clock.advance(loadMs);
    await session.load(CLUSTER);
    return session;
  };
  const ask = (session: LeaderSession): Question => {
    const { state } = session;
    if (!state) throw new Error("it is loaded");
    return { session, state, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  };
  const statusOf = (session: LeaderSession) => answerStatus(ask(session)).body as StatusReply;
  const beat = (
    session: LeaderSession,
    number: number,
    { isFull = true, digit = "5", unlinked = [] as number[] } = {},
  ) => {
    const node = nodeIdOf(number);
    const request: HeartbeatRequest = {
      nodeId: node,
      startId: digit.repeat(32),
      knownEpoch: session.state?.epoch ?? 0,
      isReady: true,
      isFull,
      positions: isFull ? positionsOf(session, node) : [],
      load: { opsPerSecond: 0, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [] },
      peers: unlinked.map((peer) => ({ node: nodeIdOf(peer), isReachable: false, silentMs: 1 })),
    };
    return session.heartbeat(request).body as { readonly wantsFull: boolean };
  };
  /** Stores a healthy cluster of two nodes and one table, and then ends the session of the manager that created it. */
  const whole = async () => {
    const first = await elect();
    await first.putCluster({ owner: "o", generation: 1, spec: { nodes: 2, adminPasswordHashes: [] } });
    await first.putTable("t", { owner: "o", generation: 1, spec: tableSpec({ slots: 4, replicas: 2 }) });
    for (const number of [0, 1]) await first.register(registerRequest(number));
    for (const number of [0, 1]) beat(first, number);
    expect(statusOf(first)).toMatchObject({ isReady: true, slots: { withLeader: 4 } });
    first.close();
  };
  return { clock, store, elect, ask, statusOf, beat, whole };
}

function positionsOf(session: LeaderSession, node: NodeId): ReplicaPosition[] {
  const slots = [...(session.state?.assignments.values() ?? [])].flat();
  return slots.flatMap(({ term, replicas }) =>
    replicas.filter((replica) => replica.node === node).map(({ id }): ReplicaPosition => [id, term, 1, 0]),
  );
}

test("a newly elected manager reports isSettling until every node has sent a full heartbeat", async () => {
  const { elect, ask, statusOf, beat, whole } = setUp();
  await whole();
  const session = await elect();
  expect(statusOf(session)).toMatchObject({
    isSettling: true,
    isReady: false,
    findings: [{ text: expect.stringContaining("2 of 2 members") }],
  });
  expect(answerTables(ask(session)).body).toMatchObject({ tables: [{ isSettling: true }] });
  beat(session, 0);
  expect(beat(session, 1, { isFull: false }).wantsFull).toBe(true);
  expect(statusOf(session)).toMatchObject({
    isSettling: true,
    findings: [{ text: expect.stringContaining("1 of 2 members") }],
  });
  const { nodes } = answerNodes(ask(session)).body as { nodes: readonly { isSettling?: boolean }[] };
  expect(nodes.map(({ isSettling }) => isSettling)).toEqual([undefined, true]);
  beat(session, 1);
  expect(statusOf(session)).toMatchObject({ isReady: true, slots: { withLeader: 4, underReplicated: 0 } });
  expect(notesOf(statusOf(session))).toEqual([]);
  const answers = [answerStatus, answerNodes, answerTables].map((answer) => JSON.stringify(answer(ask(session)).body));
  expect(answers.join()).not.toContain("isSettling");
  session.close();
});

test("a newly elected manager waits for a dead node's heartbeat only until SETTLED_MS after it has loaded the metadata", async () => {
  const { clock, elect, ask, statusOf, beat, whole } = setUp();
  await whole();
  const session = await elect({ loadMs: 60_000 });
  beat(session, 0);
  await clock.advanceAsync(SETTLED_MS - 1);
  beat(session, 0);
  expect(statusOf(session).isSettling).toBe(true);
  await clock.advanceAsync(1);
  expect(statusOf(session)).toMatchObject({ isReady: false, nodes: { alive: 1 }, slots: { withLeader: 2 } });
  expect(statusOf(session).isSettling).toBeUndefined();
  expect(answerRestartSafety(ask(session), "demo-nodes-0")).toMatchObject({ status: 200, body: { isSafe: false } });
  session.close();
});

test("a new manager does not approve the restart of a node with replicas until the nodes have reported", async () => {
  const { elect, ask, beat, whole } = setUp();
  await whole();
  const session = await elect();
  const safety = (name: string) => answerRestartSafety(ask(session), name);
  expect(safety("demo-nodes-0")).toMatchObject({ status: 503, body: { error: { code: "ManagerSettling" } } });
  await session.register(registerRequest(2));
  expect(safety("demo-nodes-2")).toMatchObject({ status: 200, body: { isSafe: true } });
  for (const number of [0, 1]) beat(session, number);
  expect(safety("demo-nodes-0")).toMatchObject({ status: 200, body: { isSafe: true } });
  session.close();
});

test("after a node returns, the next node's restart waits up to a minute for the peers to reconnect to the returned node", async () => {
  const { clock, elect, ask, beat, whole } = setUp();
  await whole();
  const session = await elect();
  const safetyWith = (unlinked: number[]) => {
    beat(session, 0, { unlinked });
    beat(session, 1);
    return answerRestartSafety(ask(session), "demo-nodes-0");
  };
  expect(safetyWith([])).toMatchObject({ body: { isSafe: true } });
  for (let second = 0; second < 60; second++) {
    expect(safetyWith([1])).toMatchObject({ body: { error: { code: "ManagerSettling" } } });
    await clock.advanceAsync(1000);
  }
  expect(safetyWith([1])).toMatchObject({ body: { isSafe: true } });
  session.close();
});

test("a new manager's slot and node metrics are all zero until the nodes have sent heartbeats", async () => {
  const { elect, beat, whole } = setUp();
  await whole();
  const session = await elect();
  expect(countAllSlots(session)).toEqual({ total: 0, withLeader: 0, underReplicated: 0, lost: 0 });
  expect(countAllNodes(session)).toEqual({ desired: 0, alive: 0 });
  for (const number of [0, 1]) beat(session, number);
  expect(countAllSlots(session)).toEqual({ total: 4, withLeader: 4, underReplicated: 0, lost: 0 });
  expect(countAllNodes(session)).toEqual({ desired: 2, alive: 2 });
  session.close();
});

test("the manager of a new cluster does not report `isSettling`, even while nodes register", async () => {
  const { elect, statusOf } = setUp();
  const session = await elect();
  expect(statusOf(session).isSettling).toBeUndefined();
  await session.putCluster({ owner: "o", generation: 1, spec: { nodes: 2, adminPasswordHashes: [] } });
  await session.register(registerRequest(0));
  expect(statusOf(session).isSettling).toBeUndefined();
  session.close();
});

test("after a manager election, a new node cannot take a known node's name until the known node has had time to reconnect", async () => {
  const { clock, elect, whole, beat } = setUp();
  await whole();
  const session = await elect();
  beat(session, 0);
  const namesake = registerRequest(9, { name: "demo-nodes-1" });
  clock.advance(SETTLED_MS - 1);
  expect((await session.register(namesake)).status).toBe(409);
  clock.advance(1);
  expect((await session.register(namesake)).status).toBe(200);
  session.close();
});

test("if a node sends the same registration several times at once, the terms of its slots rise only once", async () => {
  const { whole, elect } = setUp();
  await whole();
  const session = await elect();
  const termsOf = () => [...(session.state?.assignments.values() ?? [])].flat().map(({ term }) => term);
  const before = termsOf();
  const request = registerRequest(0, { startId: "7".repeat(32) });
  await Promise.all([session.register(request), session.register(request), session.register(request)]);
  const raised = termsOf().map((term, i) => term - (before[i] ?? 0));
  expect(new Set(raised)).toEqual(new Set([0, 1]));
  session.close();
});

test("a node that restarts with missing data is reported if no other node has those slots", async () => {
  const { clock, elect, statusOf, beat } = setUp();
  const session = await elect();
  for (const [name, replicas] of [
    ["alone", 1],
    ["doubled", 2],
  ] as const) {
    await session.putTable(name, { owner: "o", generation: 1, spec: tableSpec({ slots: 4, replicas }) });
  }
  for (const number of [0, 1]) await session.register(registerRequest(number));
  for (const number of [0, 1]) beat(session, number);
  const held = positionsOf(session, nodeIdOf(0));
  const restart = async (start: string, replicas: readonly ReplicaPosition[]) => {
    await session.register(registerRequest(0, { startId: start.repeat(32), replicas: [...replicas] }));
    return notesOf(statusOf(session)).filter((note) => note.includes("with missing data"));
  };
  expect(await restart("6", held)).toEqual([]);
  const older = held.map(([id, term]): ReplicaPosition => [id, term, 0, 2]);
  const slots = [...(session.state?.assignments.values() ?? [])].flat();
  const onlyCount = slots.filter(({ replicas: [one, other] }) => one?.node === nodeIdOf(0) && !other).length;
  expect(await restart("7", older)).toEqual([expect.stringContaining(`alone: ${onlyCount} slots`)]);
  clock.advance(3600 * 1000);
  expect(await restart("8", older)).toEqual([]);
});

test("a new manager accepts a request whose `expectedEpoch` is current, even though the epoch jumps ahead with its first write", async () => {
  const { clock, elect, ask, beat, whole } = setUp();
  // After NUMBERS_BEGIN_MS, a new manager's first write raises the epoch and the ids to values derived from the clock.
  clock.jumpWall(NUMBERS_BEGIN_MS - clock.wallMs() + 1e6);
  await whole();
  clock.jumpWall(1e6);
  const session = await elect();
  for (const number of [0, 1]) beat(session, number);
  const drain = { expectedEpoch: session.state?.epoch ?? 0, isDraining: true, owner: "me" };
  expect((await answerDrain(ask(session), nodeIdOf(0), drain)).body).toMatchObject({ node: { state: "draining" } });
  // A second request with the same `expectedEpoch` is stale now.
  expect((await answerDrain(ask(session), nodeIdOf(1), drain)).body).toMatchObject({ error: { code: "EpochChanged" } });
});

test("a damaged node is not retired if the other replicas of its slots are damaged too", async () => {
  const { clock, elect, ask, beat, whole } = setUp();
  await whole();
  const session = await elect();
  for (const number of [0, 1]) beat(session, number);
  const askToGo = async (number: number) => {
    const request = { expectedEpoch: session.state?.epoch ?? 0, isForced: true, damage: "a table was cut short" };
    return (await answerRetire(ask(session), nodeIdOf(number), request)).body;
  };
  const refused = { error: { code: "HoldsReplicas" } };
  clock.advance(SETTLED_MS);
  expect([await askToGo(0), await askToGo(1)]).toMatchObject([refused, refused]);
  // Node 0 stops waiting to be retired. It serves the data that it can read, and counts as in sync.
  await session.register(registerRequest(0, { startId: "6".repeat(32), replicas: positionsOf(session, nodeIdOf(0)) }));
  beat(session, 0, { digit: "6" });
  expect(await askToGo(1)).toMatchObject(refused);
  // An administrator can still force the retirement.
  const forced = { expectedEpoch: session.state?.epoch ?? 0, isForced: true };
  expect((await answerRetire(ask(session), nodeIdOf(1), forced)).status).toBe(200);
});

test("the feature level rises only after all nodes have supported the new level and stayed up for ten minutes", async () => {
  const { clock, store, elect, beat, whole } = setUp();
  await whole();
  const session = await elect({ managerLevels: [MAX_FEATURE_LEVEL, MAX_FEATURE_LEVEL + 1] });
  const levelOf = () => session.state?.settings.featureLevel;
  const register = (number: number, maxFeatureLevel: number, digit: string) =>
    session.register(registerRequest(number, { maxFeatureLevel, startId: digit.repeat(32) }));
  const passMinutes = async (minutes: number, heard: readonly number[] = [0, 1]) => {
    for (let second = 0; second < 60 * minutes; second++) {
      for (const number of heard) beat(session, number, { digit: "6" });
      await clock.advanceAsync(1000);
    }
  };
  await register(0, MAX_FEATURE_LEVEL, "6");
  await register(1, MIN_FEATURE_LEVEL, "6");
  await passMinutes(11);
  expect(levelOf(), "one node knows only the lower level").toBe(MIN_FEATURE_LEVEL);
  await register(1, MAX_FEATURE_LEVEL, "7");
  await register(1, MAX_FEATURE_LEVEL, "6");
  await passMinutes(6);
  await passMinutes(1, [0]);
  await passMinutes(9);
  expect(levelOf(), "a node was down six minutes after the last had come").toBe(MIN_FEATURE_LEVEL);
  const epoch = session.state?.epoch ?? 0;
  await passMinutes(2);
  expect(levelOf()).toBe(MAX_FEATURE_LEVEL);
  expect(session.state?.epoch, "nodes are notified").toBeGreaterThan(epoch);
  expect(await register(2, MIN_FEATURE_LEVEL, "6")).toMatchObject({
    status: 426,
    body: {
      error: { code: "ProtocolVersion", message: expect.stringContaining(`feature level ${MAX_FEATURE_LEVEL}`) },
    },
  });
  const settings = JSON.parse(String((await store.get(keys.settings))?.value));
  expect(settings).toMatchObject({ version: MAX_FEATURE_LEVEL, featureLevel: MAX_FEATURE_LEVEL });
  session.close();
  const value = Buffer.from(
    JSON.stringify({ ...settings, version: MAX_FEATURE_LEVEL + 1, featureLevel: MAX_FEATURE_LEVEL + 1 }),
  );
  await store.commit({ compares: [], writes: [{ kind: "put", key: keys.settings, value }] });
  await expect(elect()).rejects.toThrow(
    `settings, version: the cluster is at a feature level above ${MAX_FEATURE_LEVEL}`,
  );
});

test("40 concurrent node registrations run the planner only twice", async () => {
  const { clock, elect } = setUp();
  const session = await elect();
  const numbers = Array.from({ length: 40 }, (_, number) => number);
  const plan = vi.spyOn(session, "plan");
  const replies = Promise.all(numbers.map((number) => session.register(registerRequest(number))));
  await clock.advanceAsync(250);
  expect((await replies).map(({ status }) => status)).toEqual(numbers.map(() => 200));
  expect(plan).toHaveBeenCalledTimes(2);
});

test("after a metadata restore, a refused declaration does not keep the nodes' newer passwords out", async () => {
  const { clock, elect, whole } = setUp();
  await whole();
  const session = await elect();
  const restored = present(session.state, "the state");
  const [passwordHashes, stranger] = [["2".repeat(64)], { owner: "another", generation: 1 }];
  const tables = new Map([...restored.tables].map(([id, { table }]) => [id, { ...table, passwordHashes }]));
  const found = { ...toTopology(restored, []), epoch: restored.epoch + 1, tables, adminPasswordHashes: passwordHashes };
  const replies = [
    await session.putCluster({ ...stranger, spec: { nodes: 2, adminPasswordHashes: [] } }),
    await session.putTable("t", { ...stranger, spec: tableSpec({ slots: 4, replicas: 2, access: "Open" }) }),
  ];
  expect(replies.map(({ status }) => status)).toEqual([409, 409]);
  clock.advance(SETTLED_MS);
  const request = { nodeId: nodeIdOf(0), startId: "5".repeat(32), topology: encodeTopology(found) };
  expect((await session.takeTopology(request)).status).toBe(200);
  const merged = toTopology(present(session.state, "the state"), []);
  expect([...merged.tables.values()]).toMatchObject([{ passwordHashes }]);
  expect(merged.adminPasswordHashes).toEqual(passwordHashes);
  session.close();
});
