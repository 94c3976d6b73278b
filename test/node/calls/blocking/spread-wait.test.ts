/** Tests blocking pops and stream reads on keys with different leaders. The nodes 0, 1 and 2 lead the keys b, c and d. */

import { Redis } from "ioredis";
import { afterEach, describe, expect, it } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { MAX_SPREAD_KEYS } from "../../../../node/calls/blocking/spread-wait.ts";
import { command, RespClient } from "../../../support/clients/resp-client.ts";
import { MovingSlots, SLOT_KEYS } from "../../../support/nodes/moving-slots.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";
import { waitFor } from "../../../support/wait-for.ts";

const NIL = "*-1\r\n";
let slots: MovingSlots;
const clients: Redis[] = [];
afterEach(async () => {
  for (const client of clients.splice(0)) client.disconnect();
  await slots.harness.stop();
});

function connect(node: number): Redis {
  const client = new Redis({ port: slots.node(node).port, retryStrategy: () => null, enableReadyCheck: false });
  clients.push(client);
  return client;
}

async function start(minInSync = 0): Promise<Redis> {
  slots = await new MovingSlots().start(minInSync);
  return connect(1);
}

const run = (client: Redis, line: string) => client.call(...(line.split(" ") as [string]));
const texts = (...words: string[]) => command(...words);
const blockedCount = (node: number) => slots.node(node).server.clients.blockedCount;

/** Sends the command from a new client of `node`, and returns that client once the command is blocked at all leaders. */
async function wait(line: string, node = 0): Promise<RespClient> {
  const before = blockedCount(node);
  const client = (await slots.harness.client(node)).send(command(...line.split(" ")));
  await waitFor(() => blockedCount(node) > before);
  await slots.settle();
  return client;
}

/**
 * Runs `push`, and holds back the replies between nodes from the moment when a blocked client's pop is forwarded.
 * Returns a function that releases those replies.
 */
async function holdPop(writer: Redis, push: string): Promise<() => void> {
  const { links } = slots.harness;
  const held = Promise.withResolvers<() => void>();
  links.onRequest = (message) => {
    if (message.commands[0]?.text(0).startsWith("b")) held.resolve(links.hold("answers"));
    return message;
  };
  await run(writer, push);
  const release = await held.promise;
  links.onRequest = undefined;
  return release;
}

it.runIf(hasRedis).each([2, 3])(
  "blocking commands over several slots reply like Redis when they need not wait, in RESP%i",
  async (protocol) => {
    await start();
    const [redis, ours] = await Promise.all([RedisServer.start(), RespClient.connect(slots.node(0).port)]);
    const lines = `rpush d 1 2 3 4 5|rpush c x y|blpop b c d 0|brpop b c d 0|brpop b c d 0|blmpop 0 3 b c d right count 2
    set c v|blpop b c d 0|blpop b d c 0|blpop b c x|blpop b c -1|blmpop 0 2 b c up|bzmpop 0 2 b c up|bzmpop x 2 b c up
    del c d|zadd d 1 m 2.5 n 3 o 4 p|bzpopmin b c d 0|bzpopmax c d 0|bzmpop 0 2 c d min count 5
    xadd c 1 f v|xadd c 2 f v|xadd d 3 f v|xread streams b d c 0 0 0|xread count 1 block 0 streams c d 0 $|xread streams c d $ 3
    xread streams c d 0 x|xread streams c d > 0|xread block x streams c d 0 0|xread noack streams c d 0 0|set b v|xread streams c b 0 0
    xgroup create c g 0|xreadgroup group g ann streams c d > >|xpending c g|xgroup create d g 0|xreadgroup group g ann streams c d > $
    xreadgroup group g ann count 1 streams d c > >|xreadgroup group g bob block 0 noack streams c d > >
    xreadgroup group g ann streams c d > >|xreadgroup group g ann streams c d 0 9|xpending c g|ready now list b`;
    const commands = lines.split(/\||\n +/).map((line) => line.split(" "));
    try {
      const replies = await Promise.all(
        [ours, redis].map((one) => one.exchange([["hello", `${protocol}`], ...commands])),
      );
      const [own, theirs] = replies.map((all) => all.slice(1).map((reply, i) => `${commands[i]}: ${reply}`));
      expect(own).toEqual(theirs);
    } finally {
      ours.close();
      await redis.stop();
    }
  },
);

it("blocking on several slots is refused in MULTI, for BLMOVE, and with too many keys", async () => {
  const client = await start();
  await expect(run(client, "blmove b c left left 0")).rejects.toThrow(/^CROSSSLOT/);
  await expect(client.multi().blpop("b", "c", 0).exec()).rejects.toThrow(/CROSSSLOT|EXECABORT/);
  await expect(run(client, `blpop ${"b ".repeat(MAX_SPREAD_KEYS)}c 0`)).rejects.toThrow(/at most 4096 keys/);
});

describe("a blocked pop over several slots", () => {
  it("ends at its timeout or on CLIENT UNBLOCK, and leaves no request open at the leaders", async () => {
    await start();
    const timed = await wait("blpop b c d 2");
    const other = await wait("bzpopmin b c d 0");
    const admin = connect(0);
    const lines = String(await admin.client("LIST")).split("\n");
    const blocked = lines.filter((line) => line.includes("flags=b"));
    expect(blocked).toHaveLength(2);
    expect(await run(admin, `client unblock ${/id=(\d+)/.exec(blocked[1] ?? "")?.[1]} error`)).toBe(1);
    await other.expect("-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n");
    slots.clock.advance(1999);
    expect(blockedCount(0)).toBe(1);
    slots.clock.advance(1);
    await timed.expect(NIL);
    await waitFor(() => slots.node(0).calls.forwardingClient.inFlightCount === 0);
  });

  it.each([
    ["blpop b c 1", "rpush c x", texts("c", "x")],
    ["xread block 1000 streams b c $ $", "xadd c 1 f v", `*1\r\n*2\r\n$1\r\nc\r\n*1\r\n*2\r\n$3\r\n1-0\r\n`],
  ])(
    "returns data that was written while the leader was unreachable, even past its timeout: %s",
    async (line, write, served) => {
      const writer = await start();
      const waiter = await wait(line);
      slots.harness.links.disconnect();
      await run(writer, write);
      await slots.clock.advanceAsync(1000);
      await slots.harness.links.connect();
      await waiter.expect(served);
    },
  );

  it("gets an error at its timeout if a leader stays unreachable", async () => {
    await start();
    const waiter = await wait("blpop b c 1");
    slots.harness.links.disconnect();
    await waitFor(async () => {
      await slots.clock.advanceAsync(1000);
      return waiter.received !== "";
    });
    await waiter.expect("-CLUSTERDOWN");
  });

  it("gets nil at its timeout even if one of its keys has changed its type", async () => {
    const writer = await start();
    const waiter = await wait("blpop b c 1");
    await run(writer, "set c text");
    slots.clock.advance(1000);
    await waiter.expect(NIL);
  });

  it("keeps waiting through a type change, a hand-over and a broken link, until an element arrives", async () => {
    const writer = await start();
    const waiter = await wait("brpop b c d 0");
    await run(writer, "set c text");
    slots.move(2, 1);
    slots.harness.links.cut();
    await slots.settle();
    await run(writer, "rpush d 1 2");
    await waiter.expect(texts("d", "2"));
  });

  it("is served in arrival order, with one forwarded pop per element however many clients wait", async () => {
    const writer = await start();
    const waiters: RespClient[] = [];
    for (let i = 0; i < 20; i++) waiters.push((await slots.harness.client(0)).send(command("blpop", "c", "d", 0)));
    await waitFor(() => blockedCount(0) === 20);
    await slots.settle();
    const elsewhere = await wait("blpop c b 0", 2);
    slots.harness.links.arrived = [];
    await run(writer, "rpush c 0");
    await waiters[0]?.expect(texts("c", "0"));
    await slots.settle();
    expect(slots.harness.links.arrived).toEqual(["blpop", "READY"]);
    // The elements go alternately to the nodes that have blocked clients.
    await run(writer, "rpush c 1 2 3");
    await elsewhere.expect(texts("c", "1"));
    await waiters[1]?.expect(texts("c", "2"));
    await waiters[2]?.expect(texts("c", "3"));
  });

  it("gets an element if the node that was notified first does not pop it in time", async () => {
    const writer = await start();
    await wait("blpop c d 0", 2);
    const second = await wait("blpop c d 0", 1);
    const release = slots.harness.links.hold("answers");
    await run(writer, "rpush c x");
    await slots.clock.advanceAsync(100);
    await second.expect(texts("c", "x"));
    release();
  });

  it("gets an element that was in flight when its timeout expired", async () => {
    const writer = await start();
    const waiter = await wait("blpop b c 1");
    const release = await holdPop(writer, "rpush c x");
    slots.clock.advance(1000);
    release();
    await waiter.expect(texts("c", "x"));
  });

  it.each([
    ["blmpop 0 2 b c left count 2", "rpush c x y z", "lrange c 0 -1", ["x", "y", "z"]],
    ["brpop b c 0", "rpush c x y", "lrange c 0 -1", ["x", "y"]],
    [
      "bzmpop 0 2 b c max count 2",
      "zadd c 0.1 x inf y",
      "zrange c 0 -1 withscores",
      ["x", "0.10000000000000001", "y", "inf"],
    ],
  ])(
    "restores the popped elements if its client disconnects while they are in flight: %s",
    async (...[pop, push, read, whole]) => {
      const writer = await start();
      const waiter = await wait(pop);
      const release = await holdPop(writer, push);
      expect(await run(writer, read)).not.toEqual(whole);
      waiter.socket.end();
      await slots.settle();
      release();
      await waiter.closed();
      expect(waiter.received).toBe("");
      expect(await run(writer, read)).toEqual(whole);
    },
  );

  it.each([
    ["blpop b c 0", "rpush c x", "lpop c"],
    ["blpop b c 0; quit", "rpush c x", "lpop c"],
    ["bzpopmin b c 0", "zadd c 1 x", "zmpop 1 c min"],
    [
      "xreadgroup group g ann noack block 0 streams {b}s {c}s > >",
      "xadd {c}s 1 f v",
      "xreadgroup group g bob streams {c}s >",
    ],
  ])("takes nothing for a client that left while a leader was out of reach: %s", async (pop, push, take) => {
    const writer = await start();
    for (const key of ["{b}s", "{c}s"]) await run(writer, `xgroup create ${key} g $ mkstream`);
    const waiter = await slots.harness.client(0);
    slots.harness.links.disconnect();
    const lines = pop.split("; ");
    waiter.send(lines.map((line) => command(...line.split(" "))).join(""));
    await waitFor(() => blockedCount(0) === 1);
    slots.clock.advance(lines.length > 1 ? 1100 : 200);
    waiter.socket.end();
    // The node handles the close before it answers a client that connects later.
    await connect(0).ping();
    await run(writer, push);
    await slots.harness.links.connect();
    await waiter.closed();
    expect(waiter.received).toBe("");
    expect(await run(writer, take)).not.toBeNull();
  });

  it("still answers a client that half-closes its connection right after the command", async () => {
    const writer = await start();
    await run(writer, "rpush c x");
    const client = await slots.harness.client(0);
    client.socket.end(command("blpop", "b", "c", 0));
    await client.expect(texts("c", "x"));
  });

  it("has its connection closed if a broken link leaves it unknown whether an element was popped", async () => {
    const writer = await start();
    const waiter = await wait("blpop b c 0");
    await holdPop(writer, "rpush c x");
    slots.harness.links.disconnect();
    await slots.harness.links.connect();
    await waiter.closed();
    expect(waiter.received).toBe("");
  });

  it("is replicated like any write: its reply waits for the followers, and WAIT covers it", async () => {
    const writer = await start(1);
    const waiter = await wait("blpop b c 0");
    slots.acknowledge(slots.indexOf(1) + 1);
    await run(writer, "rpush c x");
    await waitFor(async () => (await run(writer, "llen c")) === 0);
    await slots.settle();
    expect(waiter.received).toBe("");
    slots.acknowledge(slots.indexOf(1));
    await waiter.expect(texts("c", "x"));
    slots.bar(1);
    slots.move(1, 2);
    await waiter.send(command("wait", 1, 0)).expect(":0\r\n");
  });

  it("is woken only by pushes in its own database", async () => {
    const writer = await start();
    const other = connect(0);
    await other.select(1);
    const popped = other.blpop("b", "c", 0);
    const waiter = await wait("blpop b c 0");
    await writer.select(1);
    await run(writer, "rpush c x y");
    expect(await popped).toEqual(["c", "x"]);
    await slots.settle();
    expect(waiter.received).toBe("");
  });
});

describe("a blocked stream read over several slots", () => {
  const entry = (key: string, id: string) =>
    `*1\r\n*2\r\n$1\r\n${key}\r\n*1\r\n*2\r\n$3\r\n${id}\r\n${texts("f", "v")}`;

  it("with the id `$`, returns an entry that was added while the link to the leader was down", async () => {
    const writer = await start();
    await run(writer, "xadd c 1 f v");
    const readers = [await wait("xread block 0 streams b c $ $"), await wait("xread block 0 streams d c $ $", 2)];
    slots.harness.links.disconnect();
    await run(writer, "xadd c 2 f v");
    await slots.harness.links.connect();
    for (const reader of readers) await reader.expect(entry("c", "2-0"));
  });

  it("with a consumer group, waits until it gets an entry of its own, or the group or the key is deleted", async () => {
    const writer = await start();
    for (const key of ["b", "c", "d"]) await run(writer, `xgroup create ${key} g $ mkstream`);
    const first = await wait("xreadgroup group g ann block 0 streams b c > >");
    const second = await wait("xreadgroup group g bob block 0 streams b c > >");
    const third = await wait("xreadgroup group g eve block 0 streams b d > >");
    await run(writer, "xadd c 1 f v");
    await first.expect(entry("c", "1-0"));
    await run(writer, "xgroup destroy c g");
    await second.expect("-NOGROUP the consumer group this client was blocked on no longer exists\r\n");
    await run(writer, "del d");
    await third.expect("-UNBLOCKED the stream key no longer exists\r\n");
  });
});

it.each(seeds({ first: 1, count: 2 }))(
  "every element arrives once under timeouts and hand-overs, seed %i",
  async (seed) => {
    await start();
    const random = new RandomSource(seed);
    const arrived: string[] = [];
    const elements = Array.from({ length: 200 }, (_, i) => `e${i}`);
    let isOver = false;
    const consume = async (node: number) => {
      const client = connect(node);
      const id = await client.client("ID");
      ids.push({ node, id });
      while (!isOver) {
        const keys = [...random.picks(SLOT_KEYS, 0, 2), ...SLOT_KEYS];
        const timeout = random.pick([0.002, 0.01, 0.05]);
        const reply = random.chance(0.7)
          ? await client.brpop(...keys, timeout)
          : await client.call("blmpop", timeout, keys.length, ...keys, "left", "count", 3);
        if (reply !== null) arrived.push(...[(reply as string[][])[1] ?? []].flat());
      }
    };
    const ids: { node: number; id: number }[] = [];
    const writers = [0, 1, 2].map(connect);
    const work = [0, 0, 1, 1, 2, 2].map(consume);
    const pushes: Promise<unknown>[] = [];
    const left = [...elements];
    for (let step = 0; arrived.length < elements.length && step < 100_000; step++) {
      const pushed = random.chance(0.2) ? left.splice(0, random.integer(1, 3)) : [];
      if (pushed.length > 0) pushes.push(random.pick(writers).lpush(random.pick(SLOT_KEYS), ...pushed));
      if (ids.length > 0 && random.chance(0.05)) {
        const { node, id } = random.pick(ids);
        pushes.push(run(writers[node] as Redis, `client unblock ${id}`));
      }
      if (random.chance(0.03)) {
        const slot = random.integer(0, 3);
        await slots.fence(slot);
        slots.move(slot, random.integer(0, 2));
      }
      slots.clock.advance(random.integer(0, 3));
      await nextTurn();
    }
    isOver = true;
    let isEnded = false;
    const ended = Promise.all([...work, ...pushes]).finally(() => {
      isEnded = true;
    });
    while (!isEnded) await slots.clock.advanceAsync(5);
    await ended;
    expect(arrived.toSorted()).toEqual(elements.toSorted());
  },
);
