/** A cluster under `pika up` whose table `orders` is backed up to a bucket, and the steps that the manual gives its user. */

import { createHash, randomBytes } from "node:crypto";
import type { Redis } from "ioredis";
import { expect, onTestFinished } from "vitest";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { succeed } from "../support/processes/program.ts";
import { eventually } from "../support/wait-for.ts";

const LIMIT_MS = 90_000;
const KEYS_PER_TYPE = 50;
const LARGE_VALUE_BYTES = 2 * 1024 * 1024;
const READS: Readonly<Record<string, (redis: Redis, key: string) => Promise<unknown>>> = {
  string: (redis, key) => redis.get(key),
  hash: async (redis, key) => Object.entries(await redis.hgetall(key)).toSorted(),
  list: (redis, key) => redis.lrange(key, 0, -1),
  set: async (redis, key) => (await redis.smembers(key)).toSorted(),
  zset: (redis, key) => redis.call("ZRANGE", key, 0, -1, "WITHSCORES"),
  stream: (redis, key) => redis.xrange(key, "-", "+"),
};

export interface Settings {
  /** The cluster's `spec.backup`. */
  readonly backup?: object;
  /** The contents of the Secret `s3`. */
  readonly secret?: Readonly<Record<string, string>>;
  /** The specs of the tables other than `orders`, by name. */
  readonly tables?: Readonly<Record<string, object>>;
}

/** A digest of each key's type and value. */
export type Contents = Record<string, string>;

export class BackedUpCluster {
  readonly local: LocalClusterProcess;
  #settings: Settings = {};

  private constructor(local: LocalClusterProcess) {
    this.local = local;
  }

  /** The cluster is removed when the test ends. */
  static async start(settings: Settings): Promise<BackedUpCluster> {
    const cluster = new BackedUpCluster(await LocalClusterProcess.create("shop", 1));
    onTestFinished(() => cluster.local.remove());
    await cluster.up(settings);
    return cluster;
  }

  /** Fills `orders` before it turns the backup on, so that these keys reach the archive in base copies and not in the log. */
  static async startFilled(settings: Settings): Promise<BackedUpCluster> {
    const cluster = await BackedUpCluster.start({ tables: settings.tables ?? {} });
    await cluster.write("base");
    await succeed(cluster.local.apply(cluster.#writeManifest(settings)));
    return cluster;
  }

  async up(changes: Settings = {}): Promise<void> {
    await succeed(this.local.up(this.#writeManifest(changes)));
  }

  async apply(changes: Settings, flags: readonly string[] = []): Promise<void> {
    await succeed(this.local.apply(this.#writeManifest(changes), flags));
  }

  /** Writes random keys of every type to `orders`, and one large value. */
  async write(prefix: string): Promise<void> {
    const pipeline = this.#connect("orders").pipeline();
    const random = (size = 100) => randomBytes(size).toString("base64");
    for (let i = 0; i < KEYS_PER_TYPE; i++) {
      pipeline.set(`${prefix}:string:${i}`, random()).hset(`${prefix}:hash:${i}`, "a", random(), "b", random());
      pipeline.rpush(`${prefix}:list:${i}`, random(), random()).sadd(`${prefix}:set:${i}`, random(), random());
      pipeline.zadd(`${prefix}:zset:${i}`, i, random()).xadd(`${prefix}:stream:${i}`, "*", "field", random());
    }
    pipeline.set(`${prefix}:large`, random(LARGE_VALUE_BYTES));
    expect((await pipeline.exec())?.filter(([error]) => error)).toEqual([]);
  }

  async read(table: string): Promise<Contents> {
    const redis = this.#connect(table);
    const digest = async (key: string) => {
      const type = await redis.type(key);
      const value = JSON.stringify(await READS[type]?.(redis, key));
      return [key, `${type} ${createHash("sha256").update(value).digest("hex")}`];
    };
    return Object.fromEntries(await Promise.all((await redis.keys("*")).map(digest)));
  }

  /** Waits for the base copies, writes to the log, and makes a named backup. Returns the contents that the backup must have. */
  async backUp(name: string): Promise<Contents> {
    await eventually(
      async () => (await this.local.ask()).backup,
      (backup) => backup?.problem === undefined && (backup?.tables[0]?.windows.length ?? 0) > 0,
      LIMIT_MS,
    );
    await this.write(name);
    const contents = await this.read("orders");
    await succeed(this.local.pika("backup", "create", name, "--wait"));
    await this.#connect("orders").set("latest", `written after the backup ${name}`);
    return contents;
  }

  /** Restores `orders` into a new table with `spec.restore`, and returns that table's contents. */
  async restore(table: string, restore: object): Promise<Contents> {
    const tables = {
      ...this.#settings.tables,
      [table]: { slots: 2, access: "Open", restore: { table: "orders", ...restore } },
    };
    await this.apply({ tables }, ["--wait"]);
    return await this.read(table);
  }

  /** Makes a named backup, verifies the archive, restores the backup, and compares the data. */
  async expectRoundTrip(name: string): Promise<Contents> {
    const contents = await this.backUp(name);
    expect(Object.keys(contents)).toEqual(expect.arrayContaining(["base:large", `${name}:large`]));
    await succeed(this.local.pika("backup", "verify"));
    expect(await this.restore(`copy-${name}`, { backup: name })).toEqual(contents);
    return contents;
  }

  /** Writes until the backup is failing, and returns the problem as "REASON: MESSAGE". */
  async awaitProblem(): Promise<string> {
    const redis = this.#connect("orders");
    const poll = async () => {
      await redis.incr("polls");
      return (await this.local.ask()).backup;
    };
    const problem = (await eventually(poll, (backup) => backup?.health === "failing", LIMIT_MS))?.problem;
    return `${problem?.reason}: ${problem?.message}`;
  }

  #connect(table: string): Redis {
    return this.local.client(0, { username: table, password: "any" });
  }

  #writeManifest(changes: Settings): string {
    this.#settings = { ...this.#settings, ...changes };
    const { backup, secret = {}, tables } = this.#settings;
    this.local.spec = { nodes: { replicas: 1 }, backup: backup && { tables: ["orders"], ...backup } };
    for (const [name, table] of Object.entries({ orders: { slots: 4 }, ...tables })) this.local.tables.set(name, table);
    this.local.secrets.set("s3", secret);
    return this.local.declare();
  }
}
