/**
 * Tests the leader changes that an administrator causes: a rolling restart, `pika handover`, and `pika failover` in Manual mode.
 * It also tests what an asynchronous table loses in such a failover.
 */

import { join } from "node:path";
import type { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { notesOf } from "../support/managers/notes.ts";
import {
  awaitMode,
  expectServed,
  fillSlots,
  keysLedBy,
  LOADED_TABLE,
  SLOT_KEYS,
  underLoad,
} from "../support/processes/cluster-load.ts";
import { readLostWrites } from "../support/processes/lost-writes.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";

const PATIENT = { timeout: 60_000 };
const NAMES = ["a", "b", "c"];
const cluster = new ProcessCluster();

beforeAll(async () => {
  await cluster.startManager();
  for (const name of NAMES) await cluster.startNode({ name });
  await cluster.create(LOADED_TABLE, { failover: { mode: "Manual", detectionSeconds: 2 } });
});
afterAll(() => cluster.remove());

const pika = (...args: string[]) => run(PIKA, [...args, ...cluster.managerFlags]);
const load = (steps: (() => Promise<void>)[]) => underLoad(cluster, steps, { pauseMs: 5 });
const ledBy = (name: string) => keysLedBy(cluster, name);
const notes = async () => notesOf(await cluster.ask((client) => client.status())).join("\n");

async function expectDone(...args: string[]): Promise<void> {
  const result = await pika(...args);
  expect(result, `pika ${args.join(" ")}: ${result.stderr}`).toMatchObject({ code: 0, stderr: "" });
}

/**
 * Repeats a `pika` command until it succeeds.
 * On a busy machine, `pika failover` may time out waiting for a follower, and `pika handover` may mistake a slow follower
 * for a dead one.
 */
async function repeatUntilDone(...args: string[]): Promise<void> {
  await expect.poll(() => pika(...args), PATIENT).toMatchObject({ code: 0, stderr: "" });
}

describe("a cluster with failover.mode Manual", { timeout: 180_000 }, () => {
  test("a rolling restart under pipelined load causes no error reply and loses no write", async () => {
    const restart = (name: string) => async () => {
      await cluster.end("SIGTERM", [name]);
      expect(await cluster.leadsOf(name)).toBe(0);
      await cluster.bringBack(name);
    };
    expect(await load(NAMES.map(restart))).toEqual([]);
  });

  test("pika handover and pika failover move slots away from a live leader without an error for clients", async () => {
    const [key = ""] = SLOT_KEYS;
    const steps = async () => {
      // After a manual failover, leader balancing no longer moves this slot.
      await repeatUntilDone("failover", "default/0");
      const node = await findLeaderOf(key);
      await repeatUntilDone("handover", node);
      expect(await cluster.leadsOf(node)).toBe(0);
      await expectDone("handover", node, "--undo");
      await cluster.whenReady(3);
      expect(await ledBy(node)).not.toContain(key);
      await repeatUntilDone("failover", "default/0", "--to", node);
      await expect.poll(() => ledBy(node), PATIENT).toContain(key);
    };
    expect(await load([steps])).toEqual([]);
  });

  test("WATCH keeps working across a hand-over, for clients of the old leader, the new leader and a third node", async () => {
    const [key = ""] = SLOT_KEYS;
    const isLeading = async () => (await Promise.all(NAMES.map(ledBy))).map((led) => led.includes(key));
    const [kept, changed] = [`{${key}} kept`, `{${key}} changed`];
    const watches = NAMES.flatMap((name) => [kept, changed].map((watched) => ({ name, watched })));
    const handedOver = Promise.withResolvers<void>();
    let watchCount = 0;
    const results = watches.map(({ name, watched }) =>
      cluster.at(name, async (redis) => {
        await redis.watch(watched);
        watchCount++;
        await handedOver.promise;
        return (await redis.multi().set(`{${key}} ${name}`, 1).exec()) !== null;
      }),
    );
    await waitFor(() => watchCount === watches.length);
    await cluster.at("a", (redis) => redis.pipeline().set(changed, 1).del(changed).exec());
    const before = await isLeading();
    // Without --to, a second attempt would undo a first one that finished late.
    await repeatUntilDone("failover", "default/0", "--to", await findFollowerOfFirstSlot());
    await expect.poll(isLeading, PATIENT).not.toEqual(before);
    handedOver.resolve();
    expect(await Promise.all(results)).toEqual(watches.map(({ watched }) => watched === kept));
  });

  test("a killed node's slots fail over only after pika failover is run, and functions and scripts survive", async () => {
    await cluster.whenReady(3);
    const library = "#!lua name=l\nredis.register_function('f', function() return 'called' end)";
    await cluster.at("a", (redis) => redis.call("FUNCTION", "LOAD", library));
    const sha = String(await cluster.at("a", (redis) => redis.call("SCRIPT", "LOAD", "return 'run'")));
    await fillSlots(cluster, "before the kill");
    // Function libraries are stored in slot 0, so kill that slot's leader.
    const node = await findLeaderOf(SLOT_KEYS[0] as string);
    const other = node === "a" ? "b" : "a";
    await cluster.end("SIGKILL", [node]);
    await expect.poll(notes, PATIENT).toContain(`failover.mode is Manual: run \`pika failover ${node}\``);
    await waitFor(async () => !(await cluster.ask((client) => client.node(node))).isAlive);
    expect(await cluster.leadsOf(node)).toBeGreaterThan(0);
    await repeatUntilDone("failover", node);
    await expectServed(cluster, other, "before the kill");
    const callBoth = (redis: Redis) => Promise.all([redis.call("FCALL", "f", 0), redis.evalsha(sha, 0)]);
    expect(await cluster.at(other, callBoth)).toEqual(["called", "run"]);
    await cluster.bringBack(node);
  });
});

describe("an asynchronous table with failover.mode Manual", { timeout: 180_000 }, () => {
  beforeAll(async () => {
    await cluster.putTable("default", { ...LOADED_TABLE, replication: "Asynchronous" });
    await awaitMode(cluster, "default", "Asynchronous");
  });

  test("writes that a killed leader had not sent to its paused followers are lost, and it saves them all in lost-writes/", async () => {
    await fillSlots(cluster, "in sync");
    const [node = "", ...others] = await cluster.byLeads();
    const lists = (await ledBy(node)).map((key) => `{${key}} list`);
    // Write 2 MB to each list, which is more than a leader sends to a follower without getting an acknowledgement.
    const numbers = Array.from({ length: 40 }, (_, n) => n);
    const appendAll = (list: string) =>
      cluster.at(node, async (redis) => {
        for (const n of numbers) await redis.rpush(list, `${n}${"x".repeat(50_000)}`);
        return list;
      });
    cluster.signal("SIGSTOP", others);
    // Leader balancing may be moving one of the node's slots right now, so it is enough that the writes to one list succeed.
    const list = await Promise.any(lists.map(appendAll)).finally(async () => {
      await cluster.end("SIGKILL", [node]);
      cluster.signal("SIGCONT", others);
    });
    // `--accept-data-loss` is needed on a busy machine, where the writes above take longer than the loss window.
    await repeatUntilDone("failover", node, "--accept-data-loss");
    await cluster.bringBack(node);
    const kept = await cluster.at(node, (redis) => redis.lrange(list, 0, -1));
    const setAside = readLostWrites([join(cluster.directory, node)]).filter(([, key]) => key === list);
    expect(setAside).not.toEqual([]);
    const values = [...kept, ...setAside.map(([, , value = ""]) => value)];
    expect(values.map((value) => Number.parseInt(value, 10))).toEqual(numbers);
  });

  test("promoting followers that were down requires --accept-data-loss, and the old leader saves its lost writes", async () => {
    await fillSlots(cluster, "replicated");
    const [node = "", ...others] = await cluster.byLeads();
    await cluster.end("SIGKILL", others);
    // Leader balancing may be moving one of the node's slots right now, so it is enough that one write succeeds.
    const keys = await ledBy(node);
    const write = (key: string) => cluster.at(node, (redis) => redis.set(key, "only here")).then(() => key);
    const key = await Promise.any(keys.map(write));
    await cluster.end("SIGKILL", [node]);
    for (const name of others) await cluster.startNode({ name });
    await expect.poll(notes, PATIENT).toContain(`pika failover ${node} --accept-data-loss`);
    const refused = await pika("failover", node);
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("--accept-data-loss") });
    await repeatUntilDone("failover", node, "--accept-data-loss");
    await expectServed(cluster, others[0] as string, "replicated");
    await cluster.bringBack(node);
    await expectServed(cluster, node, "replicated");
    const { stdout } = await run(PIKA, ["lost-writes", join(cluster.directory, node, "lost-writes")]);
    expect(stdout).toContain(`"${key}" "only here"`);
    expect(stdout).not.toContain("replicated");
    const { httpPort } = await cluster.ask((client) => client.node(node));
    await expect
      .poll(async () => (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text())
      .toMatch(/^pika_node_lost_entries_total [1-9]/m);
  });
});

async function findFollowerOfFirstSlot(): Promise<string> {
  const { assignments, nodes } = await cluster.ask((client) => client.topology());
  const { replicas, leader } = present([...assignments.values()][0]?.[0], "slot 0");
  const [follower] = replicas.filter((_, index) => index !== leader);
  return present(nodes.get(present(follower, "a follower").node), "the follower's node").name;
}

function findLeaderOf(key: string): Promise<string> {
  return waitFor(async () => {
    const led = await Promise.all(NAMES.map(ledBy));
    const leaders = NAMES.filter((_, index) => led[index]?.includes(key));
    return leaders.length === 1 ? leaders[0] : undefined;
  });
}
