/** Counts the disk reads of overwrites, deletions and expiry on a leader and on a follower, which make stubs by themselves. */

import { expect, onTestFinished, test } from "vitest";
import { delay } from "../../node/base/clock.ts";
import type { Engine } from "../../node/engine/engine.ts";
import type { Command } from "../support/clients/resp-client.ts";
import { watchStubs } from "../support/storage/stub-watch.ts";
import { ColdNode } from "./cold-node.ts";
import { expandEach, TTL_SECONDS } from "./data.ts";
import type { RemoteDisk } from "./remote-disk.ts";

/** The keys whose overwrites make a node start on stubs, and the keys of each measurement. */
const COUNTS = { first: 1500, measured: 400 };

function fillSessions(): Command[] {
  return [
    ...expandEach("SET first:# old", COUNTS.first),
    ...expandEach(`SETEX setex:# ${10 * TTL_SECONDS} old`, COUNTS.measured),
    ...expandEach("SET del:# old", COUNTS.measured),
    ...expandEach(`SETEX expiring:# ${TTL_SECONDS} old`, COUNTS.measured),
    ...expandEach("SET spare:# 1", 8),
  ];
}

function watch(engine: Engine, disk: RemoteDisk): void {
  const faults: string[] = [];
  watchStubs(engine, disk.store, (fault) => fault && faults.push(fault));
  onTestFinished(() => expect(faults).toEqual([]));
}

test("once overwrites have caused most reads, SETEX, DEL and expiry read nothing on a leader or a follower", async () => {
  const leader = await ColdNode.open({ slots: 4, cacheBytes: 4 * 1024 * 1024, poolThreads: 32, fill: fillSessions });
  const follower = await leader.follow();
  const nodes = [{ disk: leader.disk, plane: leader.node.plane }, follower];
  for (const { disk, plane } of nodes) watch(plane.engine, disk);
  const countKeys = async () => Number(await leader.ask("DBSIZE"));
  const keyCount = await countKeys();
  /** Returns each node's reads for a key, including the ranges of the expiry index and the sampled stubs. */
  const measure = async (work: () => Promise<unknown>, count = COUNTS.measured) => {
    for (const { disk } of nodes) disk.takeUse();
    await work();
    await follower.catchUp();
    for (const { disk } of nodes) await disk.run(delay(disk.clock, 1500));
    return nodes.map(({ disk }) => disk.takeUse().readCount / count);
  };

  const before = await measure(() => leader.ask(...expandEach("SET first:# new", COUNTS.first)), COUNTS.first);
  expect(Math.min(...before)).toBeGreaterThan(0.6);
  const works = {
    setex: () => leader.ask(...expandEach(`SETEX setex:# ${10 * TTL_SECONDS} new`, COUNTS.measured)),
    del: () => leader.ask(...expandEach("DEL del:#", COUNTS.measured)),
    expiring: () => {
      leader.disk.clock.jumpWall(2000 * TTL_SECONDS);
      return leader.disk.runUntil(() => leader.node.plane.engine.expirer.expiredCount === COUNTS.measured);
    },
  };
  for (const [kind, work] of Object.entries(works))
    expect.soft(Math.max(...(await measure(work))), kind).toBeLessThanOrEqual(0.05);

  expect(await countKeys()).toBe(keyCount - 2 * COUNTS.measured);
  expect(follower.plane.engine.expirer.expiredCount).toBe(COUNTS.measured);
  const [ofLeader, ofFollower] = nodes.map(({ plane }) =>
    [...plane.replicas.all()].map(({ shard }) => [shard.data.space.keyCount, shard.data.space.sizeBytes]),
  );
  expect(ofFollower).toEqual(ofLeader);
});
