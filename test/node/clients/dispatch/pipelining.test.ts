/** Tests pipelines through a node that forwards: their round trips, their order, and the limits on their calls in flight. */

import * as fc from "fast-check";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { declaredRules } from "../../../../node/meta/acl/rules.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { type Command, command, type RespClient } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { MovingSlots, SLOT_KEYS } from "../../../support/nodes/moving-slots.ts";
import { openHarness, openNodes } from "../../../support/nodes/open-nodes.ts";
import { countRoundTrips } from "../../../support/nodes/round-trips.ts";
import { type Harness, sha256 } from "../../../support/nodes/server-harness.ts";
import { SyncNodes } from "../../../support/nodes/sync-nodes.ts";
import { budget } from "../../../support/random-budget.ts";
import { waitFor } from "../../../support/wait-for.ts";

const range = (count: number) => Array.from({ length: count }, (_, i) => i);
const keysOf = (i: number, count: number) => range(count).map((at) => `k${(7 * i + at) % 200}`);
const pairsOf = (i: number, count: number) => keysOf(i, count).flatMap((key) => [key, i]);
const script = "return redis.call('INCR', KEYS[1])";

/** Starts three nodes. The nodes 0, 1, 2 and 0 lead the keys `b`, `c`, `d` and `a`. With "Together", node 0 leads all. */
async function openFourSlots(leaders?: "Together") {
  const own = await openHarness({ nodeCount: 3, tables: [{ name: "default", slots: 4, ...(leaders && { leaders }) }] });
  /** Makes the slot's next command wait for a disk read, until the returned `load` is called. */
  const stall = (slot: number) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const executor = executorOf(own, leaders ? 0 : slot % 3, slot);
    Object.assign(executor, { missNext: 1, loaded: () => promise });
    return { missed: () => waitFor(() => executor.missNext === 0), load: resolve };
  };
  return { own, stall, forwarder: own.node(0).calls.forwardingClient };
}

async function openMovingSlots(): Promise<MovingSlots> {
  const cluster = new MovingSlots();
  onTestFinished(() => cluster.stop());
  return await cluster.start();
}

function executorOf(own: Harness, node: number, slot: number) {
  return present(own.node(node).executors.find(tableId(1), slot), "the slot's executor");
}

describe("50 pipelined items take at most 10 round trips", () => {
  const items: Record<string, (i: number) => Command[]> = {
    "MULTI … EXEC": (i) => ["MULTI", `INCR k${i % 7}`, `GET k${i % 7}`, "EXEC"],
    "a transaction of 30 commands": (i) => ["MULTI", ...range(30).map(() => `INCR k${i}`), "EXEC"],
    "a transaction with a script": (i) => ["MULTI", ["EVAL", script, 1, `k${i}`], "EXEC"],
    "MGET of 2 keys": (i) => [["MGET", ...keysOf(i, 2)]],
    "MGET of 10 keys": (i) => [["MGET", ...keysOf(i, 10)]],
    "MGET of 100 keys": (i) => [["MGET", ...keysOf(i, 100)]],
    "MSET and GET": (i) => [["MSET", ...pairsOf(i, 10)], `GET k${7 * i}`],
    ...Object.fromEntries(
      ["DEL", "UNLINK", "EXISTS", "TOUCH"].map((name) => [name, (i: number) => [[name, ...keysOf(i, 10)]]]),
    ),
    "JSON.MSET and JSON.MGET": (i) => [`JSON.MSET j${i} $ 1 j${i + 1} $ 2`, `JSON.MGET j${i} j${i + 1} j0 $`],
    ...Object.fromEntries(
      ["PING", "ECHO x", "UNWATCH"].map((line) => [`${line} between writes`, (i: number) => [`INCR k${i}`, line]]),
    ),
    "MULTI … DISCARD between writes": (i) => [`INCR k${i}`, "MULTI", `INCR k${i}`, "DISCARD"],
    "SELECT between writes": (i) => [`SELECT ${i % 3}`, `INCR k${i % 10}`],
    EVAL: (i) => [["EVAL", script, 1, `k${i}`]],
  };

  test.each(Object.entries(items))("%s", async (_name, itemOf) => {
    const tables = [{ name: "default", slots: 64 }];
    // The clock stands still, so that a slow machine does not cause the pipeline to be split into time slices.
    const clock = new VirtualClock();
    const [cluster, single] = [await openHarness({ nodeCount: 3, tables, clock }), await openHarness({ tables })];
    for (const own of [cluster, single]) await (await own.client()).ask("MSET", ...pairsOf(0, 200));
    const client = await cluster.client();
    const commands = range(50).flatMap(itemOf);
    const { result, tripCount } = await countRoundTrips(() => client.pipeline(...commands));
    expect(result).toEqual(await (await single.client()).pipeline(...commands));
    expect(JSON.stringify(result)).not.toContain("error");
    expect(tripCount).toBeGreaterThan(0);
    expect(tripCount).toBeLessThanOrEqual(10);
  });

  test("reads that a client caches with CLIENT CACHING, whose keys are then tracked", async () => {
    const own = await openHarness({ nodeCount: 3 });
    const client = await own.client(0, "HELLO 3", "CLIENT TRACKING ON OPTIN");
    const keys = keysOf(0, 50);
    const commands = keys.flatMap((key, i) => [
      "CLIENT CACHING YES",
      ...(i % 2 ? ["MULTI", `PTTL ${key}`, `GET ${key}`, "EXEC"] : [`MGET ${key} other`]),
      `GET untracked${i}`,
    ]);
    expect((await countRoundTrips(() => client.askAll(commands))).tripCount).toBeLessThanOrEqual(10);
    const writer = await own.client(1);
    await writer.askAll([...range(50).map((i) => `SET untracked${i} 1`), ...keys.map((key) => `SET ${key} 1`)]);
    const invalidated = () => client.pushes.flatMap((push) => (push as [string, string[]])[1]);
    await client.until(() => invalidated().length >= keys.length);
    expect(invalidated().toSorted()).toEqual(keys.toSorted());
  });

  test.each(["consistent", "synchronous"])("transactions over several slots of a %s table", async (mode) => {
    const nodes = mode === "consistent" ? await openNodes({ isConsistent: true }) : (await SyncNodes.open()).nodes;
    const leader = mode === "consistent" ? await nodes.elected() : nodes.node(0);
    const client = nodes.client(nodes.node(2) === leader ? 1 : 2);
    const commands = range(50).flatMap(() => ["MULTI", "INCR a", "INCR b", "EXEC"]);
    const { result, tripCount } = await countRoundTrips(() => client.askAll(commands));
    expect(result).toEqual(range(50).flatMap((i) => ["OK", "QUEUED", "QUEUED", [i + 1, i + 1]]));
    expect(tripCount).toBeLessThanOrEqual(10);
  });
});

describe("pipelines get the replies of sequential execution under leader changes, late topologies and delayed links", () => {
  const picks = fc.record({ slot: fc.nat(3), other: fc.nat(3), who: fc.nat(2) });
  const commandsOf: Record<string, (a: string, b: string, n: number) => Command[]> = {
    append: (a, _, n) => [`APPEND ${a} ${n},`],
    get: (a) => [`GET ${a}`],
    mget: (a, b) => [`MGET ${a} ${b} ${a}`],
    mset: (a, b, n) => [`MSET ${a} ${n} ${b} -${n}`],
    largeMset: (a, b, n) => [["MSET", `${a}large`, "v".repeat(270_000), b, n]],
    del: (a, b) => [`DEL ${a} ${b}`],
    exists: (a, b) => [`EXISTS ${a} ${b}`],
    exec: (a, b, n) => ["MULTI", `APPEND ${a} ${n};`, `GET ${b}`, "EXEC"],
    readExec: (a) => ["MULTI", `GET ${a}`, "EXEC"],
    mixedExec: (a, _, n) => ["MULTI", `APPEND ${a} ${n}:`, "PING", "EXEC"],
    brokenWatch: (a, _, n) => [`WATCH ${a}`, `SET ${a} ${n}`, "MULTI", `DEL ${a}`, "EXEC"],
    discard: (a) => ["MULTI", `DEL ${a}`, "DISCARD"],
    echo: (_a, _b, n) => ["PING", `ECHO ${n}`],
    select: (_a, _b, n) => [`SELECT ${n % 2}`],
  };
  const faults = ["move", "move", "pause", "miss", "hold", "release", "lag", "catchUp", "turn", "turn", "turn"];
  const kinds = fc.constantFrom(...Object.keys(commandsOf), "mget", "mset", "exec", ...faults);
  const steps = fc.array(fc.tuple(kinds, picks), { minLength: 60, maxLength: 120 });

  test.each(["Spread", "Together"])("in a %s table", async (leaders) => {
    const cluster = await openMovingSlots();
    const own = cluster.harness;
    const leaderOf = [0, 1, 2, 0];
    const slotsWith = (slot: number) => (leaders === "Together" ? range(4) : [slot]);
    const move = (slot: number, to: number) => {
      for (const one of slotsWith(slot)) {
        leaderOf[one] = to;
        cluster.move(one, to);
      }
    };
    const tick = () => {
      cluster.clock.advance(5);
      return nextTurn();
    };
    const single = await openHarness({ tables: [{ name: "default", slots: 4 }] });
    if (leaders === "Together") {
      move(0, 2);
      for (const one of [own, single]) one.changeTable("default", { leaders });
    }
    const clients = await Promise.all([0, 0, 1].map((node) => own.client(node)));
    const models = await Promise.all(clients.map(() => single.client()));
    let round = 0;
    const run = async (all: typeof steps extends fc.Arbitrary<infer Steps> ? Steps : never) => {
      round++;
      const sent = clients.map(() => ({ commands: [] as Command[], replies: [] as Promise<unknown[]>[] }));
      const releases: (() => void)[] = [];
      const releaseAll = () => {
        for (const release of releases.splice(0)) release();
      };
      for (const [n, [kind, { slot, other, who }]] of all.entries()) {
        if (kind === "move") move(slot, who);
        else if (kind === "pause") for (const one of slotsWith(slot)) cluster.serve(one, undefined);
        else if (kind === "miss") executorOf(own, 0, slot).missNext = who + 1;
        else if (kind === "hold") releases.push(own.links.hold(slot % 2 ? "requests" : "answers"));
        else if (kind === "release") releaseAll();
        else if (kind === "lag") own.topology.lag(who);
        else if (kind === "catchUp") own.topology.catchUp(who);
        else if (kind === "turn") await tick();
        else {
          const [a, b] = [slot, other].map((one) => `{${SLOT_KEYS[one]}}${round}/${who}`) as [string, string];
          const commands = commandsOf[kind]?.(a, b, n) ?? [];
          sent[who]?.commands.push(...commands);
          sent[who]?.replies.push((clients[who] as RespClient).pipeline(...commands));
        }
      }
      releaseAll();
      for (const node of own.nodes.keys()) own.topology.catchUp(node);
      for (const [slot, node] of leaderOf.entries()) cluster.serve(slot, node);
      let isAnswered = false;
      void Promise.allSettled(sent.flatMap(({ replies }) => replies)).then(() => (isAnswered = true));
      await waitFor(() => tick().then(() => isAnswered));
      for (const [who, { commands, replies }] of sent.entries()) {
        expect((await Promise.all(replies)).flat()).toEqual(await (models[who] as RespClient).pipeline(...commands));
      }
    };
    await fc.assert(fc.property(steps, run), { numRuns: budget(15), endOnFailure: true });
  });
});

test("a write does not overtake a forwarded one if the node begins to lead before its topology says so", async () => {
  const cluster = await openMovingSlots();
  const own = cluster.harness;
  const client = await own.client();
  const release = own.links.hold("requests");
  const first = client.ask("APPEND", "c", "1");
  await waitFor(() => own.node(0).calls.forwardingClient.inFlightCount === 1);
  own.topology.lag(0);
  cluster.move(1, 0);
  const second = client.ask("APPEND", "c", "2");
  await cluster.settle();
  release();
  own.topology.catchUp(0);
  expect([await first, await second, await client.ask("GET", "c")]).toEqual([1, 2, "12"]);
});

test.each([
  ["PUBLISH", ["PUBLISH news 1"]],
  ["a transaction that publishes", ["MULTI", "PUBLISH news 1", "EXEC"]],
  ["a SELECT of another table", ["SELECT other", "PUBLISH news 1"]],
])("%s waits for an earlier transaction and an earlier MSET", async (_name, lines) => {
  const tables = ["default", "other"].map((name) => ({ name, slots: 4 }));
  const own = await openHarness({ nodeCount: 3, tables });
  const client = await own.client();
  const release = own.links.hold("requests");
  const replies = client.askAll(["MULTI", "SET c 1", "EXEC", "MSET c 2 d 2", ...lines]);
  await waitFor(() => own.node(0).calls.forwardingClient.inFlightCount === 3);
  const stats = await (await own.client()).ask("INFO", "commandstats");
  expect(stats).not.toMatch(/cmdstat_(publish|select)/);
  release();
  await replies;
});

test("WAIT waits for the followers of a pipelined transaction and a pipelined MSET", async () => {
  const cluster = await openMovingSlots();
  for (const lines of [["MULTI", "SET c 1", "EXEC"], ["MSET c 2 d 2"]]) {
    const client = await cluster.harness.client();
    cluster.acknowledge(cluster.indexOf(1));
    const replies = client.askAll([...lines, "PING", "WAIT 1 0"]);
    await waitFor(() => cluster.listenerCount > 0);
    cluster.acknowledge(Number.POSITIVE_INFINITY);
    expect((await replies).at(-1)).toBe(1);
  }
});

test("after a broken link, a read is retried unless a later transaction or MSET may have written its key", async () => {
  const { own, forwarder } = await openFourSlots();
  const client = await own.client(0, "MSET {c}1 old {c}2 old {d}1 old {d}2 old");
  own.links.hold("answers");
  const reads = ["GET {c}1", "GET {c}2", "MGET {d}1 a", "MGET {d}2 a"];
  const replies = client.pipeline(...reads, "MULTI", "SET {c}2 new", "EXEC", "MSET {d}2 new b new", "PING");
  await waitFor(() => forwarder.inFlightCount === 6 && own.links.arrived.length === 8);
  own.links.cut();
  const overtaken = { error: expect.stringMatching(/^TRYAGAIN/) };
  const unknown = { error: expect.stringMatching(/^ERR outcome unknown/) };
  expect(await replies).toEqual(["old", overtaken, ["old", null], overtaken, "OK", "QUEUED", unknown, unknown, "PONG"]);
});

test.each([
  ["a transaction", ["MULTI", "GET b", "GET c", "EXEC"], 3],
  ["an MGET", ["MGET b c"], 2],
])("a read does not overtake %s that reads its slot and waits for the disk", async (_name, lines, arrivedCount) => {
  const { own, stall } = await openFourSlots("Together");
  const writer = await own.client(0, "SET c old");
  const disk = stall(0);
  const replies = (await own.client(1)).pipeline(...lines, "GET c");
  await waitFor(() => own.links.arrived.length === arrivedCount);
  await writer.ask("SET", "c", "new");
  disk.load();
  expect((await replies).slice(-2)).toEqual([[null, "new"], "new"]);
});

test("an MSET that has begun is finished although its client is killed", async () => {
  const { own, stall } = await openFourSlots();
  const [client, other] = [await own.client(), await own.client()];
  const id = (await client.ask("CLIENT", "ID")) as number;
  const disk = stall(3);
  client.send(command("MSET", "b", 1, "a", 1, "c", 1));
  await disk.missed();
  await other.ask("CLIENT", "KILL", "ID", id);
  disk.load();
  await waitFor(async () => (await other.ask("EXISTS", "a", "b", "c")) === 3);
});

test("the parts of an MSET over many slots do not wait for the disk one by one", async () => {
  const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 256 }] });
  const client = await own.client();
  await client.ask("MGET", ...keysOf(0, 200));
  const executors = [...own.node(1).executors.leading(tableId(1))];
  for (const executor of executors) executor.missNext = 1;
  const prefetched = new Set<number>();
  vi.spyOn(own.node(1).calls.local.readAhead, "startFor").mockImplementation(({ slot }) => {
    if (executorOf(own, 1, slot).missNext === 1) prefetched.add(slot);
  });
  await client.ask("MSET", ...range(600).flatMap((i) => [`k${i}`, 1]));
  const missedCount = executors.filter(({ missNext }) => missNext === 0).length;
  expect(missedCount).toBeGreaterThan(100);
  expect(prefetched.size).toBe(missedCount - 1);
});

describe("while one leader does not answer", () => {
  async function stallPipeline(prepare: readonly Command[], commands: readonly Command[]) {
    const { own, stall, forwarder } = await openFourSlots();
    const client = await own.client();
    await client.askAll([...prepare, ...range(100).map(() => "GET c")]);
    const disk = stall(1);
    const replies = client.pipeline(...commands);
    await disk.missed();
    for (let i = 0; i < 50; i++) await nextTurn();
    const [connection] = own.node(0).server.clients.all();
    const use = { ...connection?.bufferUse, inFlightCount: forwarder.inFlightCount };
    disk.load();
    expect(await replies).toHaveLength(commands.length);
    return use;
  }

  test("the parts that others have answered count against the limit on calls", async () => {
    const { pendingCount } = await stallPipeline([], Array(1000).fill("MGET a b c d"));
    expect(pendingCount).toBeLessThanOrEqual(1024 / 4);
  });

  test("large replies to local parts count as output, and stop the pipeline", async () => {
    const { outputBytes } = await stallPipeline([["SET", "a", "v".repeat(100_000)]], Array(100).fill("MGET a c"));
    expect(outputBytes).toBeGreaterThan(1_000_000);
    expect(outputBytes).toBeLessThan(1_300_000);
  });

  test("the replies to PINGs take few places in the queue", async () => {
    const { pendingCount } = await stallPipeline([], ["GET c", ...Array(3000).fill("PING")]);
    expect(pendingCount).toBeLessThan(30);
  });
});

test("a user with readFrom: Local reads from the leader behind its own pipelined transaction or MSET", async () => {
  const nodes = await openNodes({ isSpread: true });
  const user = {
    name: "app",
    rules: declaredRules("+@all ~*"),
    passwordHashes: [sha256("pw")],
    readFrom: "Local",
  } as const;
  nodes.publish({ users: [{ ...user, isDeclared: true }] });
  const client = nodes.client(1);
  await client.ask("AUTH", "default_app", "pw");
  const [followed, other] = [nodes.tagOf(0), nodes.tagOf(2)];
  expect((await countRoundTrips(() => client.ask("GET", followed))).tripCount).toBe(0);
  const exec = ["MULTI", `SET ${followed} 1`, "EXEC", "PING", `GET ${followed}`];
  expect((await client.askAll(exec)).at(-1)).toBe("1");
  expect((await client.askAll([`MSET ${followed} 2 ${other} 2`, `GET ${followed}`])).at(-1)).toBe("2");
});

test.each(["PING", "ECHO x"])("%s follows the invalidation that a tracking client's own write causes", async (line) => {
  const { own } = await openFourSlots();
  const client = await own.client(0, "HELLO 3", "CLIENT TRACKING ON", "GET c");
  let pushCount = -1;
  const release = own.links.hold("requests");
  const replies = [client.call("SET c 1"), client.call(line, () => (pushCount = client.pushes.length))];
  await waitFor(() => own.node(0).calls.forwardingClient.inFlightCount === 1);
  await nextTurn();
  release();
  await Promise.all(replies);
  expect(pushCount).toBe(1);
});
