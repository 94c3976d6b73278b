/**
 * Tests the managers' API over TLS on real sockets: which clients are accepted, the errors for others, and certificate renewal.
 */

import { connect as connectPlain } from "node:net";
import { connect } from "node:tls";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { type Logger, silentLogger } from "../../../../node/base/log.ts";
import { HttpClient } from "../../../../node/base/network/http-client.ts";
import { createTlsCredentials, fixedTls, type TlsMaterial } from "../../../../node/base/tls/credentials.ts";
import type { Manager } from "../../../../operator/manager/manager.ts";
import { Playground, waitForLeader } from "../../../support/managers/managers.ts";
import { MemoryMetadata, MemoryMetadataStore } from "../../../support/managers/memory-metadata-store.ts";
import { TestCa } from "../../../support/network/certificates.ts";
import { waitFor } from "../../../support/wait-for.ts";

const clock = new SystemClock();
const play = new Playground();
/** The reasons that the managers have logged for refusing a caller. */
const reported: string[] = [];
const warn: Logger["warn"] = (fields) => reported.push(String(fields.reason));
const listeners = new Set<() => void>();
let authority: TestCa;
let other: TestCa;
/** The source of the managers' TLS credentials. The last test renews them. */
const source = {
  current: undefined as unknown as ReturnType<typeof createTlsCredentials>,
  onRenewed: (run: () => void) => {
    listeners.add(run);
    return () => listeners.delete(run);
  },
};
let leader: Manager;
let second: Manager;
let operator: Required<TlsMaterial>;

beforeAll(async () => {
  [authority, other] = await Promise.all([TestCa.create("authority"), TestCa.create("other")]);
  source.current = createTlsCredentials(await authority.identity("manager"));
  operator = await authority.identity("operator");
  const metadata = new MemoryMetadata(clock);
  const managers = [];
  for (let i = 0; i < 2; i++) {
    const store = new MemoryMetadataStore(metadata);
    managers.push((await play.manager(store, { tls: source, logger: { ...silentLogger, warn } })).manager);
  }
  leader = await waitForLeader(managers);
  second = managers.find((manager) => manager !== leader) as Manager;
});
afterAll(() => play.stop());

/** Requests a path that needs no authentication, using the given TLS material, and returns the response. */
async function probe(tls: TlsMaterial, path = "/readyz"): Promise<{ status: number; text: string }> {
  const http = new HttpClient(clock, fixedTls(tls));
  const reply = await http.send({ method: "GET", url: leader.url + path, timeoutMs: 5000 });
  http.close();
  return { status: reply.status, text: reply.body.toString() };
}

describe("the managers' API over TLS", () => {
  test("serves HTTPS, and forwards calls to the leader over HTTPS", async () => {
    expect(leader.url).toMatch(/^https:\/\/127\.0\.0\.1:/);
    const status = await play.client([second], { tls: operator }).status();
    expect(status.leader.url).toBe(leader.url);
    expect([...status.managers].toSorted()).toEqual([leader.url, second.url].toSorted());
  });

  test("needs no client certificate for probes, and always needs the secret for other calls", async () => {
    expect(await probe({ ca: authority.ca })).toEqual({ status: 200, text: "ok\n" });
    expect((await probe({ ca: authority.ca }, "/metrics")).text).toContain("pika_manager_is_leading");
    expect((await probe({ ca: authority.ca }, "/v1/status")).status).toBe(401);
    expect((await probe(operator, "/v1/status")).status).toBe(401);
    expect((await play.client([leader], { tls: { ca: authority.ca } }).status()).isReady).toBeDefined();
    const guessing = play.client([leader], { tls: operator, secret: "guessed" });
    await expect(guessing.status()).rejects.toMatchObject({ code: "ManagerUnproven" });
  });

  test("refuses a client certificate that is expired or from another CA, even for a health probe, and says why", async () => {
    const stranger = { ...(await other.issue("stranger")), ca: authority.ca + other.ca };
    const late = await authority.identity("late", { fromDays: -9, untilDays: -1 });
    for (const [tls, why] of [
      [stranger, "its certificate was issued by a CA that is not trusted"],
      [late, "its certificate has expired"],
    ] as const) {
      const refused = await probe(tls);
      expect(refused.status).toBe(403);
      expect(refused.text).toContain("CertificateRefused");
      expect(refused.text).toContain(why);
      await expect(play.client([leader], { tls }).status()).rejects.toMatchObject({
        message: expect.stringContaining(`CertificateRefused: ${why}`),
      });
    }
  });

  test("a client rejects a manager whose certificate is from another CA, expired, or for another host", async () => {
    const strangers = await other.identity("stranger");
    await expect(play.client([leader], { tls: strangers }).status()).rejects.toMatchObject({
      code: "ManagerUnavailable",
      message: expect.stringContaining("its certificate was issued by a CA that is not trusted here"),
    });
    const store = () => new MemoryMetadataStore(new MemoryMetadata(clock));
    for (const [leaf, fault] of [
      [{ fromDays: -9, untilDays: -1 }, "its certificate has expired"],
      [{ names: ["c1-manager-0.c1-manager.ns.svc"] }, "its certificate is not valid for the host name that was used"],
    ] as const) {
      const tls = fixedTls(await authority.identity("odd", leaf));
      const { manager } = await play.manager(store(), { tls });
      await expect(play.client([manager], { tls: operator }).status()).rejects.toThrow(fault);
    }
  });

  test("a mismatch of plain HTTP and TLS fails, and both sides report it", async () => {
    const plainUrl = leader.url.replace("https", "http");
    await expect(play.client([{ url: plainUrl }]).status()).rejects.toMatchObject({ code: "ManagerUnavailable" });
    await expect(play.client([leader]).status()).rejects.toThrow("give --inner-tls-dir or --ca-file");
    const { manager: plain } = await play.manager(await play.embedded());
    const asTls = { url: plain.url.replace("http", "https") };
    await expect(play.client([asTls], { tls: operator }).status()).rejects.toThrow("it does not speak TLS");
    await expect(play.client([plain], { tls: operator }).status()).rejects.toThrow("use https://");
    expect(await answerTo(Buffer.from("GET /v1/status HTTP/1.1\r\nHost: x\r\n\r\n"))).not.toContain("HTTP/1.1");
    await waitFor(() => reported.some((reason) => reason.includes("does not speak TLS")), {
      what: "the manager's word",
    });
  });

  test("an older version of TLS is refused", async () => {
    const { port } = new URL(leader.url);
    const socket = connect({ host: "127.0.0.1", port: Number(port), ca: authority.ca, maxVersion: "TLSv1.2" });
    const { promise, resolve } = Promise.withResolvers<string>();
    socket.on("error", (error) => resolve(error.message));
    socket.on("secureConnect", () => resolve("connected"));
    expect(await promise).toMatch(/protocol version/);
  });

  test("a manager's announced URL must use https:// with TLS, and http:// without", async () => {
    const wrong = { announceUrl: "http://c1-manager-0:9230", tls: source };
    await expect(play.manager(await play.embedded(), wrong)).rejects.toThrow(/must be https:\/\//);
    const plain = { announceUrl: "https://c1-manager-0:9230" };
    await expect(play.manager(await play.embedded(), plain)).rejects.toThrow(
      /without --inner-tls-dir it must be http:/,
    );
  });

  test("no call fails during a CA rotation: new bundle, new certificate, then removal of the old CA", async () => {
    const both = `${authority.ca}\n${other.ca}`;
    const failures: unknown[] = [];
    let tls: TlsMaterial = { ...operator, ca: both };
    let callCount = 0;
    let isOver = false;
    const calling = (async () => {
      while (!isOver) {
        const client = play.client([second, leader], { tls });
        await client.status().then(
          () => callCount++,
          (error: unknown) => failures.push(error),
        );
        client.close();
      }
    })();
    const renew = async (material: TlsMaterial) => {
      source.current = createTlsCredentials(material);
      for (const run of listeners) run();
      const from = callCount;
      await waitFor(() => callCount + failures.length > from + 10, { what: "calls" });
    };
    await renew({ ...(await authority.issue("manager")), ca: both });
    await renew({ ...(await other.issue("manager")), ca: both });
    tls = { ...(await other.issue("operator")), ca: both };
    await renew({ ...(await other.issue("manager")), ca: both });
    tls = { ...tls, ca: other.ca };
    await renew(await other.identity("manager"));
    isOver = true;
    await calling;
    expect(failures).toEqual([]);
    await expect(play.client([leader], { tls: { ...operator, ca: both } }).status()).rejects.toThrow(
      "CertificateRefused",
    );
  });
});

/** Sends bytes without TLS to the leading manager, and returns everything received until it closes the connection. */
async function answerTo(bytes: Buffer): Promise<string> {
  const socket = connectPlain(Number(new URL(leader.url).port), "127.0.0.1");
  const { promise, resolve } = Promise.withResolvers<string>();
  let got = "";
  socket.on("data", (chunk) => {
    got += chunk.toString("latin1");
  });
  socket.on("error", () => undefined);
  socket.on("close", () => resolve(got));
  socket.write(bytes);
  return await promise;
}
