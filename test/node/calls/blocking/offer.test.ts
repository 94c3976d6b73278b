/**
 * Tests blocked pops whose client may have left without the leader's knowledge.
 * Node 0 leads the keys a and b. Timers fire only when a test advances the clock.
 */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OFFER_MS } from "../../../../node/calls/blocking/offer.ts";
import type { Hold } from "../../../../node/calls/scripts/table-holds.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { block, keepsJob, QUEUE_KINDS } from "../../../support/clients/stopping-workers.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { MovingSlots } from "../../../support/nodes/moving-slots.ts";
import { openHarness, openNodes } from "../../../support/nodes/open-nodes.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { waitFor } from "../../../support/wait-for.ts";

async function start() {
  const slots = await new MovingSlots().start();
  const { harness } = slots;
  onTestFinished(() => slots.stop());
  const neighbours = await Promise.all([0, 1, 2].map((node) => harness.client(node)));
  const wait = async (node: number, pop = "BLPOP b 0") => {
    const clients = { worker: await harness.client(node), neighbour: neighbours[node] as RespClient };
    const { id, replies } = await block(clients, pop, "b");
    return { ...clients, id, reply: replies.then(([first]) => first, String) };
  };
  return { slots, harness, wait, producer: await harness.client(0) };
}

describe.each(QUEUE_KINDS)("$pop", (kind) => {
  test.each(["", "; QUIT"])(
    "a worker that has closed takes no job, even if the leader sees the push before the close (pipeline: pop%s)",
    async (rest) => {
      const { slots, harness, wait, producer } = await start();
      const run = (line: string) => producer.askAll([line.replaceAll("@", "b")]);
      await run(kind.create ?? "PING");
      const stopped = await wait(1, kind.pop + rest);
      const release = harness.links.hold("requests");
      stopped.worker.socket.end();
      await run(kind.push);
      release();
      await stopped.worker.closed();
      expect(`${await run(kind.take)}`).toContain("job");

      const next = await wait(1, kind.pop);
      await run(kind.push);
      expect(`${await next.reply}`).toContain("job");
      expect(await run(kind.take)).toEqual([null]);
      expect(slots.node(0).calls.blocked.reserved.isAny).toBe(false);
    },
  );
});

test("with I/O threads, a worker that has closed gets no job, whichever nodes the worker and the producer use", async () => {
  const tables = [{ name: "default", slots: 4 }];
  const harness = await openHarness({ nodeCount: 2, tables, server: { ioThreads: 2 } });
  for (const nodes of ["00", "01", "10", "11"]) {
    const [at, from] = [...nodes].map(Number);
    const others = { neighbour: await harness.client(at), producer: await harness.client(from) };
    for (const kind of QUEUE_KINDS)
      expect(await keepsJob({ ...others, worker: await harness.client(at) }, kind, "b"), kind.pop).toBe(true);
  }
});

test.each(QUEUE_KINDS)(
  "without I/O threads, a closed worker at the leader takes no job from a link that is read before its socket: $pop",
  async (kind) => {
    const { slots, harness, wait } = await start();
    const producer = await harness.client(1);
    const run = (line: string) => producer.askAll([line.replaceAll("@", "b")]);
    await run(kind.create ?? "PING");
    const { worker } = await wait(0, kind.pop);
    harness.links.onRequest = (message) => {
      worker.close();
      return message;
    };
    await run(kind.push);
    await slots.settle();
    expect(`${await run(kind.take)}`).toContain("job");
  },
);

test.each([
  ["a worker at the leader, with a forwarded push", 0, "BLPOP b 0"],
  ["a worker at another node", 1, "BLPOP b 0"],
  ["a worker that reads several slots", 1, "XREADGROUP GROUP g w BLOCK 0 STREAMS b c > >"],
])(
  "a blocked pop takes a job only after the I/O threads have checked for closed sockets: %s",
  async (_name, node, pop) => {
    const { slots, harness, wait, producer } = await start();
    const isStream = pop.startsWith("X");
    const polls: (() => void)[] = [];
    slots.node(node).calls.sockets.pollThreads = (done) => polls.push(done);
    if (isStream) await producer.askAll(["XGROUP CREATE b g $ MKSTREAM", "XGROUP CREATE c g $ MKSTREAM"]);
    const { worker } = await wait(node, pop);
    await harness.client(2, isStream ? "XADD b 1 name job" : "RPUSH b job");
    await waitFor(() => polls.length > 0);
    worker.socket.end();
    await slots.settle();
    for (const done of polls) done();
    await worker.closed();
    expect(`${await producer.askAll([isStream ? "XREADGROUP GROUP g o STREAMS b >" : "LPOP b"])}`).toContain("job");
  },
);

test("a push serves the blocked clients of all nodes in order before the next command runs", async () => {
  const { wait, producer } = await start();
  const waiters = [await wait(1), await wait(0), await wait(2, "BLMPOP 0 1 b LEFT COUNT 2"), await wait(1)];
  expect(await producer.askAll(["RPUSH b 1 2 3 4 5 6", "LPOP b", "EXISTS b"])).toEqual([6, "6", 0]);
  expect((await Promise.all(waiters.map(({ reply }) => reply))).map(String)).toEqual(["b,1", "b,2", "b,3,4", "b,5"]);
});

test("in a consistent table, jobs go only to workers that are still connected", async () => {
  const nodes = await openNodes({ slots: 4, isConsistent: true });
  const leader = await nodes.elected();
  const { port } = nodes.node(nodes.node(0) === leader ? 1 : 0);
  const clients = {
    worker: new RespClient(port),
    neighbour: new RespClient(port),
    producer: new RespClient(leader.port),
  };
  onTestFinished(() => {
    for (const client of Object.values(clients)) client.close();
  });
  for (const kind of QUEUE_KINDS)
    expect(await keepsJob({ ...clients, worker: new RespClient(port) }, kind, "b"), kind.pop).toBe(true);
  const { replies } = await block(clients, "BRPOP a b 0", "b");
  expect(await clients.producer.askAll(["RPUSH b x", "LLEN b"])).toEqual([1, 0]);
  expect(await replies).toEqual([["b", "x"]]);
});

test("CLIENT UNBLOCK loses no job if the worker's node has already asked the leader to pop it", async () => {
  const { slots, harness, wait, producer } = await start();
  const { id, neighbour, reply } = await wait(1);
  const release = harness.links.hold("requests");
  await producer.ask("RPUSH", "b", "x");
  await slots.settle();
  await neighbour.ask("CLIENT", "UNBLOCK", id);
  release();
  expect([await reply, await producer.ask("LLEN", "b")]).toEqual([["b", "x"], 0]);
});

test("a push passes through a chain of blocked BLMOVEs before the next command runs", async () => {
  const { wait, producer } = await start();
  await wait(1, "BLMOVE b {b}2 LEFT LEFT 0");
  await wait(2, "BLMOVE {b}2 {b}3 LEFT LEFT 0");
  expect(await producer.askAll(["RPUSH b x", "LLEN {b}2", "LPOP {b}3"])).toEqual([1, 0, "x"]);
});

test("a stalled node delays a queue only once, and its workers keep their order", async () => {
  const { slots, harness, wait, producer } = await start();
  const [closed, first, second, local] = [await wait(1), await wait(1), await wait(1), await wait(0)];
  const release = harness.links.hold("answers");
  await producer.ask("RPUSH", "b", 1);
  await slots.clock.advanceAsync(OFFER_MS);
  expect(await local.reply).toEqual(["b", "1"]);
  closed.worker.close();
  expect(await producer.askAll(["RPUSH b 2 3", "LLEN b"])).toEqual([2, 2]);
  release();
  expect(`${[await first.reply, await second.reply]}`).toBe("b,2,b,3");
});

test("the leader reserves jobs for a slow node again once its overdue answer arrives, even if later answers are pending", async () => {
  const { slots, wait, producer } = await start();
  const polls: (() => void)[] = [];
  const [first, , third] = [await wait(1), await wait(1, "BLPOP {b}2 0"), await wait(1, "BLPOP {b}3 0")];
  const { sockets } = slots.node(1).calls;
  sockets.pollThreads = (done) => polls.push(done);
  await producer.ask("RPUSH", "b", 1);
  await slots.clock.advanceAsync(OFFER_MS);
  await producer.ask("RPUSH", "{b}2", 2);
  await waitFor(() => polls.length === 2);
  sockets.pollThreads = undefined;
  polls[0]?.();
  await first.reply;
  expect(await producer.askAll(["RPUSH {b}3 3", "DEL {b}3"])).toEqual([1, 0]);
  expect(await third.reply).toEqual(["{b}3", "3"]);
});

describe("a blocked worker gets the pushed element, even if the next write would remove or change it", () => {
  test.each([
    "MULTI; DEL b; RPUSH b y; EXEC",
    "MULTI; RPUSH b y; LTRIM b -1 -1; EXEC",
    "LPUSH b y",
    "LSET b 0 y",
    "SET b y",
    "SUNIONSTORE b {b}none",
    "FLUSHDB",
    "FLUSHALL",
    "SWAPDB 0 1",
    "SELECT 1; SET b y; COPY b b DB 0 REPLACE",
    "EVAL redis.call('del',KEYS[1]) 1 b",
    "EVAL redis.call('del','b') 1 {b}other",
  ])("%s", async (lines) => {
    const tables = [{ name: "default", slots: 1 }];
    const harness = await openHarness({ nodeCount: 2, tables, clock: new VirtualClock() });
    const producer = await harness.client(0, ...lines.split("; ").filter((line) => line.startsWith("EVAL")));
    const clients = { worker: await harness.client(1), neighbour: await harness.client(1) };
    const { replies } = await block(clients, "BLPOP b 0", "b");
    await producer.pipeline("RPUSH b x", ...lines.split("; "));
    await harness.client(0, "DEL b", "RPUSH b later");
    expect(await replies).toEqual([["b", "x"]]);
  });

  test("FLUSHALL over several leaders", async () => {
    const { wait, producer } = await start();
    const { reply } = await wait(1);
    await producer.askAll(["RPUSH b x", "FLUSHALL", "RPUSH b later"]);
    expect(await reply).toEqual(["b", "x"]);
  });

  test("XADD with MAXLEN", async () => {
    const { wait, producer } = await start();
    await producer.askAll(["XGROUP CREATE b g $ MKSTREAM"]);
    const { reply } = await wait(1, "XREADGROUP GROUP g w BLOCK 0 STREAMS b >");
    await producer.askAll(["XADD b 1 name x", "XADD b MAXLEN 1 2 name y"]);
    expect(`${await reply}`).toBe("b,1-0,name,x");
  });

  test("repeated ZADDs of the same member, each of which serves another worker", async () => {
    const { slots, harness, wait } = await start();
    const workers: Promise<unknown>[] = [];
    for (let i = 0; i < 8; i++) workers.push((await wait(1, "BZPOPMIN b 0")).reply);
    const producers = await Promise.all(workers.map(() => harness.client(0)));
    const release = harness.links.hold("answers");
    const added = Promise.all(producers.map((one) => one.ask("ZADD", "b", 0, "marker")));
    await slots.settle();
    release();
    expect(await added).toEqual(workers.map(() => 1));
    expect(await Promise.all(workers)).toEqual(workers.map(() => ["b", "marker", "0"]));
  });
});

test.each([
  ["BRPOP b 0", "MULTI; SADD {b}queues b; LPUSH b x; EXEC"],
  ["BLMOVE b {b}2 RIGHT LEFT 0", "LPUSH b x"],
  ["BLMPOP 0 2 {b}2 b LEFT", "RPUSH b x"],
  ["XREADGROUP GROUP g w BLOCK 0 STREAMS {b}s >", "XADD {b}s * name x"],
])(
  "while the leader checks that the client of %s is still connected, this push is not delayed: %s",
  async (pop, push) => {
    const { harness, wait, producer } = await start();
    await producer.askAll(["XGROUP CREATE {b}s g $ MKSTREAM"]);
    const { reply } = await wait(1, pop);
    const release = harness.links.hold("answers");
    await producer.askAll(`${push}; ${push}`.split("; "));
    release();
    expect(`${await reply}`).toContain("x");
  },
);

test("a pipeline that wakes one worker after another does not starve another client's transaction", async () => {
  const { slots, harness, wait, producer } = await start();
  for (let i = 0; i < 4; i++) await wait(1, "BZPOPMIN b 0");
  const [pipelining, release] = [await harness.client(2), harness.links.hold("answers")];
  const added = pipelining.askAll([1, 2, 3, 4].flatMap(() => ["ZADD b 0 marker", "INCR {b}count"]));
  await slots.settle();
  const replies = producer.askAll(["MULTI", "DEL b", "GET {b}count", "EXEC"]);
  await slots.settle();
  release();
  expect((await replies).at(-1)).toEqual([0, "2"]);
  await added;
});

test.each([0, 2])(
  "a pop that is woken by a push before the WATCH does not abort the transaction, at node %i",
  async (node) => {
    const { slots, harness, wait, producer } = await start();
    await wait(1);
    const [client, release] = [await harness.client(node), harness.links.hold("answers")];
    await producer.ask("RPUSH", "b", "x");
    const replies = client.askAll(["WATCH b", "LLEN b", "MULTI", "RPUSH b y", "EXEC"]);
    await slots.settle();
    release();
    expect(await replies).toEqual(["OK", 0, "OK", "QUEUED", [1]]);
  },
);

test.each(["RENAME {b}new b", "COPY {b}new b", "SORT {b}new ALPHA STORE b"])(
  "a blocked worker at the leader is served only after the I/O threads have checked for closed sockets: %s",
  async (line) => {
    const { slots, wait, producer } = await start();
    slots.node(0).calls.sockets.pollThreads = () => {};
    const { worker } = await wait(0);
    await producer.askAll(["RPUSH {b}new job", line]);
    worker.socket.end();
    await worker.closed();
    expect(await producer.ask("LPOP", "b")).toBe("job");
  },
);

test.each([
  ["at the former leader", 0, false],
  ["at the next leader", 1, false],
  ["at a third node", 2, false],
  ["while the former leader's refusal is in flight", 2, true],
])(
  "a worker that pipelines BRPOP and QUIT, and closes during a hand-over, takes no job: %s",
  async (_name, node, isHeld) => {
    const { slots, harness, wait, producer } = await start();
    const { worker } = await wait(node, "BRPOP b 0; QUIT");
    const release = isHeld ? harness.links.hold("answers") : undefined;
    slots.assign(0, 1);
    await slots.settle();
    worker.socket.end();
    await slots.settle();
    // Push the job before the next leader can try the pop.
    slots.executeInData(0, "RPUSH", "b", "job");
    slots.serve(0, 1);
    release?.();
    await worker.closed();
    expect(await producer.ask("LPOP", "b")).toBe("job");
  },
);

test("a late confirmation that a worker is connected is not valid for a job that was pushed afterwards", async () => {
  const { slots, harness, wait, producer } = await start();
  const { worker } = await wait(1);
  const release = harness.links.hold("requests");
  await producer.askAll(["RPUSH b 1"]);
  await slots.settle();
  await slots.clock.advanceAsync(OFFER_MS);
  await producer.askAll(["LPOP b", "RPUSH b 2"]);
  const releaseAnswers = harness.links.hold("answers");
  release();
  await slots.settle();
  worker.socket.end();
  releaseAnswers();
  await worker.closed();
  expect(await producer.ask("LPOP", "b")).toBe("2");
});

describe("while the leader waits for a node to confirm that its blocked worker is still connected", () => {
  async function offer(pop = "BLPOP b 0") {
    const started = await start();
    const [first, second] = [await started.wait(1, pop), await started.wait(2, pop)];
    const release = started.harness.links.hold("answers");
    await started.producer.ask("RPUSH", "b", "x");
    return { ...started, first, second, release };
  }

  test("the worker's timeout is postponed, so it still gets the job", async () => {
    const { slots, first, second, release } = await offer("BLPOP b 0.01");
    await slots.clock.advanceAsync(10);
    release();
    expect([await first.reply, await second.reply]).toEqual([["b", "x"], null]);
  });

  test.each(["KILL ID @", "UNBLOCK @ ERROR"])(
    "the next worker gets the job, even past its timeout, if the first is removed by CLIENT %s",
    async (line) => {
      const { slots, first, second, release } = await offer("BLPOP b 0.01");
      await slots.clock.advanceAsync(10);
      await first.neighbour.askAll([`CLIENT ${line.replace("@", `${first.id}`)}`]);
      release();
      expect(await second.reply).toEqual(["b", "x"]);
    },
  );

  test("the job survives a hand-over and goes to the worker that is still connected", async () => {
    const { slots, first, second, release } = await offer();
    slots.move(0, 1);
    await slots.settle();
    first.worker.close();
    release();
    expect(await second.reply).toEqual(["b", "x"]);
  });

  test("a broken link leaves the job in its queue", async () => {
    const { harness, producer } = await offer();
    harness.links.disconnect();
    expect(await producer.ask("LPOP", "b")).toBe("x");
    await harness.links.connect();
  });

  test("pushes are accepted, but do not overtake an earlier pop that is being delayed", async () => {
    const { slots, harness, producer, release } = await offer();
    await producer.ask("RPUSH", "b", "y");
    (await harness.client(0)).send("BLPOP {b}other b 0\r\n").socket.end();
    await slots.settle();
    const replies = producer.askAll(["RPUSH {b}other z", "LLEN {b}other"]);
    await slots.settle();
    release();
    expect(await replies).toEqual([1, 1]);
  });

  test("a push to the worker's second key goes to the next worker", async () => {
    const { producer, first, second, release } = await offer("BLPOP b {b}2 0");
    await producer.ask("RPUSH", "{b}2", "y");
    release();
    expect(`${[await first.reply, await second.reply]}`).toBe("b,x,{b}2,y");
  });

  test("a long script that starts meanwhile delays the pop until it ends", async () => {
    const { slots, first, release } = await offer();
    const { holds } = slots.node(0).calls.scripting;
    const [find, waits] = [vi.spyOn(holds, "find").mockReturnValue({} as Hold), vi.spyOn(holds, "wait")];
    const index = slots.indexOf(0);
    release();
    await waitFor(() => waits.mock.calls.length > 0);
    expect(slots.indexOf(0)).toBe(index);
    find.mockRestore();
    await slots.clock.advanceAsync(1);
    expect(await first.reply).toEqual(["b", "x"]);
  });
});

test("a script that waits for an offer delays only the writes that could cause another offer", async () => {
  const tables = [{ name: "default", slots: 1 }];
  const harness = await openHarness({ nodeCount: 2, tables, clock: new VirtualClock() });
  const script = "EVAL return(redis.call('exists','jobs')) 0";
  const [scripter, other] = [await harness.client(0, script), await harness.client(0)];
  const wait = async (key: string) =>
    await block({ worker: await harness.client(1), neighbour: await harness.client(1) }, "BLPOP @ 0", key);
  const workers = [await wait("b"), await wait("jobs")];
  const waits = vi.spyOn(harness.node(0).calls.blocked.reserved, "wait");
  const release = harness.links.hold("answers");
  await other.ask("RPUSH", "b", "x");
  const scripted = scripter.pipeline(script);
  await waitFor(() => waits.mock.calls.length === 1);

  const unrelated = ["RPUSH list 1 2", "LREM list 1 1", "EXPIRE list 100", "DEL list", "ZADD rank 1 m", "UNLINK rank"];
  expect(await other.askAll(unrelated)).toEqual([2, 1, 1, 1, 1, 1]);
  const pushed = other.ask("RPUSH", "jobs", "y");
  await waitFor(() => waits.mock.calls.length === 2);
  release();
  expect([await scripted, await pushed]).toEqual([[0], 1]);
  expect(`${await Promise.all(workers.map(({ replies }) => replies))}`).toBe("b,x,jobs,y");
});

describe("an element does not expire while it is on offer", () => {
  /** Freezes `Date.now`, by which keys expire. Returns a function that advances it together with the timers. */
  function controlTime({ clock }: MovingSlots): (durationMs: number) => Promise<void> {
    const now = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 1000);
    onTestFinished(() => now.mockRestore());
    return async (durationMs) => {
      for (let ms = 0; ms < durationMs; ms += 10) {
        now.mockReturnValue(Date.now() + 10);
        await clock.advanceAsync(10);
      }
    };
  }

  test.each(QUEUE_KINDS.filter(({ pop }) => !pop.includes("idle")))("$pop", async (kind) => {
    const { slots, harness, wait, producer } = await start();
    const pass = controlTime(slots);
    for (const ttlMs of [1, 5 * OFFER_MS]) {
      await producer.askAll([(kind.create ?? "PING").replaceAll("@", "b")]);
      const { reply } = await wait(1, kind.pop);
      const release = harness.links.hold("answers");
      await producer.askAll(["MULTI", kind.push.replace("@", "b"), `PEXPIRE b ${ttlMs}`, "EXEC"]);
      await pass(ttlMs + 10);
      release();
      await slots.settle();
      await producer.askAll([kind.push.replace("@", "b").replace("job", "later"), "DEL b"]);
      expect(`${await reply}`).toContain("job");
    }
  });

  test("it goes to a worker whose node answers, rather than to one on a stalled node", async () => {
    const { slots, wait, producer } = await start();
    const pass = controlTime(slots);
    slots.node(1).calls.sockets.pollThreads = () => {};
    await wait(1);
    const workers = [await wait(2), await wait(2)];
    await producer.ask("RPUSH", "b", "first");
    await pass(OFFER_MS);
    await workers[0]?.reply;
    await producer.askAll(["MULTI", "RPUSH b second", "PEXPIRE b 1", "EXEC"]);
    await pass(10);
    await producer.ask("RPUSH", "b", "later");
    expect(await workers[1]?.reply).toEqual(["b", "second"]);
  });

  test("a worker that has closed still takes no job whose TTL leaves time to ask", async () => {
    const { harness, wait, producer } = await start();
    const [stopped, next] = [await wait(1), await wait(2)];
    const release = harness.links.hold("requests");
    stopped.worker.socket.end();
    await producer.askAll(["MULTI", "RPUSH b job", "EXPIRE b 1000", "EXEC"]);
    release();
    expect(await next.reply).toEqual(["b", "job"]);
  });
});

describe("while offers overlap, because each job is pushed before the previous offer is answered", () => {
  const WORKER_COUNT = 6;

  /**
   * Blocks `WORKER_COUNT` clients of node 1 in each of the `pops`.
   * The returned `overlap(event)` pushes jobs and answers offers until `event` resolves. It returns the number of answers.
   */
  async function startWorkers(...pops: string[]) {
    const started = await start();
    const { slots, wait, producer } = started;
    for (const pop of pops) for (let i = 0; i < WORKER_COUNT; i++) await wait(1, pop);
    const answers: (() => void)[] = [];
    slots.node(1).calls.sockets.pollThreads = (done) => answers.push(done);
    const settle = async (): Promise<void> => {
      for (let i = 0; i < 2; i++) await slots.settle();
    };
    const push = (): Promise<void> => {
      void producer.pipeline("RPUSH b job").catch(() => undefined);
      return settle();
    };
    const overlap = async (event: Promise<unknown>): Promise<number> => {
      let [answerCount, hasHappened] = [0, false];
      void event.then(() => (hasHappened = true));
      await settle();
      for (; !hasHappened && answerCount < 2 * WORKER_COUNT; answerCount++) {
        await push();
        answers.shift()?.();
        await settle();
      }
      return answerCount;
    };
    return { ...started, answers, settle, push, overlap };
  }

  test("an LREM on the destination of BLMOVE waits only for the offer that it found", async () => {
    const { harness, push, overlap } = await startWorkers("BLMOVE b {b}taken LEFT RIGHT 0");
    await push();
    const removed = (await harness.client(0)).ask("LREM", "{b}taken", 0, "job");
    expect([await overlap(removed), await removed]).toEqual([1, 1]);
  });

  test("an LREM at the end of a chain of BLMOVEs waits only for the jobs that are in flight", async () => {
    const pops = ["BLMOVE b {b}2 LEFT RIGHT 0", "BLMOVE {b}2 {b}3 LEFT RIGHT 0"];
    const { harness, answers, settle, push } = await startWorkers(...pops);
    await push();
    answers.shift()?.();
    await settle();
    const removed = (await harness.client(0)).ask("LREM", "{b}3", 0, "job");
    await settle();
    await push();
    expect(answers).toHaveLength(1);
    answers.shift()?.();
    expect(await removed).toBe(1);
  });

  test("another worker's timeout waits only for the offer that it found", async () => {
    const { slots, wait, push, overlap } = await startWorkers("BLPOP b 0");
    const { reply } = await wait(2, "BLPOP b 0.01");
    await push();
    await slots.clock.advanceAsync(10);
    expect([await overlap(reply), await reply]).toEqual([1, null]);
  });
});

test.each(seeds({ first: 1, count: 3 }))(
  "each job is delivered once under stops, stalls, timeouts and hand-overs, seed %i",
  async (seed) => {
    const { slots, harness, producer } = await start();
    const random = new RandomSource(seed);
    const jobs = Array.from({ length: 200 }, (_, i) => `job${i}`);
    const [left, delivered, workers] = [[...jobs], [] as string[], [] as RespClient[]];
    const pops = ["BLPOP b {b}2 0", "BRPOP {b}2 b 0.02", "BLMPOP 0 2 b {b}2 LEFT COUNT 3", "BLPOP b {b}2 c 0"];
    const work = async (worker: RespClient): Promise<void> => {
      workers.push(worker);
      while (worker.isOpen && !worker.socket.writableEnded) {
        const replies = await worker.pipeline(random.pick(pops)).catch(() => []);
        delivered.push(...(`${replies}`.match(/job\d+/g) ?? []));
      }
    };
    let release: (() => void) | undefined;
    for (let step = 0; delivered.length < jobs.length && step < 50_000; step++) {
      if (workers.length < 6) void work(await harness.client(random.integer(0, 2)));
      if (release !== undefined && random.chance(0.1)) release = void release();
      slots.clock.advance(random.integer(0, 10));
      await nextTurn();
      // After the last push, start no new workers: the remaining jobs must reach the existing ones.
      if (left.length === 0) continue;
      if (random.chance(0.05)) workers.shift()?.socket.end();
      if (random.chance(0.03)) release ??= harness.links.hold(random.pick(["requests", "answers"] as const));
      if (random.chance(0.1))
        void producer.pipeline(["RPUSH", random.pick(["b", "{b}2"]), ...left.splice(0, random.integer(1, 3))]);
      if (random.chance(0.01)) {
        await slots.fence(0);
        slots.move(0, random.integer(0, 2));
      }
    }
    release?.();
    expect(delivered.toSorted()).toEqual(jobs.toSorted());
  },
);
