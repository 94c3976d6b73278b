/** Tests that a node with a low open-file limit accepts only as many clients as fit, refuses the rest, and keeps running. */

import { connect, type Socket } from "node:net";
import { afterEach, expect, test } from "vitest";
import { openFileBudget } from "../../node/limits/open-files.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const LIMIT = 300;

const cluster = new ProcessCluster();
const sockets: Socket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await cluster.remove();
});

test("a node caps maxclients by its open-file limit, and keeps working when more clients than that connect", async () => {
  const { port, process, httpUrl } = await cluster.startAlone({
    setup: `ulimit -n ${LIMIT}`,
    flags: ["--segment-bytes", "1Mi"],
  });
  const redis = cluster.client("alone");
  const room = openFileBudget(LIMIT).clients;
  expect(await redis.config("GET", "maxclients")).toEqual(["maxclients", String(room)]);
  expect(process.output).toMatch(new RegExp(`"wanted":10000,"maxClients":${room},"openFileLimit":${LIMIT}.*ulimit -n`));
  await redis.config("SET", "maxclients", "5000");
  expect(await redis.info("clients")).toContain(`maxclients:${room}\r\n`);
  let closedCount = 0;
  for (let i = 0; i < LIMIT + 50; i++) {
    const socket = connect({ host: "127.0.0.1", port }).resume();
    socket.on("error", () => {}).on("close", () => closedCount++);
    sockets.push(socket);
  }
  await waitFor(() => closedCount === sockets.length - (room - 1), {
    what: "the clients beyond the limit to be refused",
  });
  // The node must still have file descriptors for new binlog segments, its once-a-second measurements, and HTTP probes.
  const value = "x".repeat(100_000);
  for (let i = 0; i < 50; i++) await redis.set(`k${i}`, value);
  await waitFor(async () => Number(/binlog_segments:(\d+)/.exec(await redis.info("persistence"))?.[1]) > 2);
  expect((await fetch(`${httpUrl}/metrics`)).status).toBe(200);
  expect(await redis.get("k1")).toBe(value);
  expect(process.hasEnded).toBe(false);
  redis.disconnect();
});
