/** Tests that `pika import --follow` changes nothing in the target for a source that has lost writes, and goes on for one that has not. */

import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import { finish, follow, newStateFile, whileWriting } from "../../../support/backup/follow-bench.ts";
import {
  importBetween,
  openEnd,
  type Rewrite,
  readAll,
  startProxy,
  startRedis,
  type TestEnd,
} from "../../../support/backup/import-bench.ts";
import { freePort } from "../../../support/free-port.ts";
import type { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";

const fill = (end: TestEnd, from: number, to: number, value = "v") =>
  end.send(Array.from({ length: to - from }, (_, index) => ["SET", `k${from + index}`, value]));
const countKeys = async (end: TestEnd) => ((await end.ask("KEYS", "k*")) as string[]).length;
const kill = (end: TestEnd) => end.ask("SHUTDOWN", "NOSAVE").catch(() => undefined);
const idOf = (refusal: unknown) => /--accept-source-loss (\w+)$/.exec(`${refusal}`)?.[1];

/** Starts a Redis behind an address that stays when the server is replaced, and an empty target. */
async function startEnds(rewrite: Rewrite = (command) => command) {
  const folder = makeFolder();
  const start = () => startRedis("--dir", folder, "--repl-diskless-sync-delay", "0");
  const [first, target] = await Promise.all([start(), startRedis()]);
  const source = { ...first };
  const url = await startProxy(source, rewrite);
  const stateFile = newStateFile();
  return {
    source,
    target,
    stateFile,
    run: (acceptedLoss?: string) => follow({ url }, target, { stateFile, acceptedLoss }),
    /** Kills the source, and leads its address to `next`. By default that is a new process, which loads the last save. */
    async replace(next?: TestEnd) {
      await kill(source);
      Object.assign(source, next ?? (await start()));
    },
  };
}

async function startReplica(master: TestEnd): Promise<TestEnd> {
  const replica = await startRedis("--replicaof", "127.0.0.1", `${master.port}`);
  await waitFor(async () => `${await replica.ask("INFO", "replication")}`.includes("master_link_status:up"));
  return replica;
}

describe("a Redis that loads a save with 600 of its 1,000 keys", () => {
  async function startFollowed() {
    const ends = await startEnds();
    await fill(ends.source, 0, 600);
    await ends.source.ask("SAVE");
    await fill(ends.source, 600, 1000);
    const running = ends.run();
    await running.copied();
    return { ...ends, running };
  }

  test("stops the import before its first deletion, until the flag names this very loss", async () => {
    const { source, target, stateFile, run, replace, running } = await startFollowed();
    await replace();
    const refusal = await finish(stateFile).then(() => running.result);
    expect(refusal).toMatch(/has restarted .* would now delete: 400 keys/);
    expect([await run().result, await run("00000000").result].map(idOf)).toEqual([idOf(refusal), idOf(refusal)]);
    expect(await countKeys(target)).toBe(1000);

    const accepting = run(idOf(refusal));
    await accepting.copied();
    expect(await countKeys(target)).toBe(600);
    await source.ask("SET", "k-new", "v");
    await waitFor(async () => (await target.ask("EXISTS", "k-new")) === 1);
    await replace();
    expect(await accepting.result).toMatch(/would now delete: 1 key \("k-new"\)/);
  });

  test("while the import is stopped, is refused until its keys were copied back", async () => {
    const { source, target, stateFile, run, replace, running } = await startFollowed();
    running.stop();
    await running.result;
    await replace();
    expect(await run().result).toMatch(/would now delete: 400 keys/);
    await importBetween(target.url, source.url);
    await run().copied();
    expect([(await finish(stateFile)).result, await countKeys(target)]).toEqual([true, 1000]);
  });
});

test("a Redis that comes back empty, and is refilled at once, stops the import", async () => {
  const { source, target, run, replace } = await startEnds();
  await fill(source, 0, 3);
  const running = run();
  await running.copied();
  const next = await startRedis();
  await fill(next, 3, 300);
  await replace(next);
  expect([await running.result, await countKeys(target)]).toEqual([expect.stringMatching(/delete: 3 keys/), 3]);
});

test("an older value does not overwrite the only newer copy, even if the import reads it before the feed notices the restart", async () => {
  // The proxy cuts the connections that send one of these words: MEMORY begins a copy, and TRACKING connects the feed.
  const cutting = new Set<string>();
  const { source, target, run, replace } = await startEnds((command) =>
    command.some((word) => cutting.has(word)) ? "cut" : command,
  );
  await source.send([["SET", "k", "old"], ["SAVE"], ["SET", "k", "new"]]);
  const running = run();
  await running.copied();
  // Have the import retry a copy of the key until the source has restarted.
  cutting.add("MEMORY");
  await source.ask("SET", "k", "new");
  await waitFor(() => running.lines.some((line) => line.includes("trying again")));
  cutting.add("TRACKING");
  await replace();
  cutting.delete("MEMORY");
  await waitFor(
    async () => running.lines.join().includes("stopped copying") || (await target.ask("GET", "k")) === "old",
  );
  cutting.clear();
  expect(await target.ask("GET", "k")).toBe("new");
  expect(await running.result).toMatch(/would now overwrite: 1 key \("k"\)/);
});

test("a function library's older code stops the import too", async () => {
  const { source, run, replace, target } = await startEnds();
  const load = (value: number) => [
    "FUNCTION",
    "LOAD",
    "REPLACE",
    `#!lua name=l\nredis.register_function('f', function() return ${value} end)`,
  ];
  await source.send([["SET", "k", "v"], load(1), ["SAVE"], load(2)]);
  const running = run();
  await waitFor(async () => (await target.ask("FCALL", "f", "0")) === 2);
  await replace();
  expect(await running.result).toMatch(/the code of 1 function library/);
});

test("a Redis that restarts with all its data needs no flag", async () => {
  const { source, target, stateFile, run, replace } = await startEnds();
  await source.send([["SET", "k", "v", "EX", "1000"], ["HSET", "h", "f", "v"], ["SAVE"]]);
  const running = run();
  await running.copied();
  await replace();
  await source.ask("SET", "later", "v");
  await waitFor(async () => (await target.ask("EXISTS", "later")) === 1);
  expect([(await finish(stateFile)).result, await running.result]).toEqual([true, true]);
  expect(running.lines).toContain("the source has all data of the target");
});

describe("a Redis that fails over", () => {
  async function startReplicated() {
    const ends = await startEnds();
    await fill(ends.source, 0, 100);
    const running = ends.run();
    await running.copied();
    const replica = await startReplica(ends.source);
    await waitFor(() => running.lines.some((line) => line.startsWith("full pass 2 done")));
    await ends.source.send([
      ["SET", "k0", "replicated"],
      ["WAIT", "1", "0"],
    ]);
    await waitFor(async () => (await ends.target.ask("GET", "k0")) === "replicated");
    return { ...ends, running, replica };
  }

  test("to a replica with all writes needs no flag, although clients change and delete keys at once", async () => {
    const { source, target, stateFile, replace, running, replica } = await startReplicated();
    // Without the master's pings, its offset stands still.
    await source.send([
      ["CONFIG", "SET", "repl-ping-replica-period", "3600"],
      ["SET", "k3", "v"],
      ["WAIT", "1", "0"],
    ]);
    await replica.send([
      ["REPLICAOF", "NO", "ONE"],
      ["SET", "k0", "newer"],
      ["DEL", "k1"],
    ]);
    await replace(replica);
    expect([(await finish(stateFile)).result, await running.result]).toEqual([true, true]);
    expect(await readAll(target)).toEqual(await readAll(replica));
  });

  test("to a replica that lacks one write stops the import, although it has taken more writes since", async () => {
    const { source, target, replace, running, replica } = await startReplicated();
    await replica.ask("REPLICAOF", "NO", "ONE");
    await fill(replica, 100, 200);
    await source.ask("SET", "k0", "lost");
    await waitFor(async () => (await target.ask("GET", "k0")) === "lost");
    await replace(replica);
    expect([await running.result, await target.ask("GET", "k0")]).toEqual([
      expect.stringMatching(/overwrite: 1 key/),
      "lost",
    ]);
  });

  test("after the import has crashed is refused, because nobody knows how far the import had read", async () => {
    const { stateFile, run, replace, running, replica } = await startReplicated();
    const whileRunning = readFileSync(stateFile);
    running.stop();
    await running.result;
    writeFileSync(stateFile, whileRunning);
    await replica.send([
      ["REPLICAOF", "NO", "ONE"],
      ["DEL", "k1"],
    ]);
    await replace(replica);
    expect(await run().result).toMatch(/delete: 1 key/);
  });
});

test("one master of a Redis Cluster that loads an old save stops the import", async () => {
  const places = await Promise.all([0, 1].map(async () => ({ folder: makeFolder(), bus: `${await freePort()}` })));
  const start = ({ folder, bus }: (typeof places)[number]) =>
    startRedis("--dir", folder, "--cluster-enabled", "yes", "--cluster-port", bus);
  const [first, second] = (await Promise.all(places.map(start))) as [TestEnd, TestEnd];
  const [, place] = places as [unknown, (typeof places)[number]];
  await first.send([
    ["CLUSTER", "ADDSLOTSRANGE", "0", "8191"],
    ["CLUSTER", "MEET", "127.0.0.1", `${second.port}`, place.bus],
  ]);
  await second.ask("CLUSTER", "ADDSLOTSRANGE", "8192", "16383");
  for (const { ask } of [first, second])
    await waitFor(async () => `${await ask("CLUSTER", "INFO")}`.includes("state:ok"));
  await first.ask("SET", "b", "v");
  await second.send([["SET", "{a}saved", "v"], ["SAVE"], ["SET", "{a}lost", "v"]]);
  const target = await startRedis();
  const running = follow(first, target, { stateFile: newStateFile() });
  await running.copied();
  await kill(second);
  await start(place);
  expect(await running.result).toMatch(/would now delete: 1 key \("\{a\}lost"\)/);
});

describe("a table as the source", () => {
  function failOver({ topology }: LinkedNodes): void {
    const slots = topology.value.assignments.get(tableId(1)) ?? [];
    topology.replace({ assignments: new Map([[tableId(1), slots.map((slot) => ({ ...slot, term: 2, leader: 1 }))]]) });
  }

  async function startFollowed(rewrite: Rewrite = (command) => command) {
    const [nodes, target, stateFile] = [await openNodes(), await startRedis(), newStateFile()];
    const source = await openEnd(nodes.node(2).port);
    await fill(source, 0, 100);
    await nodes.caughtUp();
    const running = follow({ url: await startProxy(source, rewrite) }, target, { stateFile });
    await running.copied();
    return { nodes, source, target, stateFile, running };
  }

  test("needs no flag if its new leader has all writes, although clients change and delete keys at once", async () => {
    const { nodes, source, target, stateFile, running } = await startFollowed();
    failOver(nodes);
    await source.ask("DEL", "k1");
    await whileWriting(
      () => source.ask("INCR", "n"),
      () => waitFor(async () => (await target.ask("EXISTS", "k1")) === 0),
    );
    expect([(await finish(stateFile)).result, await running.result]).toEqual([true, true]);
    expect(running.lines.join("\n")).not.toContain("stopped copying");
  });

  test.each<[string, Rewrite]>([
    ["stops the import", (command) => command],
    [
      "and has only PIKA LOGS stops the import",
      (command) => (command[1] === "HISTORY" ? ["PIKA", "UNKNOWN"] : command),
    ],
  ])("that loses writes in a failover %s", async (_, rewrite) => {
    const { nodes, source, target, running } = await startFollowed(rewrite);
    const { files } = nodes.node(1);
    files.failWriteWith = "ENOSPC";
    await fill(source, 100, 110);
    await waitFor(async () => (await countKeys(target)) === 110);
    await nodes.stopNode(nodes.node(0));
    files.failWriteWith = undefined;
    nodes.complaints.length = 0;
    failOver(nodes);
    expect([await running.result, await countKeys(target)]).toEqual([expect.stringMatching(/delete: 10 keys/), 110]);
  });

  test("that hides its history stops the import at any missed change", async () => {
    const hide: Rewrite = (command) => (["HISTORY", "LOGS"].includes(`${command[1]}`) ? ["PIKA", "UNKNOWN"] : command);
    const { source, target, running } = await startFollowed(hide);
    await source.ask("FLUSHALL");
    expect([await running.result, await countKeys(target)]).toEqual([expect.stringMatching(/delete: 100 keys/), 100]);
  });
});
