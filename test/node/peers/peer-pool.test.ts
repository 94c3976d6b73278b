import { expect, it, onTestFinished } from "vitest";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { type Logger, silentLogger } from "../../../node/base/log.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { freePort } from "../../support/free-port.ts";
import { PeerNode, topologyOf } from "../../support/replication/peer-node.ts";
import { portOf, startPeer } from "../../support/replication/started-peer.ts";
import { nodeIdOf } from "../../support/topology-arbitrary.ts";
import { waitFor } from "../../support/wait-for.ts";

it("the pool connects to every node of the topology except its own", async () => {
  const nodes = await Promise.all([1, 2, 3].map((number) => startPeer({ number })));
  for (const node of nodes) node.knows(nodes.map(portOf));
  for (const from of nodes) for (const to of nodes) if (from !== to) await from.linked(to);
  for (const node of nodes) {
    expect(node.pool.status().length).toBe(2);
    await waitFor(() => node.server.linkCount === 2);
  }
});

it("the pool connects to an unreachable peer once it returns on another port", async () => {
  const dialer = await startPeer({ number: 1 });
  const gone = new PeerNode({ number: 2 });
  await gone.start();
  const { port } = gone.server;
  await gone.stop();
  dialer.knows([{ number: 2, port }]);
  await waitFor(() => dialer.pool.status()[0]?.lastFailure?.includes("ECONNREFUSED"));
  expect(dialer.pool.status()[0]).toMatchObject({ isLinked: false, wasTried: true });

  const back = await startPeer({ number: 2 });
  dialer.knows([portOf(back)], 2);
  await dialer.linked(back);
  expect(dialer.pool.status()[0]).toMatchObject({ isLinked: true, lastFailure: undefined });
});

it("the pool reconnects after a link breaks", async () => {
  const [dialer, acceptor] = [await startPeer({ number: 1 }), await startPeer({ number: 2 })];
  dialer.knows([portOf(acceptor)]);
  const link = await dialer.linked(acceptor);
  link.close("a test");
  await waitFor(() => dialer.pool.link(acceptor.id) !== undefined && dialer.pool.link(acceptor.id) !== link);
  expect(dialer.closed).toEqual(["a test"]);
});

it("the pool disconnects from nodes that are retired or removed from the topology", async () => {
  const nodes = await Promise.all([1, 2, 3].map((number) => startPeer({ number })));
  const [dialer, second, third] = nodes as [PeerNode, PeerNode, PeerNode];
  dialer.knows(nodes.map(portOf));
  await dialer.linked(second);
  await dialer.linked(third);
  const topology = topologyOf([portOf(second)], 2);
  const retired: Topology = {
    ...topology,
    nodes: new Map([...topology.nodes].map(([id, node]) => [id, { ...node, state: "retired" }])),
  };
  dialer.pool.apply(retired);
  expect(dialer.pool.status()).toEqual([]);
  await waitFor(() => second.server.linkCount === 0 && third.server.linkCount === 0);
});

it("the pool closes a link whose peer stops responding", async () => {
  const limits = { pingIntervalMs: 5, maxSilentIntervals: 3 };
  const dialer = await startPeer({ number: 1, limits });
  const deaf = await startPeer({ number: 2 });
  const { createServer, connect } = await import("node:net");
  let isStalled = false;
  const relay = createServer((inner) => {
    const outer = connect({ host: "127.0.0.1", port: deaf.server.port });
    inner.on("error", () => {});
    outer.on("error", () => {});
    inner.on("data", (chunk) => isStalled || outer.write(chunk));
    outer.on("data", (chunk) => isStalled || inner.write(chunk));
    inner.on("close", () => outer.destroy());
  });
  await new Promise<void>((resolve) => relay.listen({ host: "127.0.0.1", port: 0 }, resolve));
  onTestFinished(async () => void relay.close());
  const address = relay.address();
  dialer.knows([{ number: 2, port: typeof address === "object" && address !== null ? address.port : 0 }]);
  const link = await dialer.linked(deaf);
  isStalled = true;
  await waitFor(() => !link.isOpen);
  expect(dialer.closed).toContain("the peer is silent");
});

it("the pool has no link to an unknown node", async () => {
  const dialer = await startPeer({ number: 1 });
  expect(dialer.pool.link(nodeIdOf(7))).toBeUndefined();
});

it("at startup, an unreachable peer is logged first as info, and later as a warning", async () => {
  const real = new SystemClock();
  let aheadMs = 0;
  const clock: Clock = {
    wallMs: () => real.wallMs(),
    monotonicMs: () => real.monotonicMs() + aheadMs,
    after: (delayMs, run) => real.after(delayMs, run),
  };
  const lines: string[] = [];
  const write =
    (level: string): Logger["info"] =>
    (_fields, text) =>
      lines.push(`${level} ${text}`);
  const logger = { ...silentLogger, info: write("info"), warn: write("warn") };
  const dialer = await startPeer({ number: 1, clock, logger });
  dialer.knows([{ number: 2, port: await freePort() }]);
  await waitFor(() => lines.length > 0);
  aheadMs = 20_000;
  await waitFor(() => lines.length > 1);
  expect(lines).toEqual(["info waiting for a peer", "warn no link to peer"]);
});
