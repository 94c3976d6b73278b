/**
 * A fault-injecting proxy on loopback, between the operator's runtime and an API server. It can fake responses, reset connections
 * and leave requests unanswered. It can also drop, duplicate, delay and reorder watch events.
 * The runtime connects over plain HTTP, and the proxy adds the real API server's credentials.
 */

import {
  createServer,
  type IncomingMessage,
  request as requestHttp,
  type Server,
  type ServerResponse,
} from "node:http";
import { request as requestHttps } from "node:https";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { LineSplitter } from "../../../operator/kube/core/line-splitter.ts";
import type { ApiEndpoint, Credentials } from "../../../operator/kube/credentials.ts";

export type RequestKind = "list" | "watch" | "other";

export interface SeenRequest {
  readonly kind: RequestKind;
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly token: string | undefined;
}

/**
 * A fault for one request. An object is a fake response, `reset` closes the connection, and `hang` never responds.
 * `lose` forwards the request, but closes the connection instead of relaying the response.
 */
export type Fault =
  | {
      readonly status: number;
      readonly headers?: Readonly<Record<string, string>>;
      /** The response body. An iterable is streamed piece by piece, as fast as the client reads. */
      readonly body?: string | Iterable<string>;
    }
  | "reset"
  | "hang"
  | "lose";

export class FaultProxy {
  readonly seen: SeenRequest[] = [];
  /** Chooses the fault for each request. If it returns undefined, the request is forwarded. */
  fault: (request: SeenRequest) => Fault | undefined = () => undefined;
  /**
   * Whether streamed lists are forwarded.
   * If false, they are refused with 422, so the client uses paged lists, which tests can count.
   */
  canStreamLists = false;
  /** Called for each line of a watch response. It can call `send` to deliver the line now, later, repeatedly or never. */
  relay: (line: string, send: (line: string) => void) => void = (line, send) => send(line);
  readonly #upstream: Credentials;
  readonly #server: Server;
  readonly #watchers = new Set<ServerResponse>();
  readonly #frozen = new WeakSet<ServerResponse>();
  #url = "";

  constructor(upstream: Credentials) {
    this.#upstream = upstream;
    this.#server = createServer((request, response) => void this.#serve(request, response));
  }

  async start(): Promise<void> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve));
    this.#url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  /**
   * Returns credentials that point the runtime at this proxy.
   * @param headers called for each request, to get its headers.
   */
  credentials(headers: () => Readonly<Record<string, string>> = () => ({}), refuse = (): void => {}): Credentials {
    const none = { ca: undefined, certificate: undefined, key: undefined, serverName: undefined, isVerified: true };
    return { current: async () => ({ url: this.#url, headers: headers(), ...none }), refuse };
  }

  count(kind: RequestKind): number {
    return this.seen.filter((request) => request.kind === kind).length;
  }

  get openWatchCount(): number {
    return this.#watchers.size;
  }

  /** Destroys the connection of every open watch, like a TCP reset. */
  breakWatches(): void {
    for (const response of this.#watchers) response.destroy();
  }

  /** Simulates half-open connections: the watches that are open now deliver no more events, and neither side is notified. */
  freezeWatches(): void {
    for (const response of this.#watchers) this.#frozen.add(response);
  }

  /** Ends every open watch cleanly, as the API server does when a watch times out. */
  endWatches(): void {
    for (const response of this.#watchers) response.end();
  }

  /** Injects an event into every open watch. */
  say(line: object): void {
    for (const response of this.#watchers) response.write(`${JSON.stringify(line)}\n`);
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(incoming.url ?? "/", "http://proxy");
    const isCollection = incoming.method === "GET" && !/\/[a-z]+\/[^/]+\/[a-z]+\/[^/]+$/.test(url.pathname);
    const kind = url.searchParams.get("watch") === "true" ? "watch" : isCollection ? "list" : "other";
    const seen: SeenRequest = {
      kind,
      method: incoming.method ?? "",
      path: url.pathname,
      query: url.searchParams,
      token: incoming.headers.authorization,
    };
    this.seen.push(seen);
    response.on("error", () => {});
    const isStreamed = seen.query.has("sendInitialEvents");
    const fault = isStreamed && !this.canStreamLists ? { status: 422 } : this.fault(seen);
    if (fault === "reset") incoming.socket.destroy();
    else if (typeof fault === "object") answer(response, fault);
    else if (fault !== "hang")
      this.#forward({ incoming, response, kind, isLost: fault === "lose" }, await this.#upstream.current());
  }

  #forward(
    call: { incoming: IncomingMessage; response: ServerResponse; kind: RequestKind; isLost: boolean },
    endpoint: ApiEndpoint,
  ): void {
    const { incoming, response, kind, isLost } = call;
    const { ca, certificate, key } = endpoint;
    const { authorization: _own, host: _host, ...headers } = incoming.headers;
    const send = endpoint.url.startsWith("https:") ? requestHttps : requestHttp;
    const outgoing = send(`${endpoint.url}${incoming.url}`, {
      method: incoming.method,
      headers: { ...headers, ...endpoint.headers },
      ...(ca === undefined ? {} : { ca }),
      ...(certificate === undefined ? {} : { cert: certificate }),
      ...(key === undefined ? {} : { key }),
      agent: false,
    });
    outgoing.on("error", () => response.destroy());
    response.on("close", () => outgoing.destroy());
    outgoing.on("response", (answer) => {
      answer.on("error", () => response.destroy());
      if (isLost) {
        answer.resume().on("end", () => incoming.socket.destroy());
        return;
      }
      response.writeHead(answer.statusCode ?? 502, answer.headers);
      if (kind === "watch" && answer.statusCode === 200) this.#relayWatch(answer, response);
      else answer.pipe(response);
    });
    incoming.pipe(outgoing);
  }

  #relayWatch(answer: IncomingMessage, response: ServerResponse): void {
    const splitter = new LineSplitter();
    this.#watchers.add(response);
    response.on("close", () => this.#watchers.delete(response));
    response.flushHeaders();
    const send = (line: string): void => {
      if (!response.writableEnded && !this.#frozen.has(response)) response.write(`${line}\n`);
    };
    answer.on("data", (chunk: Buffer) => {
      for (const line of splitter.push(chunk)) this.relay(line, send);
    });
    answer.on("end", () => response.end());
  }
}

function answer(response: ServerResponse, { status, headers, body = "{}" }: Extract<Fault, object>): void {
  response.writeHead(status, headers);
  if (typeof body === "string") response.end(body);
  else Readable.from(body, { objectMode: false, highWaterMark: 1 << 20 }).pipe(response);
}
