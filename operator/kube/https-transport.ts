/**
 * The transport over node:https (or node:http behind a local proxy), using HTTP/1.1 with keep-alive.
 * Invariants:
 * - Each attempt has a deadline.
 * - If an attempt gets no response, all idle connections are closed, since they may be dead too.
 * - The TLS material and the token are fetched for each attempt, so the next request uses rotated credentials.
 * - Through a proxy, TLS is end to end (CONNECT).
 *
 * The transport refuses oversized responses, and follows no redirects.
 */

import type { Agent, IncomingMessage } from "node:http";
import { Agent as HttpsAgent, type RequestOptions, request as requestHttps } from "node:https";
import { type Clock, delay } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { Agent as HttpAgent, request as requestHttp } from "../../node/base/network/node-http.ts";
import { readApiError } from "./api-error.ts";
import type { ApiMetrics } from "./api-metrics.ts";
import { type RequestOutcome, RetryBudget, retryDelayMs } from "./core/retry-policy.ts";
import type { ApiEndpoint, Credentials } from "./credentials.ts";
import type { ApiReply, ApiRequest, ApiStream, Transport } from "./transport.ts";

export interface HttpsTransportOptions {
  /** The maximum number of concurrent requests. Further requests wait, within their deadline. Watches use separate connections. */
  readonly maxConnections: number;
  readonly userAgent: string;
}

export interface HttpsTransportDeps {
  readonly credentials: Credentials;
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  readonly metrics: ApiMetrics;
}

/** The maximum size of a response body. It must fit the largest list that an API server can return without pagination. */
const MAX_REPLY_BYTES = 256 * 1024 * 1024;
/** The maximum size of the body of an error response. */
const MAX_ERROR_BYTES = 64 * 1024;
/** Idle connections are closed after this time, well before the 5-minute idle timeout of common load balancers. */
const IDLE_MS = 60_000;
/** The idle time after which TCP keep-alive probes start. */
const KEEP_ALIVE_MS = 15_000;

/** The error of an attempt that got no response. */
class Unanswered extends Error {
  readonly wasSent: boolean;

  constructor(cause: unknown, wasSent: boolean) {
    super(messageOf(cause), { cause });
    this.wasSent = wasSent;
  }
}

interface Exchange {
  readonly incoming: IncomingMessage;
  /** Aborts the connection. */
  destroy(error?: Error): void;
}

export class HttpsTransport implements Transport {
  readonly #options: HttpsTransportOptions;
  readonly #deps: HttpsTransportDeps;
  readonly #budget = new RetryBudget();
  readonly #agents = new Map<string, Agent>();
  readonly #closed = new AbortController();

  constructor(options: HttpsTransportOptions, deps: HttpsTransportDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  async send(request: ApiRequest): Promise<ApiReply> {
    this.#budget.deposit();
    for (let tries = 1; ; tries++) {
      const outcome = await this.#try(request);
      if (outcome.kind === "answered" && outcome.status >= 200 && outcome.status < 300) return outcome;
      const waitMs = retryDelayMs(outcome, { tries, isRepeatable: request.isRepeatable, random: this.#deps.random() });
      const isFinal = request.isRefusalFinal === true && outcome.kind === "answered" && outcome.status !== 401;
      if (waitMs === undefined || isFinal || request.signal?.aborted || !this.#budget.withdraw()) throw outcome.error;
      this.#deps.metrics.retried(request);
      await delay(this.#deps.clock, waitMs, this.#signalOf(request));
    }
  }

  async open(request: ApiRequest): Promise<ApiStream> {
    const outcome = await this.#observed(request, async (endpoint) => {
      const exchange = await this.#exchange(request, endpoint, "watch");
      const { incoming, destroy } = exchange;
      const status = incoming.statusCode ?? 0;
      if (status < 200 || status >= 300) return this.#refusal(request, exchange);
      return { kind: "opened" as const, status, retryAfterMs: undefined, incoming, destroy };
    });
    if (outcome.kind !== "opened") throw outcome.error;
    const { incoming, destroy } = outcome;
    return {
      [Symbol.asyncIterator]: () => incoming[Symbol.asyncIterator](),
      close: () => destroy(),
    };
  }

  close(): void {
    this.#closed.abort(new OperatingError("ApiUnreachable", "the transport was closed"));
    for (const agent of this.#agents.values()) agent.destroy();
  }

  #try(request: ApiRequest) {
    return this.#observed(request, async (endpoint) => {
      const exchange = await this.#exchange(request, endpoint, "exchange");
      const status = exchange.incoming.statusCode ?? 0;
      if (status < 200 || status >= 300) return this.#refusal(request, exchange);
      const body = await readBody(exchange, MAX_REPLY_BYTES);
      return { kind: "answered" as const, status, retryAfterMs: undefined, body, error: undefined };
    });
  }

  /** Runs one attempt and records its metrics. A missing response is returned as an `unanswered` outcome. */
  async #observed<T extends { readonly status: number }>(
    request: ApiRequest,
    run: (endpoint: ApiEndpoint) => Promise<T>,
  ): Promise<T | (RequestOutcome & { readonly kind: "unanswered"; readonly error: Error })> {
    const endpoint = await this.#deps.credentials.current();
    const startMs = this.#deps.clock.monotonicMs();
    const observe = (status: number) => {
      const host = endpoint.url.replace(/^https?:\/\//, "");
      this.#deps.metrics.observe(request, { host, status, tookMs: this.#deps.clock.monotonicMs() - startMs });
    };
    try {
      const outcome = await run(endpoint);
      observe(outcome.status);
      return outcome;
    } catch (error) {
      observe(0);
      const text = `${request.verb} ${request.resource} (${request.path.split("?")[0]}): ${messageOf(error)}`;
      const wasSent = error instanceof Unanswered && error.wasSent;
      const failure = new OperatingError("ApiUnreachable", text, { cause: error, data: { wasSent } });
      if (request.signal?.aborted || this.#closed.signal.aborted) throw failure;
      this.#dropIdleConnections();
      return { kind: "unanswered", wasSent, error: failure };
    }
  }

  async #refusal(request: ApiRequest, exchange: Exchange) {
    const status = exchange.incoming.statusCode ?? 0;
    if (status === 401) this.#deps.credentials.refuse();
    const retryAfter = exchange.incoming.headers["retry-after"];
    const body = await readBody(exchange, MAX_ERROR_BYTES);
    const what = `${request.verb} ${request.resource} (${request.path.split("?")[0]})`;
    const error = readApiError({ what, status, body, retryAfter });
    return { kind: "answered" as const, status: error.status, retryAfterMs: error.retryAfterMs, body, error };
  }

  /** Sends the request and waits for the response headers. Except for a watch, the deadline also covers the response body. */
  #exchange(request: ApiRequest, endpoint: ApiEndpoint, use: "exchange" | "watch"): Promise<Exchange> {
    const { promise, resolve, reject } = Promise.withResolvers<Exchange>();
    const isHttps = endpoint.url.startsWith("https:");
    const options = this.#requestOptions(request, endpoint);
    options.agent = this.#agent(use, isHttps, endpoint.proxy);
    let wasSent = false;
    const outgoing = (isHttps ? requestHttps : requestHttp)(endpoint.url + request.path, options);
    // Reject explicitly, because destroying a request that has no socket yet emits no error.
    // Such a request is waiting for a free connection, or for a silent proxy.
    const giveUp = (error: Error) => {
      outgoing.destroy(error);
      reject(new Unanswered(error, wasSent));
    };
    const timer = this.#deps.clock.after(request.timeoutMs, () =>
      giveUp(new Error(`no answer within ${request.timeoutMs} ms`)),
    );
    const signal = this.#signalOf(request);
    const abort = () => giveUp(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    const forget = () => signal.removeEventListener("abort", abort);
    promise.then(forget, () => {
      forget();
      timer.cancel();
    });
    if (signal.aborted) abort();
    outgoing.on("socket", (socket) => {
      socket.setKeepAlive(true, KEEP_ALIVE_MS);
      const connected = isHttps ? "secureConnect" : "connect";
      if (socket.connecting) socket.once(connected, () => (wasSent = true));
      else wasSent = true;
    });
    outgoing.on("error", (error) => reject(new Unanswered(error, wasSent && codeOf(error) !== "ECONNREFUSED")));
    outgoing.on("close", () => timer.cancel());
    outgoing.on("response", (incoming) => {
      const status = incoming.statusCode ?? 0;
      if (use === "watch" && status >= 200 && status < 300) timer.cancel();
      resolve({ incoming, destroy: (error) => outgoing.destroy(error) });
    });
    outgoing.end(request.body);
    return promise;
  }

  #requestOptions(request: ApiRequest, endpoint: ApiEndpoint): RequestOptions {
    return {
      method: request.method,
      headers: {
        accept: "application/json",
        "user-agent": this.#options.userAgent,
        ...request.headers,
        ...endpoint.headers,
        ...(request.body === undefined ? {} : { "content-length": String(Buffer.byteLength(request.body)) }),
      },
      signal: this.#signalOf(request),
      rejectUnauthorized: endpoint.isVerified,
      ...(endpoint.ca === undefined ? {} : { ca: endpoint.ca }),
      ...(endpoint.certificate === undefined ? {} : { cert: endpoint.certificate }),
      ...(endpoint.key === undefined ? {} : { key: endpoint.key }),
      ...(endpoint.serverName === undefined ? {} : { servername: endpoint.serverName }),
    };
  }

  #signalOf(request: ApiRequest): AbortSignal {
    return request.signal ? AbortSignal.any([request.signal, this.#closed.signal]) : this.#closed.signal;
  }

  #agent(use: "exchange" | "watch", isHttps: boolean, proxy: string | undefined): Agent {
    const name = `${use} ${isHttps} ${proxy}`;
    let agent = this.#agents.get(name);
    if (!agent) {
      const maxSockets = use === "watch" ? Number.POSITIVE_INFINITY : this.#options.maxConnections;
      const options = {
        keepAlive: true,
        maxSockets,
        maxFreeSockets: this.#options.maxConnections,
        timeout: IDLE_MS,
        ...(proxy === undefined ? {} : { proxyEnv: { HTTPS_PROXY: proxy, HTTP_PROXY: proxy } }),
      };
      agent = isHttps ? new HttpsAgent(options) : new HttpAgent(options);
      this.#agents.set(name, agent);
    }
    return agent;
  }

  #dropIdleConnections(): void {
    for (const agent of this.#agents.values()) {
      for (const sockets of Object.values(agent.freeSockets)) for (const socket of sockets ?? []) socket.destroy();
    }
  }
}

/** Reads a whole response body. @throws an `Unanswered` error if the connection breaks or the body exceeds `maxBytes`. */
async function readBody(exchange: Exchange, maxBytes: number): Promise<string> {
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  try {
    for await (const chunk of exchange.incoming as AsyncIterable<Buffer>) {
      sizeBytes += chunk.length;
      if (sizeBytes > maxBytes) throw new Error(`the response is larger than ${maxBytes} bytes`);
      chunks.push(chunk);
    }
  } catch (error) {
    exchange.destroy();
    throw new Unanswered(error, true);
  }
  return Buffer.concat(chunks).toString("utf8");
}
