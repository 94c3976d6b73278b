import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { connectEtcd } from "../../../../operator/manager/store/etcd-client.ts";
import type { EtcdCredentials } from "../../../../operator/manager/store/etcd-credentials.ts";
import { EtcdMetadataStore } from "../../../../operator/manager/store/etcd-store.ts";
import { testMetadataStore } from "../../../contract/metadata-store.contract.ts";
import { askEtcd, type Etcd, type EtcdTls, hasEtcd, startEtcd } from "../../../support/managers/etcd.ts";
import { TestCa, type TestCertificate } from "../../../support/network/certificates.ts";

const clock = new SystemClock();
const write = (key: string, value: string) => ({ kind: "put" as const, key, value: Buffer.from(value) });

describe.runIf(hasEtcd())("on a real etcd", () => {
  let etcd: Etcd | undefined;
  beforeAll(async () => {
    etcd = await startEtcd();
  });
  afterAll(() => etcd?.stop());

  const open = (timeoutMs = 2000) => new EtcdMetadataStore({ endpoints: [etcd?.url ?? ""], timeoutMs }, clock);

  testMetadataStore("etcd", async () => {
    const store = open();
    const { entries } = await store.list("/t/");
    for (let from = 0; from < entries.length; from += 100) {
      const writes = entries.slice(from, from + 100).map(({ key }) => ({ kind: "delete" as const, key }));
      await store.commit({ compares: [], writes });
    }
    return store;
  });

  test("a call that gets no answer fails after its time-out, and the next works again", async () => {
    const store = open(300);
    await store.commit({ compares: [], writes: [{ kind: "put", key: "/t/x", value: Buffer.from("1") }] });
    await etcd?.pause();
    try {
      await expect(store.get("/t/x")).rejects.toMatchObject({ code: "StoreUnavailable" });
    } finally {
      etcd?.resume();
    }
    expect((await open().get("/t/x"))?.value.toString()).toBe("1");
    expect((await store.get("/t/x"))?.value.toString()).toBe("1");
    await store.close();
  });

  test("reads, lease renewals and later writes all succeed although two of three endpoints are down", async () => {
    const silent = createServer().listen(0, "127.0.0.1");
    await once(silent, "listening");
    const down = ["http://127.0.0.1:1", `http://127.0.0.1:${(silent.address() as AddressInfo).port}`];
    const store = new EtcdMetadataStore({ endpoints: [etcd?.url ?? "", ...down], timeoutMs: 1000 }, clock);
    const some = Array.from({ length: 50 }, (_, i) => i);
    for (const _ of some) await store.get("/t/x");
    const lease = await store.grantLease(60_000);
    for (const _ of some) await lease.keepAlive();
    for (const i of some) await store.commit({ compares: [], writes: [write("/t/x", String(i))] });
    expect((await store.list("/t/x")).entries.map(({ value }) => value.toString())).toEqual(["49"]);
    await store.close();
    silent.close();
  });

  test("a watch from a compacted revision gets onLost, while another watch on the same store keeps working", async () => {
    const store = open();
    const { revision } = await store.list("/t/");
    for (const value of ["1", "2", "3"]) await store.commit({ compares: [], writes: [write("/t/x", value)] });
    const now = await store.list("/t/");
    const client = connectEtcd({ endpoints: [etcd?.url ?? ""], credentials: {}, timeoutMs: 2000 }, clock);
    await client.kv.compact({ revision: String(now.revision) });
    client.close();
    const lost = Promise.withResolvers<void>();
    store.watch({ prefix: "/t/", afterRevision: revision }, { onChanges: () => undefined, onLost: lost.resolve });
    const seen = Promise.withResolvers<string>();
    store.watch(
      { prefix: "/t/", afterRevision: now.revision },
      { onChanges: ([first]) => seen.resolve(first?.kind ?? ""), onLost: () => seen.reject(new Error("lost")) },
    );
    await lost.promise;
    await store.commit({ compares: [], writes: [write("/t/x", "4")] });
    expect(await seen.promise).toBe("put");
    await store.close();
  });
});

describe.runIf(hasEtcd())("on an etcd with TLS and users", () => {
  let etcd: Etcd | undefined;
  let tls: EtcdTls;
  let stranger: TestCertificate;
  let credentials: EtcdCredentials;

  beforeAll(async () => {
    const authority = await TestCa.create("etcd");
    tls = {
      ca: authority.ca,
      server: await authority.issue("server"),
      client: await authority.issue("manager"),
    };
    stranger = await (await TestCa.create("stranger")).issue("manager");
    etcd = await startEtcd(tls);
    const { url } = etcd;
    for (const [path, body] of [
      ["user/add", { name: "root", password: "r" }],
      ["user/grant", { user: "root", role: "root" }],
      ["user/add", { name: "pika", password: "right" }],
      ["role/add", { name: "pika" }],
      ["role/grant", { name: "pika", perm: { permType: 2, key: btoa("/t/"), range_end: btoa("/t0") } }],
      ["user/grant", { user: "pika", role: "pika" }],
      ["enable", {}],
    ] as const) {
      expect(await askEtcd(`${url}/v3/auth/${path}`, { tls, body })).not.toContain("error");
    }
    credentials = {
      tls: { ca: Buffer.from(tls.ca), client: pair(tls.client) },
      user: { name: "pika", password: "right" },
    };
  });
  afterAll(() => etcd?.stop());

  const pair = ({ cert, key }: TestCertificate) => ({ cert: Buffer.from(cert), key: Buffer.from(key) });
  const open = (given: EtcdCredentials) =>
    new EtcdMetadataStore({ endpoints: [etcd?.url ?? ""], credentials: given, timeoutMs: 3000 }, clock);
  const put = (key: string) => ({
    compares: [],
    writes: [{ kind: "put" as const, key, value: Buffer.from("1") }],
  });

  test("the right certificate and password give access to the keys that etcd allows the user", async () => {
    const store = open(credentials);
    expect(await store.commit(put("/t/x"))).toMatchObject({ isCommitted: true });
    await (await store.grantLease(5000)).keepAlive();
    await expect(store.get("/other")).rejects.toMatchObject({ code: "StoreUnavailable" });
    await store.close();
  });

  test.each([
    ["a wrong password", () => ({ ...credentials, user: { name: "pika", password: "wrong" } })],
    ["no user", () => ({ tls: credentials.tls ?? {} })],
    ["no client certificate", () => ({ ...credentials, tls: { ca: Buffer.from(tls.ca) } })],
    [
      "an untrusted client certificate",
      () => ({ ...credentials, tls: { ...credentials.tls, client: pair(stranger) } }),
    ],
    ["the wrong CA", () => ({ ...credentials, tls: { ...credentials.tls, ca: Buffer.from(stranger.cert) } })],
    ["only the default CAs of Node.js", () => ({ ...credentials, tls: { client: pair(tls.client) } })],
  ])("a write with invalid credentials is refused: %s", async (_what, given) => {
    const store = open(given());
    await expect(store.commit(put("/t/refused"))).rejects.toMatchObject({ code: "StoreUnavailable" });
    await store.close();
    const right = open(credentials);
    expect(await right.get("/t/refused")).toBeUndefined();
    await right.close();
  });

  test("new credentials take effect at once, leases survive, and watches must be restarted", async () => {
    const store = open({ ...credentials, user: { name: "pika", password: "wrong" } });
    await expect(store.get("/t/x")).rejects.toMatchObject({ code: "StoreUnavailable" });
    store.useCredentials(credentials);
    const lease = await store.grantLease(10_000);
    const { revision } = await store.list("/t/");
    const lost = Promise.withResolvers<void>();
    store.watch({ prefix: "/t/", afterRevision: revision }, { onChanges: () => undefined, onLost: lost.resolve });
    store.useCredentials({ ...credentials });
    await lost.promise;
    await lease.keepAlive();
    const seen = Promise.withResolvers<string>();
    store.watch(
      { prefix: "/t/", afterRevision: revision },
      { onChanges: ([first]) => seen.resolve(first?.kind ?? ""), onLost: () => seen.reject(new Error("lost")) },
    );
    await store.commit(put("/t/y"));
    expect(await seen.promise).toBe("put");
    await store.close();
  });

  test("a lease with keys can still be renewed after etcd has invalidated the auth token", async () => {
    const [store, endpoints] = [open(credentials), [etcd?.url ?? ""]];
    const lease = await store.grantLease(10_000);
    const writes = [{ kind: "put" as const, key: "/t/held", value: Buffer.from("1"), lease }];
    await store.commit({ compares: [], writes });
    await lease.keepAlive();
    const root = connectEtcd(
      { endpoints, credentials: { ...credentials, user: { name: "root", password: "r" } }, timeoutMs: 3000 },
      clock,
    );
    await root.user("pika").setPassword("right");
    root.close();
    await lease.keepAlive().catch((error) => expect(error).toMatchObject({ code: "StoreUnavailable" }));
    await lease.keepAlive();
    expect((await store.get("/t/held"))?.value.toString()).toBe("1");
    await store.close();
  });
});

test("an unreachable etcd fails with StoreUnavailable", async () => {
  const store = new EtcdMetadataStore({ endpoints: ["http://127.0.0.1:1"], timeoutMs: 500 }, clock);
  await expect(store.get("/x")).rejects.toMatchObject({ code: "StoreUnavailable" });
  await store.close();
});
