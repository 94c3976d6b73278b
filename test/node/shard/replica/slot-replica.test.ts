import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import type { ReplicaId } from "../../../../node/meta/ids.ts";
import type { SlotReplica } from "../../../../node/shard/replica/slot-replica.ts";
import { readText } from "../../../contract/transaction.contract.ts";
import { leadSlots, openSlots } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { waitFor } from "../../../support/wait-for.ts";

async function pair() {
  const leader = await leadSlots();
  const follower = await openSlots();
  const from = leader.replica(0);
  const to = follower.replica(0);
  to.becomeFollower(1);
  const set = (...values: (string | number)[]) => {
    for (const value of values) {
      leader.execute(0, "SET", `key${value}`, value, "PX", 1000);
    }
    leader.plane.executors.endTurn();
  };
  const copy = (index: number) => to.appendFromLeader(from.entriesFrom(index, 1e9) ?? []);
  const settle = async () => {
    follower.plane.executors.endTurn();
    await to.shard.replayRest();
  };
  return { leader, follower, from, to, set, copy, settle };
}

test("a follower that appends the leader's entries reaches the leader's state and position", async () => {
  const { follower, from, to, set, copy, settle } = await pair();
  set(1, 2, 3);
  expect(copy(1)).toEqual({ kind: "appended", last: from.last });
  expect(to.last.index).toBe(0);
  await settle();
  expect(to.last).toEqual(from.last);
  expect(to.applied).toEqual(from.last);
  expect(await to.digest()).toBe(await from.digest());
  expect(follower.execute(0, "GET", "key1").outcome).toBe("refused");
});

test("a follower applies entries however soon they follow the previous ones", async () => {
  const { follower, from, to, set, copy } = await pair();
  for (let microtasks = 0; microtasks < 20; microtasks++) {
    for (const value of [1, 2]) {
      set(value);
      copy(from.last.index);
      follower.plane.executors.endTurn();
      if (value === 1) for (let count = 0; count < microtasks; count++) await Promise.resolve();
    }
    await nextTurn();
    expect(to.applied, `after ${microtasks} microtasks`).toEqual(from.last);
  }
});

test("a restarted follower applies its logged entries only once the leader confirms them", async () => {
  const { follower, from, set, copy, settle } = await pair();
  set(1, 2, 3);
  copy(1);
  await settle();
  const again = (await follower.restart()).replica(0);
  again.becomeFollower(again.term);
  expect(again.applied.index).toBe(0);
  expect(again.appendFromLeader([])).toEqual({ kind: "appended", last: from.last });
  await waitFor(() => again.applied.index > 0);
  expect(again.applied).toEqual(from.last);
});

test("appendFromLeader skips duplicate entries and reports a gap", async () => {
  const { from, to, set, copy, settle } = await pair();
  set(1, 2);
  copy(1);
  await settle();
  set(3, 4);
  expect(copy(1)).toMatchObject({ kind: "appended", last: { index: 4 } });
  await settle();
  set(5, 6);
  expect(copy(6)).toEqual({ kind: "gap", last: to.last });
  expect(copy(5)).toMatchObject({ kind: "appended" });
  await settle();
  expect(to.last).toEqual(from.last);
});

test("appendFromLeader rejects garbage and entries of another slot", async () => {
  const { leader, to, set } = await pair();
  set(1);
  leader.execute(1, "SET", "a", "1");
  leader.plane.executors.endTurn();
  const other = leader.replica(1).entriesFrom(1, 1000) as Buffer[];
  expect(to.appendFromLeader(other)).toEqual({ kind: "malformed" });
  expect(to.appendFromLeader([Buffer.from("garbage")])).toEqual({ kind: "malformed" });
});

test("a former leader saves its diverged entries as lost writes, and then follows the new leader", async () => {
  const { leader, follower, from, to, set, copy, settle } = await pair();
  set(1, 2);
  copy(1);
  await settle();
  set("lost", "lost2");
  const common = to.last;
  await to.becomeLeader(2);
  follower.execute(0, "SET", "new", 1);
  follower.plane.executors.endTurn();
  from.becomeFollower(2);
  const conflict = from.appendFromLeader(to.entriesFrom(common.index + 1, 1e9) ?? []);
  expect(conflict).toMatchObject({ kind: "conflict", ours: { index: 3, term: 1 } });
  expect(from.positionAt(common.index)).toEqual(common);
  const cut = await from.cutBehind(common);
  expect(cut).toEqual({ kind: "cut", lostCount: 2, path: `/data/lost-writes/${TABLE}-0-1-3.log` });
  expect(from.appendFromLeader(to.entriesFrom(common.index + 1, 1e9) ?? [])).toMatchObject({ kind: "appended" });
  leader.plane.executors.endTurn();
  await from.shard.replayRest();
  expect(from.applied).toEqual(to.last);
  // Read the keys directly, because a digest would flush and leave nothing to replay after the restart.
  const peek = ({ shard: { data } }: SlotReplica) => {
    data.begin({ nowMs: 0, seed: 0, level: 1, mayMiss: false });
    const values = ["key1", "key2", "keylost", "keylost2", "new"].map((key) => readText(data.tx, key));
    data.rollback();
    return values;
  };
  expect(peek(from)).toEqual(peek(to));
  const again = await leader.restart();
  expect(again.replica(0).last).toEqual(to.last);
  await again.leadAll();
  expect(await again.replica(0).digest()).toBe(await to.digest());
});

test("a log truncation waits for a running replay to finish", async () => {
  const { follower, to, set, copy, settle } = await pair();
  set(...Array.from({ length: 300 }, (_, i) => i));
  copy(1);
  await settle();
  const again = (await follower.restart()).replica(0);
  again.becomeFollower(again.term);
  const replay = again.shard.replayRest();
  expect(again.applied.index).toBeLessThan(250);
  const at = to.positionAt(250) as NonNullable<ReturnType<SlotReplica["positionAt"]>>;
  expect(await again.cutBehind(at)).toMatchObject({ kind: "cut", lostCount: 50 });
  await replay;
  expect([again.last, again.applied]).toEqual([at, at]);
});

test("a replica needs a snapshot if the entries to truncate are already in the database", async () => {
  const { leader, from, set } = await pair();
  set(1, 2, 3);
  await leader.plane.save();
  const at = from.positionAt(2);
  from.becomeFollower(2);
  expect(await from.cutBehind(at as NonNullable<typeof at>)).toEqual({ kind: "needsSnapshot" });
});

test("a replica cannot become leader twice in the same term, even after a restart", async () => {
  const { leader, from, set } = await pair();
  set(1);
  await expect(from.becomeLeader(1)).rejects.toThrow("not seen");
  const again = (await leader.restart()).replica(0);
  expect(again.term).toBe(1);
  await expect(again.becomeLeader(1)).rejects.toThrow("not seen");
  await again.becomeLeader(2);
  expect(again.role).toBe("leader");
});

test("a vote survives a power cut", async () => {
  const { follower, to } = await pair();
  await to.promise(7, 12 as ReplicaId);
  const again = (await follower.restart(1)).replica(0);
  expect(again.term).toBe(7);
  await expect(again.becomeLeader(7)).rejects.toThrow("not seen");
});

test("a replica that voted for itself can become leader in that term only once", async () => {
  const { leader, from } = await pair();
  await from.promise(7, from.replica);
  expect(from.promised).toEqual({ term: 7, vote: from.replica });
  await from.becomeLeader(7);
  expect(from.role).toBe("leader");
  await expect(from.becomeLeader(7)).rejects.toThrow("not seen");
  const again = (await leader.restart()).replica(0);
  expect(again.promised).toEqual({ term: 7, vote: from.replica });
  await expect(again.becomeLeader(7)).rejects.toThrow("not seen");
});

test("a replica cannot use its vote for itself after it has voted for another replica in a later term", async () => {
  const { from } = await pair();
  await from.promise(7, from.replica);
  await from.promise(8, 12 as ReplicaId);
  await expect(from.becomeLeader(7)).rejects.toThrow("not seen");
  await expect(from.becomeLeader(8)).rejects.toThrow("not seen");
});

test("durableIndex advances only when the log is synced", async () => {
  const { from, set, to, copy, settle } = await pair();
  set(1, 2);
  copy(1);
  await settle();
  expect(to.durableIndex).toBe(0);
  await to.whenDurable();
  expect(to.durableIndex).toBe(2);
  expect(from.durableIndex).toBe(0);
});

test("a follower whose log write fails discards the entries, and accepts them when they are resent", async () => {
  const { follower, to, set, copy, settle } = await pair();
  set(1, 2);
  follower.disk.files.failWriteWith = "ENOSPC";
  copy(1);
  expect(follower.plane.executors.endTurn()).toMatch(/ENOSPC/);
  follower.disk.files.failWriteWith = undefined;
  expect(to.last.index).toBe(0);
  expect(copy(1)).toMatchObject({ kind: "appended" });
  await settle();
  expect(to.applied.index).toBe(2);
});

test("a restarted replica knows the terms of its entries without reading the log", async () => {
  const { leader, from, set } = await pair();
  for (const term of [2, 5, 6]) {
    await from.becomeLeader(term);
    set(1, 2);
  }
  const restarted = await leader.restart();
  const replica = restarted.replica(0);
  restarted.disk.files.failReadWith = "EIO";
  for (const one of [from, replica])
    expect(Array.from({ length: 8 }, (_, index) => one.termAt(index))).toEqual([0, 2, 2, 5, 5, 6, 6, undefined]);
  expect(replica.readHistory().map(({ index }) => index)).toEqual([0, 2, 4, 6]);
});
