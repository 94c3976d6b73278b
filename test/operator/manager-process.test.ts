import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { readOptions } from "../../node/base/options.ts";
import { managerOptions } from "../../operator/manager-options.ts";
import { runManager } from "../../operator/manager-process.ts";
import { freePort } from "../support/free-port.ts";
import { type Etcd, hasEtcd, startEtcd } from "../support/managers/etcd.ts";
import { type CountingProxy, startCountingProxy } from "../support/network/counting-proxy.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { waitFor } from "../support/wait-for.ts";

let directory: string;
let stopping: AbortController;
let running: Promise<void>;

beforeEach(() => {
  directory = makeFolder();
  stopping = new AbortController();
});
afterEach(async () => {
  stopping.abort();
  await running;
});

function start(over: Readonly<Record<string, unknown>>): void {
  const secretFile = join(directory, "secret");
  writeFileSync(secretFile, "a secret of the cluster\n");
  const values = { host: "127.0.0.1", dataDir: join(directory, "data"), secretFile, logLevel: "silent", ...over };
  const options = readOptions(managerOptions, [{ describe: String, values }]);
  running = runManager(options, { signal: stopping.signal, programVersion: "test" });
}

async function isReady(port: number): Promise<boolean> {
  try {
    return (await fetch(`http://127.0.0.1:${port}/readyz`)).status === 200;
  } catch {
    return false;
  }
}

test("the manager also serves metrics and health on a separate port, which has no API", async () => {
  const [port, metricsPort] = [await freePort(), await freePort()];
  start({ port: String(port), metricsPort: String(metricsPort), newClusterId: "0".repeat(32) });
  const ask = async (at: number, path: string) => {
    const answer = await fetch(`http://127.0.0.1:${at}${path}`);
    return [answer.status, await answer.text()] as const;
  };
  await waitFor(() => isReady(metricsPort), { what: "the manager to be ready" });
  expect((await ask(metricsPort, "/metrics"))[1]).toContain("pika_manager_is_leading 1");
  expect((await ask(port, "/metrics"))[1]).toContain("pika_manager_is_leading 1");
  expect((await ask(metricsPort, "/v1/status"))[0]).toBe(404);
});

describe.runIf(hasEtcd())("with a proxy in the environment", () => {
  let etcd: Etcd;
  let proxy: CountingProxy;

  beforeAll(async () => {
    etcd = await startEtcd();
    proxy = await startCountingProxy(Number(new URL(etcd.url).port));
    for (const name of ["http_proxy", "https_proxy"]) vi.stubEnv(name, proxy.url);
    vi.stubEnv("no_proxy", "");
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    proxy.close();
    await etcd.stop();
  });

  const elsewhere = "http://etcd.elsewhere.invalid:2379";

  test.each([
    { what: "the manager connects directly to an etcd on loopback", isProxied: false },
    { what: "the manager connects to any other etcd through the proxy", endpoint: elsewhere, isProxied: true },
  ])("$what", async ({ endpoint = etcd.url, isProxied }) => {
    proxy.asked.length = 0;
    const port = await freePort();
    start({ port: String(port), dataDir: "", etcd: endpoint, newClusterId: "0".repeat(32) });
    await waitFor(() => isReady(port), { what: "the manager to be ready" });
    expect([...new Set(proxy.asked)]).toEqual(isProxied ? ["etcd.elsewhere.invalid:2379"] : []);
  });
});
