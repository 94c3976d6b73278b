/**
 * Tests a busy table that writes more than the leader's link or a follower's CPU can handle.
 * A quiet table increments a counter ten times per second, and so does the busy one.
 */

import { randomBytes } from "node:crypto";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { sha256 } from "../../node/base/auth/mac.ts";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const LOAD_MS = 25_000;
const TICK_MS = 100;
/** The busy table writes each of these keys once per tick, which makes 2 MB/s. */
const BUSY_KEYS = 20;
const VALUE_BYTES = 10_000;
/** The loss window: the longest span of writes that a failover may lose. It is `detectionSeconds` + 4 s. */
const WINDOW_MS = 6000;
const MAX_AGE_MS = 1000;
const PASSWORD = "secret";
const LOCAL_USER = {
  name: "local",
  rules: "~* +@all",
  passwordHashes: [sha256(PASSWORD)],
  readFrom: "Local",
} as const;
const TABLES = ["busy", "quiet"] as const;
type Table = (typeof TABLES)[number];

/** Starts three nodes, one of which leads all slots of both tables. */
async function start(replication: "Synchronous" | "Asynchronous" = "Asynchronous") {
  const { cluster, cloud } = await startInCloud({ link: { delayMs: 1 } });
  await cluster.putCluster(DEFAULT_FAILOVER);
  for (const table of TABLES)
    await cluster.putTable(table, { slots: 4, replicas: 3, leaders: "Together", users: [LOCAL_USER], replication });
  await cluster.whenReady();
  const [leader, ...followers] = ["node-0", "node-1", "node-2"] as const;
  for (const name of followers) await relieve(cluster, name);
  await waitFor(async () => (await cluster.leadsOf(leader)) === 8, { timeoutMs: 30_000 });
  await cluster.whenReady();
  return { cluster, cloud, leader, followers };
}

async function relieve(cluster: ProcessCluster, name: string): Promise<void> {
  const process = cluster.start([["handover", name], cluster.managerFlags]);
  await waitFor(() => process.hasEnded, { timeoutMs: 60_000 });
}

function connect(cluster: ProcessCluster, node: string, username: string): Redis {
  return cluster.client(node, { username, password: PASSWORD });
}

/** Sends the busy table's writes, increments a counter in both tables, and records when each counter value was acknowledged. */
class Load {
  readonly #acknowledgedMs: Record<Table, number[]> = { busy: [], quiet: [] };
  readonly #clients: Record<Table, Redis>;

  constructor(cluster: ProcessCluster, leader: string) {
    this.#clients = { busy: connect(cluster, leader, "busy"), quiet: connect(cluster, leader, "quiet") };
  }

  async run(isOver: () => boolean): Promise<void> {
    for (; !isOver(); await delay(clock, TICK_MS)) {
      for (let key = 0; key < BUSY_KEYS; key++)
        this.#clients.busy.set(`key:${key}`, randomBytes(VALUE_BYTES)).catch(() => undefined);
      for (const table of TABLES) {
        const note = (count: number) => {
          this.#acknowledgedMs[table][count] ??= clock.monotonicMs();
        };
        this.#clients[table].incr("count").then(note, () => undefined);
      }
    }
    for (const table of TABLES) this.#clients[table].disconnect();
  }

  /**
   * Returns how stale `count` was at `atMs`: the time since the next counter value was acknowledged.
   * `atMs` defaults to the time of the last acknowledgement.
   */
  measureAgeMs(table: Table, count: string | null, atMs = this.#acknowledgedMs[table].at(-1) ?? 0): number {
    return Math.round(Math.max(0, atMs - (this.#acknowledgedMs[table][Number(count) + 1] ?? atMs)));
  }
}

test.each([
  ["Asynchronous", WINDOW_MS],
  ["Synchronous", 0],
] as const)(
  "a leader with 10 Mbit/s is cut off: the quiet table fails over, and %s tables lose at most %i ms",
  async (replication, mostLostMs) => {
    const { cluster, cloud, leader, followers } = await start(replication);
    await cloud.link(leader).limit({ delayMs: 1, megabitsPerSecond: 10 });
    const load = new Load(cluster, leader);
    let isOver = false;
    const running = load.run(() => isOver);
    await delay(clock, LOAD_MS);
    const { assignments } = await cluster.ask((client) => client.topology());
    const replicas = [...assignments.values()].flat().flatMap((slot) => slot.replicas);
    // A narrow link removes no follower from an in-sync set.
    expect(new Set(replicas.map(({ isSetMember = false }) => isSetMember))).toEqual(new Set([mostLostMs === 0]));
    await cloud.cut(leader, followers);
    const cutMs = clock.monotonicMs();
    await waitFor(async () => (await cluster.leadsOf(leader)) < 8, { timeoutMs: 20_000, what: "a failover" });
    const failoverMs = Math.round(clock.monotonicMs() - cutMs);
    isOver = true;
    await running;
    const read = (node: string, table: Table) => connect(cluster, node, table).get("count");
    const quietLostMs = load.measureAgeMs("quiet", await read(followers[0], "quiet"));
    const keptSlots = await cluster.leadsOf(leader);
    const busyLostMs = load.measureAgeMs("busy", await read(keptSlots > 0 ? leader : followers[0], "busy"));
    printFigures({ failoverMs, quietLostMs, busyLostMs, keptSlots });
    expect(Math.max(quietLostMs, busyLostMs)).toBeLessThanOrEqual(mostLostMs);
  },
);

test.each(["a link of 10 Mbit/s", "a follower with 50m of CPU"])(
  "READONLY and readFrom: Local return nothing older than a second with %s",
  async (limit) => {
    const { cluster, cloud, leader, followers } = await start();
    const [follower] = followers;
    const readers = await Promise.all(
      TABLES.flatMap((table) =>
        [table, `${table}_local`].map(async (user) => {
          const redis = connect(cluster, follower, user);
          await (user === table ? redis.readonly() : redis.ping());
          return { table, user, redis };
        }),
      ),
    );
    if (limit.includes("link")) await cloud.link(leader).limit({ delayMs: 1, megabitsPerSecond: 10 });
    else cloud.limitCpu(cluster.member(follower), 50);
    const load = new Load(cluster, leader);
    const endMs = clock.monotonicMs() + LOAD_MS;
    const isOver = () => clock.monotonicMs() > endMs;
    const measure = async ({ table, user, redis }: (typeof readers)[number]) => {
      const figures = { user, readCount: 0, oldestMs: 0 };
      for (; !isOver(); await delay(clock, 250)) {
        const sentMs = clock.monotonicMs();
        const count = await redis.get("count").catch(() => undefined);
        if (count === undefined) continue;
        figures.readCount++;
        figures.oldestMs = Math.max(figures.oldestMs, load.measureAgeMs(table, count, sentMs));
      }
      return figures;
    };
    const [results] = await Promise.all([Promise.all(readers.map(measure)), load.run(isOver)]);
    printFigures(results);
    expect(results.filter(({ readCount, oldestMs }) => readCount === 0 || oldestMs > MAX_AGE_MS)).toEqual([]);
  },
);
