import { expect, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import { type Caller, ManagerPoller } from "../../../operator/controllers/manager-poller.ts";
import type { ManagerPort } from "../../../operator/controllers/manager-port.ts";
import { settle, VirtualClock } from "../../support/clocks/virtual-clock.ts";

function setUp() {
  const clock = new VirtualClock();
  const calls: string[] = [];
  let version = 0;
  let pending: (() => void)[] = [];
  let isHeld = false;
  const answer = async (name: string) => {
    calls.push(name);
    const made = { version: ++version };
    if (isHeld) await new Promise<void>((resolve) => pending.push(resolve));
    return made;
  };
  class Port {
    readonly #secret = "private fields must be reached";
    status = () => answer("status");
    cluster = () => answer("cluster");
    nodes = async () => {
      await answer("nodes");
      return [];
    };
    tables = async () => {
      await answer("tables");
      return [];
    };
    restartSafety = () => answer("restartSafety");
    async putTable() {
      calls.push(`putTable ${this.#secret.length > 0}`);
    }
    async putCluster() {
      throw new Error("refused");
    }
  }
  const port = new Port() as unknown as ManagerPort;
  const poller = new ManagerPoller(clock);
  const hold = () => {
    isHeld = true;
  };
  const letGo = () => {
    isHeld = false;
    for (const resolve of pending) resolve();
    pending = [];
  };
  return { clock, calls, port, poller, hold, letGo };
}

const caller = (object: string) => ({ cluster: "team/demo", object });
const READS = ["status", "cluster", "nodes", "tables"];

test("callers share a poll of the manager if it began less than a second ago or is still in flight", async () => {
  const { clock, calls, port, poller, hold, letGo } = setUp();
  hold();
  const all = Promise.all(Array.from({ length: 50 }, (_, i) => poller.poll(port, caller(`table ${i}`))));
  await clock.advanceAsync(3000);
  const late = poller.poll(port, caller("late"));
  letGo();
  const answers = new Set((await all).map(({ status }) => status));
  expect(answers).toEqual(new Set([(await late).status]));
  expect(calls).toEqual(READS);
  await poller.poll(port, caller("later"));
  await clock.advanceAsync(999);
  await poller.poll(port, caller("later"));
  expect(calls).toEqual([...READS, ...READS]);
  await clock.advanceAsync(1);
  await poller.poll(port, caller("later"));
  expect(calls).toHaveLength(12);
});

test("a failed poll is shared by its callers, and the next poll tries again", async () => {
  const { clock, port, poller } = setUp();
  let tries = 0;
  const broken = new Proxy(port, {
    get: (target, name) =>
      name === "nodes" ? async () => Promise.reject(new Error(`try ${++tries}`)) : Reflect.get(target, name),
  });
  const failures = await Promise.allSettled([poller.poll(broken, caller("a")), poller.poll(broken, caller("b"))]);
  expect(failures.map(({ status }) => status)).toEqual(["rejected", "rejected"]);
  expect(tries).toBe(1);
  await clock.advanceAsync(1000);
  await expect(poller.poll(broken, caller("a"))).rejects.toThrow("try 2");
});

test("a retryable manager outage counts as brief for 15 seconds after the first failed poll", async () => {
  const { clock, port, poller } = setUp();
  const unavailable = new OperatingError("ManagerUnavailable", "no manager answered");
  const down = { ...port, status: async () => Promise.reject(unavailable) } as unknown as ManagerPort;
  const fail = async () => {
    await expect(poller.poll(down, caller("a"))).rejects.toThrow("no manager");
    return poller.isBrief("team/demo", unavailable);
  };
  expect(poller.isBrief("team/demo", unavailable)).toBe(false);
  expect(await fail()).toBe(true);
  expect(poller.isBrief("team/demo", new OperatingError("StoreUnavailable", "no etcd"))).toBe(false);
  expect(poller.isBrief("team/demo", new Error("?"))).toBe(false);
  await clock.advanceAsync(14_999);
  expect(await fail()).toBe(true);
  await clock.advanceAsync(1001);
  expect(await fail()).toBe(false);
  await clock.advanceAsync(1001);
  await poller.poll(port, caller("a"));
  await clock.advanceAsync(1001);
  expect(await fail()).toBe(true);
});

test.each<[string, Partial<Record<keyof ManagerPort, () => Promise<unknown>>>]>([
  ["isSettling in the status", { status: async () => ({ isSettling: true, notes: ["just elected"] }) }],
  ["isSettling only in the table list", { tables: async () => [{}, { isSettling: true }] }],
  ["isSettling only in the node list", { nodes: async () => [{ isSettling: true }] }],
])(
  "a poll that reaches a newly elected manager fails with ManagerSettling and counts as a brief outage (%s)",
  async (_, over) => {
    const { clock, port, poller } = setUp();
    const young = new Proxy(port, {
      get: (target, name) => over[name as keyof ManagerPort] ?? Reflect.get(target, name),
    });
    const failure = await poller.poll(young, caller("a")).catch((error: unknown) => error);
    expect(failure).toMatchObject({ code: "ManagerSettling" });
    expect(poller.isBrief("team/demo", failure)).toBe(true);
    await clock.advanceAsync(1000);
    expect(await poller.poll(port, caller("a"))).toMatchObject({ nodes: [], tables: [] });
  },
);

test("after a caller writes to a manager, its next poll fetches a new status instead of the cached one", async () => {
  const { clock, calls, port, poller } = setUp();
  const [mine, other] = [caller("mine"), caller("other")];
  const before = await poller.poll(port, mine);
  await clock.advanceAsync(200);
  await poller.trackWrites(port, mine).putTable("t", {} as never);
  expect([poller.behindMs(mine), poller.behindMs(other)]).toEqual([800, 0]);
  expect((await poller.poll(port, other)).status).toBe(before.status);
  await clock.advanceAsync(1);
  const after = await poller.poll(port, mine);
  expect(after.status).not.toBe(before.status);
  expect((await poller.poll(port, other)).status).toBe(after.status);
  expect(poller.behindMs(mine)).toBe(0);
  expect(calls.filter((name) => name === "status")).toHaveLength(2);
});

test("after invalidate(), the caller starts a new poll instead of joining the poll in flight", async () => {
  const { clock, calls, port, poller, hold, letGo } = setUp();
  hold();
  const first = poller.poll(port, caller("mine"));
  await clock.advanceAsync(10);
  poller.invalidate(caller("mine"));
  await clock.advanceAsync(10);
  const second = poller.poll(port, caller("mine"));
  const shared = poller.poll(port, caller("other"));
  letGo();
  expect((await second).status).not.toBe((await first).status);
  expect((await shared).status).toBe((await second).status);
  expect(calls.filter((name) => name === "status")).toHaveLength(2);
});

test("a write with an unknown outcome invalidates the last poll, but a read does not", async () => {
  const { clock, port, poller } = setUp();
  await poller.poll(port, caller("mine"));
  await clock.advanceAsync(1);
  await poller.trackWrites(port, caller("mine")).restartSafety("n");
  expect(poller.behindMs(caller("mine"))).toBe(0);
  await expect(poller.trackWrites(port, caller("mine")).putCluster({} as never)).rejects.toThrow("refused");
  expect(poller.behindMs(caller("mine"))).toBe(999);
  poller.forget("team/demo");
  expect(poller.behindMs(caller("mine"))).toBe(0);
});

/** Simulates idle objects that poll the managers for `ms` milliseconds. Each object first polls after its own `afterMs`. */
async function rest(
  world: ReturnType<typeof setUp>,
  requesters: readonly { caller: Caller; afterMs: number }[],
  ms: number,
) {
  const { clock, poller, port } = world;
  const due = requesters.map(({ caller: one, afterMs }) => ({ one, atMs: clock.monotonicMs() + afterMs }));
  const endMs = clock.monotonicMs() + ms;
  for (;;) {
    const [next] = due.toSorted((a, b) => a.atMs - b.atMs);
    if (!next || next.atMs > endMs) return;
    await clock.advanceAsync(next.atMs - clock.monotonicMs());
    await poller.poll(port, next.one);
    next.atMs = clock.monotonicMs() + poller.idleDelayMs(next.one.cluster);
  }
}
const countIn = (calls: readonly string[]): number => calls.filter((name) => name === "status").length;

test("an idle cluster and its tables share one poll every five seconds, even if they began polling at different times", async () => {
  const world = setUp();
  const requesters = [0, 2100, 3300].map((afterMs, i) => ({ caller: caller(`object ${i}`), afterMs }));
  await rest(world, requesters, 10_000);
  const before = countIn(world.calls);
  await rest(world, requesters, 60_000);
  // Allow 12 shared polls a minute, plus one for each object, because an object's first poll comes at its own time.
  expect(countIn(world.calls) - before).toBeLessThanOrEqual(12 + requesters.length);
});

test("with many clusters, polling slows down to 40 polls per second in total", async () => {
  const world = setUp();
  const clusters = Array.from({ length: 400 }, (_, i) => ({ cluster: `team/c-${i}`, object: "a" }));
  await rest(
    world,
    clusters.map((one, i) => ({ caller: one, afterMs: i })),
    20_000,
  );
  const before = countIn(world.calls);
  await rest(
    world,
    clusters.map((one, i) => ({ caller: one, afterMs: i })),
    30_000,
  );
  expect(countIn(world.calls) - before - clusters.length).toBeLessThanOrEqual(1200);
  for (const { cluster } of clusters) world.poller.forget(cluster);
  expect(world.poller.idleDelayMs("team/c-7")).toBeLessThanOrEqual(6000);
});

test("a cached poll result is not reused for a different manager client", async () => {
  const { calls, port, poller } = setUp();
  await poller.poll(port, caller("a"));
  const before = calls.length;
  await poller.poll(poller.trackWrites(port, caller("a")), caller("a"));
  await settle();
  expect(calls.length).toBe(before + 4);
});
