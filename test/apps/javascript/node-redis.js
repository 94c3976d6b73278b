/** The shop of ioredis.js on node-redis, with RESP3 and client-side caching. */

import assert from "node:assert/strict";
import { createClient, defineScript, WatchError } from "redis";
import { logErrors, until, url, writeThroughKill } from "./halves.js";

const reserve = defineScript({
  NUMBER_OF_KEYS: 2,
  SCRIPT: "redis.call('SADD', KEYS[2], ARGV[1]) return redis.call('DECR', KEYS[1])",
  parseCommand(parser, buyer) {
    parser.pushKeys(["nr:stock", "nr:buyers"]);
    parser.push(buyer);
  },
});
const connect = (options) => logErrors(createClient({ url, RESP: 3, ...options })).connect();
const redis = await connect({ scripts: { reserve } });
const other = await connect();
const caching = await connect({ clientSideCache: { maxEntries: 100 } });
const subscriber = await connect();
const heard = [];

async function trade(half) {
  await redis.set(`nr:page:${half}`, "html", { expiration: { type: "EX", value: 600 } });
  assert.equal(await other.get(`nr:page:${half}`), "html");
  const visits = await Promise.all(Array.from({ length: 100 }, () => redis.incr("nr:visits")));
  assert.equal(visits.at(-1), 100 * half);

  const pay = () => redis.multi().decrBy("nr:alice", 10).incrBy("nr:bob", 10).exec();
  await redis.watch(["nr:alice", "nr:bob"]);
  await other.incr("nr:alice");
  await assert.rejects(pay(), WatchError);
  await redis.watch(["nr:alice", "nr:bob"]);
  await pay();
  assert.equal(await redis.reserve(`${half}`), 5 - half);

  const id = await redis.xAdd("nr:orders", "*", { half: `${half}` });
  const [{ messages }] = await other.xReadGroup("packers", "one", { key: "nr:orders", id: ">" }, { BLOCK: 5000 });
  assert.deepEqual([messages.length, messages[0].id], [1, id]);
  assert.equal(await other.xAck("nr:orders", "packers", id), 1);

  const [popped] = await Promise.all([other.brPop(["nr:urgent", "nr:mail"], 30), redis.lPush("nr:mail", `${half}`)]);
  assert.deepEqual({ ...popped }, { key: "nr:mail", element: `${half}` });
}

/** Checks invalidation: the client has cached the old price, and sees the new one only if the server invalidates it. */
async function changePrice(old, price) {
  const hitCount = () => caching.clientSideCache.stats().hitCount;
  const before = hitCount();
  await until("a hit in the cache", async () => (await caching.get("nr:price")) === old && hitCount() > before);
  await redis.set("nr:price", price);
  await until(`the price ${price}`, async () => (await caching.get("nr:price")) === price);
}

await redis.mSet({ "nr:alice": "100", "nr:bob": "0", "nr:stock": "5", "nr:price": "1" });
await redis.xGroupCreate("nr:orders", "packers", "$", { MKSTREAM: true });
await subscriber.pSubscribe("nr:news:*", (message) => heard.push(message));
await trade(1);
await changePrice("1", "2");
assert.equal(await redis.publish("nr:news:shop", "first"), 1);
await until("the first message", () => heard.includes("first"));

await writeThroughKill(() => redis.rPush("nr:log", "in-flight"), () => redis.lLen("nr:log"));

// node-redis fails a command that it has written to a connection that turns out to be broken.
for (const client of [redis, other, caching]) await until("a connection", () => client.ping().catch(() => false));
await trade(2);
await changePrice("2", "3");
await until("the second one", async () => (await redis.publish("nr:news:shop", "second")) && heard.includes("second"));
assert.deepEqual(await other.mGet(["nr:alice", "nr:bob", "nr:stock"]), ["82", "20", "3"]);
const pages = await Array.fromAsync(other.scanIterator({ MATCH: "nr:page:*", COUNT: 100 }));
assert.deepEqual(new Set(pages.flat()), new Set(["nr:page:1", "nr:page:2"]));
process.exit(0);
