/** The ioredis test programs. programs.ts describes the rules that they follow. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import { Redis } from "ioredis";
import { waitFor } from "../support/wait-for.ts";

const scaled = (count: number) => Math.ceil(count * Number(process.env.SCALE));
const range = <T>(count: number, make: (index: number) => T) => Array.from({ length: count }, (_, i) => make(i));
const digest = (value: unknown) => createHash("sha1").update(JSON.stringify(value)).digest("hex");

function print(...parts: readonly unknown[]): void {
  process.stdout.write(`${parts.join(" ")}\n`);
}

async function connect(): Promise<Redis> {
  const redis = new Redis(Number(process.env.PORT), "127.0.0.1");
  // Fail on a reconnect, because ioredis would resend the unanswered commands and hide the fault.
  redis.on("reconnecting", () => {
    throw new Error("the server closed a connection");
  });
  await once(redis, "ready");
  return redis;
}

/** Disconnects and waits for the server to close the connection. ioredis's `disconnect` only half-closes the socket. */
async function disconnect(redis: Redis): Promise<void> {
  redis.disconnect();
  await once(redis, "end");
}

/** Each worker pops a waiting job, increments a counter, and disconnects without waiting for the replies. */
async function halfClose(redis: Redis): Promise<void> {
  const count = scaled(100);
  await redis.rpush("jobs", ...range(count, String));
  for (let i = 0; i < count; i++) {
    const worker = await connect();
    await Promise.allSettled([worker.blpop("jobs", 0), worker.incr("taken"), disconnect(worker)]);
  }
  await waitFor(async () => Number(await redis.get("taken")) >= count, { what: "every INCR" });
  print("taken", await redis.get("taken"), "left", await redis.llen("jobs"));
}

/** A blocked worker disconnects, and then a job is pushed. The job must stay in the queue. */
async function workerRestarts(redis: Redis): Promise<void> {
  let keptCount = 0;
  for (let i = 0; i < scaled(200); i++) {
    const worker = await connect();
    const popped = worker.blpop("jobs", 0).catch(() => null);
    await redis.exists("jobs");
    await disconnect(worker);
    await redis.rpush("jobs", i);
    await popped;
    if ((await redis.lpop("jobs")) !== null) keptCount++;
  }
  print("kept", keptCount);
}

/** Scripts write, read, sort and encode 100,000 elements. */
async function scriptElements(redis: Redis): Promise<void> {
  const ids = range(scaled(100_000), (i) => `${(i * 7919) % 1_000_003}`);
  const schedule = "for i, id in ipairs(ARGV) do redis.call('ZADD', KEYS[1], i, id) end return #ARGV";
  print("scheduled", await redis.call("EVAL", [schedule, 1, "delayed", ...ids]));
  const promote = `
    local due = redis.call('ZRANGEBYSCORE', KEYS[1], 0, '+inf')
    for first = 1, #due, 5000 do redis.call('RPUSH', KEYS[2], unpack(due, first, math.min(first + 4999, #due))) end
    return redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, '+inf')`;
  print("promoted", await redis.eval(promote, 2, "delayed", "ready"));
  const report = `
    local ids = redis.call('LRANGE', KEYS[1], 0, -1)
    table.sort(ids)
    redis.call('SET', KEYS[2], cjson.encode(ids))
    return ids`;
  print("report", digest(await redis.eval(report, 2, "ready", "report")), digest(await redis.get("report")));
}

/**
 * Sends each variadic command with 150,000 keys or elements, which is more than a JavaScript call can take as spread arguments.
 */
async function manyArguments(redis: Redis): Promise<void> {
  const count = scaled(150_000);
  const names = range(count, (i) => `n${i}`);
  const pairs = names.flatMap((name, i) => [name, i]);
  const scored = names.flatMap((name, i) => [i, name]);
  const ids = range(count, (i) => `${i + 1}-0`);
  const commands: readonly (readonly [string, ...(string | number)[]])[] = [
    ["HSET", "hash", ...pairs],
    ["HMGET", "hash", ...names],
    ["HDEL", "hash", ...names],
    ["SADD", "set", ...names],
    ["SMISMEMBER", "set", ...names],
    ["SUNIONSTORE", "union", "set", ...names],
    ["SREM", "set", ...names],
    ["ZADD", "scores", ...scored],
    ["ZMSCORE", "scores", ...names],
    ["ZREM", "scores", ...names],
    ["LPUSH", "list", ...names],
    ["LPOP", "list", count],
    ["PFADD", "visitors", ...names],
    ["PFCOUNT", "visitors", ...names],
    ["BITFIELD", "bits", ...range(count / 4, (i) => ["SET", "u8", `#${i}`, i % 256]).flat()],
    ["XADD", "stream", "1-0", ...pairs],
    ["XGROUP", "CREATE", "stream", "group", "0"],
    ["XACK", "stream", "group", ...ids],
    ["XDEL", "stream", ...ids],
    ["MSETNX", ...pairs],
    ["TOUCH", ...names],
    ["EVAL", "return #KEYS", count, ...names],
    ["UNLINK", ...names],
  ];
  for (const [name, ...args] of commands) print(name, digest(await redis.call(name, args)));
}

/** A set of a million members and one of 200,000 are combined, stored and read. */
async function audiences(redis: Redis): Promise<void> {
  const load = async (key: string, count: number, step: number) => {
    for (let start = 0; start < count; start += 5000) {
      await redis.sadd(
        key,
        range(5000, (i) => `user:${(start + i) * step}`),
      );
    }
  };
  await load("subscribers", scaled(1_000_000), 1);
  await load("buyers", scaled(200_000), 7);
  print("both", await redis.sinterstore("both", "subscribers", "buyers"));
  print("campaign", await redis.sdiffstore("campaign", "subscribers", "buyers"));
  print("members", digest((await redis.smembers("campaign")).sort()));
  const scanned = new Set((await redis.sscanStream("both", { count: 1000 }).toArray()).flat());
  print("scanned", digest([...scanned].sort()));
  print("drawn", new Set(await redis.spop("campaign", scaled(10_000))).size, await redis.scard("campaign"));
}

/** Jobs are cancelled by LREM in a list of 500,000, which is then capped. */
async function cancelledJobs(redis: Redis): Promise<void> {
  const count = scaled(500_000);
  for (let start = 0; start < count; start += 5000) {
    await redis.rpush("jobs", ...range(5000, (i) => `job:${start + i}`));
  }
  const removed: number[] = [];
  for (let i = 1; i <= 60; i++) removed.push(await redis.lrem("jobs", (i % 3) - 1, `job:${(i * 104_729) % count}`));
  print("removed", digest(removed), "position", await redis.lpos("jobs", `job:${count - 1}`));
  await redis.ltrim("jobs", -count / 5, -1);
  print("kept", digest(await redis.lrange("jobs", 0, -1)));
}

/** 50,000 messages of 200 bytes go to four subscribers. */
async function broadcast(redis: Redis): Promise<void> {
  const count = scaled(50_000);
  const subscribers = await Promise.all(range(4, connect));
  const inboxes = subscribers.map((subscriber) => {
    const inbox: string[] = [];
    subscriber.on("message", (_channel, message) => inbox.push(message));
    return inbox;
  });
  await Promise.all(subscribers.map((subscriber) => subscriber.subscribe("prices")));
  for (let start = 0; start < count; start += 500) {
    await Promise.all(range(500, (i) => redis.publish("prices", `${start + i}`.padStart(200))));
  }
  await waitFor(() => inboxes.every((inbox) => inbox.length >= count), { what: "every message" });
  print("received", digest(inboxes));
  await Promise.all(subscribers.map(disconnect));
}

const PROGRAMS: Readonly<Record<string, (redis: Redis) => Promise<void>>> = {
  "half-close": halfClose,
  "worker-restarts": workerRestarts,
  "script-elements": scriptElements,
  "many-arguments": manyArguments,
  audiences,
  "cancelled-jobs": cancelledJobs,
  broadcast,
};

const program = PROGRAMS[process.argv[2] ?? ""];
if (program === undefined) throw new Error(`no program ${process.argv[2]}`);
const redis = await connect();
await program(redis).catch((error: Error) => {
  // Rethrow only the message, because printing the original error would dump all arguments of its command.
  throw new Error(error.message);
});
await disconnect(redis);
