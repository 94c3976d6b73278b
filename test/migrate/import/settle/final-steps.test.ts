/** Tests the last steps of an import: copying function libraries, and detecting acknowledged writes that the target has lost. */

import { expect, test } from "vitest";
import type { FinalSteps } from "../../../../migrate/import/follow/ports.ts";
import { RecentNames } from "../../../../migrate/import/settle/recent-names.ts";
import { present } from "../../../../node/base/assert.ts";
import type { WaitQuestion } from "../../../../node/calls/multi-slot/replica-waits.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { reported, SETTLED, startSteps } from "../../../support/backup/final-steps-bench.ts";
import { openEnd, startProxy, startRedis, startTable, type TestEnd } from "../../../support/backup/import-bench.ts";
import { freePort } from "../../../support/free-port.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const FLUSHED = { ...SETTLED, resetReason: "the target was flushed or replaced" };

function note(steps: FinalSteps, ...keys: readonly string[]): void {
  for (const key of keys) steps.noteWritten(Buffer.from(key), 0);
}

function load({ ask }: TestEnd, library: string, { name = library, value = 1 } = {}) {
  const code = `#!lua name=${library}\nredis.register_function('${name}', function() return ${value} end)`;
  return ask("FUNCTION", "LOAD", "REPLACE", code);
}

async function listLibraries({ ask }: TestEnd): Promise<unknown[]> {
  return ((await ask("FUNCTION", "LIST")) as string[][]).map(([, name]) => name).sort();
}

test("import finish mirrors the source's function libraries, and deletes the target's own libraries only on request", async () => {
  const [source, target] = await Promise.all([startRedis(), startTable()]);
  for (const end of [source, target]) for (const name of ["changed", "deleted"]) await load(end, name);
  await load(target, "own");
  const steps = await startSteps(source.url, target.url);
  await source.ask("FUNCTION", "DELETE", "deleted");
  await Promise.all([load(source, "changed", { value: 2 }), load(source, "added", { name: "deleted", value: 3 })]);
  const runWith = async (options: Parameters<typeof startSteps>[2]) =>
    await reported((await startSteps(source.url, target.url, options)).run());
  expect(await reported(steps.run())).toEqual(SETTLED);
  expect([await target.ask("FCALL", "changed", "0"), await target.ask("FCALL", "deleted", "0")]).toEqual([2, 3]);
  expect(await runWith({ skipsFunctions: true, deletesExtra: true })).toEqual(SETTLED);
  expect((await runWith({ isResumed: true })).losses).toEqual([expect.stringMatching(/"own": only the target has it/)]);
  expect(await listLibraries(target)).toEqual(["added", "changed", "own"]);
  expect(await runWith({ deletesExtra: true })).toEqual(SETTLED);
  expect(await listLibraries(target)).toEqual(["added", "changed"]);
});

test("the final check returns recently written keys that differ, except those about to expire", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const steps = await startSteps(source.url, target.url);
  await source.ask("MSET", "equal", "1", "stale", "2", "missing", "3");
  await target.ask("MSET", "equal", "1", "stale", "1", "undeleted", "3");
  await target.ask("SET", "expiring", "1", "PX", "900");
  note(steps, "equal", "stale", "missing", "undeleted", "expiring", "deleted");
  expect(await reported(steps.run())).toEqual({ ...SETTLED, differing: ["missing", "stale", "undeleted"] });
});

test.each([
  ["Redis", startRedis],
  ["table", startTable],
])(
  "a FLUSHDB in the target forces a full pass, and the work keys that detect it are removed at the end: %s",
  async (_, start) => {
    const [source, target] = await Promise.all([startRedis(), start()]);
    const steps = await startSteps(source.url, target.url, { databases: [0, 1] });
    await target.send([["SELECT", "1"], ["FLUSHDB"]]);
    expect([await reported(steps.maintain()), await reported(steps.run())]).toEqual([FLUSHED, SETTLED]);
    await steps.end();
    expect(await target.send([["DBSIZE"], ["SELECT", "0"], ["DBSIZE"]])).toEqual([0, "OK", 0]);
  },
);

test("an import detects a flush or evictions on any master of a target Redis Cluster", async () => {
  const buses = [String(await freePort()), String(await freePort())] as const;
  const start = (bus: string) => startRedis("--cluster-enabled", "yes", "--cluster-port", bus);
  const [source, one, other] = await Promise.all([startRedis(), start(buses[0]), start(buses[1])]);
  await one.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16000");
  await other.ask("CLUSTER", "ADDSLOTSRANGE", "16001", "16383");
  await one.ask("CLUSTER", "MEET", "127.0.0.1", String(other.port), buses[1]);
  for (const { ask } of [one, other])
    await waitFor(async () => String(await ask("CLUSTER", "INFO")).includes("state:ok"));
  const steps = await startSteps(source.url, one.url);
  await other.ask("FLUSHALL");
  expect(await reported(steps.maintain())).toEqual(FLUSHED);
  await other.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1");
  await waitFor(async () => (await other.ask("DBSIZE")) === 0);
  await other.ask("CONFIG", "SET", "maxmemory", "100mb");
  expect(await reported(steps.run())).toEqual({
    ...SETTLED,
    eviction: expect.stringMatching(/^the target has evicted 1 key/),
  });
});

test("if the target reloads an older snapshot, the keys written since are recopied, by a full pass if there are too many", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis("--enable-debug-command", "yes")]);
  const steps = await startSteps(source.url, target.url, { maxNameBytes: 200_000 });
  const writeAndLose = async (keys: readonly string[]) => {
    await steps.maintain();
    await target.ask("SAVE");
    note(steps, ...keys);
    expect(await reported(steps.maintain())).toEqual(SETTLED);
    await target.ask("DEBUG", "RELOAD", "NOSAVE");
    return await reported(steps.maintain());
  };
  note(steps, "saved");
  expect(await writeAndLose(["lost"])).toEqual({ ...SETTLED, differing: ["lost"] });
  note(steps, "acknowledged late");
  expect(await reported(steps.maintain())).toEqual({ ...SETTLED, differing: ["acknowledged late"] });
  const many = Array.from({ length: 20_000 }, (_, index) => `key ${index}`);
  expect((await writeAndLose(many)).resetReason).toMatch(/more writes than the import remembers/);
});

test("import finish fails until a replica of the target has confirmed the last writes", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis("--repl-diskless-sync-delay", "0")]);
  const replica = await startRedis("--replicaof", "127.0.0.1", String(target.port));
  await waitFor(async () => String(await target.ask("INFO", "replication")).includes("state=online"));
  const steps = await startSteps(source.url, target.url);
  const pid = Number(/process_id:(\d+)/.exec(String(await replica.ask("INFO", "server")))?.[1]);
  process.kill(pid, "SIGSTOP");
  await expect(steps.run()).rejects.toThrow("no replica of the target has confirmed the last writes");
  process.kill(pid, "SIGCONT");
  expect(await reported(steps.run())).toEqual(SETTLED);
});

test("import finish waits for a table's follower only while the table has one", async () => {
  let confirmedCount = 1;
  const waitFollowers = () => async (question: WaitQuestion) =>
    question.sync === undefined ? confirmedCount : ([1, confirmedCount] as const);
  const [source, cluster] = await Promise.all([startRedis(), startThreeNodes({ waitFollowers })]);
  const alone = cluster.topology.value.assignments;
  const addFollower = (slot: SlotAssignment, index: number) => {
    const follower = { ...present(slot.replicas[0], "a leader"), node: cluster.node((index + 1) % 3).id };
    return { ...slot, replicas: [...slot.replicas, follower] };
  };
  cluster.topology.replace({ assignments: new Map([...alone].map(([id, slots]) => [id, slots.map(addFollower)])) });
  const steps = await startSteps(source.url, (await openEnd(cluster.node(0).port)).url);
  confirmedCount = 0;
  await steps.maintain();
  await expect(steps.run()).rejects.toThrow("no replica of the target has confirmed the last writes");
  cluster.topology.replace({ assignments: alone });
  await steps.maintain();
  expect(await reported(steps.run())).toEqual(SETTLED);
});

test("a leader change in the target table marks unconfirmed keys for recopying, even if no connection breaks", async () => {
  const [source, cluster] = await Promise.all([startRedis(), startThreeNodes()]);
  const target = await openEnd(cluster.node(0).port);
  const steps = await startSteps(source.url, target.url);
  await target.ask("SET", "c", "1");
  note(steps, "c");
  cluster.move(1, 2);
  expect(await target.ask("GET", "c")).toBe(null);
  expect(await reported(steps.maintain())).toEqual({ ...SETTLED, differing: ["c"] });
});

test.each(["+@all", "-randomkey"])(
  "the final sample includes keys that were not written recently (source ACL rule: %s)",
  async (rule) => {
    const [source, target] = await Promise.all([startRedis(), startRedis()]);
    await source.ask("ACL", "SETUSER", "default", rule);
    const steps = await startSteps(source.url, target.url);
    await Promise.all([source.ask("SET", "old", "1"), target.ask("SET", "old", "2")]);
    expect((await steps.run()).unequal).toEqual([{ key: Buffer.from("old"), database: 0 }]);
  },
);

test("import --follow fails at its start if the target's user may not write the work keys", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await target.ask("ACL", "SETUSER", "default", "resetkeys", "~user:*");
  await expect(startSteps(source.url, target.url)).rejects.toThrow(/NOPERM.*--follow needs .* pika-import:\*/);
});

test("RecentNames forgets the key names of confirmed rounds, and keeps the later ones", () => {
  const names = new RecentNames(100_000_000);
  for (names.round = 0; names.round < 4; names.round++) {
    for (let index = 0; index < 1000; index++) names.add(Buffer.alloc(1000, `${index} `), names.round);
  }
  names.forgetBefore(2);
  expect([names.listSince(1), names.listSince(2)?.length]).toEqual([undefined, 2000]);
  expect(names.listNewest(1)).toEqual([{ key: Buffer.alloc(1000, "999 "), database: 3 }]);
});

test("stream repair and flush detection also cover a database that joins the import later", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const databases = [0];
  const steps = await startSteps(source.url, target.url, { databases });
  databases.push(5);
  for (const { send } of [source, target])
    await send([
      ["SELECT", "5"],
      ["XADD", "s", "1-0", "f", "v"],
    ]);
  await source.ask("XGROUP", "CREATE", "s", "g", "0");
  steps.noteStream(Buffer.from("s"), 5);
  steps.noteWritten(Buffer.from("s"), 5);
  expect([await reported(steps.maintain()), await reported(steps.run())]).toEqual([
    { ...SETTLED, differing: ["s"] },
    SETTLED,
  ]);
  expect(await target.ask("XINFO", "GROUPS", "s")).toHaveLength(1);
  await target.ask("FLUSHDB");
  expect(await reported(steps.maintain())).toEqual(FLUSHED);
});

test("if one stream still differs, the final steps copy the functions and report other losses anyway", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await load(source, "library");
  await source.ask("XADD", "uncopied", "1-0", "f", "v");
  for (const { ask } of [source, target]) await ask("XADD", "s", "1-0", "f", "v");
  await source.ask("XGROUP", "CREATE", "s", "g", "0");
  await target.ask("ACL", "SETUSER", "default", "-xgroup");
  const steps = await startSteps(source.url, target.url);
  for (const key of ["uncopied", "s"]) steps.noteStream(Buffer.from(key), 0);
  await steps.run();
  const losses = [expect.stringMatching(/^the consumer groups or the last id of "s"/)];
  expect([await reported(steps.run()), await listLibraries(target)]).toEqual([
    { ...SETTLED, differing: ["uncopied"], losses },
    ["library"],
  ]);
});

test("adding a database to the import does not mark writes as confirmed that the target's followers lack", async () => {
  const [source, target] = await Promise.all([startRedis(), startTable()]);
  const table = { followerCount: 1, epoch: 1 };
  const url = await startProxy(target, (command) => {
    if (command[0] === "WAIT") return ["ECHO", String(table.followerCount)];
    return command.join(" ") === "CLUSTER INFO" ? ["ECHO", `cluster_current_epoch:${table.epoch}`] : command;
  });
  const databases = [0];
  const steps = await startSteps(source.url, url, { databases });
  table.followerCount = 0;
  note(steps, "unconfirmed");
  await steps.maintain();
  databases.push(5);
  expect([await reported(steps.maintain()), await reported(steps.maintain())]).toEqual([SETTLED, SETTLED]);
  table.epoch++;
  expect(await reported(steps.maintain())).toEqual({ ...SETTLED, differing: ["unconfirmed"] });
});
