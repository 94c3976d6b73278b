/** Tests that replication brings all replicas to the same state after the leader of a standby's slot switches to a copy. */

import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { codeOf } from "../../../../node/base/errors.ts";
import { NODE_COUNT, ScriptedReplicas, TABLE } from "../../../support/replication/scripted-replicas.ts";
import { fillCopy, makeSource, STRINGS } from "../../../support/replication/source-copy.ts";

const SLOT = 0;
const source = await makeSource();

async function start(seed = 1): Promise<ScriptedReplicas> {
  const cluster = new ScriptedReplicas({ seed, copyLimits: { maxConcurrentMoves: 2, bandwidthMiBps: 1000 } });
  cluster.onStart = ({ plane }) => plane.executors.setStandby(TABLE, "following");
  await cluster.heal();
  applyEntries(cluster, 5);
  await cluster.heal();
  return cluster;
}

/** Simulates `count` entries from the standby's source, by briefly allowing ordinary writes. */
function applyEntries(cluster: ScriptedReplicas, count: number): void {
  for (const { plane } of cluster.running) plane.executors.setStandby(TABLE, undefined);
  cluster.write(SLOT, count);
  for (const { plane } of cluster.running) plane.executors.setStandby(TABLE, "following");
}

/** Makes the leader switch to a copy of the source's slot, and returns the leader's digest afterwards. */
async function switchToCopy(cluster: ScriptedReplicas): Promise<string> {
  const leader = present(cluster.leaderReplica(SLOT), "a leader");
  await cluster.finish(fillCopy(leader, source).then((copy) => copy.apply(STRINGS)));
  return await digestOfLeader(cluster);
}

function digestOfLeader(cluster: ScriptedReplicas): Promise<string> {
  return cluster.finish(present(cluster.leaderReplica(SLOT), "a leader").digest());
}

async function expectEverywhere(cluster: ScriptedReplicas, digest: string): Promise<void> {
  await cluster.heal();
  expect(await cluster.digests(SLOT)).toEqual(new Array(NODE_COUNT).fill(digest));
  expect(cluster.running.map(({ plane }) => plane.lostEntryCount)).toEqual([0, 0, 0]);
}

test("when a standby's leader installs a base copy, each follower takes one snapshot and then follows the log", async () => {
  const cluster = await start();
  await expectEverywhere(cluster, await switchToCopy(cluster));
  applyEntries(cluster, 3);
  await expectEverywhere(cluster, await digestOfLeader(cluster));
  expect(cluster.running.map(({ watch }) => watch.copiedSlots)).toEqual([[], [SLOT], [SLOT]]);
});

test("a base copy reaches a follower that was down and a follower that lost its disk", async () => {
  const cluster = await start();
  for (const node of [1, 2]) await cluster.crashNode(node, "kill");
  cluster.loseDisk(2);
  await expectEverywhere(cluster, await switchToCopy(cluster));
});

test("an installed base copy survives a power cut of the leader before any follower has it", async () => {
  const cluster = await start();
  cluster.breakLinks();
  const digest = await switchToCopy(cluster);
  await cluster.crashNode(0, "powerCut");
  await expectEverywhere(cluster, digest);
});

test("a new leader fetches the installed base copy from the old leader", async () => {
  const cluster = await start();
  cluster.breakLinks();
  const digest = await switchToCopy(cluster);
  cluster.elect(SLOT, 1);
  await expectEverywhere(cluster, digest);
});

test.each([
  [0, 0],
  [0, 4],
  [4, 0],
  [1, 4],
])(
  "after a failover, the old leader discards its unreplicated base copy: %i lost entries, %i new entries",
  async (lostCount, newCount) => {
    const cluster = await start();
    cluster.breakLinks();
    const copied = await switchToCopy(cluster);
    applyEntries(cluster, lostCount);
    await cluster.pass(50);
    await cluster.crashNode(0, "kill");
    cluster.connect();
    cluster.elect(SLOT, 1);
    await cluster.passUntil(() => cluster.leaderReplica(SLOT)?.isServing === true);
    applyEntries(cluster, newCount);
    const digest = await digestOfLeader(cluster);
    expect(digest).not.toBe(copied);
    await expectEverywhere(cluster, digest);
  },
);

test("replicas converge if a second base copy is installed while followers are still receiving the first", async () => {
  const cluster = await start();
  const releases = [1, 2].map((node) => cluster.machine(node).holdDisk());
  await switchToCopy(cluster);
  await cluster.passUntil(() => cluster.processes[1]?.follower.isCopying(TABLE, SLOT) === true);
  await switchToCopy(cluster);
  applyEntries(cluster, 2);
  for (const release of releases) release();
  await expectEverywhere(cluster, await digestOfLeader(cluster));
});

test.each([1, 2, 3])(
  "replicas converge despite elections and crashes while base copies are installed: seed %i",
  async (seed) => {
    const cluster = await start(seed);
    const { prng } = cluster;
    const failures: unknown[] = [];
    for (let round = 0; round < 4; round++) {
      await cluster.passUntil(() => cluster.leaderReplica(SLOT)?.isServing === true);
      const copy = await cluster.finish(fillCopy(present(cluster.leaderReplica(SLOT), "a leader"), source));
      applyEntries(cluster, prng.nextBelow(3));
      let isApplying = true;
      const process = cluster.processes[cluster.assignments[SLOT]?.leader ?? -1];
      const applied = copy.apply(STRINGS).catch((error: unknown) => failures.push(codeOf(error) ?? error));
      void applied.then(() => {
        isApplying = false;
      });
      await cluster.pass(prng.nextBelow(150));
      const node = prng.nextBelow(NODE_COUNT);
      if (prng.nextBelow(2) === 0) cluster.elect(SLOT, node);
      else {
        await cluster.crashNode(node, { powerCutSeed: prng.nextUint32() });
        await cluster.startNode(node);
      }
      cluster.connect();
      await cluster.passUntil(() => !isApplying || !cluster.processes.includes(process));
    }
    await cluster.heal();
    await expectEverywhere(cluster, await digestOfLeader(cluster));
    expect(failures.filter((code) => code !== "NotLeading")).toEqual([]);
  },
);

test.each([
  ["an ordinary table", undefined, true],
  ["a standby", "following", false],
] as const)(
  "a snapshot marks a follower of a Together table as torn, except in a standby: %s (standby %s, torn %s)",
  async (_, standby, isEverTorn) => {
    const table = { id: TABLE, name: "t", slots: 1, replicas: 2, hashSeed: "0000000100000002", passwordHashes: [] };
    const cluster = await ScriptedReplicas.start({
      isPair: true,
      isPrompt: true,
      slotCount: 1,
      table: { ...table, consistency: "Asynchronous", clientRouting: "Forward", leaders: "Together", standby },
    });
    const [led, followed] = [cluster.replica(SLOT, 0), cluster.replica(SLOT, 1)];
    const isTorn = () => present(cluster.processes[1], "the follower").follower.gate.isTorn(followed);
    const switching = fillCopy(led, source).then((copy) => copy.apply(STRINGS));
    let wasTorn = false;
    for (let ms = 0; ms < 200; ms++, await cluster.pass(1)) wasTorn ||= isTorn();
    await switching;
    expect([cluster.machine(1).watch.copiedSlots, followed.applied]).toEqual([[SLOT], led.last]);
    expect([wasTorn, isTorn()]).toEqual([isEverTorn, false]);
  },
);
