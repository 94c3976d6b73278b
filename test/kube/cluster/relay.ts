/**
 * Relays TCP connections into and out of the test cluster's network namespace. The relay uses Unix sockets, because the host and
 * the cluster share files but no network. Run it inside the cluster's process tree:
 *
 *   node relay.ts <unix socket> <host> <port>   listens on the socket, so that the host can reach the API server
 *   node relay.ts <host> <port> <unix socket>   listens on the port, so that pods can reach a server of the test
 */

import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { pipeline } from "node:stream";

/** Creates a server that pipes each connection to a new socket from `dial`. An error on either socket closes both. */
function createRelay(dial: () => Socket): Server {
  return createServer({ allowHalfOpen: true }, (near) => {
    const far = dial();
    pipeline(near, far, near, () => undefined);
  });
}

/** Listens on a free port of 127.0.0.1, and forwards its connections to the Unix socket. */
export async function listenFor(socket: string): Promise<{ readonly port: number; readonly server: Server }> {
  const server = createRelay(() => connect({ path: socket, allowHalfOpen: true }));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { port: (server.address() as AddressInfo).port, server };
}

/** Listens on the Unix socket, and forwards its connections to the port of 127.0.0.1. */
export async function offerAt(socket: string, port: number): Promise<Server> {
  const server = createRelay(() => connect({ host: "127.0.0.1", port, allowHalfOpen: true }));
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  return server;
}

const [, main, first = "", second = "", third = ""] = process.argv;
if (main === import.meta.filename && first.startsWith("/")) {
  createRelay(() => connect({ host: second, port: Number(third), allowHalfOpen: true })).listen(first);
} else if (main === import.meta.filename) {
  createRelay(() => connect({ path: third, allowHalfOpen: true })).listen(Number(second), first);
}
