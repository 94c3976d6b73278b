import { once } from "node:events";
import { type AddressInfo, connect, createServer, Socket } from "node:net";
import { connect as connectTls, createServer as createTlsServer } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { measureRoundTripMs, readTcpCounters } from "../../../../node/base/network/tcp-counters.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { TestCa } from "../../../support/network/certificates.ts";

const report = process.report.getReport() as { header: { glibcVersionRuntime?: string } };
const hasCounters = process.platform === "linux" && report.header.glibcVersionRuntime !== undefined;

test.each(["plain", "TLS"])("a %s connection's segments are counted on Linux, and unknown elsewhere", async (kind) => {
  const identity = kind === "TLS" ? await (await TestCa.create("authority")).identity("node") : undefined;
  const echo = (socket: Socket) => socket.on("error", () => {}).pipe(socket);
  const server = identity ? createTlsServer(identity, echo) : createServer(echo);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  const socket = identity ? connectTls({ ...address, ca: identity.ca }) : connect(address);
  onTestFinished(() => void server.close());
  for (let count = 0; count < 50; count++) {
    socket.write("x");
    await once(socket, "data");
  }
  const counters = readTcpCounters(socket);
  socket.destroy();
  expect(counters && { sentCount: counters.sentCount, lostCount: counters.lostCount }).toEqual(
    hasCounters ? { sentCount: expect.toSatisfy((count) => count >= 50 && count < 60), lostCount: 0 } : undefined,
  );
  expect([readTcpCounters(socket), readTcpCounters(new Socket())]).toEqual([undefined, undefined]);
});

test("a round trip is measured with a new connection, and is unknown if the port is closed", async () => {
  const server = createServer((socket) => socket.on("error", () => {}).resume());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  const roundTripMs = await measureRoundTripMs(address, new VirtualClock());
  await once(server.close(), "close");
  expect(roundTripMs).toEqual(hasCounters ? expect.toSatisfy((ms) => ms > 0 && ms < 60_000) : undefined);
  expect(await measureRoundTripMs(address, new VirtualClock())).toBeUndefined();
});
