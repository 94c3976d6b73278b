/** Tests tables that compete for a node's thread. Commands cost virtual time, so the machine's speed does not matter. */

import { afterEach, describe, expect, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { StoredPriority } from "../../../../node/meta/tables/table-priority.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { Harness, type HarnessNode, type HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

type Name = "default" | "other";
const NAMES: readonly Name[] = ["default", "other"];
/** The virtual duration of one event-loop iteration. */
const TICK_MS = 0.005;
const INCR = command("INCR", "n");
/** A command whose cost the node does not know beforehand. */
const SINTER = command("SINTER", "none");

let world: World | undefined;
afterEach(() => world?.stop());

/** A test cluster with a virtual clock and two tables, both led by node 0. */
class World {
  readonly clock = new VirtualClock();
  readonly harness: Harness;
  readonly usedMs = { default: 0, other: 0 };
  readonly costMs = { default: 0, other: 0 };
  #isOver = false;

  constructor(options: HarnessOptions) {
    const tables = NAMES.map((name) => ({ name, slots: 1 }));
    this.harness = new Harness({ clock: this.clock, tables, ...options });
  }

  static async start(options: HarnessOptions = {}): Promise<World> {
    const started = new World(options);
    world = started;
    const { executors } = await started.harness.start();
    for (const [index, name] of NAMES.entries()) {
      for (const executor of executors.leading(tableId(index + 1))) {
        const execute = executor.execute.bind(executor);
        executor.execute = (request, reply) => {
          started.clock.stall(started.costMs[name]);
          started.usedMs[name] += started.costMs[name];
          return execute(request, reply);
        };
      }
    }
    return started;
  }

  get leader(): HarnessNode {
    return this.harness.node(0);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    let isStopped = false;
    const stopping = this.harness.stop().finally(() => (isStopped = true));
    for (; !isStopped; this.clock.advance(1)) await nextTurn();
    await stopping;
  }

  setPriority(name: Name, priority: StoredPriority): void {
    const { topology } = this.harness;
    const tables = [...topology.value.tables.values()].map((one) => (one.name === name ? { ...one, priority } : one));
    topology.replace({ tables: new Map(tables.map((one) => [one.id, one])) });
  }

  async connect(name: Name, node = 0) {
    const client = await this.harness.client(node);
    await client.send(command("SELECT", name)).expect("+OK\r\n");
    return client;
  }

  /**
   * Opens `count` connections, and returns a function that makes each keep `depth` commands in flight.
   * Every reply must be a single line.
   */
  async load(name: Name, shape: { count: number; depth: number; text?: string; node?: number }): Promise<() => void> {
    const { count, depth, text = INCR, node = 0 } = shape;
    const clients = await Promise.all(Array.from({ length: count }, () => this.connect(name, node)));
    return () => {
      for (const client of clients) {
        client.socket.setNoDelay(true).on("data", (chunk: Buffer) => {
          client.received = "";
          if (!this.#isOver) client.send(text.repeat(chunk.filter((byte) => byte === 10).length));
        });
        client.send(text.repeat(depth));
      }
    };
  }

  async runUntil(isDone: () => boolean): Promise<void> {
    while (!isDone() && !this.#isOver) {
      await nextTurn();
      this.clock.advance(TICK_MS);
    }
  }

  async run(durationMs: number): Promise<void> {
    const endMs = this.clock.monotonicMs() + durationMs;
    await this.runUntil(() => this.clock.monotonicMs() >= endMs);
  }

  /** After a warm-up, returns the fraction of all command time that the table `other` gets during `durationMs`. */
  async shareOfOther(durationMs: number): Promise<number> {
    await this.run(durationMs / 2);
    const before = { ...this.usedMs };
    await this.run(durationMs);
    const otherMs = this.usedMs.other - before.other;
    return otherMs / (otherMs + this.usedMs.default - before.default);
  }

  /** Sends one command, and returns the virtual time until its reply arrives. */
  async latencyMs(client: Awaited<ReturnType<World["connect"]>>, text: string): Promise<number> {
    const fromMs = this.clock.monotonicMs();
    client.received = "";
    client.send(text);
    await this.runUntil(() => client.received.endsWith("\n"));
    expect(client.received).not.toMatch(/^-/);
    return this.clock.monotonicMs() - fromMs;
  }
}

describe.each([
  { path: "clients at the leader", node: 0 },
  { path: "forwarded commands", node: 1 },
])("with $path", ({ node }) => {
  test.each([
    { what: "fifty times the connections", costMs: 0.05, count: 50, depth: 20, text: INCR },
    { what: "commands that cost twenty times as much", costMs: 1, count: 10, depth: 1, text: INCR },
    { what: "heavy commands", costMs: 10, count: 10, depth: 1, text: SINTER },
  ])("a table gets half of the thread's time when a competing table has $what", async ({ costMs, ...shape }) => {
    const own = await World.start({ nodeCount: node + 1 });
    const loads = [
      await own.load("default", { ...shape, node }),
      await own.load("other", { count: 1, depth: 40, node }),
    ];
    Object.assign(own.costMs, { default: costMs, other: 0.05 });
    for (const begin of loads) begin();
    expect(Math.abs((await own.shareOfOther(400)) - 0.5)).toBeLessThan(0.06);
  });

  test("a quiet table keeps a low latency while a busy table uses the rest of the thread's time", async () => {
    const own = await World.start({ nodeCount: node + 1 });
    const quiet = await own.connect("other", node);
    const begin = await own.load("default", { count: 50, depth: 20, node });
    Object.assign(own.costMs, { default: 0.05, other: 0.05 });
    begin();
    await own.run(120);
    const [fromMs, usedMs] = [own.clock.monotonicMs(), own.usedMs.default];
    for (let i = 0; i < 30; i++) {
      expect(await own.latencyMs(quiet, INCR)).toBeLessThan(20);
      await own.run(5);
    }
    expect((own.usedMs.default - usedMs) / (own.clock.monotonicMs() - fromMs)).toBeGreaterThan(0.9);
  });
});

test.each([
  { priority: "High", share: 16 / 20 },
  { priority: "Low", share: 1 / 5 },
] as const)("a table's share of the thread's time follows its priority: $priority", async ({ priority, share }) => {
  const own = await World.start();
  own.setPriority("other", priority);
  const loads = await Promise.all(NAMES.map((name) => own.load(name, { count: 20, depth: 20 })));
  Object.assign(own.costMs, { default: 0.05, other: 0.05 });
  for (const begin of loads) begin();
  expect(Math.abs((await own.shareOfOther(300)) - share)).toBeLessThan(0.03);
});

test("tables get the same shares of the command thread's time with I/O threads", async () => {
  const own = await World.start({ server: { ioThreads: 1 } });
  const many = await Promise.all(Array.from({ length: 20 }, () => own.connect("default")));
  const one = await own.connect("other");
  // I/O threads run in real time, so start measuring only when the commands of both tables have reached the node.
  Object.assign(own.costMs, { default: 0.2, other: 0.2 });
  await own.latencyMs(one, INCR);
  const { backlog, account } = own.leader.calls;
  const gate = vi.spyOn(account, "enqueue").mockImplementationOnce(() => {});
  backlog.add(() => {}, undefined);
  for (const client of many) client.send(INCR.repeat(200));
  one.send(INCR.repeat(2000));
  const { statistics } = own.leader.server;
  await waitFor(() => statistics.inputBytes >= 6000 * INCR.length);
  account.enqueue(...(gate.mock.calls[0] as Parameters<typeof account.enqueue>));
  expect(Math.abs((await own.shareOfOther(300)) - 0.5)).toBeLessThan(0.06);
});

test.each([
  { what: "a data command", text: SINTER },
  { what: "a command outside the data path", text: command("CONFIG", "SET", "timeout", "0") },
])(
  "beside a quiet table, a table that keeps blocking the thread gets only half of its time: $what",
  async ({ text }) => {
    const own = await World.start();
    const quiet = await own.connect("other");
    const begin = await own.load("default", { count: 3, depth: 5, text });
    own.costMs.default = 100;
    const { config } = own.leader.server;
    const set = config.set.bind(config);
    vi.spyOn(config, "set").mockImplementation((...args) => {
      own.clock.stall(100);
      own.usedMs.default += 100;
      return set(...args);
    });
    await own.latencyMs(quiet, INCR);
    begin();
    while (own.clock.monotonicMs() < 2000) {
      await own.latencyMs(quiet, INCR);
      own.clock.advance(2);
    }
    expect(Math.abs(own.usedMs.default / own.clock.monotonicMs() - 0.5)).toBeLessThan(0.1);
  },
);

test("the administrator and a new login are not delayed by heavy load on the table `default`", async () => {
  const own = await World.start({ adminPassword: "secret" });
  const admin = await own.harness.client();
  await own.latencyMs(admin, command("AUTH", "admin", "secret"));
  const begin = await own.load("default", { count: 50, depth: 20 });
  const newcomer = await own.harness.client();
  own.costMs.default = 0.05;
  begin();
  await own.run(120);
  expect(await own.latencyMs(admin, command("PING"))).toBeLessThan(10);
  expect(await own.latencyMs(newcomer, command("SELECT", "other"))).toBeLessThan(10);
});

test("the only active table is never throttled, but its thread time is still counted", async () => {
  const own = await World.start();
  const { backlog, account } = own.leader.calls;
  const addSmall = vi.spyOn(backlog, "addSmall");
  const begin = await own.load("other", { count: 20, depth: 20 });
  own.costMs.other = 0.05;
  begin();
  await own.run(100);
  expect(addSmall).not.toHaveBeenCalled();
  expect(account.tableMsOf(2) / own.usedMs.other).toBeCloseTo(1, 2);
  expect(account.tableMsOf(1)).toBe(0);
});

test("a connection that is throttled for its table's share gets its replies in order, and is not closed as idle", async () => {
  const own = await World.start({ server: { idleSeconds: 1 } });
  own.setPriority("other", "High");
  const [waiting, quiet] = [await own.connect("default"), await own.connect("other")];
  await own.latencyMs(quiet, INCR);
  own.costMs.default = 600;
  await own.latencyMs(waiting, SINTER);
  own.costMs.default = 0.05;
  const numbers = Array.from({ length: 3000 }, (_, i) => i + 1);
  const expected = numbers.map((i) => `:${i}\r\n$${String(i).length}\r\n${i}\r\n`).join("");
  waiting.received = "";
  waiting.send(numbers.map((i) => INCR + command("ECHO", i)).join(""));
  waiting.socket.end();
  const fromMs = own.clock.monotonicMs();
  while (!waiting.isClosed) {
    await own.latencyMs(quiet, INCR);
    own.clock.advance(10);
  }
  expect(own.clock.monotonicMs() - fromMs).toBeGreaterThan(2000);
  expect(waiting.received).toBe(expected);
});

test("a small command overtakes the heavy commands of its own table while tables compete", async () => {
  const own = await World.start();
  const small = await own.connect("default");
  const loads = [
    await own.load("default", { count: 40, depth: 1, text: SINTER }),
    await own.load("other", { count: 4, depth: 20 }),
  ];
  Object.assign(own.costMs, { default: 10, other: 0.05 });
  for (const begin of loads) begin();
  await own.run(100);
  for (let i = 0; i < 10; i++) expect(await own.latencyMs(small, command("PING"))).toBeLessThan(50);
});

test("the first pipelines of new connections count against their table's share of the thread", async () => {
  const own = await World.start();
  const quiet = await own.connect("other");
  await own.latencyMs(await own.connect("default"), INCR);
  await own.latencyMs(quiet, INCR);
  const clients = await Promise.all(Array.from({ length: 50 }, () => own.harness.client()));
  await waitFor(() => own.leader.server.clients.count === 52);
  own.costMs.default = 0.05;
  for (const client of clients) client.send(INCR.repeat(40));
  expect(await own.latencyMs(quiet, INCR)).toBeLessThan(20);
});
