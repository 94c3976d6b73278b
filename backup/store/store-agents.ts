/**
 * The HTTP agents that only the S3 client uses. They choose a proxy for each host from HTTPS_PROXY, HTTP_PROXY and NO_PROXY.
 * Node's `proxyEnv` option does not suffice: it cannot verify an https:// proxy with a private CA, and NO_PROXY's CIDR blocks
 * would be ignored. Error messages never include a proxy's user name or password.
 */

import type { ClientRequest, ClientRequestArgs } from "node:http";
import https from "node:https";
import { unescape as decodeLeniently } from "node:querystring";
import { HttpProxyAgent } from "http-proxy-agent";
import { HttpsProxyAgent } from "https-proxy-agent";
import { hostPort } from "../../node/base/network/host-port.ts";
import { Agent } from "../../node/base/network/node-http.ts";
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

/** Each request calls its agent's `addRequest` before it writes its headers. Node's type definitions lack that method. */
interface RequestTaker {
  addRequest(
    request: ClientRequest,
    target: ClientRequestArgs & https.AgentOptions & { secureEndpoint?: boolean },
  ): void;
}

export class StoreAgents {
  readonly httpAgent = new Agent(POOL);
  readonly httpsAgent: https.Agent;
  /** The proxy of the latest request, without credentials, for messages. */
  lastProxy: string | undefined;
  readonly #options: AgentOptions;
  /** Closes the connections to proxies, including the tunnels that are still being opened. */
  readonly #closing = new AbortController();

  constructor(options: AgentOptions) {
    this.#options = options;
    this.httpsAgent = new https.Agent({ ...POOL, ...(options.serverCa && { ca: options.serverCa }) });
    const toProxy = { ...POOL, ca: options.proxyCa, noDelay: true, signal: this.#closing.signal };
    // Plain requests use an absolute URL instead of a tunnel, because most proxies allow tunnels only to port 443.
    this.#route(this.httpAgent, "http", (proxy) => new HttpProxyAgent(proxy, toProxy));
    this.#route(
      this.httpsAgent,
      "https",
      (proxy) => new TunnelAgent(proxy, { ...toProxy, timeout: options.tunnelTimeoutMs }),
    );
  }

  destroy(): void {
    this.#closing.abort();
    this.httpAgent.destroy();
    this.httpsAgent.destroy();
  }

  /** Makes `agent` pass each request that needs the scheme's proxy to an agent for that proxy. */
  #route(agent: object, scheme: "http" | "https", createProxied: (proxy: URL) => object): void {
    const direct = agent as RequestTaker;
    const addDirectly = direct.addRequest.bind(direct);
    let proxied: RequestTaker | undefined;
    direct.addRequest = (request, target) => {
      const server = `${scheme}://${addressOf(target)}`;
      const url = chooseProxy(server, { proxyUrl: undefined, environment: this.#options.proxies });
      this.lastProxy = url && new URL(url).origin;
      if (url === undefined) return addDirectly(request, target);
      proxied ??= createProxied(withEncodedLogin(url)) as RequestTaker;
      proxied.addRequest(request, { ...target, ca: this.#options.serverCa, secureEndpoint: scheme === "https" });
    };
  }
}

/** Blames the proxy for a tunnel that cannot be opened. The library would present the proxy's refusal as the server's reply. */
class TunnelAgent extends HttpsProxyAgent<string> {
  override async connect(...[request, target]: Parameters<HttpsProxyAgent<string>["connect"]>) {
    let status = 200;
    request.once("proxyConnect", ({ statusCode }) => {
      status = statusCode;
    });
    const socket = await super.connect(request, target).catch((error: unknown) => {
      throw new KnownFailure(explainProxyFailure(error));
    });
    if (status === 200) return socket;
    throw new KnownFailure(explainProxyReply(status, addressOf(target)));
  }
}

function addressOf({ host, port }: Pick<ClientRequestArgs, "host" | "port">): string {
  return hostPort(host ?? "", Number(port));
}

/** Encodes a stray `%` in the user or password, which the libraries cannot decode. */
function withEncodedLogin(url: string): URL {
  const proxy = new URL(url);
  for (const part of ["username", "password"] as const) proxy[part] = encodeURIComponent(decodeLeniently(proxy[part]));
  return proxy;
}
