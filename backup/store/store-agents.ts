/**
 * The HTTP agents that only the S3 client uses. They choose a proxy for each host from HTTPS_PROXY, HTTP_PROXY and NO_PROXY.
 * Node's `proxyEnv` option does not suffice: it cannot verify an https:// proxy with a private CA, and it interprets NO_PROXY
 * differently from the rest of pika.
 * Error messages never include a proxy's user name or password.
 */

import type { ClientRequest, ClientRequestArgs } from "node:http";
import https from "node:https";
import { connect, isIP, type Socket } from "node:net";
import { unescape as decodeLeniently } from "node:querystring";
import type { Duplex } from "node:stream";
import { connect as connectTls } from "node:tls";
import { bareHost, hostPort } from "../../node/base/network/host-port.ts";
import { Agent, request as requestHttp } from "../../node/base/network/node-http.ts";
import { chooseProxy, type ProxyEnvironment } from "../../node/base/network/proxy-choice.ts";
import { explainProxyFailure, explainProxyReply, KnownFailure } from "./request-failures.ts";

const POOL = { keepAlive: true, maxSockets: 64 };

export interface AgentOptions {
  readonly proxies: ProxyEnvironment;
  /** `serverCa` verifies servers, and `proxyCa` verifies an https:// proxy. Undefined means the system's CAs. */
  readonly serverCa: string[] | undefined;
  readonly proxyCa: string[] | undefined;
  /** How long a proxy may take to open a tunnel. */
  readonly tunnelTimeoutMs: number;
}

type Connected = (error: Error | null, socket: Duplex) => void;

export class StoreAgents {
  readonly httpAgent = new Agent(POOL);
  readonly httpsAgent: https.Agent;
  /** The proxy of the latest connection, without credentials, for messages. */
  lastProxy: string | undefined;
  readonly #options: AgentOptions;
  readonly #pendingTunnels = new Set<ClientRequest>();

  constructor(options: AgentOptions) {
    this.#options = options;
    this.httpsAgent = new https.Agent({ ...POOL, ...(options.serverCa && { ca: options.serverCa }) });
    this.#routeHttp();
    this.#routeHttps();
  }

  destroy(): void {
    for (const tunnel of this.#pendingTunnels) tunnel.destroy();
    this.httpAgent.destroy();
    this.httpsAgent.destroy();
  }

  /**
   * Routes http:// requests through the proxy, if one applies.
   * They use an absolute URL instead of a CONNECT tunnel, because most proxies allow tunnels only to port 443.
   */
  #routeHttp(): void {
    // Node's type definitions lack `addRequest`.
    // Each request calls it before writing its headers, so the request can still be changed there.
    const agent = this.httpAgent as typeof this.httpAgent & {
      addRequest(request: ClientRequest, target: ClientRequestArgs): void;
    };
    const addRequest = agent.addRequest.bind(agent);
    const connectDirectly = agent.createConnection.bind(agent);
    agent.addRequest = (request, target) => {
      const proxy = this.#choose("http", target);
      if (proxy !== undefined) {
        request.path = `http://${request.getHeader("host")}${request.path}`;
        for (const [name, value] of Object.entries(loginTo(proxy))) request.setHeader(name, value);
      }
      addRequest(request, target);
    };
    agent.createConnection = (target, done) => {
      const proxy = this.#choose("http", target);
      return proxy === undefined ? connectDirectly(target, done) : this.#dial(proxy);
    };
  }

  #routeHttps(): void {
    const startTls = this.httpsAgent.createConnection.bind(this.httpsAgent);
    this.httpsAgent.createConnection = (target, done) => {
      const proxy = this.#choose("https", target);
      if (proxy === undefined) return startTls(target, done);
      this.#openTunnel(proxy, addressOf(target))
        .then((socket) => startTls({ ...target, socket } as typeof target) as Duplex)
        .then((socket) => (done as Connected)(null, socket), done as (error: Error) => void);
      return undefined;
    };
  }

  #choose(scheme: string, target: ClientRequestArgs): URL | undefined {
    const url = chooseProxy(`${scheme}://${addressOf(target)}`, {
      proxyUrl: undefined,
      environment: this.#options.proxies,
    });
    const proxy = url === undefined ? undefined : new URL(url);
    this.lastProxy = proxy?.origin;
    return proxy;
  }

  #dial({ protocol, hostname, port }: URL, timeout = 0): Socket {
    const host = bareHost(hostname);
    if (protocol === "http:") return connect({ host, port: Number(port || 80), noDelay: true, timeout });
    const name = isIP(host) === 0 ? { servername: host } : {};
    return connectTls({ host, port: Number(port || 443), ca: this.#options.proxyCa, timeout, ...name }).setNoDelay();
  }

  #openTunnel(proxy: URL, address: string): Promise<Socket> {
    const { promise, resolve, reject } = Promise.withResolvers<Socket>();
    const timeout = this.#options.tunnelTimeoutMs;
    const request = requestHttp({
      method: "CONNECT",
      path: address,
      headers: { host: address, ...loginTo(proxy) },
      createConnection: () => this.#dial(proxy, timeout),
      timeout,
    });
    request.on("timeout", () => request.destroy(new Error("no answer in time")));
    request.on("error", (error) => reject(new KnownFailure(explainProxyFailure(error))));
    request.on("connect", ({ statusCode = 0 }, socket) => {
      if (statusCode >= 200 && statusCode < 300) return resolve(socket);
      socket.destroy();
      reject(new KnownFailure(explainProxyReply(statusCode, address)));
    });
    this.#pendingTunnels.add(request.end());
    return promise.finally(() => this.#pendingTunnels.delete(request));
  }
}

function addressOf({ host, port }: ClientRequestArgs): string {
  return hostPort(host ?? "", Number(port));
}

function loginTo({ username, password }: URL): Record<string, string> {
  if (username + password === "") return {};
  const login = Buffer.from(decodeLeniently(`${username}:${password}`));
  return { "proxy-authorization": `Basic ${login.toString("base64")}` };
}
