/** A link to a peer whose event loop is blocked stays open. Any other silence closes it after five seconds. */

import { describe, expect, onTestFinished, test } from "vitest";
import { nextTurn, SystemClock } from "../../../node/base/clock.ts";
import { AdminHttp } from "../../../node/base/network/admin-http.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import { BusyPeers, createStallProbe, NO_STALL } from "../../../node/peers/busy-peers.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { PeerNode } from "../../support/replication/peer-node.ts";
import { nodeIdOf } from "../../support/topology-arbitrary.ts";
import { waitFor } from "../../support/wait-for.ts";

describe.each(["dialer", "acceptor"])("the %s of a link", (role) => {
  /**
   * Returns the seconds until the link to a silent peer closes.
   * `stallAt(silentMs)` is the stall that the peer reports to the liveness probe, in ms.
   */
  async function closingSecond(stallAt: (silentMs: number) => number): Promise<number> {
    const clock = new VirtualClock();
    const probe = async () => ({ durationMs: stallAt(clock.monotonicMs()), isWritingLog: false });
    const { explainsSilence } = new BusyPeers({ clock, probe, findNode: (id) => ({ id }) as TopologyNode });
    const own = new PeerNode({ number: 1, clock, explainsSilence });
    const silent = new PeerNode({ number: 2, clock: new VirtualClock() });
    for (const node of [own, silent]) {
      await node.start();
      onTestFinished(() => node.stop());
    }
    const [dialer, acceptor] = role === "dialer" ? [own, silent] : [silent, own];
    dialer.knows([{ number: acceptor.number, port: acceptor.server.port }]);
    await waitFor(() => own.links.size === 1 && silent.links.size === 1);
    for (const link of silent.links) link.hold();
    let second = 0;
    for (; own.closed.length === 0 && second < 100; second++) {
      await clock.advanceAsync(1000);
      await nextTurn();
    }
    expect(own.closed).toEqual(["the peer is silent"]);
    // The first second does not count as silence, because the handshake arrived in it.
    return second - 1;
  }

  test.each([
    ["does not answer the probe", () => 0, 5],
    ["has only short stalls", () => 400, 5],
    ["is blocked for 20 s and then stops answering", (ms: number) => (ms <= 21_000 ? ms : 0), 25],
    ["is blocked for ever", (ms: number) => ms - 1000, 34],
  ])("closes a silent link after the expected delay if the peer %s", async (_name, stallAt, second) => {
    expect(await closingSecond(stallAt)).toBe(second);
  });
});

test("the liveness probe ignores a reply with another node's id", async () => {
  const id = nodeIdOf(1);
  const metrics = { contentType: "", text: async () => "" };
  const deps = { log: { error() {} }, metrics, hanging: () => [], unready: () => [] };
  const server = new AdminHttp({ host: "127.0.0.1", port: 0 }, { ...deps, pulse: () => ({ node: id, busyMs: 7000 }) });
  const http = new HttpClient(new SystemClock());
  onTestFinished(() => http.close());
  await server.start();
  const probe = createStallProbe(http);
  const node = { id, host: "127.0.0.1", httpPort: server.port } as TopologyNode;
  expect([await probe(node), await probe({ ...node, id: nodeIdOf(2) })]).toEqual([
    { durationMs: 7000, isWritingLog: false },
    NO_STALL,
  ]);
  await server.stop();
  expect(await probe(node)).toBe(NO_STALL);
});
