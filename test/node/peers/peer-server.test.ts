import { connect, type Socket } from "node:net";
import { crc32 } from "node:zlib";
import { expect, it, onTestFinished } from "vitest";
import type { ClusterId } from "../../../node/meta/ids.ts";
import { FrameWriter } from "../../../node/wire/frame.ts";
import { PeerNode } from "../../support/replication/peer-node.ts";
import { portOf, startPeer } from "../../support/replication/started-peer.ts";
import { waitFor } from "../../support/wait-for.ts";

const failureOf = (node: PeerNode) => node.pool.status()[0]?.lastFailure;

/** Opens a raw TCP connection to the port. Records the data that it receives, and whether it was closed. */
async function stranger(port: number): Promise<{ socket: Socket; got: Buffer[]; isClosed: () => boolean }> {
  const socket = connect({ host: "127.0.0.1", port });
  const got: Buffer[] = [];
  let isClosed = false;
  socket.on("data", (chunk: Buffer) => got.push(chunk));
  socket.on("error", () => {});
  socket.on("close", () => {
    isClosed = true;
  });
  onTestFinished(() => void socket.destroy());
  await waitFor(() => !socket.connecting);
  return { socket, got, isClosed: () => isClosed };
}

it.each([
  ["the wrong secret", { secret: "guess" }, {}, /does not know this cluster's secret/],
  ["another cluster", { cluster: "d".repeat(32) as ClusterId }, {}, /this node is of cluster c{32}/],
  ["a retired id", {}, { isRetired: () => true }, /is retired/],
])("the server rejects a dialer and sends it the reason: %s", async (_what, dialerOptions, acceptorOptions, why) => {
  const acceptor = await startPeer({ number: 2, ...acceptorOptions });
  const dialer = await startPeer({ number: 1, ...dialerOptions });
  dialer.knows([portOf(acceptor)]);
  await waitFor(() => why.test(failureOf(dialer) ?? ""));
  expect(acceptor.server.linkCount).toBe(0);
  expect(dialer.pool.link(acceptor.id)).toBeUndefined();
});

it("the server rejects a dialer that expects another node at this address", async () => {
  const acceptor = await startPeer({ number: 2 });
  const dialer = await startPeer({ number: 1 });
  dialer.knows([{ number: 3, port: acceptor.server.port }]);
  await waitFor(() => /this is node 0+2/.test(failureOf(dialer) ?? ""));
});

it("the server closes a connection without a reply if it sends anything but a handshake", async () => {
  const acceptor = await startPeer({ number: 2, limits: { handshakeMs: 600_000 } });
  const early = new FrameWriter();
  early.beginFrame(16, 1);
  early.endFrame();
  // This frame is the first part of a multi-part Hello message whose other parts never come.
  const cut = Buffer.from("00000000000000000101000000000000", "hex");
  cut.writeUInt32BE(crc32(cut.subarray(8)), 4);
  const garbage = ["GET / HTTP/1.1\r\nHost: a\r\n\r\n", Buffer.alloc(64, 255), Buffer.from(early.written()), cut];
  for (const bytes of garbage) {
    const { socket, got, isClosed } = await stranger(acceptor.server.port);
    socket.write(bytes);
    await waitFor(isClosed);
    expect(Buffer.concat(got).length).toBe(0);
  }
});

it("the server closes a connection that does not complete the handshake in time", async () => {
  const acceptor = await startPeer({ number: 2, limits: { handshakeMs: 20 } });
  const { isClosed } = await stranger(acceptor.server.port);
  await waitFor(isClosed);
});

it("a new link from a node replaces that node's older link", async () => {
  const acceptor = await startPeer({ number: 2 });
  const first = await startPeer({ number: 1 });
  first.knows([portOf(acceptor)]);
  await first.linked(acceptor);
  await waitFor(() => acceptor.server.linkCount === 1);
  const again = await startPeer({ number: 1 });
  again.knows([portOf(acceptor)]);
  await waitFor(() => acceptor.closed.includes("the peer has made a newer link"));
  expect(acceptor.server.linkCount).toBe(1);
});

it("starting on a peer port that is in use fails with an error that names the port", async () => {
  const acceptor = await startPeer({ number: 2 });
  const other = new PeerNode({ number: 3, port: acceptor.server.port });
  await expect(other.start()).rejects.toMatchObject({
    code: "PeerPortUnavailable",
    message: expect.stringContaining(`127.0.0.1:${acceptor.server.port}: another process uses it`),
  });
});

it("the server allows at most 256 unauthenticated connections at a time", async () => {
  const acceptor = await startPeer({ number: 2 });
  const strangers = await Promise.all(Array.from({ length: 256 }, () => stranger(acceptor.server.port)));
  const next = await stranger(acceptor.server.port);
  await waitFor(next.isClosed);
  expect(strangers.filter(({ isClosed }) => isClosed())).toEqual([]);
  for (const { socket } of strangers) socket.destroy();
  const dialer = await startPeer({ number: 1 });
  dialer.knows([portOf(acceptor)]);
  await dialer.linked(acceptor);
});

it("the server rejects a dialer as busy once it has 1024 links", { timeout: 60_000 }, async () => {
  const acceptor = await startPeer({ number: 1 });
  const dialers = Array.from({ length: 1024 }, (_, i) => new PeerNode({ number: i + 2 }));
  onTestFinished(() => Promise.all(dialers.map((dialer) => dialer.pool.stop())).then(() => {}));
  for (let at = 0; at < dialers.length; at += 128) {
    await Promise.all(dialers.slice(at, at + 128).map((dialer) => dialer.pool.start()));
    const batch = dialers.slice(at, at + 128);
    for (const dialer of batch) dialer.knows([portOf(acceptor)]);
    await Promise.all(batch.map((dialer) => dialer.linked(acceptor)));
  }
  await waitFor(() => acceptor.server.linkCount === 1024);
  const more = await startPeer({ number: 2000 });
  more.knows([portOf(acceptor)]);
  await waitFor(() => /busy/.test(failureOf(more) ?? ""));
  expect(acceptor.server.linkCount).toBe(1024);
});
