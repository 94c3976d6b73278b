/** The cases of the benchmark `large-commands`. Each is one command over many keys or elements, with the data that it needs. */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { present } from "../../../node/base/assert.ts";
import { RDB_TYPE, RdbWriter } from "../../../node/base/bytes/rdb-payload.ts";
import { RDB_VERSION } from "../../../node/datatypes/dump/rdb-versions.ts";
import type { RespClient, Word } from "../../support/clients/resp-client.ts";
import { type CountingClient, request } from "../large-values/client.ts";

/** A server under measurement. */
export interface Target {
  readonly port: number;
  readonly isRedis: boolean;
  /** The client for setup commands. It throws on an error reply. */
  readonly client: RespClient;
  /** The client for the measured commands. It counts replies without decoding them. */
  readonly counting: CountingClient;
}

export interface LargeCase {
  readonly name: string;
  readonly title: string;
  /** Whether the client connects to a node that is not the leader, so that the command is forwarded. */
  readonly isForwarded?: boolean;
  /** Runs once, on an empty server. */
  readonly fill?: (target: Target) => Promise<unknown>;
  /** Runs before each round, and is not measured. */
  readonly reset?: (target: Target) => Promise<unknown>;
  readonly run: (target: Target) => Promise<unknown>;
}

interface Elements {
  readonly count: number;
  readonly partsOf: (i: number) => readonly Word[];
}

const MEMBERS = 200_000;
const KEYS = 100_000;
const LIST_LENGTH = 500_000;
const FILL_BATCH = 5000;
const SEARCHES = 20;

const member = (i: number) => `user:${i}`;
/** Returns a pseudo-random score, with some ties. */
const score = (i: number) => (i * 7919) % 100_003;
const keys = () => Array.from({ length: KEYS }, (_, i) => `key:${i}`);
const pairs = () => keys().flatMap((key) => [key, `value-of-${key}`]);

async function addAll({ client }: Target, head: readonly Word[], { count, partsOf }: Elements): Promise<void> {
  for (let from = 0; from < count; from += FILL_BATCH) {
    const batch = Array.from({ length: Math.min(FILL_BATCH, count - from) }, (_, i) => partsOf(from + i));
    await client.askAll([[...head, ...batch.flat()]]);
  }
}

/** Builds a RESTORE payload. Numeric parts are encoded as sorted-set scores. */
function payloadOf(type: number, { count, partsOf }: Elements): Buffer {
  const writer = new RdbWriter(type);
  writer.length(count);
  for (let i = 0; i < count; i++) {
    for (const part of partsOf(i)) {
      if (typeof part === "number") writer.double(part);
      else writer.string(Buffer.from(part));
    }
  }
  return writer.finish(RDB_VERSION);
}

const restore = ({ counting }: Target, key: string, payload: Buffer) =>
  counting.send(request(["RESTORE", key, "0", payload, "REPLACE"]));
const fillZset = (target: Target, key: string, { count = MEMBERS, first = 0 } = {}) =>
  restore(target, key, payloadOf(RDB_TYPE.zset, { count, partsOf: (i) => [member(first + i), score(i)] }));
const fillSet = (target: Target, key: string, first = 0) =>
  restore(target, key, payloadOf(RDB_TYPE.set, { count: MEMBERS, partsOf: (i) => [member(first + i)] }));
const fillList = (target: Target, key: string, elementAt: (i: number) => string) =>
  restore(target, key, payloadOf(RDB_TYPE.list, { count: LIST_LENGTH, partsOf: (i) => [elementAt(i)] }));
const fillKeys = (target: Target) =>
  addAll(target, ["MSET"], { count: KEYS, partsOf: (i) => [`key:${i}`, `value-of-key:${i}`] });

/** Returns a function that sends the given space-separated command to a target. */
const sending = (text: string) => (target: Target) => target.counting.send(request(text.split(" ")));

/** Creates two sorted sets that have half of their members in common. */
async function fillOverlapping(target: Target): Promise<void> {
  await fillZset(target, "{z}a");
  await fillZset(target, "{z}b", { first: MEMBERS / 2 });
}

async function fillOverlappingSets(target: Target): Promise<void> {
  await fillSet(target, "{s}a");
  await fillSet(target, "{s}b", MEMBERS / 2);
}

/** Builds a ZUNIONSTORE case. Its two keys are in different slots, unless `tag` is a hash tag that puts them in one. */
function union(name: string, tag: string, count: number): LargeCase {
  const [total, today] = [`${tag}total`, `${tag}today`];
  return {
    name,
    title: `ZUNIONSTORE of ${count.toLocaleString("en")} members, ${tag ? "in one slot" : "between slots"}`,
    fill: async (target) => {
      await fillZset(target, total, { count });
      await fillZset(target, today, { count });
    },
    run: sending(`ZUNIONSTORE ${total} 2 ${total} ${today}`),
  };
}

/** Builds a case for a command that stores its result in a key ending in `out`. That key is deleted before each round. */
function storing(name: string, text: string, fill: (target: Target) => Promise<void>): LargeCase {
  const destination = present(
    text.split(" ").find((word) => word.endsWith("out")),
    "a destination",
  );
  return { name, title: text, fill, reset: ({ client }) => client.ask("DEL", destination), run: sending(text) };
}

/** Builds a case for a command that removes members from a sorted set. */
function removing(name: string, text: string): LargeCase {
  return {
    name,
    title: `${text} of 200,000 members`,
    fill: (target) => fillZset(target, "{z}a"),
    reset: ({ client }) => client.ask("COPY", "{z}a", "{z}b", "REPLACE"),
    run: sending(text),
  };
}

/** Builds a case that searches for elements near the end of a long list. */
function searching(name: string, partsOf: (element: string) => string[]): LargeCase {
  const elements = Array.from({ length: SEARCHES }, (_, i) => `wanted:${i}`);
  return {
    name,
    title: `${SEARCHES} times ${name.toUpperCase()} in a list of 500,000`,
    fill: (target) => fillList(target, "jobs", (i) => `job:${i}`),
    reset: ({ client }) =>
      client.askAll([
        ["LTRIM", "jobs", 0, LIST_LENGTH - 1],
        ["RPUSH", "jobs", ...elements],
      ]),
    run: async ({ counting }) => {
      for (const element of elements) await counting.send(request(partsOf(element)));
    },
  };
}

/**
 * Copies a value with DUMP and RESTORE in a script. On Redis, which has no slots, this is the baseline for a cross-slot RENAME.
 */
async function dumpAndRestore({ client }: Target, from: string, to: string): Promise<void> {
  const script = "redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1]), 'REPLACE')";
  await client.ask("EVAL", script, 2, from, to);
}

const hashPayload = () => payloadOf(RDB_TYPE.hash, { count: MEMBERS, partsOf: (i) => [member(i), `value:${i}`] });
const SMALL_KEYS = Array.from({ length: 3000 }, (_, i) => `{z}${i}`);
const LARGE_VALUE = Buffer.alloc(1_000_000, "v");

export const LARGE_CASES: readonly LargeCase[] = [
  union("zunionstore", "{z}", MEMBERS),
  union("zunionstore-400k", "{z}", 2 * MEMBERS),
  union("zunionstore-slots", "", MEMBERS),
  union("zunionstore-slots-400k", "", 2 * MEMBERS),
  {
    name: "zunionstore-many",
    title: "ZUNIONSTORE of 3,000 sorted sets of 5 members",
    fill: ({ client }) =>
      client.askAll(
        SMALL_KEYS.map((key, i) => ["ZADD", key, ...[1, 2, 3, 4, 5].flatMap((k) => [k, member(i * k + k)])]),
      ),
    run: sending(`ZUNIONSTORE {z}out ${SMALL_KEYS.length} ${SMALL_KEYS.join(" ")}`),
  },
  storing("zinterstore", "ZINTERSTORE {z}out 2 {z}a {z}b", fillOverlapping),
  storing("zdiffstore", "ZDIFFSTORE {z}out 2 {z}a {z}b", fillOverlapping),
  storing("zrangestore", "ZRANGESTORE {z}out {z}a 0 -1", (target) => fillZset(target, "{z}a")),
  storing("sunionstore", "SUNIONSTORE {s}out {s}a {s}b", fillOverlappingSets),
  storing("sinterstore", "SINTERSTORE {s}out {s}a {s}b", fillOverlappingSets),
  storing("sdiffstore", "SDIFFSTORE {s}out {s}a {s}b", fillOverlappingSets),
  storing("sort-store", "SORT {s}a ALPHA STORE {s}out", (target) => fillSet(target, "{s}a")),
  storing("geosearchstore", "GEOSEARCHSTORE {g}out {g}a FROMLONLAT 10 50 BYRADIUS 500 km", (target) =>
    addAll(target, ["GEOADD", "{g}a"], {
      count: MEMBERS,
      partsOf: (i) => [9 + score(i) / 50_000, 49 + i / 100_000, member(i)],
    }),
  ),
  storing("copy", "COPY {z}a {z}out", (target) => fillZset(target, "{z}a")),
  {
    name: "restore",
    title: "DUMP and RESTORE of a sorted set of 200,000, in a script",
    fill: (target) => fillZset(target, "{z}a"),
    run: (target) => dumpAndRestore(target, "{z}a", "{z}out"),
  },
  {
    name: "restore-hash",
    title: "RESTORE of a hash of 200,000 fields that come in another order than its own",
    run: (target) => restore(target, "{h}out", hashPayload()),
  },
  {
    name: "rename",
    title: "RENAME of a sorted set of 200,000 between slots, against DUMP and RESTORE",
    fill: (target) => fillZset(target, "{total}kept"),
    reset: ({ client }) => client.ask("COPY", "{total}kept", "total", "REPLACE"),
    run: (target) =>
      target.isRedis ? dumpAndRestore(target, "total", "today") : sending("RENAME total today")(target),
  },
  removing("zremrangebyrank", "ZREMRANGEBYRANK {z}b 0 99999"),
  removing("zremrangebyrank-few", "ZREMRANGEBYRANK {z}b 0 9999"),
  removing("zpopmin", "ZPOPMIN {z}b 100000"),
  searching("lrem", (element) => ["LREM", "jobs", "1", element]),
  searching("linsert", (element) => ["LINSERT", "jobs", "BEFORE", element, "new"]),
  searching("lpos", (element) => ["LPOS", "jobs", element]),
  {
    name: "lrem-many",
    title: "LREM of every tenth element of 500,000",
    fill: (target) => fillList(target, "{l}a", (i) => (i % 10 === 0 ? "done" : `job:${i}`)),
    reset: ({ client }) => client.ask("COPY", "{l}a", "{l}b", "REPLACE"),
    run: sending("LREM {l}b 0 done"),
  },
  { name: "mset", title: "MSET of 100,000 keys", run: ({ counting }) => counting.send(request(["MSET", ...pairs()])) },
  {
    name: "mget",
    title: "MGET of 100,000 keys",
    fill: fillKeys,
    run: ({ counting }) => counting.send(request(["MGET", ...keys()])),
  },
  {
    name: "del",
    title: "DEL of 100,000 keys",
    reset: fillKeys,
    run: ({ counting }) => counting.send(request(["DEL", ...keys()])),
  },
  { name: "keys", title: "KEYS * of 100,000 keys", fill: fillKeys, run: sending("KEYS *") },
  {
    name: "scan",
    title: "redis-cli --scan of 100,000 keys",
    fill: fillKeys,
    run: ({ port }) => promisify(execFile)("redis-cli", ["-p", `${port}`, "--scan"], { maxBuffer: 2 ** 26 }),
  },
  {
    name: "forwarded-set",
    title: "100 times SET of 1 MB, through a node that does not lead",
    isForwarded: true,
    run: async ({ counting }) => {
      for (let i = 0; i < 100; i++) await counting.send(request(["SET", `blob:${i % 10}`, LARGE_VALUE]));
    },
  },
];
