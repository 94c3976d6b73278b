/** Tests the problems that the archiver reports after it was paused, and while archiving is really stalled. */

import { expect, test } from "vitest";
import { ArchiverWorld } from "../../support/backup/archiver-world.ts";

const HOUR_MS = 3_600_000;

/** Waits until the archive reaches the current time, and returns the reasons of all problems reported meanwhile. */
async function reasonsUntilArchived(world: ArchiverWorld): Promise<string[]> {
  const nowMs = world.clock.wallMs();
  const reasons = new Set<string>();
  await world.until(() => {
    if (world.report?.problem) reasons.add(world.report.problem.reason);
    return (world.report?.windows.at(-1)?.untilMs ?? 0) >= nowMs;
  });
  return [...reasons];
}

test("an archiver that was frozen for an hour reports no problem when it resumes", async () => {
  const world = await ArchiverWorld.create();
  world.startArchiver();
  await world.archived();
  world.clock.stall(HOUR_MS);
  expect(await reasonsUntilArchived(world)).toEqual([]);
});

test("an archiver that was frozen for an hour reports no problem, even if its first requests to the nodes fail", async () => {
  const world = await ArchiverWorld.create();
  const { nodeLinks } = world.startArchiver();
  await world.archived();
  const fetch = nodeLinks.fetch.bind(nodeLinks);
  world.clock.stall(HOUR_MS);
  const linkedMs = world.clock.wallMs() + 1000;
  nodeLinks.fetch = (...request) =>
    world.clock.wallMs() < linkedMs ? Promise.reject(new Error("no answer")) : fetch(...request);
  expect(await reasonsUntilArchived(world)).toEqual([]);
});

test("a restarted archiver reports no problem if one slot becomes available 5 s after the other", async () => {
  const world = await ArchiverWorld.create();
  const first = world.startArchiver();
  await world.archived();
  await first.stop();
  world.clock.stall(HOUR_MS);
  const { host } = world.machine(world.leader);
  const find = host.find.bind(host);
  const startedMs = world.clock.wallMs() + 5000;
  host.find = (table, slot) => (slot === 1 && world.clock.wallMs() < startedMs ? undefined : find(table, slot));
  world.startArchiver();
  expect(await reasonsUntilArchived(world)).toEqual([]);
});

test("the archiver reports FallingBehind until it reaches the end of the log", async () => {
  const world = await ArchiverWorld.create();
  const { nodeLinks } = world.startArchiver();
  await world.archived();
  const fetch = nodeLinks.fetch.bind(nodeLinks);
  nodeLinks.fetch = async (...request) => {
    const reply = await fetch(...request);
    return { ...reply, slots: reply.slots.map((answer) => ({ ...answer, state: "more" as const })) };
  };
  await world.until(() => world.report?.problem);
  expect(world.report?.problem?.reason).toBe("FallingBehind");
  nodeLinks.fetch = fetch;
  await world.until(() => world.report?.problem === undefined);
});
