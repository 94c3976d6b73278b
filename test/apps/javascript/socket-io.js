/** Socket.IO's Redis adapter: three servers with one client each broadcast to everyone and to a room, and query each other. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createAdapter } from "@socket.io/redis-adapter";
import { Redis } from "ioredis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { logErrors, until, url, writeThroughKill } from "./halves.js";

async function startServer(room) {
  const publisher = logErrors(new Redis(url));
  const http = createServer();
  const server = new Server(http, { adapter: createAdapter(publisher, logErrors(publisher.duplicate())) });
  server.on("connection", (socket) => socket.join(room));
  await once(http.listen(0, "127.0.0.1"), "listening");
  const browser = io(`http://127.0.0.1:${http.address().port}`, { transports: ["websocket"] });
  const heard = [];
  browser.on("news", (text) => heard.push(text));
  browser.on("room?", (answer) => answer(room));
  await new Promise((resolve) => browser.once("connect", resolve));
  return { server, heard };
}

const sites = [await startServer("red"), await startServer("blue"), await startServer("red")];

async function chat(half) {
  // A server misses the messages that are published before it has subscribed or resubscribed.
  for (const { server } of sites) {
    await until("all servers", async () => (await server.fetchSockets().catch(() => [])).length === 3);
  }
  for (const [from, { server }] of sites.entries()) {
    const [red, all] = [`red ${half} ${from}`, `all ${half} ${from}`];
    server.to("red").emit("news", red);
    server.emit("news", all);
    await until(all, () => sites.every(({ heard }) => heard.includes(all)));
    const got = sites.map(({ heard }) => heard.splice(0));
    assert.deepEqual(got, [[red, all], [all], [red, all]]);
    assert.deepEqual((await server.timeout(30_000).emitWithAck("room?")).toSorted(), ["blue", "red", "red"]);
  }
}

await chat(1);
await writeThroughKill(() => sites[0].server.to("in-flight").timeout(5000).emitWithAck("room?"));
await chat(2);
process.exit(0);
