/** Tests how `pika import finish` copies the consumer groups of streams. */

import { expect, test } from "vitest";
import { reported, SETTLED, startSteps } from "../../../support/backup/final-steps-bench.ts";
import {
  importBetween,
  startProxy,
  startRedis,
  startTable,
  type TestEnd,
} from "../../../support/backup/import-bench.ts";
import { hasNewerServers, NEWER_SERVERS, startNewer } from "../../../support/redis/field-servers.ts";

const KEY = Buffer.from("s");

function run({ send }: TestEnd, ...lines: readonly string[]) {
  return send(lines.map((line) => line.split(" ")));
}

function entries(key: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `XADD ${key} ${index + 1}-0 f v`);
}

/** Returns a stream's state as XINFO and XPENDING show it, without the times. */
async function readState({ ask }: TestEnd, key: string): Promise<unknown[]> {
  const pick = (reply: unknown, ...names: string[]) =>
    names.map((name) => (reply as unknown[])[(reply as unknown[]).indexOf(name) + 1]);
  const info = await ask("XINFO", "STREAM", key);
  const state = pick(info, "length", "last-generated-id", "entries-added", "max-deleted-entry-id");
  for (const group of (await ask("XINFO", "GROUPS", key)) as string[][]) {
    const name = group[1] as string;
    const consumers = (await ask("XINFO", "CONSUMERS", key, name)) as unknown[];
    const pending = (await ask("XPENDING", key, name, "-", "+", "100000")) as unknown[][];
    state.push(
      pick(group, "name", "last-delivered-id", "entries-read"),
      consumers.map((consumer) => pick(consumer, "name", "pending")),
      pending.map(([id, owner, , count]) => [id, owner, count]),
    );
  }
  return state;
}

test.each([
  ["Redis to a table", startRedis, startTable],
  ["a table to Redis", startTable, startRedis],
])(
  "import finish repairs stream changes that trigger no notification, without recopying the entries: %s",
  async (_, startSource, startTarget) => {
    const [source, target] = await Promise.all([startSource(), startTarget()]);
    await run(source, ...entries("s", 700), ...["kept", "gone", "moved"].map((name) => `XGROUP CREATE s ${name} 0`));
    await run(source, ...["a", "b", "left"].map((name) => `XREADGROUP GROUP kept ${name} COUNT 200 STREAMS s >`));
    await run(source, "XADD plain 1-0 f v", "XADD deleted 1-0 f v");
    expect((await importBetween(source.url, target.url)).result).toBe(true);
    const replies = await run(
      source,
      ...["XGROUP DESTROY s gone", "XGROUP SETID s moved 7-0 ENTRIESREAD 7", "XGROUP CREATE s new 5-0"],
      ...["XGROUP CREATECONSUMER s new idle", "XREADGROUP GROUP new c COUNT 600 STREAMS s >"],
      ...["XACK s kept 1-0 150-0 400-0", "XCLAIM s kept b 0 2-0 401-0", "XAUTOCLAIM s kept d 0 10-0 COUNT 3"],
      ...["XREADGROUP GROUP kept a COUNT 5 STREAMS s 0", "XGROUP DELCONSUMER s kept left"],
      ...["XREADGROUP GROUP kept a COUNT 9 STREAMS s >", "XSETID s 9000-1"],
      ...["XSETID plain 8-0 ENTRIESADDED 5 MAXDELETEDID 3-0", "DEL deleted"],
    );
    expect(replies.filter((reply) => reply instanceof Object && "error" in reply)).toEqual([]);
    const sent = new Set<string | undefined>();
    const steps = await startSteps(source.url, await startProxy(target, (command) => sent.add(command[0]) && command));
    for (const key of ["s", "plain", "deleted"]) steps.noteStream(Buffer.from(key), 0);
    sent.clear();
    expect(await reported(steps.run())).toEqual(SETTLED);
    for (const key of ["s", "plain"]) expect(await readState(target, key)).toEqual(await readState(source, key));
    expect(["XCLAIM", "XADD", "XRANGE", "RESTORE"].filter((name) => sent.has(name))).toEqual(["XCLAIM"]);
  },
);

test("if the stream names do not fit in memory, import finish finds them by SCAN, and the estimated pause grows", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const keys = Array.from({ length: 300 }, (_, index) => `s${index}`);
  for (const end of [source, target]) await run(end, ...keys.map((key) => `XADD ${key} 1-0 f v`), "SET text v");
  await run(source, ...keys.map((key) => `XGROUP CREATE ${key} g 0`));
  const steps = await startSteps(source.url, target.url, { maxNameBytes: 1000 });
  for (const key of keys) steps.noteStream(Buffer.from(key), 0);
  const beforeMs = steps.expectedMs;
  await steps.maintain();
  expect(steps.expectedMs).toBeGreaterThan(beforeMs);
  expect(await reported(steps.run())).toEqual(SETTLED);
  const groups = keys.map((key) => `XINFO GROUPS ${key}`);
  expect(await run(target, ...groups)).toEqual(await run(source, ...groups));
});

async function startConsumed(): Promise<readonly [TestEnd, TestEnd]> {
  const ends = await Promise.all([startRedis(), startRedis()]);
  for (const end of ends) await run(end, ...entries("s", 3), "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >");
  return ends;
}

test("import finish reports a stream as busy if a consumer runs XACK after the stream's repair", async () => {
  const [source, target] = await startConsumed();
  let isRunning = false;
  const url = await startProxy(source, (command) => {
    // Inject the XACK at the FUNCTION command, which finish sends between its two passes over the streams.
    if (isRunning && command[0] === "FUNCTION") return ["EVAL", "redis.call('XACK', 's', 'g', '1-0') return {}", "0"];
    return command;
  });
  const steps = await startSteps(url, target.url);
  steps.noteStream(KEY, 0);
  isRunning = true;
  expect(await reported(steps.run())).toEqual({ ...SETTLED, busyKeys: ["s"] });
});

test("import finish reports a stream as busy while a consumer keeps running XCLAIM, although nothing differs", async () => {
  const [source, target] = await startConsumed();
  const steps = await startSteps(source.url, target.url);
  steps.noteStream(KEY, 0);
  const claim = () => run(source, "XCLAIM s g c 0 1-0 JUSTID");
  await claim();
  let isRunning = true;
  const outcome = reported(steps.run()).finally(() => {
    isRunning = false;
  });
  while (isRunning) await claim();
  expect(await outcome).toEqual({ ...SETTLED, busyKeys: ["s"] });
});

test("a stream that cannot be repaired is recopied once, and then reported as a loss", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await run(source, "XADD s 1-0 f v", "XGROUP CREATE s g 0", ...entries("longer", 2), "XADD missing 1-0 f v");
  await run(target, "XADD s 1-0 f v", "XADD longer 1-0 f v", "ACL SETUSER default -xgroup");
  const steps = await startSteps(source.url, target.url);
  for (const key of ["s", "longer", "missing"]) steps.noteStream(Buffer.from(key), 0);
  expect(await reported(steps.run())).toEqual({ ...SETTLED, differing: ["longer", "missing", "s"] });
  await run(target, "XADD longer 2-0 f v", "XADD missing 1-0 f v");
  const losses = [expect.stringMatching(/^the consumer groups or the last id of "s": the target answers: NOPERM/)];
  expect(await reported(steps.run())).toEqual({ ...SETTLED, losses });
});

test("a consumer group's entries-read does not count as a difference if the target corrects an inconsistent value", async () => {
  const [source, target] = await Promise.all([startRedis(), startTable()]);
  for (const end of [source, target]) await run(end, ...entries("s", 9), "XGROUP CREATE s g 5-0 ENTRIESREAD 5");
  await run(source, "XGROUP SETID s g 5-0 ENTRIESREAD 2");
  const steps = await startSteps(source.url, target.url);
  steps.noteStream(KEY, 0);
  expect(await reported(steps.run())).toEqual(SETTLED);
});

test.runIf(hasNewerServers)(
  "an entry released by XNACK stays pending in a target without XNACK, and the import reports that as a loss",
  async () => {
    const [source, target] = await Promise.all([startNewer(NEWER_SERVERS.redis8), startRedis()]);
    await run(source, ...entries("s", 3), "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >");
    expect(await run(source, "XNACK s g FAIL IDS 1 2-0")).toEqual([1]);
    await importBetween(source.url, target.url);
    const steps = await startSteps(source.url, target.url);
    steps.noteStream(KEY, 0);
    expect(await reported(steps.run())).toEqual({ ...SETTLED, differing: ["s"] });
    expect(await reported(steps.run())).toEqual({
      ...SETTLED,
      losses: [expect.stringContaining('of "s": the target does not')],
    });
    expect(await target.ask("XPENDING", "s", "g", "-", "+", "9")).toHaveLength(3);
  },
);
