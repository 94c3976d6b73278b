import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { afterEach, expect, test } from "vitest";
import { silentLogger } from "../../../../node/base/log.ts";
import { Metrics } from "../../../../node/base/metrics.ts";
import { AdminHttp, type AdminHttpDeps } from "../../../../node/base/network/admin-http.ts";
import { waitFor } from "../../../support/wait-for.ts";

const running: AdminHttp[] = [];
afterEach(async () => {
  for (const admin of running.splice(0)) await admin.stop();
});

const FINE = { hanging: () => [], unready: () => [] };
const logged: string[] = [];
const log = { ...silentLogger, error: (_fields: unknown, message: string) => void logged.push(message) };

async function start(
  deps: Omit<AdminHttpDeps, "log">,
  options: { readonly port?: number; readonly maxConnections?: number } = {},
): Promise<AdminHttp> {
  const admin = new AdminHttp({ host: "127.0.0.1", port: 0, ...options }, { ...deps, log });
  running.push(admin);
  await admin.start();
  return admin;
}

const ask = (admin: AdminHttp, path: string, method = "GET") =>
  fetch(`http://127.0.0.1:${admin.port}${path}`, { method });

test("the admin server serves liveness, readiness and metrics", async () => {
  const metrics = new Metrics();
  metrics.observe({ name: "pika_node_answer", help: "the answer" }, () => 42);
  let waiting: string | undefined = "the log";
  let hanging: string[] = [];
  const unready = () => (waiting === undefined ? [] : [`waiting for ${waiting}`]);
  const admin = await start({ metrics, hanging: () => hanging, unready });
  expect((await ask(admin, "/healthz")).status).toBe(200);
  const refused = await ask(admin, "/readyz");
  expect([refused.status, await refused.text()]).toEqual([503, "waiting for the log\n"]);
  waiting = undefined;
  hanging = ["pods: nothing happened", "jobs: nothing happened"];
  const dead = await ask(admin, "/healthz");
  expect([dead.status, await dead.text()]).toEqual([503, "pods: nothing happened\njobs: nothing happened\n"]);
  expect((await ask(admin, "/readyz?verbose")).status).toBe(200);
  const read = await ask(admin, "/metrics");
  expect(read.headers.get("content-type")).toBe(metrics.contentType);
  expect(await read.text()).toContain("pika_node_answer 42");
});

test("the admin server answers 404 for an unknown path and 405 for a POST", async () => {
  const admin = await start({ metrics: new Metrics(), ...FINE });
  expect((await ask(admin, "/shutdown")).status).toBe(404);
  expect((await ask(admin, "/healthz", "POST")).status).toBe(405);
});

test("a metric that throws makes /metrics answer 500, and the process stays healthy", async () => {
  const metrics = new Metrics();
  metrics.observe({ name: "pika_node_broken", help: "broken" }, () => {
    throw new Error("out of order");
  });
  const admin = await start({ metrics, ...FINE });
  const read = await ask(admin, "/metrics");
  expect([read.status, await read.text()]).toEqual([500, "the metrics cannot be read: out of order\n"]);
  expect(logged).toEqual(["the metrics cannot be read"]);
  expect((await ask(admin, "/healthz")).status).toBe(200);
});

test("starting on a port that is in use fails with ListenFailed", async () => {
  const deps = { metrics: new Metrics(), ...FINE };
  const first = await start(deps);
  await expect(start(deps, { port: first.port })).rejects.toMatchObject({ code: "ListenFailed" });
  expect(running).toContain(first);
});

test("at the connection limit, the longest-idle connection is closed so that a probe can connect", async () => {
  const admin = await start({ metrics: new Metrics(), ...FINE }, { maxConnections: 4 });
  const open = async (): Promise<Socket> => {
    const socket = connect({ host: "127.0.0.1", port: admin.port });
    socket.on("error", () => {});
    await once(socket, "connect");
    return socket;
  };
  const client = await open();
  const silent = [await open(), await open(), await open()];
  client.write("GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n");
  await once(client, "data");
  const probe = await fetch(`http://127.0.0.1:${admin.port}/readyz`, { headers: { connection: "close" } });
  expect(probe.status).toBe(200);
  await waitFor(() => silent[0]?.closed === true, { what: "the longest silent connection to be closed" });
  expect([client, ...silent.slice(1)].map(({ closed }) => closed)).toEqual([false, false, false]);
  for (const socket of [client, ...silent]) socket.destroy();
});
