/** The S3 store on a real server, directly and through a proxy that injects faults. */

import { randomBytes, randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { createArchiverStore } from "../../../backup/archiver/archiver-store.ts";
import type { ObjectStore, StoreLocation } from "../../../backup/store/object-store.ts";
import { openStore } from "../../../backup/store/open-store.ts";
import { MAX_ATTEMPTS, openS3Store } from "../../../backup/store/s3-store.ts";
import { type S3Proxy, startS3Proxy } from "../../support/backup/s3-proxy.ts";
import { hasS3Server, type S3Server, startS3Server } from "../../support/backup/s3-server.ts";
import { HastyClock } from "../../support/clocks/hasty-clock.ts";
import { freePort } from "../../support/free-port.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";
import { describeObjectStore } from "./object-store.contract.ts";
import { describeOtherStores } from "./other-stores.contract.ts";

const INSTALL_LIMIT_MS = 600_000;
const BYTES = randomBytes(200_000);
const clock = new HastyClock(100);
let server: S3Server;
let proxy: S3Proxy;

async function open(changes: Partial<StoreLocation> = {}): Promise<ObjectStore> {
  const store = await openStore({ ...server.location(randomUUID()), ...changes }, { clock });
  onTestFinished(() => store.close());
  return store;
}

function callsOf(store: ObjectStore): (() => Promise<unknown>)[] {
  return [
    () => store.put("a/b", BYTES),
    () => store.get("a/b"),
    () => Array.fromAsync(store.list("a/")),
    () => store.listFolders(""),
    () => store.delete("a/b"),
  ];
}

async function expectFailure(calls: readonly (() => Promise<unknown>)[], code: string, text: string): Promise<void> {
  for (const call of calls) {
    const error = await call().catch((thrown: unknown) => thrown);
    expect(error, String(call)).toMatchObject({ name: "OperatingError", code, message: expect.stringContaining(text) });
    expect(inspect(error, { depth: 10 })).not.toMatch(/pika-test-|wrong-/);
  }
}

function describeSettings(): void {
  test.each([
    { status: 403, code: "RetentionPolicyNotMet" },
    { status: 409, code: "ObjectLockedByBucketPolicy" },
  ])(
    "the archiver can repeat a PUT whose reply was lost, although the object lock refuses it with $code",
    async (refusal) => {
      const store = createArchiverStore(await open({ endpoint: proxy.endpoint }), () => {});
      await store.put("a/b", BYTES);
      // The next PUT fails once and is retried. The object already exists, so it looks as if the first attempt's reply was lost.
      proxy.setFault("down", { count: 1 });
      proxy.setRule(({ method }) => (method === "GET" ? undefined : { ...refusal, message: "locked" }));
      onTestFinished(() => proxy.setRule(undefined));
      await store.put("a/b", BYTES);
      await expectFailure(
        [() => store.put("a/b", BYTES.subarray(1)), () => store.delete("a/b")],
        "ObjectLocked",
        "lock",
      );
    },
  );

  test("reports the server's time with a listing", async () => {
    const store = await open();
    await store.put("a/b", BYTES);
    const [object] = await Array.fromAsync(store.list(""));
    expect(store.listedMs).toBeGreaterThan((object?.storedMs ?? Number.NaN) - 2000);
    expect(store.listedMs).toBeLessThanOrEqual(Date.now());
  });

  test("keeps two archives separate if one prefix starts with the other and has special characters", async () => {
    const [first, second] = [await open({ url: "s3://archive/a b+ü" }), await open({ url: "s3://archive/a b+ü2" })];
    await second.put("a/b", BYTES);
    expect(await Array.fromAsync(first.list(""))).toEqual([]);
    expect(await Array.fromAsync(second.list(""))).toMatchObject([{ key: "a/b", sizeBytes: BYTES.length }]);
  });

  test.each([" a  b ", "100% %20", "a&b<c>'\"", "a+c=d;e", "备份/é"])(
    "stores a prefix with special characters unchanged: %j",
    async (name) => {
      const parent = `s3://archive/${randomUUID()}`;
      const store = await open({ url: `${parent}/${name}` });
      await store.put("a/b", BYTES);
      expect(await Array.fromAsync(store.list("", { after: "a/a" }), ({ key }) => key)).toEqual(["a/b"]);
      expect(await store.listFolders("")).toEqual(["a"]);
      expect(await Array.fromAsync((await open({ url: parent })).list(""), ({ key }) => key)).toEqual([`${name}/a/b`]);
    },
  );

  test("lists a prefix that begins with a space", async () => {
    const store = await open({ url: `s3://archive/ ${randomUUID()}` });
    await store.put("a/b", BYTES);
    expect(await Array.fromAsync(store.list(""), ({ key }) => key)).toEqual(["a/b"]);
  });

  test("sends a checksum once a bucket with Object Lock has asked for one", async () => {
    proxy.setFault("object-lock");
    const store = await open({ endpoint: proxy.endpoint });
    const before = proxy.requestCount();
    for (const key of ["a", "b"]) await store.put(key, BYTES);
    expect(proxy.requestCount() - before).toBe(3);
    expect(await store.get("a")).toEqual(BYTES);
  });

  test("needs no region for a custom endpoint", async () => {
    for (const name of ["AWS_REGION", "AWS_DEFAULT_REGION"]) vi.stubEnv(name, undefined);
    expect(await (await open({ region: "" })).get("a")).toBeUndefined();
  });

  test.each([
    ["AWS_SECRET_ACCESS_KEY", "wrong-secret", "StoreCredentialsRefused"],
    ["AWS_ACCESS_KEY_ID", "wrong-key", "StoreCredentialsRefused"],
    ["AWS_ACCESS_KEY_ID", "wrong-key\n", "StoreCredentialsRefused"],
    ["AWS_ACCESS_KEY_ID", "", "StoreCredentialsMissing"],
  ])("the error names the credential variables when %s is %j", async (name, value, code) => {
    vi.stubEnv(name, value);
    await expectFailure(callsOf(await open()), code, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  });

  test("fails on a missing bucket instead of treating it as empty", async () => {
    const calls = callsOf(await open({ url: "s3://absent/a" }));
    await expectFailure(calls.slice(1), "BucketNotFound", "s3://absent/a");
    // The test server treats a PUT into a missing bucket as a request to create the bucket, and denies that.
    await expectFailure(calls.slice(0, 1), "StoreAccessDenied", "check that the bucket exists");
  });

  test("trusts a certificate from a private CA only if --ca-file has that CA", async () => {
    const authority = await TestCa.create("test CA");
    const secure = await startS3Proxy(server.port, await authority.issue("s3"));
    const directory = makeFolder();
    onTestFinished(() => secure.stop());
    const settings = { endpoint: secure.endpoint, caFile: join(directory, "ca.crt") };
    await expectFailure(callsOf(await open({ ...settings, caFile: "" })), "StoreCertificateUntrusted", "--ca-file");
    await expectFailure([() => open(settings)], "BadCaFile", settings.caFile);
    writeFileSync(settings.caFile, "no PEM");
    await expectFailure([() => open(settings)], "BadCaFile", "give a PEM file");
    writeFileSync(settings.caFile, authority.ca);
    const store = await open(settings);
    await store.put("a/b", BYTES);
    expect(await store.get("a/b")).toEqual(BYTES);
  });

  test("reports an endpoint that is unreachable, does not speak TLS, or is not an S3 server", async () => {
    const closed = `http://127.0.0.1:${await freePort()}`;
    await expectFailure(callsOf(await open({ endpoint: closed })), "StoreUnreachable", closed);
    const plain = await open({ endpoint: proxy.endpoint.replace("http:", "https:") });
    await expectFailure(callsOf(plain).slice(1), "BadStoreEndpoint", "does not speak TLS");
    proxy.setFault("web-page");
    await expectFailure(callsOf(await open({ endpoint: proxy.endpoint })).slice(2, 4), "StoreFailed", "S3 server");
  });
}

function describeFaults(): void {
  test.each(["down", "unavailable", "broken-body", "slow"] as const)(
    "retries through a short fault: %s",
    async (fault) => {
      const store = await open({ endpoint: proxy.endpoint });
      const results = [];
      for (const call of callsOf(store)) {
        proxy.setFault(fault, { count: MAX_ATTEMPTS - 1, delayMs: 20 });
        results.push(await call());
      }
      expect(results).toMatchObject([undefined, BYTES, [{ key: "a/b", sizeBytes: BYTES.length }], ["a"], undefined]);
    },
  );

  test.each([
    ["down", "StoreUnreachable", "check the endpoint"],
    ["unavailable", "StoreUnavailable", "503 SlowDown"],
  ] as const)("gives up on a persistent fault, and works again once it ends: %s", async (fault, code, text) => {
    const store = await open({ endpoint: proxy.endpoint });
    const before = proxy.requestCount();
    proxy.setFault(fault);
    await expectFailure(callsOf(store), code, text);
    expect(proxy.requestCount() - before).toBe(callsOf(store).length * MAX_ATTEMPTS);
    proxy.setFault("none");
    await store.put("a/b", BYTES);
    expect(await store.get("a/b")).toEqual(BYTES);
  });

  test("gives up on a server that never answers", async () => {
    const location = { ...server.location(), endpoint: proxy.endpoint };
    const store = await openS3Store(
      { ...location, kind: "s3", bucket: "archive", prefix: "", idleTimeoutMs: 20 },
      { clock },
    );
    onTestFinished(() => store.close());
    proxy.setFault("silent");
    await expectFailure(callsOf(store), "StoreTimeout", "does not answer in time");
  });

  test("cancels a request in flight when its signal aborts", async () => {
    const store = await open({ endpoint: proxy.endpoint });
    const before = proxy.requestCount();
    const stop = new AbortController();
    proxy.setFault("silent");
    const putting = store.put("a/b", BYTES, stop);
    await waitFor(() => proxy.requestCount() > before);
    stop.abort(new Error("stopped"));
    await expect(putting).rejects.toThrow("stopped");
  });
}

describe.runIf(hasS3Server())("the S3 store", () => {
  beforeAll(async () => {
    server = await startS3Server();
    proxy = await startS3Proxy(server.port);
  }, INSTALL_LIMIT_MS);
  beforeEach(() => {
    for (const [name, value] of Object.entries(server.env)) vi.stubEnv(name, value);
    proxy.setFault("none");
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    await proxy?.stop();
    await server?.stop();
  });
  describeObjectStore("S3", open);
  describeSettings();
  describeFaults();
  describeOtherStores(() => server, open);
});
