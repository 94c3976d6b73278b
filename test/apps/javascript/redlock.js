/** redlock: three servers change a counter under a lock, and another lock is held through the kill. */

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import Redlock from "redlock";
import { logErrors, url, writeThroughKill } from "./halves.js";

const clients = [0, 1, 2].map(() => logErrors(new Redis(url)));
const ACCOUNTS = ["redlock:alice", "redlock:bob"];

async function count(client) {
  const redlock = new Redlock([client], { retryCount: 1000, retryDelay: 20, retryJitter: 20 });
  for (let i = 0; i < 10; i++) {
    const lock = await redlock.lock(ACCOUNTS, 30_000);
    await client.set("redlock:count", Number(await client.get("redlock:count")) + 1);
    await lock.unlock();
  }
}

const [owner, rival] = clients.map((client) => new Redlock([client], { retryCount: 0 }));
await Promise.all(clients.map(count));
const held = await owner.lock("redlock:report", 600_000);

// Redlock reports the server's error as an event, and throws an error of its own.
const errors = [];
owner.on("clientError", (error) => errors.push(error));
await writeThroughKill(() => owner.lock("redlock:in-flight", 600_000).catch((error) => Promise.reject(errors[0] ?? error)), () => clients[0].exists("redlock:in-flight"));

await assert.rejects(rival.lock("redlock:report", 1000), { name: "LockError" });
await (await held.extend(600_000)).unlock();
await rival.lock("redlock:report", 10_000);
await Promise.all(clients.map(count));
assert.equal(await clients[2].get("redlock:count"), "60");
process.exit(0);
