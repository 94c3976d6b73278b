/**
 * Tests `Follower` and `finish` on a model.
 * Afterwards the target must equal the source, or `finish` must report that it does not.
 */

import { expect, test } from "vitest";
import { FollowStatus } from "../../../../migrate/import/follow/follow-status.ts";
import { every } from "../../../../node/base/clock.ts";
import { checkNone, PASSED } from "../../../../node/meta/safety/verdict.ts";
import { seeds } from "../../../support/random-budget.ts";
import { ModelEnds } from "./model-ends.ts";

const FIRST = { reason: "the first copy" };
const PASSED_CHECKS = {
  keys: PASSED,
  scans: PASSED,
  survey: PASSED,
  memberExpiries: PASSED,
  databases: PASSED,
  finalSteps: PASSED,
  census: PASSED,
  writers: PASSED,
};
const COMPLETE = { kind: "finished", verdict: PASSED_CHECKS };

async function startFollowing(entries: Record<string, string>): Promise<ModelEnds> {
  const ends = new ModelEnds(1);
  for (const [name, value] of Object.entries(entries)) ends.source.set(name, value);
  ends.follower.start(FIRST);
  await ends.pass(3000);
  return ends;
}

test.each(seeds({ first: 1, count: 24 }))(
  "import --follow leaves source and target equal after random writes and failures (seed %i)",
  async (seed) => {
    const ends = new ModelEnds(seed, seed % 4 === 0 ? 2500 : undefined);
    const { random, follower } = ends;
    const drawName = (databaseCount: number) => `${random.nextBelow(databaseCount)}:k${random.nextBelow(30)}`;
    for (let count = 0; count < 20; count++) {
      ends.source.set(drawName(1), "first");
      ends.target.set(drawName(1), "extra");
    }
    ends.failureRate = seed % 2 === 0 ? 0.03 : 0;
    follower.start(FIRST);
    const restoreFeed = () => {
      if (ends.isFeedDown) follower.onReset("the connection was lost");
      ends.isFeedDown = false;
    };
    const stepCount = random.nextBelow(300);
    for (let step = 0; step < stepCount; step++) {
      const value = [undefined, undefined, `large ${step}`][random.nextBelow(10)];
      ends.write(drawName(step < 150 ? 1 : 3), random.nextBelow(2) === 0 ? `value ${step}` : value);
      if (random.nextBelow(200) === 0) ends.isFeedDown = true;
      if (random.nextBelow(10) === 0) restoreFeed();
      await ends.pass(random.nextBelow(15));
    }
    ends.clock.after(random.nextBelow(300), restoreFeed);
    expect(await ends.finish()).toEqual(COMPLETE);
    // `finish` must not have fallen back to copying all keys again, because that would hide a bug in the follower.
    expect(ends.lines.join()).not.toContain("so all keys are copied again");
    expect(ends.target).toEqual(ends.source);
  },
);

test("import finish is refused and names the keys while the source takes writes, and succeeds once they stop", async () => {
  const ends = await startFollowing({ "0:quiet": "1" });
  let count = 0;
  const verdict = await ends.finish(() => ends.write("0:busy", `${++count}`));
  expect(verdict).toEqual({ kind: "refused", reason: 'the source still takes writes: "busy"' });
  await ends.pass(1000);
  expect(ends.target).toEqual(ends.source);
  expect(await ends.finish()).toEqual(COMPLETE);
});

test("import finish completes although keys keep expiring in the source", async () => {
  const names = Array.from({ length: 200 }, (_, index) => `0:k${index}`);
  const ends = await startFollowing(Object.fromEntries(names.map((name) => [name, "expiring"])));
  expect(await ends.finish(() => ends.write(names.pop() as string, undefined))).toEqual(COMPLETE);
  expect(names.length).toBeGreaterThan(100);
});

test("import finish repeats its checks, and reports no writes, if the source's leader changes while it runs", async () => {
  const ends = await startFollowing({ "0:kept": "1", "0:lost": "new" });
  const keys = ["kept", "lost", "deleted-earlier"].map((key) => Buffer.from(key));
  const failOverOnce = () => {
    if (ends.follower.hold === undefined || ends.source.get("0:lost") === "old") return;
    ends.source.set("0:lost", "old");
    ends.follower.onRevertedKeys(keys, undefined);
  };
  expect(await ends.finish(failOverOnce)).toEqual(COMPLETE);
  expect(ends.lines).toContain("a leader of the source has changed, so the checks are repeated");
  expect([ends.target, ends.follower.passCount]).toEqual([ends.source, 1]);
  // `hasOmittedDatabase` must stay false, because it would turn off the check for short-lived keys.
  expect(ends.follower.hasOmittedDatabase).toBe(false);
});

test("import finish is refused, and names the cause, while the source's leaders keep changing", async () => {
  const ends = await startFollowing({ "0:a": "1" });
  const changing = every(ends.clock, 300, () => ends.follower.onRevertedKeys([Buffer.from("a")], undefined));
  expect(await ends.finish()).toEqual({ kind: "refused", reason: expect.stringContaining("leaders keep changing") });
  changing.cancel();
  expect(await ends.finish()).toEqual(COMPLETE);
});

test("import finish reports a key that the target refused, unless it was later copied or deleted", async () => {
  const ends = await startFollowing({ "0:always": "refused", "0:once": "refused", "0:deleted": "refused" });
  ends.write("0:once", "accepted");
  ends.write("0:deleted", undefined);
  const keys = checkNone(['"always": the target refuses it']);
  expect(await ends.finish()).toEqual({ kind: "finished", verdict: { ...PASSED_CHECKS, keys } });
});

test("if the target refuses a key's new value, the import deletes the old value there", async () => {
  const ends = await startFollowing({ "0:key": "old" });
  ends.write("0:key", "refused");
  expect(await ends.finish()).toMatchObject({ verdict: { keys: { result: "failed" } } });
  expect([...ends.target]).toEqual([]);
});

test("import finish detects writes to a queue that a worker keeps empty", async () => {
  const ends = await startFollowing({ "0:quiet": "1" });
  const result = await ends.finish(() => ends.write("0:queue", undefined));
  expect(result).toEqual({ kind: "refused", reason: 'the source still takes writes: "queue"' });
});

test("import finish is refused if the source's change counter rises during the final pass, even without events", async () => {
  const ends = await startFollowing({ "0:a": "1" });
  Object.assign(ends.feed, { finalPassReason: "no events", silentWriteReason: "no events", changeCount: 0 });
  const result = await ends.finish(() => {
    if (ends.follower.needsPass) ends.feed.changeCount = 1;
  });
  expect(result).toEqual({ kind: "refused", reason: "the source still takes writes: it has counted 1 changes" });
  ends.feed.changeCount = undefined;
  expect(await ends.finish()).toMatchObject({ verdict: { writers: { result: "notMade" } } });
});

test("an import deletes no key from the target while its change feed is down", async () => {
  const ends = await startFollowing({ "0:a": "1", "0:b": "2" });
  ends.write("0:a", "changed");
  ends.isFeedDown = true;
  ends.source.clear();
  ends.follower.requestPass({ reason: "a test" });
  await ends.pass(5000);
  expect([...ends.target.keys()].sort()).toEqual(["0:a", "0:b"]);
});

test("an import throttles and reports the copies of a large key that keeps changing, and copies it at finish", async () => {
  const ends = await startFollowing({ "0:board": "large" });
  const { clock, follower, lines } = ends;
  const output = { line: (text: string) => void lines.push(text), status: () => {} };
  const status = new FollowStatus({
    keyspaces: { losses: [] },
    clock,
    output,
    follower,
    feed: {},
    steps: { expectedMs: 2000, mayMissEvictions: false },
    countKeys: () => 1,
  });
  for (let step = 0; step < 80; step++) {
    ends.write("0:board", `large ${step}`);
    await ends.pass(100);
  }
  expect(ends.copyCount).toBe(3);
  expect(status.update()).toMatch(/^following: 1 changed keys waiting, 1 of them large, expected pause 2\.\d s$/);
  expect(lines).toContainEqual(expect.stringMatching(/^large key "board": 8(\.0)? MiB/));
  expect(await ends.finish()).toEqual(COMPLETE);
  expect(ends.target).toEqual(ends.source);
});

test("a large key whose short TTL keeps being extended is copied again before it expires in the target", async () => {
  const ends = await startFollowing({ "0:session": "large renewed" });
  for (let step = 0; step < 4; step++) {
    ends.write("0:session", `large ${step} renewed`);
    await ends.pass(1500);
    expect(ends.target).toEqual(ends.source);
  }
});

test("a key that is deleted and created all the time is not reported as failed", async () => {
  const ends = await startFollowing({});
  for (let step = 0; step < 300; step++) {
    ends.write("0:lock", step % 2 === 0 ? "held" : undefined);
    await ends.pass(11);
    expect(ends.follower.sync.failures.reasons.size).toBe(0);
  }
});

test("import finish runs a full pass if the change feed may have missed changes", async () => {
  const ends = await startFollowing({ "0:deleted": "1" });
  ends.feed.finalPassReason = "SWAPDB cannot be seen";
  ends.source.clear();
  ends.source.set("0:unannounced", "1");
  expect(await ends.finish()).toEqual(COMPLETE);
  expect(ends.target).toEqual(ends.source);
});

test("a sampled key that differed during a refused `import finish` still forces a full pass", async () => {
  const ends = await startFollowing({ "0:sampled": "1", "0:other": "1" });
  ends.sample = ["sampled"];
  for (const name of ends.target.keys()) ends.target.set(name, "overwritten");
  const writeAfterRepair = () => ends.target.get("0:sampled") === "1" && ends.write("0:busy", "1");
  expect(await ends.finish(writeAfterRepair)).toMatchObject({ kind: "refused" });
  expect(await ends.finish()).toEqual(COMPLETE);
  expect(ends.target).toEqual(ends.source);
});

test("a sampled key that differs only because the source is still writing it forces no full pass", async () => {
  const ends = await startFollowing({ "0:busy": "1" });
  ends.sample = ["busy"];
  const write = () =>
    ends.lines.at(-1)?.startsWith("copying functions") && ends.write("0:busy", `${ends.clock.monotonicMs()}`);
  const writing = every(ends.clock, 1, write);
  expect(await ends.finish()).toMatchObject({ kind: "refused" });
  writing.cancel();
  expect([await ends.finish(), ends.follower.passCount]).toEqual([COMPLETE, 1]);
});

test("import finish is refused if a sampled key of the target differs again after a full pass", async () => {
  const ends = await startFollowing({ "0:a": "1" });
  ends.sample = ["a"];
  ends.target.set("0:a", "overwritten");
  every(ends.clock, 1, () => ends.lines.at(-1)?.startsWith("full pass 2 done") && ends.target.set("0:a", "again"));
  expect(await ends.finish()).toEqual({ kind: "refused", reason: expect.stringContaining("after a full pass") });
});

test.each([
  ["loses", (target: Map<string, string>) => target.delete("0:a")],
  ["gains", (target: Map<string, string>) => target.set("0:extra", "1")],
])("import finish fails its key count check if the target %s a key again after a full pass", async (_, change) => {
  const ends = await startFollowing({ "0:a": "1" });
  every(ends.clock, 1, () => change(ends.target));
  expect(await ends.finish()).toMatchObject({ verdict: { census: { result: "failed" } } });
});

test("import finish is refused if the change feed stays down", async () => {
  const ends = await startFollowing({ "0:a": "1" });
  ends.isFeedDown = true;
  ends.feed.problem = "no route";
  expect(await ends.finish()).toEqual({ kind: "refused", reason: expect.stringContaining("no route") });
});
