/** An HTTP proxy on loopback, with CONNECT and Basic authentication. It resolves every host to 127.0.0.1, and keeps the port. */

import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, connect, type Socket } from "node:net";

export interface ForwardProxy {
  readonly url: string;
  /** The target `host:port` of each tunnel and each plain request, in order. */
  readonly asked: string[];
  /** If set, the proxy answers every request with this HTTP status. With "silent", it never answers. */
  refusal: number | "silent" | undefined;
  close(): void;
}

interface ProxyOptions {
  /** The `user:password` that every request must send in `Proxy-Authorization`. */
  readonly login?: string;
  /** If set, the proxy listens on HTTPS with this certificate. */
  readonly tls?: { readonly cert: string; readonly key: string };
  readonly port?: number;
}

export async function startForwardProxy({ login, tls, port = 0 }: ProxyOptions = {}): Promise<ForwardProxy> {
  const tunnels = new Set<Socket>();
  const admit = ({ headers }: IncomingMessage, address: string) => {
    proxy.asked.push(address);
    const expected = login && `Basic ${Buffer.from(login).toString("base64")}`;
    return headers["proxy-authorization"] === expected ? proxy.refusal : 407;
  };
  const serve = (from: IncomingMessage, to: ServerResponse) => {
    const target = URL.parse(from.url ?? "");
    const status = target ? admit(from, target.host) : 400;
    if (status === "silent") return;
    if (!target || status) return void from.resume().once("end", () => to.writeHead(status ?? 400).end("<html/>"));
    const { "proxy-authorization": _login, ...headers } = from.headers;
    const call = { host: "127.0.0.1", port: target.port, method: from.method, path: target.pathname + target.search };
    const upstream = request({ ...call, headers, agent: false }, (reply) => {
      reply.pipe(to.writeHead(reply.statusCode ?? 502, reply.headers));
    });
    from.pipe(upstream.on("error", () => to.destroy()));
  };
  const server = tls ? createTlsServer({ cert: tls.cert, key: tls.key }, serve) : createServer(serve);
  server.on("connect", (from: IncomingMessage, client: Socket) => {
    tunnels.add(client.on("error", () => undefined).on("close", () => tunnels.delete(client)));
    const status = admit(from, from.url ?? "");
    if (status === "silent") return;
    if (status) return void client.end(`HTTP/1.1 ${status} No\r\n\r\n`);
    const upstream = connect(Number(from.url?.split(":").at(-1)), "127.0.0.1", () => {
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      client.pipe(upstream).pipe(client);
    });
    upstream.on("error", () => client.destroy());
    client.on("close", () => upstream.destroy());
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  const proxy: ForwardProxy = {
    url: `${tls ? "https" : "http"}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    asked: [],
    refusal: undefined,
    close: () => {
      server.close();
      server.closeAllConnections();
      for (const tunnel of tunnels) tunnel.destroy();
    },
  };
  return proxy;
}
