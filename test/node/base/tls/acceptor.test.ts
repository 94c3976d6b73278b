import { type AddressInfo, connect as connectPlain, createServer, type Socket } from "node:net";
import { connect } from "node:tls";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { TlsAcceptor } from "../../../../node/base/tls/acceptor.ts";
import { fixedTls, type TlsMaterial } from "../../../../node/base/tls/credentials.ts";
import { TestCa } from "../../../support/network/certificates.ts";
import { waitFor } from "../../../support/wait-for.ts";

let good: Required<TlsMaterial>;
beforeAll(async () => {
  good = await (await TestCa.create("authority")).identity("good");
});

/** Starts an acceptor on a free port. `reported` collects the outcome of each handshake. */
async function listen() {
  const reported: string[] = [];
  const acceptor = new TlsAcceptor(fixedTls(good), {
    onSecure: (socket, refusal) => {
      reported.push(refusal?.kind ?? "right");
      socket.on("error", () => undefined);
      socket.on("data", (chunk) => socket.end(chunk));
    },
    onFailed: (from, reason) => reported.push(`${/^127\.0\.0\.1:\d+$/.test(from)} ${reason}`),
  });
  const server = createServer((socket) => acceptor.accept(socket));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const dial = (): Socket => {
    const socket = connectPlain(port, "127.0.0.1");
    socket.on("error", () => undefined);
    onTestFinished(() => void socket.destroy());
    return socket;
  };
  return { acceptor, reported, port, dial };
}

test("the acceptor counts a connection as pending, and passes it on only after the TLS handshake", async () => {
  const { acceptor, reported, port, dial } = await listen();
  const raw = dial();
  await waitFor(() => acceptor.pendingCount === 1, { what: "the connection" });
  expect(reported).toEqual([]);
  const socket = connect({ socket: raw, host: "127.0.0.1", ...good });
  let got = "";
  socket.on("data", (chunk) => {
    got += chunk;
  });
  socket.write("hello");
  await waitFor(() => got === "hello", { what: "the echo" });
  expect([reported, acceptor.pendingCount]).toEqual([["right"], 0]);
  const nameless = connect({ host: "127.0.0.1", port, ca: good.ca });
  onTestFinished(() => void nameless.destroy());
  await waitFor(() => reported.length === 2, { what: "the second" });
  expect(reported[1]).toBe("none");
});

test("the acceptor reports the reason for each failed handshake once", async () => {
  const { acceptor, reported, dial } = await listen();
  dial().write("GET / HTTP/1.1\r\n\r\n");
  await waitFor(() => reported.length === 1, { what: "the first" });
  expect(reported[0]).toMatch(/^true it does not speak TLS/);
  const gone = dial();
  await waitFor(() => acceptor.pendingCount === 1, { what: "the connection" });
  gone.destroy();
  await waitFor(() => reported.length === 2, { what: "the second" });
  expect(reported[1]).toBe("true the connection was closed during the TLS handshake");
  expect(acceptor.pendingCount).toBe(0);
});

test("closing the acceptor closes the connections whose handshakes are pending", async () => {
  const { acceptor, reported, dial } = await listen();
  const sockets = [dial(), dial(), dial()];
  await waitFor(() => acceptor.pendingCount === 3, { what: "the connections" });
  acceptor.close();
  await waitFor(() => sockets.every((socket) => socket.closed) && reported.length === 3, { what: "their end" });
  expect(acceptor.pendingCount).toBe(0);
});
