/** A shop on ioredis: a cache, a pipeline, a transaction, a script, a stream, a blocking pop, pub/sub and a scan. */

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { logErrors, until, url, writeThroughKill } from "./halves.js";

const [redis, other, subscriber] = [0, 1, 2].map(() => logErrors(new Redis(url)));
redis.defineCommand("reserve", {
  numberOfKeys: 2,
  lua: "redis.call('SADD', KEYS[2], ARGV[1]) return redis.call('DECR', KEYS[1])",
});
const heard = [];
subscriber.on("message", (_channel, message) => heard.push(message));

async function trade(half) {
  await redis.set(`io:page:${half}`, "html", "EX", 600);
  assert.equal(await other.get(`io:page:${half}`), "html");
  const visits = await redis.pipeline(Array.from({ length: 100 }, () => ["incr", "io:visits"])).exec();
  assert.deepEqual(visits.at(-1), [null, 100 * half]);

  const pay = () => redis.multi().decrby("io:alice", 10).incrby("io:bob", 10).exec();
  await redis.watch("io:alice", "io:bob");
  await other.incr("io:alice");
  assert.equal(await pay(), null);
  await redis.watch("io:alice", "io:bob");
  assert.equal((await pay()).length, 2);
  assert.equal(await redis.reserve("io:stock", "io:buyers", half), 5 - half);

  const id = await redis.xadd("io:orders", "*", "half", half);
  const read = await other.xreadgroup("GROUP", "packers", "one", "BLOCK", 5000, "STREAMS", "io:orders", ">");
  assert.deepEqual(read, [["io:orders", [[id, ["half", `${half}`]]]]]);
  assert.equal(await other.xack("io:orders", "packers", id), 1);

  const [popped] = await Promise.all([other.brpop("io:urgent", "io:mail", 30), redis.lpush("io:mail", half)]);
  assert.deepEqual(popped, ["io:mail", `${half}`]);
}

await redis.mset({ "io:alice": 100, "io:bob": 0, "io:stock": 5 });
await redis.xgroup("CREATE", "io:orders", "packers", "$", "MKSTREAM");
await subscriber.subscribe("io:news");
await trade(1);
assert.equal(await redis.publish("io:news", "first"), 1);
await until("the first message", () => heard.includes("first"));

await writeThroughKill(() => redis.rpush("io:log", "in-flight"), () => redis.llen("io:log"));

await trade(2);
await until("the second message", async () => (await redis.publish("io:news", "second")) && heard.includes("second"));
assert.deepEqual(await other.mget("io:alice", "io:bob", "io:stock"), ["82", "20", "3"]);
assert.ok((await other.ttl("io:page:1")) > 0);
const pages = await other.scanStream({ match: "io:page:*", count: 100 }).toArray();
assert.deepEqual(new Set(pages.flat()), new Set(["io:page:1", "io:page:2"]));
process.exit(0);
