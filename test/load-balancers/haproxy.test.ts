/** Stops a node under writes, behind a real HAProxy with the configuration of docs/operations/external-access.md. */

import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { RespClient } from "../support/clients/resp-client.ts";
import { freePort } from "../support/free-port.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const PAGE = readFileSync(join(import.meta.dirname, "../../docs/operations/external-access.md"), "utf8");
const [, CONFIGURATION = ""] = /```haproxy\n(.*?)```/s.exec(PAGE) ?? [];
const CLIENT_COUNT = 20;

/** Checks 200 times as often as the manual does, so that a quick stop lasts for as many checks as a slow one. */
function configure({ nodes }: ProcessCluster, port: number): string {
  const servers = nodes.map(
    (node) => `  server ${node.name} ${node.host}:${node.port} port ${new URL(node.httpUrl).port}\n`,
  );
  const own = CONFIGURATION.replace(":6379", `127.0.0.1:${port}`)
    .replace("inter 1s", "inter 5ms")
    .replaceAll(/^ *server .*\n/gm, "");
  return `${own}  timeout check 30s\n${servers.join("")}`;
}

test("every write that a stopping node executes gets its reply", async () => {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  await cluster.startManager();
  for (let count = 0; count < 3; count++) await cluster.startNode();
  await cluster.create({ slots: 64, replicas: 2, leaders: "Together" });
  const port = await freePort();
  const file = cluster.dataOf("haproxy.cfg");
  writeFileSync(file, configure(cluster, port));
  const haproxy = spawn("/usr/sbin/haproxy", ["-db", "-f", file], { stdio: "ignore" });
  onTestFinished(() => void haproxy.kill());

  let isOver = false;
  const answered = Array.from({ length: CLIENT_COUNT }, () => 0);
  let connectionCount = 0;
  const writers = answered.map(async (_, at) => {
    while (!isOver) {
      const client = await waitFor(() => RespClient.connect(port));
      connectionCount++;
      while (!isOver && typeof (await client.ask("INCR", `count:${at}`).catch(() => undefined)) === "number")
        answered[at] = (answered[at] ?? 0) + 1;
      client.close();
    }
  });
  const advance = (from = [...answered]) => waitFor(() => answered.every((count, at) => count > (from[at] ?? 0) + 20));
  await advance();
  const [leader = "", other = ""] = await cluster.byLeads();
  await cluster.end("SIGTERM", [leader]);
  await advance();
  isOver = true;
  await Promise.all(writers);
  expect(connectionCount).toBeGreaterThan(CLIENT_COUNT);
  const executed = await cluster.client(other).mget(answered.map((_, at) => `count:${at}`));
  expect(executed.map(Number)).toEqual(answered);
});
