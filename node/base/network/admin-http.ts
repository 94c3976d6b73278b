/**
 * A process's HTTP port for probes and metrics: /healthz, /readyz and /metrics.
 * Nodes also serve /pulse to the managers, and /servingz to load balancers.
 * Administration goes through the manager's API instead.
 * Limits: request bodies are not read. The connection count, the request time and the header size (Node's 16 KiB) are bounded.
 * At the connection limit, a new connection evicts the one that has been idle longest.
 * So idle connections cannot lock out a probe.
 */

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { codeOf, messageOf, OperatingError } from "../errors.ts";
import type { Service } from "../lifecycle.ts";
import type { Logger } from "../log.ts";
import type { Metrics } from "../metrics.ts";
import { hostPort } from "./host-port.ts";
import { createServer } from "./node-http.ts";

/** The connection limit of the admin HTTP port. It is far above what probes and a few Prometheus scrapers need. */
const MAX_CONNECTIONS = 256;
/** The time allowed for receiving a request. Requests have no body, so they normally arrive at once. */
const REQUEST_TIMEOUT_MS = 10_000;
/** How often Node checks for timed-out requests. With its default of 30 s, a request could last four times its timeout. */
const POLL_MS = 1000;

/** The OS-level name of the thread that serves a node's HTTP port. */
export const HTTP_THREAD_NAME = "pika-http";

export interface AdminHttpOptions {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly maxConnections?: number;
}

export interface AdminHttpDeps {
  readonly log: Pick<Logger, "error">;
  readonly metrics: Pick<Metrics, "text" | "contentType">;
  /** `hanging` returns the reasons why /healthz fails, and `unready` those for /readyz. Each reason is one line. */
  readonly hanging: () => readonly string[];
  readonly unready: () => readonly string[] | Promise<readonly string[]>;
  /**
   * Returns the reasons why /servingz fails, or "draining" if the node only wants no new connections.
   * If the function is absent, that path is not served.
   */
  readonly unserved?: () => Promise<readonly string[] | "draining">;
  /** Returns the JSON body for the liveness probe `GET /pulse`. If the function is absent, that path is not served. */
  readonly pulse?: () => object;
}

export class AdminHttp implements Service {
  readonly #options: AdminHttpOptions;
  readonly #deps: AdminHttpDeps;
  readonly #server: Server;
  /** The open connections, ordered from least to most recently active. */
  readonly #sockets = new Set<Socket>();

  constructor(options: AdminHttpOptions, deps: AdminHttpDeps) {
    this.#options = options;
    this.#deps = deps;
    const limits = {
      requestTimeout: REQUEST_TIMEOUT_MS,
      headersTimeout: REQUEST_TIMEOUT_MS,
      connectionsCheckingInterval: POLL_MS,
    };
    this.#server = createServer(limits, (request, response) => {
      this.#noteLife(request.socket);
      void this.#answer(request, response);
    });
    this.#server.on("connection", (socket) => this.#admit(socket));
  }

  get port(): number {
    const address = this.#server.address();
    return typeof address === "object" && address !== null ? address.port : this.#options.port;
  }

  /** @throws OperatingError `ListenFailed` when the port cannot be taken. */
  start(): Promise<void> {
    const { host, port } = this.#options;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#server.once("error", (cause) => {
      const why =
        codeOf(cause) === "EADDRINUSE" ? "another process uses it: stop it or choose another port" : messageOf(cause);
      reject(
        new OperatingError("ListenFailed", `cannot listen for HTTP on ${hostPort(host, port)}: ${why}`, { cause }),
      );
    });
    this.#server.listen({ host, port }, resolve);
    return promise;
  }

  stop(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#server.close(() => resolve());
    this.#server.closeAllConnections();
    return promise;
  }

  #admit(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
    const [longestSilent] = this.#sockets;
    if (this.#sockets.size <= (this.#options.maxConnections ?? MAX_CONNECTIONS)) return;
    // Remove the evicted socket now. More connections may arrive before its `close` event.
    if (longestSilent !== undefined) this.#sockets.delete(longestSilent);
    longestSilent?.destroy();
  }

  #noteLife(socket: Socket): void {
    if (this.#sockets.delete(socket)) this.#sockets.add(socket);
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const path = (request.url ?? "/").split("?")[0];
    if (request.method !== "GET" && request.method !== "HEAD") return send(response, 405, "only GET and HEAD\n");
    if (path === "/pulse" && this.#deps.pulse !== undefined) {
      response.setHeader("content-type", "application/json").end(JSON.stringify(this.#deps.pulse()));
      return;
    }
    const { unserved } = this.#deps;
    if (path === "/servingz" && unserved !== undefined) return sendServing(response, await unserved());
    switch (path) {
      case "/healthz":
        return sendProblems(response, this.#deps.hanging());
      case "/readyz":
        return sendProblems(response, await this.#deps.unready());
      case "/metrics":
        return sendMetrics(response, this.#deps);
      default:
        return send(response, 404, `known are /healthz, /readyz${unserved ? ", /servingz" : ""} and /metrics\n`);
    }
  }
}

function sendProblems(response: ServerResponse, problems: readonly string[]): void {
  if (problems.length === 0) send(response, 200, "ok\n");
  else send(response, 503, `${problems.join("\n")}\n`);
}

/** With `disable-on-404`, HAProxy takes the status 404 to mean that open connections may finish. */
function sendServing(response: ServerResponse, problems: readonly string[] | "draining"): void {
  if (problems === "draining") send(response, 404, "the node is stopping\n");
  else sendProblems(response, problems);
}

/** Serves /metrics. If collecting a metric throws, it replies with status 500 instead of crashing the process. */
async function sendMetrics(response: ServerResponse, { metrics, log }: AdminHttpDeps): Promise<void> {
  let text: string;
  try {
    text = await metrics.text();
  } catch (error) {
    log.error({ error }, "the metrics cannot be read");
    return send(response, 500, `the metrics cannot be read: ${messageOf(error)}\n`);
  }
  response.setHeader("content-type", metrics.contentType);
  response.end(text);
}

function send(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { "content-type": "text/plain; charset=utf-8" });
  response.end(text);
}
