/**
 * An HTTP proxy on loopback that records each request's target.
 * It sends all CONNECT tunnels to one port, and answers the rest with 502.
 */

import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";

export interface CountingProxy {
  readonly url: string;
  /** The `host:port` of each CONNECT and the URL of each other request, in order. */
  readonly asked: string[];
  close(): void;
}

/** @param port the loopback port that every tunnel connects to, whichever host and port the client asked for. */
export async function startCountingProxy(port: number): Promise<CountingProxy> {
  const asked: string[] = [];
  const server = createServer((request, response) => {
    asked.push(request.url ?? "");
    response.writeHead(502).end();
  });
  server.on("connect", (request, client) => {
    asked.push(request.url ?? "");
    const upstream = connect(port, "127.0.0.1", () => {
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      client.pipe(upstream).pipe(client);
    });
    for (const socket of [client, upstream]) socket.on("error", () => undefined);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    asked,
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}
