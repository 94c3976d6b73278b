import { execFileSync } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { pulseSchema } from "../../../node/meta/api/leadership-api.ts";
import { HttpThread } from "../../../node/status/http-thread.ts";
import { BEAT_MS, VitalSigns } from "../../../node/status/vital-signs.ts";
import { askConverting } from "../../../operator/cli/local/readiness.ts";
import { nodeIdOf } from "../../support/topology-arbitrary.ts";
import { waitFor } from "../../support/wait-for.ts";

const node = nodeIdOf(1);

async function start(text: () => Promise<string>, isConverting = () => false, isIsolated = () => false) {
  const metrics = { contentType: "text/plain", text };
  const deps = {
    node,
    metrics,
    log: silentLogger,
    waitingFor: () => "a test",
    isConverting,
    isIsolated,
    fatal: () => {},
  };
  const thread = new HttpThread({ host: "127.0.0.1", port: 0 }, deps);
  onTestFinished(() => thread.stop());
  await thread.start();
  return { thread, url: `http://127.0.0.1:${thread.port}` };
}

test("/healthz, /readyz and /pulse are answered while the main thread is blocked", async () => {
  const { thread, url } = await start(async () => "");
  const askBlocking = (): unknown[] => {
    const program = `const get = async (path) => (await fetch("${url}" + path)).text();
      console.log(JSON.stringify([await get("/healthz"), await get("/readyz"), JSON.parse(await get("/pulse"))]))`;
    return JSON.parse(execFileSync(process.execPath, ["-e", program], { encoding: "utf8", timeout: 30_000 }));
  };
  expect(askBlocking()).toMatchObject(["ok\n", "waiting for the blocked event loop\n", { node: null }]);
  thread.set("isReady", true);
  thread.set("isPeering", true);
  thread.showDiskCall("logWrite", 0);
  thread.activity.enter(0xffffffff, commandNamed("evalsha").activityCode);
  thread.activity.swapInner(commandNamed("xgroup|destroy").activityCode);
  const replies = askBlocking();
  const running = { table: 0xffffffff, command: "XGROUP DESTROY", within: "EVALSHA" };
  expect(replies).toMatchObject(["ok\n", "ok\n", { node, isWritingLog: true }]);
  expect(pulseSchema.parse(replies[2]).running).toEqual(running);
  // The main thread has been blocked since the first /readyz request, which waited for half a second.
  expect(pulseSchema.parse(replies[2]).busyMs).toBeGreaterThan(300);
});

test("/servingz fails while the node is not ready or is isolated, drains a stopping node, and /readyz ignores isolation", async () => {
  let isIsolated = false;
  const { thread, url } = await start(
    async () => "",
    undefined,
    () => isIsolated,
  );
  const statusOf = async (path: string) => (await fetch(url + path)).status;
  expect(await statusOf("/servingz")).toBe(503);
  thread.set("isReady", true);
  expect(await statusOf("/servingz")).toBe(200);
  isIsolated = true;
  await waitFor(async () => (await statusOf("/servingz")) === 503);
  expect(await (await fetch(`${url}/servingz`)).text()).toContain("cut off");
  expect([await statusOf("/readyz"), await statusOf("/healthz")]).toEqual([200, 200]);
  isIsolated = false;
  await waitFor(async () => (await statusOf("/servingz")) === 200);
  thread.set("isStopping", true);
  thread.set("isReady", false);
  expect(await statusOf("/servingz")).toBe(404);
  isIsolated = true;
  await waitFor(async () => (await statusOf("/servingz")) === 503);
});

test("/metrics recovers after a scrape fails on the main thread", async () => {
  let count = 0;
  const { url } = await start(async () => (count++ === 0 ? Promise.reject(new Error("broken")) : "a 1\n"));
  const scrape = async () => (await fetch(`${url}/metrics`)).text();
  expect([await scrape(), await scrape()]).toEqual(["the metrics cannot be read: broken\n", "a 1\n"]);
});

test("a stall of the event loop is still reported for one second after it ends", () => {
  const signs = new VitalSigns();
  signs.begin(5000 - BEAT_MS);
  expect([signs.busyMs(5000), signs.busyMs(9000)]).toEqual([0, 4000]);
  for (let nowMs = 9000; nowMs < 10_000; nowMs += BEAT_MS) signs.beat(nowMs);
  expect([signs.turnMs(9999), signs.busyMs(9999), signs.busyMs(10_000)]).toEqual([0, 4000, 0]);
});

test("`pika up` detects a running engine conversion through /pulse", async () => {
  let isConverting = false;
  const { thread } = await start(
    async () => "",
    () => isConverting,
  );
  const http = new HttpClient(new SystemClock());
  onTestFinished(() => http.close());
  expect(await askConverting(http, "127.0.0.1", thread.port)).toBe(false);
  isConverting = true;
  await waitFor(() => askConverting(http, "127.0.0.1", thread.port));
});
