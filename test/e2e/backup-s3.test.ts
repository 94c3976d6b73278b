/**
 * Tests continuous backup to a real S3 server while a client transfers money between accounts, and the store or cluster fails.
 */

import type { Redis, RedisOptions } from "ioredis";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { isProxyVariable } from "../../node/base/network/proxy-choice.ts";
import { type S3Proxy, startS3Proxy } from "../support/backup/s3-proxy.ts";
import { hasS3Server, S3_DOMAIN, type S3Server, startS3Server } from "../support/backup/s3-server.ts";
import { startForwardProxy } from "../support/network/forward-proxy.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PikaProcess } from "../support/processes/pika-process.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

const ACCOUNTS = Array.from({ length: 40 }, (_, i) => `account-${i}`);
const FILLER_COUNT = 5000;
const TRANSFER_PAUSE_MS = 20;
const LIMIT_MS = 180_000;
const clock = new SystemClock();

describe.runIf(hasS3Server())("backup to S3", () => {
  let s3: S3Server;
  let proxy: S3Proxy;
  let cluster: LocalClusterProcess;
  /** The times at which each transfer was sent and acknowledged. */
  const transfers: { sentMs: number; acknowledgedMs?: number }[] = [];
  let transferring: Promise<void>;
  let isOver = false;

  function manifest({ url = s3.location().url, secret = s3.env.AWS_SECRET_ACCESS_KEY, more = {} } = {}): string {
    const table = (name: string, spec: object) => ({
      apiVersion: "pika.io/v1alpha1",
      kind: "PikaTable",
      metadata: { name },
      spec: { clusterRef: { name: "archived" }, ...spec },
    });
    const access = { endpoint: proxy.endpoint, region: s3.location().region, credentialsSecretRef: { name: "s3" } };
    const documents = [
      {
        apiVersion: "pika.io/v1alpha1",
        kind: "PikaCluster",
        metadata: { name: "archived" },
        spec: { nodes: { replicas: 4 }, backup: { url, ...access, tables: ["bank"], ...more } },
      },
      {
        apiVersion: "v1",
        kind: "Secret",
        metadata: { name: "s3" },
        stringData: { AWS_ACCESS_KEY_ID: s3.env.AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY: secret },
      },
      table("bank", { slots: 8, leaders: "Together", consistency: "Consistent" }),
      table("copy", { slots: 2, leaders: "Together", replicas: 1 }),
    ];
    return cluster.writeManifest(documents.map((one) => JSON.stringify(one)).join("\n---\n"));
  }

  function connect(table: string, options: Omit<RedisOptions, "replyMapping"> = {}): Redis {
    return cluster.client(3, { username: table, password: "any", ...options });
  }

  async function transfer(): Promise<void> {
    const redis = connect("bank", {
      retryStrategy: () => 100,
      autoResendUnfulfilledCommands: false,
      commandTimeout: 10_000,
    });
    for (let number = 0; !isOver; number++) {
      const [from, to] = [number % ACCOUNTS.length, (7 * number + 1) % ACCOUNTS.length].map((at) => `account-${at}`);
      const noted: (typeof transfers)[number] = { sentMs: Date.now() };
      transfers.push(noted);
      const multi = redis.multi().decrby(`${from}`, 5).incrby(`${to}`, 5).sadd("transfers", number);
      const replies = await multi.exec().catch(() => undefined);
      if (replies?.every(([error]) => error === null)) noted.acknowledgedMs = Date.now();
      await delay(clock, TRANSFER_PAUSE_MS);
    }
  }

  async function expectProblem(reason: string, text: string): Promise<void> {
    await eventually(
      async () => (await cluster.ask()).backup?.problem,
      (problem) => problem?.reason === reason && problem.message.includes(text),
      60_000,
    );
    const count = transfers.length;
    await waitFor(() => transfers.slice(count + 10).some(({ acknowledgedMs }) => acknowledgedMs), {
      what: "writes while the backup fails",
    });
  }

  async function expectRestored(timeMs: number): Promise<void> {
    await cluster.restorable(timeMs);
    const copy = connect("copy");
    await copy.flushall();
    const target = `redis://copy:any@127.0.0.1:${cluster.clientPort(3)}`;
    const result = await cluster.pika("restore", "--table", "bank", "--time", new Date(timeMs).toISOString(), target);
    expect(result, result.stderr).toMatchObject({ code: 0 });
    expect((await copy.mget(ACCOUNTS)).reduce((sum, balance) => sum + Number(balance), 0)).toBe(0);
    expect(await copy.dbsize()).toBe(FILLER_COUNT + ACCOUNTS.length + 1);
    const restored = new Set((await copy.smembers("transfers")).map(Number));
    const wrong = [...transfers.entries()].filter(([number, { sentMs, acknowledgedMs = Number.POSITIVE_INFINITY }]) =>
      restored.has(number) ? sentMs > timeMs : acknowledgedMs < timeMs,
    );
    expect(wrong).toEqual([]);
  }

  beforeAll(async () => {
    s3 = await startS3Server();
    for (const [name, value] of Object.entries(s3.env)) vi.stubEnv(name, value);
    for (const name of Object.keys(process.env).filter(isProxyVariable)) vi.stubEnv(name, undefined);
    proxy = await startS3Proxy(s3.port);
    cluster = await LocalClusterProcess.create("archived", 4);
    const up = await cluster.up(manifest({ secret: "wrong" }));
    expect(up, up.stderr).toMatchObject({ code: 0 });
    const fill = connect("bank").pipeline();
    for (let i = 0; i < FILLER_COUNT; i++) fill.set(`filler-${i}`, "x".repeat(1000));
    for (const account of ACCOUNTS) fill.set(account, 0);
    expect((await fill.exec())?.filter(([error]) => error)).toEqual([]);
    transferring = transfer();
  }, LIMIT_MS);

  afterAll(async () => {
    isOver = true;
    await transferring;
    await cluster?.remove();
    await proxy?.stop();
    await s3?.stop();
    vi.unstubAllEnvs();
  });

  test("wrong credentials and a missing bucket are reported, and clients can still write", {
    timeout: LIMIT_MS,
  }, async () => {
    await expectProblem("StoreCredentialsRefused", "credentials");
    await cluster.apply(manifest({ url: "s3://no-such-bucket/pika" }));
    await expectProblem("BucketNotFound", "no-such-bucket");
  });

  test("a failover and a move during the first base copy lose nothing", { timeout: LIMIT_MS }, async () => {
    proxy.setFault("slow", { delayMs: 1500 });
    await cluster.apply(manifest());
    await waitFor(async () => (await cluster.ask()).backup?.tables[0]?.copy, { what: "a copy", timeoutMs: 60_000 });
    await cluster.ready();
    const [holders = []] = await cluster.holdersOf("bank");
    const [leader, follower] = holders;
    const spare = [0, 1, 2, 3].find((node) => !holders.includes(node));
    const moved = await cluster.pika(
      "move",
      "bank/0",
      "--from",
      `archived-nodes-${follower}`,
      "--to",
      `archived-nodes-${spare}`,
    );
    expect(moved, moved.stderr).toMatchObject({ code: 0 });
    await cluster.kill(`node-${leader}`);
    await cluster.ready();
    proxy.setFault("none");
    await cluster.restorable(Date.now());
    await expectRestored(Date.now());
  });

  test("the archive has no gap after 503 replies, an outage of the store, or two archivers running at once", {
    timeout: LIMIT_MS,
  }, async () => {
    proxy.setFault("unavailable");
    await expectProblem("StoreUnavailable", "503");
    const duringOutageMs = Date.now();
    proxy.setFault("down");
    await cluster.kill("archiver");
    await expectProblem("StoreUnreachable", proxy.endpoint.slice("http://".length));
    proxy.setFault("none");
    const { url, endpoint, region } = s3.location();
    const access = ["--managers", cluster.record.managers.join(), "--secret-file", cluster.secretFile];
    const place = ["--url", url, "--endpoint", endpoint, "--region", region, "--host", "127.0.0.1", "--http-port", "0"];
    const second = new PikaProcess(["backup", "run", ...access, ...place]);
    try {
      await eventually(cluster.ask.bind(cluster), ({ backup }) => backup?.archiverCount === 2, 60_000);
      await cluster.restorable(Date.now());
      await cluster.restorable(Date.now());
    } finally {
      await second.stop();
    }
    expect(await second.ended()).toBe(0);
    await expectRestored(duringOutageMs);
    await expectRestored(Date.now());
    expect((await cluster.ready()).backup?.tables[0]?.windows).toHaveLength(1);
    const verified = await cluster.pika("backup", "verify");
    expect(verified, verified.stdout).toMatchObject({ code: 0 });
  });

  test("the archiver and a restore reach a virtual-hosted bucket through the HTTP proxy that the manifest sets", {
    timeout: LIMIT_MS,
  }, async () => {
    const forward = await startForwardProxy({ login: "me:secret" });
    onTestFinished(forward.close);
    const encryptions = new Set<unknown>();
    proxy.setRule(({ method, headers }) => {
      if (method === "PUT" && headers.host?.includes(S3_DOMAIN))
        encryptions.add(headers["x-amz-server-side-encryption"]);
      return undefined;
    });
    // Only the forward proxy can resolve this host name.
    const endpoint = proxy.endpoint.replace("127.0.0.1", S3_DOMAIN);
    const podTemplate = { env: [{ name: "http_proxy", value: forward.url.replace("//", "//me:secret@") }] };
    const settings = { addressingStyle: "VirtualHost", serverSideEncryption: { algorithm: "AES256" } };
    await cluster.apply(manifest({ more: { endpoint, podTemplate, ...settings, schedule: "0 0/6 * * *" } }));
    await waitFor(() => encryptions.size > 0, { what: "a put through the proxy", timeoutMs: 60_000 });
    await cluster.restorable(Date.now());
    await expectRestored(Date.now());
    expect(new Set(forward.asked)).toEqual(new Set([`archive.${new URL(endpoint).host}`]));
    expect([...encryptions]).toEqual(["AES256"]);
  });
});
