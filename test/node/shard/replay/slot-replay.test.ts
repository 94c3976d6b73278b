import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { countReads, OLD_LOG, startWithSlots, writeOldLog } from "../../../support/replication/old-log.ts";

/** A follower that has appended a long log in its leader's order, and has applied none of it. */
async function appendBacklog(sizeBytes = OLD_LOG.sizeBytes) {
  const [leader, follower] = [await startWithSlots(), await startWithSlots(1001)];
  for (const replica of leader.replicas) await replica.becomeLeader(1);
  for (const replica of follower.replicas) {
    replica.becomeFollower(1);
    replica.shard.pauseReplay();
  }
  const afterTurn = () => {
    for (const replica of follower.replicas) {
      replica.appendFromLeader(leader.machine.replica(replica.slot).entriesFrom(replica.last.index + 1, 1e9) ?? []);
    }
    follower.machine.plane.executors.endTurn();
  };
  writeOldLog(leader.machine, { sizeBytes, afterTurn });
  return { leader, ...follower };
}

test("a follower replays a long backlog with about one pass over its log, and without blocking reads", async () => {
  const { leader, machine, replicas } = await appendBacklog();
  const readsSince = countReads(machine);
  await Promise.all(replicas.map((replica) => replica.applyAll()));
  expect(readsSince().blockingCount).toBe(0);
  expect(readsSince().passes).toBeLessThan(1.5);
  for (const replica of replicas)
    expect(await replica.digest()).toBe(await leader.machine.replica(replica.slot).digest());
});

test("a slot that becomes the leader stops waiting for the replay of a slot that follows", async () => {
  const { replicas } = await appendBacklog(16_000_000);
  const [stuck, chosen] = [present(replicas[0], "a slot"), present(replicas[1], "a slot")];
  // Block the replay of one slot. The clock stands still, so the other slot's wait for it never times out.
  stuck.shard.data.relief = () => new Promise(() => {});
  for (const replica of [stuck, chosen]) void replica.applyAll();
  for (let turn = 0; turn < 100; turn++) await nextTurn();
  expect(chosen.applied.index).toBeGreaterThan(0);
  expect(chosen.applied.index).toBeLessThan(chosen.last.index / 2);
  await chosen.becomeLeader(2);
  expect(chosen.applied).toEqual(chosen.last);
});
