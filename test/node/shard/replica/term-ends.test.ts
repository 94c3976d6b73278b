import { expect, test } from "vitest";
import { replicaId } from "../../../../node/meta/ids.ts";
import { ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

async function start(id: number, level = 2) {
  const machine = new ReplicaMachine();
  await machine.start({ level: () => level });
  await machine.host.create([{ table: TABLE, slot: 0, replica: replicaId(id) }]);
  return machine;
}

async function lead(machine: ReplicaMachine, term: number, count: number) {
  await machine.replica(0).becomeLeader(term);
  machine.write(0, count);
  machine.plane.executors.endTurn();
  machine.replica(0).becomeFollower(term);
}

async function copy(from: ReplicaMachine, to: ReplicaMachine, end: "commit" | "abort" = "commit") {
  const source = await from.replica(0).openSnapshot();
  const sink = await to.replica(0).installSnapshot(source);
  await sink.write(await source.next(2 ** 20));
  await sink[end]();
  await source.close();
}

test.each([0, 3])(
  "a snapshot from several terms later saves the old leader's lost writes exactly once: %i writes",
  async (lostCount) => {
    const [old, second, third] = [await start(1), await start(2), await start(3)];
    await lead(old, 1, 5);
    await copy(old, second);
    await lead(old, 2, lostCount);
    await lead(second, 3, 10);
    await copy(second, third);
    await lead(third, 4, 10);
    await third.dropLog();
    await third.crash("kill");
    await third.start({ level: () => 2 });
    await copy(third, old, "abort");
    await copy(third, old);
    expect(old.plane.lostEntryCount).toBe(lostCount);
    const files = [...old.disk.files.files.keys()].filter((path) => path.includes("/lost-writes/"));
    expect(files).toEqual(lostCount === 0 ? [] : [`/data/lost-writes/${TABLE}-0-2-6.log`]);
  },
);

test("the end of each term is not recorded at feature level 1, because old releases cannot read it", async () => {
  const machine = await start(1, 1);
  await lead(machine, 1, 1);
  await lead(machine, 2, 1);
  expect(machine.replica(0).shard.data.termEnds).toBeUndefined();
});
