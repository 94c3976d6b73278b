/** Tests TLS links between nodes: which peers are accepted, which error each side reports, and certificate renewal. */

import { connect as connectPlain } from "node:net";
import { connect } from "node:tls";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { type Logger, silentLogger } from "../../../node/base/log.ts";
import {
  createTlsCredentials,
  fixedTls,
  type TlsMaterial,
  type TlsSource,
} from "../../../node/base/tls/credentials.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { PeerNode, type PeerNodeOptions } from "../../support/replication/peer-node.ts";
import { waitFor } from "../../support/wait-for.ts";

type Identity = Required<TlsMaterial>;

let authority: TestCa;
let other: TestCa;
let good: Identity;
let expired: Identity;
let stranger: Identity;

beforeAll(async () => {
  [authority, other] = await Promise.all([TestCa.create("authority"), TestCa.create("other")]);
  good = await authority.identity("node");
  expired = await authority.identity("late", { fromDays: -9, untilDays: -1 });
  stranger = { ...(await other.issue("stranger")), ca: `${authority.ca}\n${other.ca}` };
});

/** A `TlsSource` whose certificate the test can replace. */
class RenewedTls implements TlsSource {
  readonly #listeners = new Set<() => void>();
  current;

  constructor(material: TlsMaterial) {
    this.current = createTlsCredentials(material);
  }

  onRenewed(run: () => void): () => void {
    this.#listeners.add(run);
    return () => this.#listeners.delete(run);
  }

  renew(material: TlsMaterial): void {
    this.current = createTlsCredentials(material);
    for (const run of this.#listeners) run();
  }
}

interface Started {
  readonly node: PeerNode;
  readonly port: number;
  /** The reasons for which the node has rejected incoming connections. */
  readonly rejected: string[];
}

async function start(
  number: number,
  tls: TlsSource | undefined,
  over: Partial<PeerNodeOptions> = {},
): Promise<Started> {
  const rejected: string[] = [];
  const warn: Logger["warn"] = (fields, message) => {
    if (message === "refused a peer connection") rejected.push(String(fields.reason));
  };
  const node = new PeerNode({ number, tls, logger: { ...silentLogger, warn }, ...over });
  await node.start();
  onTestFinished(() => node.stop());
  return { node, port: node.server.port, rejected };
}

/** Makes node 1 connect to node 2, and returns the error that prevents the link. */
async function failureOf(dialer: TlsSource | undefined, acceptor: Started): Promise<string> {
  const { node } = await start(1, dialer);
  node.knows([{ number: 2, port: acceptor.port }]);
  const failure = await waitFor(() => node.pool.status()[0]?.lastFailure, { what: "a failure" });
  expect(acceptor.node.server.linkCount).toBe(0);
  return failure;
}

describe("links over TLS", () => {
  it("are established if both certificates come from the trusted CA", async () => {
    const acceptor = await start(2, fixedTls(good));
    const { node } = await start(1, fixedTls(await authority.identity("another")));
    node.knows([{ number: 2, port: acceptor.port }]);
    const link = await node.linked(acceptor.node);
    expect(link.peer).toBe(acceptor.node.id);
    expect(acceptor.node.server.linkCount).toBe(1);
  });

  it("still require the cluster secret", async () => {
    const acceptor = await start(2, fixedTls(good), { secret: "right" });
    expect(await failureOf(fixedTls(good), acceptor)).toMatch(/does not know this cluster's secret/);
  });

  it("are refused if the dialer's certificate is untrusted, expired or missing, and both sides report why", async () => {
    const acceptor = await start(2, fixedTls(good));
    for (const [tls, why] of [
      [fixedTls(stranger), /its certificate was issued by a CA that is not trusted/],
      [fixedTls(expired), /its certificate has expired/],
      [fixedTls({ ca: authority.ca }), /it presents no certificate: it needs --inner-tls-dir/],
    ] as const) {
      const failure = await failureOf(tls, acceptor);
      expect(failure).toMatch(/^the peer refused the link: /);
      expect(failure).toMatch(why);
      await waitFor(() => acceptor.rejected.some((reason) => why.test(reason)), { what: "the acceptor's word" });
    }
  });

  it("are refused if the acceptor's certificate is untrusted, expired or for another host name", async () => {
    const cases: readonly [Identity, RegExp][] = [
      [stranger, /its certificate was issued by a CA that is not trusted here/],
      [expired, /its certificate has expired/],
      [
        await authority.identity("x", { names: ["c1-nodes-0.c1-nodes.ns.svc"] }),
        /its certificate is not valid for the host name that was used: IP: 127\.0\.0\.1 is not in the cert's list/,
      ],
    ];
    for (const [material, why] of cases) {
      const acceptor = await start(2, fixedTls(material));
      expect(await failureOf(fixedTls(good), acceptor)).toMatch(why);
      await acceptor.node.stop();
    }
  });

  it("fail without hanging if only one side uses TLS", async () => {
    const plain = await start(2, undefined);
    expect(await failureOf(fixedTls(good), plain)).toMatch(/TLS|closed/);
    const secure = await start(2, fixedTls(good));
    await failureOf(undefined, secure);
    await waitFor(() => secure.rejected.some((reason) => /does not speak TLS/.test(reason)), { what: "its word" });
  });

  it("can still be established after the server has received garbage and a flood of idle connections", async () => {
    const acceptor = await start(2, fixedTls(good));
    const silent = Array.from({ length: 300 }, () => connectPlain(acceptor.port, "127.0.0.1"));
    for (const socket of silent) socket.on("error", () => undefined);
    onTestFinished(() => silent.forEach((socket) => void socket.destroy()));
    // Connections beyond the limit of 256 are rejected at once. The others stay open until their handshake times out.
    await waitFor(() => silent.filter((socket) => socket.closed).length === 300 - 256, { what: "the limit" });
    for (const socket of silent) socket.destroy();
    await waitFor(() => acceptor.rejected.length >= 256, { what: "the others to be gone" });
    const socket = connectPlain(acceptor.port, "127.0.0.1");
    const closed = new Promise((resolve) => socket.on("close", resolve));
    socket.on("error", () => undefined);
    socket.write("GET / HTTP/1.1\r\n\r\n");
    await closed;
    const { node } = await start(1, fixedTls(good));
    node.knows([{ number: 2, port: acceptor.port }]);
    await node.linked(acceptor.node);
  });

  it("are closed immediately when the node stops, even in mid-handshake", async () => {
    const acceptor = await start(2, fixedTls(good));
    const socket = connectPlain(acceptor.port, "127.0.0.1");
    const closed = new Promise((resolve) => socket.on("close", resolve));
    socket.on("error", () => undefined);
    await waitFor(() => !socket.connecting);
    await acceptor.node.stop();
    await closed;
  });

  it("never resume a TLS session, so every connection's certificate is verified", async () => {
    const acceptor = await start(2, fixedTls(good));
    /** Connects with TLS. Returns whether `session` was resumed, and the new sessions that the server has offered. */
    const dial = async (session?: Buffer): Promise<{ isResumed: boolean; sessions: Buffer[] }> => {
      const { port } = acceptor;
      const socket = connect({ host: "127.0.0.1", port, ...good, ...(session && { session }) });
      const sessions: Buffer[] = [];
      let isResumed = false;
      socket.on("session", (one) => sessions.push(one));
      socket.on("secureConnect", () => {
        isResumed = socket.isSessionReused();
        // These bytes are not a valid frame, so the server closes the connection.
        socket.write(Buffer.alloc(64, 255));
      });
      socket.resume();
      await new Promise((resolve) => socket.on("close", resolve));
      return { isResumed, sessions };
    };
    const { sessions } = await dial();
    for (const session of sessions) expect((await dial(session)).isResumed).toBe(false);
    expect(sessions.length).toBeGreaterThan(0);
  });
});

describe("a CA rotation", () => {
  it("keeps existing links open, and allows new links at every step", async () => {
    const both = `${authority.ca}\n${other.ca}`;
    const sources = [new RenewedTls(good), new RenewedTls(good)] as const;
    const [first, second] = [await start(1, sources[0]), await start(2, sources[1])];
    first.node.knows([{ number: 2, port: second.port }]);
    const link = await first.node.linked(second.node);
    const old = async () => ({ ...(await authority.issue("node")), ca: both });
    const next = async (ca = both) => ({ ...(await other.issue("node")), ca });
    const steps = [
      () => sources[0].renew(good),
      async () => sources[0].renew(await old()),
      async () => sources[1].renew(await old()),
      async () => sources[0].renew(await next()),
      async () => sources[1].renew(await next()),
      async () => sources[0].renew(await next(other.ca)),
      async () => sources[1].renew(await next(other.ca)),
    ];
    for (const [i, step] of steps.entries()) {
      await step();
      expect(link.isOpen).toBe(true);
      // Open a new link in each direction, using the current certificates.
      const [a, b] = [await start(10 + i, sources[0]), await start(30 + i, sources[1])];
      a.node.knows([{ number: 2, port: second.port }]);
      b.node.knows([{ number: 1, port: first.port }]);
      await a.node.linked(second.node);
      await b.node.linked(first.node);
      await a.node.stop();
      await b.node.stop();
    }
    expect(first.node.pool.link(second.node.id)).toBe(link);
    const late = await start(2, new RenewedTls(await next(other.ca)));
    expect(await failureOf(fixedTls(good), late)).toMatch(/a CA that is not trusted/);
  });
});
