/** Tests `pika verify` against real jobs and data planes. Between any two steps, clients write and the log is replicated. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { VerifyJobs } from "../../../../node/member/verify/verify-jobs.ts";
import type { VerifyStep } from "../../../../node/meta/api/verify-api.ts";
import type { NodeId, ReplicaId } from "../../../../node/meta/ids.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { Output } from "../../../../operator/cli/output.ts";
import type { VerifySource } from "../../../../operator/cli/verify/table-comparison.ts";
import { runVerify } from "../../../../operator/cli/verify/verify.ts";
import { writeText } from "../../../contract/transaction.contract.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

const REPLICA = 1 as ReplicaId;

class Machine {
  readonly name: NodeId;
  readonly node = new TestDataPlane(new TestDisk(), { segmentBytes: 1 << 22, hasPeers: () => true });
  jobs!: VerifyJobs;
  isAlive = true;
  isReplicating = true;
  isLearner = false;
  openHandleCount = 0;

  constructor(name: string) {
    this.name = name as NodeId;
  }

  async start(): Promise<void> {
    await this.node.lead(1);
    this.jobs = new VerifyJobs(this.node.plane.replicas, clock);
    const { store } = this.node.disk;
    const pin = store.pin.bind(store);
    store.pin = (snapshot) => {
      this.openHandleCount++;
      return { ...pin(snapshot), close: async () => void this.openHandleCount-- };
    };
  }
}

let clock: VirtualClock;
let machines: [Machine, Machine, Machine];
let writeCount: number;
let beforeStep: (machine: Machine, step: VerifyStep) => void;

beforeEach(async () => {
  clock = new VirtualClock();
  machines = [new Machine("a"), new Machine("b"), new Machine("c")];
  writeCount = 0;
  beforeStep = () => {};
  for (const machine of machines) await machine.start();
  for (const { node } of machines.slice(1)) node.replica(0).becomeFollower(1);
  await write();
});

afterEach(async () => {
  for (const { jobs, node, openHandleCount } of machines) {
    expect([openHandleCount, node.fatals]).toEqual([0, []]);
    await jobs.stop();
    await node.plane.stop();
  }
});

async function write(): Promise<void> {
  const [{ node: leader }, ...followers] = machines;
  await leader.run(0, "SET", "counter", ++writeCount);
  await leader.endTurn();
  for (const { node } of followers.filter(({ isReplicating }) => isReplicating)) {
    const replica = node.replica(0);
    replica.appendFromLeader(leader.replica(0).entriesFrom(replica.last.index + 1, 1 << 20) ?? []);
    await node.endTurn();
  }
}

function createSource(members: readonly Machine[]): VerifySource {
  const replicas = members.map(({ name, isLearner }) => ({ id: REPLICA, node: name, isLearner }));
  const topology = {
    nodes: new Map(),
    tables: new Map([[TABLE, { id: TABLE, name: "orders", slots: 1, replicas: members.length }]]),
    assignments: new Map([[TABLE, [{ term: 1, leader: 0, replicas }]]]),
  } as unknown as Topology;
  return {
    topology: async () => topology,
    nodes: async () => members.map(({ name, isAlive }) => ({ id: name, isAlive })),
    verifyStep: async (node, step) => {
      const machine = members.find(({ name }) => name === node) as Machine;
      await nextTurn();
      beforeStep(machine, step);
      return await machine.jobs.run(step);
    },
  };
}

async function verify({
  members = machines as Machine[],
  table = "orders",
  signal = new AbortController().signal,
} = {}) {
  const parts: string[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (more) => parts.push(more) });
  let isRunning = true;
  const options = { table, slot: undefined, isJson: false };
  const running = runVerify(createSource(members), options, { clock, output, signal });
  const end = (): void => {
    isRunning = false;
  };
  running.then(end, end);
  while (isRunning) {
    await write();
    await nextTurn();
    clock.advance(20);
  }
  return { isVerified: await running, text: parts.join("") };
}

/** Changes a replica without a log entry. */
function tamper({ node }: Machine): void {
  const { engine } = node.plane;
  const tx = engine.begin(engine.slot(TABLE, 0) as Parameters<typeof engine.begin>[0], 0, 0);
  writeText(tx, "stray", "\x01x");
  tx.commit();
}

async function expectCaughtUp(): Promise<void> {
  for (const { node } of machines) await node.replica(0).shard.replayRest();
  expect(machines.map(({ node }) => node.replica(0).applied.index)).toEqual([writeCount, writeCount, writeCount]);
}

test("verify finds the replicas equal under continuous writes, and the followers resume afterwards", async () => {
  expect(await verify()).toEqual({ isVerified: true, text: "orders: 1 slot, 1 key: 1 equal\n" });
  expect(writeCount).toBeGreaterThan(4);
  await expectCaughtUp();
});

test.each([0, 2])("verify identifies the one replica whose data differs from the majority: replica %i", async (at) => {
  const machine = machines[at] as Machine;
  tamper(machine);
  const { isVerified, text } = await verify();
  expect(isVerified).toBe(false);
  expect(text).toMatch(/orders\/0: the replicas differ at log index \d+/);
  expect(text.match(/^.*minority$/gm)).toEqual([expect.stringMatching(`^${machine.name} +\\w+ +2 +[0-9a-f]{16} `)]);
  expect(text).toContain(`pika handover ${machine.name}`);
});

test("verify blames neither replica if there are only two and they differ", async () => {
  tamper(machines[1]);
  const { text } = await verify({ members: machines.slice(0, 2) });
  expect(text).toContain("Without a majority");
  expect(text).not.toContain("minority");
});

test.each<[Partial<Machine>, string]>([
  [{ isAlive: false }, "c: the node is down (slot 0)"],
  [{ isLearner: true }, "c: the replica is still being copied"],
  [{ isReplicating: false }, "c: it did not reach log index"],
])("verify skips a replica that it cannot compare, and prints the reason: %o", async (state, reason) => {
  Object.assign(machines[2], state);
  expect(await verify()).toEqual({ isVerified: false, text: expect.stringContaining(`not compared: ${reason}`) });
});

test("verify reports a replica as damaged if a read fails", async () => {
  beforeStep = ({ name, node }) => {
    if (name !== "b") return;
    node.disk.store.faults.delayRead = () => Promise.reject(new OperatingError("StoreCorrupt", "a bad block"));
  };
  expect(await verify()).toEqual({ isVerified: false, text: expect.stringMatching(/^b .*damaged: a bad block/m) });
});

test("verify retries a slot if one of its replicas changes its role during the hashing", async () => {
  const jobs = new Set<string>();
  beforeStep = ({ name, node }, { job, action }) => {
    if (name !== "b" || action !== "hash" || jobs.add(job).size > 1) return;
    node.replica(0).shard.setRole("follower");
  };
  expect((await verify()).isVerified).toBe(true);
  expect(jobs.size).toBe(2);
});

test("verify only checks readability if a slot has a single replica, and refuses an unknown table", async () => {
  const text = expect.stringMatching(/1 key: 1 read without errors\n.*nothing to compare/);
  expect(await verify({ members: [machines[0]] })).toEqual({ isVerified: true, text });
  await expect(verify({ table: "other" })).rejects.toThrow("there is no table other");
});

test("followers that verify has paused resume if the caller cancels or disappears", async () => {
  const cancel = new AbortController();
  beforeStep = (_, { action }) => action === "hash" && cancel.abort(new Error("cancelled"));
  await expect(verify({ signal: cancel.signal })).rejects.toThrow("cancelled");
  await expectCaughtUp();
  const { jobs, node } = machines[1];
  const names = { job: "gone", table: TABLE, slot: 0, replica: REPLICA };
  for (const action of ["open", "pause"] as const) await jobs.run({ ...names, action });
  await write();
  await nextTurn();
  expect(node.replica(0).applied.index).toBe(writeCount - 1);
  clock.advance(5000);
  await expectCaughtUp();
});
