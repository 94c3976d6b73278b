/**
 * Joins two listeners: `node relay.ts <unix socket> <host> <port>` listens on the socket and passes each connection on.
 * Run inside the sealed tree it lets the machine reach the API server there, for files are shared and networks are not.
 * `node relay.ts <host> <port> <unix socket>` is the other direction, by which pods reach a server of the test.
 */

import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { pipeline } from "node:stream";

/** Passes each connection on; what breaks on one side breaks the other. */
function createRelay(dial: () => Socket): Server {
  return createServer({ allowHalfOpen: true }, (near) => {
    const far = dial();
    pipeline(near, far, near, () => undefined);
  });
}

/** Listens on a port of 127.0.0.1 for a Unix socket; gives the port. */
export async function listenFor(socket: string): Promise<{ readonly port: number; readonly server: Server }> {
  const server = createRelay(() => connect({ path: socket, allowHalfOpen: true }));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { port: (server.address() as AddressInfo).port, server };
}

/** Listens on a Unix socket for a port of 127.0.0.1. */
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
