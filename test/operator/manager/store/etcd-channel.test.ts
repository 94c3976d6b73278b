/** Tests a manager's connection to a real etcd: certificate checks, password login, connection reuse and proxies. */

import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { EtcdMetadataStore, type EtcdStoreOptions } from "../../../../operator/manager/store/etcd-store.ts";
import { askEtcd, type Etcd, type EtcdTls, hasEtcd, startEtcd } from "../../../support/managers/etcd.ts";
import { TestCa, type TestCertificate } from "../../../support/network/certificates.ts";
import { type CountingProxy, startCountingProxy } from "../../../support/network/counting-proxy.ts";

const clock = new SystemClock();
const pair = ({ cert, key }: TestCertificate) => ({ cert: Buffer.from(cert), key: Buffer.from(key) });

async function ask(options: EtcdStoreOptions): Promise<unknown> {
  const store = new EtcdMetadataStore({ timeoutMs: 3000, ...options }, clock);
  try {
    return await store.get("/nothing");
  } finally {
    await store.close();
  }
}

describe.runIf(hasEtcd())("an etcd whose certificate names only addresses", () => {
  let etcd: Etcd;
  let authority: TestCa;
  let tls: EtcdTls;
  const server = (addresses: readonly string[]) => authority.issue("etcd", { addresses });

  beforeAll(async () => {
    authority = await TestCa.create("etcd-ca");
    tls = { ca: authority.ca, server: await server(["127.0.0.1"]), client: await authority.issue("client") };
    etcd = await startEtcd(tls, "127.0.0.1");
  });
  afterAll(() => etcd?.stop());

  const byAddress = (ca = tls.ca, user?: { readonly name: string; readonly password: string }) =>
    ask({
      endpoints: [etcd.url],
      credentials: { tls: { ca: Buffer.from(ca), client: pair(tls.client) }, ...(user && { user }) },
    });

  test("is reachable by IP address only if its certificate lists that address and the CA is trusted", async () => {
    expect(etcd.url).toContain("https://127.0.0.1:");
    expect(await byAddress()).toBeUndefined();
    const stranger = await TestCa.create("stranger");
    await expect(byAddress(stranger.ca)).rejects.toThrow(/certificate/);
    await etcd.show(await server(["127.0.0.2"]));
    await expect(byAddress()).rejects.toThrow("IP: 127.0.0.1 is not in the cert's list");
    await etcd.show(tls.server);
  });

  test("all calls share one connection", async () => {
    let connections = 0;
    const relay = createServer((client) => {
      connections++;
      const upstream = connect(Number(new URL(etcd.url).port), "127.0.0.1");
      client.pipe(upstream).pipe(client);
      for (const socket of [client, upstream]) socket.on("error", () => undefined);
    }).listen(0, "127.0.0.1");
    await once(relay, "listening");
    const endpoints = [`https://127.0.0.1:${(relay.address() as AddressInfo).port}`];
    const credentials = { tls: { ca: Buffer.from(tls.ca), client: pair(tls.client) } };
    const store = new EtcdMetadataStore({ endpoints, credentials, timeoutMs: 3000 }, clock);
    await store.get("/nothing");
    await (await store.grantLease(5000)).keepAlive();
    await store.close();
    relay.close();
    expect(connections).toBe(1);
  });

  test("authenticates a user by password", async () => {
    for (const [path, body] of [
      ["user/add", { name: "root", password: "right" }],
      ["user/grant", { user: "root", role: "root" }],
      ["enable", {}],
    ] as const) {
      expect(await askEtcd(`${etcd.url}/v3/auth/${path}`, { tls, body })).not.toContain("error");
    }
    expect(await byAddress(tls.ca, { name: "root", password: "right" })).toBeUndefined();
    await expect(byAddress(tls.ca, { name: "root", password: "wrong" })).rejects.toThrow("authentication failed");
  });
});

describe.runIf(hasEtcd())("with a proxy in the environment", () => {
  let etcd: Etcd;
  let proxy: CountingProxy;

  beforeAll(async () => {
    etcd = await startEtcd();
    proxy = await startCountingProxy(Number(new URL(etcd.url).port));
    vi.stubEnv("http_proxy", proxy.url);
    vi.stubEnv("no_proxy", "");
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    proxy.close();
    await etcd?.stop();
  });

  test("an etcd endpoint is reached through the proxy only if usesProxy says so", async () => {
    expect(await ask({ endpoints: [etcd.url] })).toBeUndefined();
    expect(proxy.asked).toEqual([]);
    expect(await ask({ endpoints: ["http://etcd.elsewhere:2379"], usesProxy: () => true })).toBeUndefined();
    expect(proxy.asked).toEqual(["etcd.elsewhere:2379"]);
  });
});
