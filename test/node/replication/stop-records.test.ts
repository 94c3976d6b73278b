import { expect, test } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { replicaId } from "../../../node/meta/ids.ts";
import { StopRecords } from "../../../node/replication/stop/stop-records.ts";
import { makeEntries, ReplicaMachine } from "../../support/replication/replica-machine.ts";
import { TABLE } from "../../support/storage/test-log.ts";
import { nodeIdOf } from "../../support/topology-arbitrary.ts";

const PEER = nodeIdOf(1);
const START = "5".repeat(32);
const PATH = `/data/stop-record.${PEER}`;
const TERM = 3;
const entries = await makeEntries(TERM, 3);

function recordsOn({ disk, host }: ReplicaMachine): StopRecords {
  return new StopRecords({ files: disk.files, directory: "/data", host, logger: silentLogger });
}

function append(machine: ReplicaMachine, bodies: readonly Buffer[]): void {
  machine.replica(0).appendFromLeader(bodies);
  machine.plane.executors.endTurn();
}

/** Returns a follower with two entries, whose leader has stopped cleanly after the second one. */
async function follower(before?: (machine: ReplicaMachine) => Promise<void>): Promise<ReplicaMachine> {
  const machine = await ReplicaMachine.withReplicas(1);
  machine.replica(0).becomeFollower(TERM);
  append(machine, entries.slice(0, 2));
  await before?.(machine);
  await recordsOn(machine).keep(PEER, START, [{ table: TABLE, slot: 0, term: TERM, last: machine.replica(0).last }]);
  return machine;
}

async function reportAfterRestart(machine: ReplicaMachine, crash: "kill" | "powerCut" = "kill", isWanted = true) {
  await machine.crash(crash);
  await machine.start();
  const records = recordsOn(machine);
  records.load(() => isWanted);
  return records.report();
}

const promise = (machine: ReplicaMachine) => machine.replica(0).promise(TERM + 1, replicaId(9));

test("a stop record survives a restart, and identifies the peer process that stopped", async () => {
  expect(await reportAfterRestart(await follower())).toEqual([{ node: PEER, startId: START, replicas: [1] }]);
});

test.each<[string, (machine: ReplicaMachine) => unknown]>([
  ["the replica has since voted in a new term", promise],
  ["the replica has since appended entries", (machine) => append(machine, entries.slice(2))],
  ["its file is truncated", ({ disk }) => disk.files.open(PATH, "write").truncate(40)],
  [
    "the replica was replaced",
    async (machine) => {
      await machine.host.drop([{ table: TABLE, slot: 0, replica: replicaId(1) }]);
      await machine.host.create([{ table: TABLE, slot: 0, replica: replicaId(2) }]);
      machine.replica(0).becomeFollower(TERM);
      append(machine, entries.slice(0, 2));
    },
  ],
])("a stop record is invalid if %s", async (_, change) => {
  const machine = await follower();
  await change(machine);
  expect(await reportAfterRestart(machine)).toEqual([]);
});

test("a stop record is invalid if a power cut lost the replica's last entries", async () => {
  expect(await reportAfterRestart(await follower(), "powerCut")).toEqual([]);
});

test("no stop record is stored if the replica has already voted for the peer's next process", async () => {
  expect(await reportAfterRestart(await follower(promise))).toEqual([]);
});

test("a stop record that is no longer needed is deleted at startup", async () => {
  const machine = await follower();
  expect(machine.disk.files.files.has(PATH)).toBe(true);
  expect(await reportAfterRestart(machine, "kill", false)).toEqual([]);
  expect(machine.disk.files.files.has(PATH)).toBe(false);
});
