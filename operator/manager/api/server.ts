/**
 * The manager's HTTP server. It authenticates each request with the cluster secret,
 * and then routes it or forwards it to the leading manager.
 * Each reply carries a proof that the manager knows the secret too.
 * The routes are in routes.ts, and the rules for the read-only token in read-only.ts.
 * With TLS, a client certificate is optional, because human users have none. An invalid certificate is refused.
 * Limits: body sizes (body-reader.ts), 16 KiB of headers (the limit of Node.js), 60 s for a request, 2,048 connections.
 */

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { sha256 } from "../../../node/base/auth/mac.ts";
import { READ_ONLY_HEADER, readOnlyTokenOf } from "../../../node/base/auth/read-only-token.ts";
import {
  type CallIdentity,
  ChallengeBook,
  checkRequest,
  PROOF_HEADERS,
  proveReply,
  type RequestFault,
  UNKNOWN,
} from "../../../node/base/auth/request-proof.ts";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { Service } from "../../../node/base/lifecycle.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { Metrics } from "../../../node/base/metrics.ts";
import { hostPort, socketAddress } from "../../../node/base/network/host-port.ts";
import { createServer } from "../../../node/base/network/node-http.ts";
import { listenerSettings, type TlsSource } from "../../../node/base/tls/credentials.ts";
import { explainFailure, refusalOf } from "../../../node/base/tls/failures.ts";
import type { LeaderSession } from "../leader-session.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";
import { BodyReader, MAX_BODY_BYTES } from "./body-reader.ts";
import { type JsonBody, parseJsonBody } from "./json-body.ts";
import { makeOpenApi } from "./openapi.ts";
import { answerReadOnly } from "./read-only.ts";
import { matchRoute } from "./routes.ts";

export interface ApiServerOptions {
  readonly host: string;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  /**
   * The accepted cluster secrets: normally one, and two during a rotation.
   * A caller authenticates with a secret or with the read-only token derived from it.
   */
  readonly secrets: readonly string[];
  readonly programVersion: string;
}

/** A request that is forwarded to the leading manager. */
export interface ForwardedCall {
  readonly method: string;
  readonly path: string;
  readonly body: string;
  readonly cluster: string;
  readonly signal: AbortSignal;
}

export interface ApiServerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Returns the leader session, or undefined while this manager does not lead. */
  readonly session: () => LeaderSession | undefined;
  /** Forwards a request to the leader. Returns undefined if no leader is known. */
  readonly forwardToLeader: (call: ForwardedCall) => Promise<{ status: number; body: Buffer } | undefined>;
  /** Returns a signal that aborts when the leading manager next changes. */
  readonly leaderChange: () => AbortSignal;
  /** Returns the reason why this manager is not ready, or undefined if it is ready. */
  readonly unreadyReason: () => string | undefined;
  /** Returns the reason why the metadata store is unreachable, or undefined if it is reachable. */
  readonly storeFault: () => string | undefined;
  /** The server's certificate and the CA for verifying callers, first read at `start`. Undefined means plain HTTP. */
  readonly tls?: TlsSource | undefined;
}

/** This header marks a forwarded request, which is never forwarded again. That prevents loops. */
export const FORWARDED_HEADER = "pika-passed-on";

const REQUEST_TIMEOUT_MS = 60_000;
/** How long a request waits while no manager leads. This is long enough for a planned change of the leading manager. */
const LEADER_WAIT_MS = 500;
/** How long `stop` waits for requests in flight. */
const DRAIN_MS = 1000;
const MAX_CONNECTIONS = 2048;
const NODE_POLLS = ["/v1/verify/poll", "/v1/insight/poll"];
const NO_BODY: JsonBody = { ok: true, value: undefined };

const FAULT_TEXTS: Readonly<Record<RequestFault, string>> = {
  ProofMissing: "the request has no complete proof of the cluster's secret (headers pika-*)",
  ProtocolVersion: "the request speaks another version of the protocol",
  ProofWrong: "the request's proof does not match this cluster's secret",
  ChallengeStale: "the request's challenge is not current; use the one in this reply",
};

interface ProvenRequest {
  readonly incoming: IncomingMessage;
  readonly path: string;
  readonly body: Buffer;
  readonly identity: CallIdentity;
  readonly signal: AbortSignal;
}

export class ApiServer implements Service {
  readonly #options: ApiServerOptions;
  readonly #deps: ApiServerDeps;
  #server: Server | undefined;
  /** The connections whose certificate is refused, and why. */
  readonly #refused = new WeakMap<Socket, string>();
  #forgetTls: (() => void) | undefined;
  readonly #book: ChallengeBook;
  readonly #bodies = new BodyReader();
  readonly #requests;
  readonly #stopping = new AbortController();
  /** The OpenAPI document. It is cached because unauthenticated callers can request it. */
  #openApi: ApiReply | undefined;

  constructor(options: ApiServerOptions, deps: ApiServerDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#book = new ChallengeBook(() => deps.clock.monotonicMs());
    this.#requests = deps.metrics.counter({
      name: "pika_manager_api_requests_total",
      help: "Calls of the manager's API.",
      labels: ["method", "route", "status"],
    });
  }

  /** The port that the server listens on, or 0 before `start`. */
  get port(): number {
    return (this.#server?.address() as AddressInfo | null)?.port ?? 0;
  }

  /** @throws OperatingError `ListenFailed` if the address cannot be bound. */
  start(): Promise<void> {
    const { host, port } = this.#options;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const server = this.#createServer();
    this.#server = server;
    server.maxConnections = MAX_CONNECTIONS;
    server.once("error", (error) => {
      const text = `the manager's API cannot listen on ${hostPort(host, port)}: ${codeOf(error) ?? messageOf(error)}`;
      reject(new OperatingError("ListenFailed", text, { cause: error }));
    });
    server.listen(port, host, resolve);
    return promise;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#forgetTls?.();
    const server = this.#server;
    if (!server?.listening) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    server.close(() => resolve());
    const timer = this.#deps.clock.after(DRAIN_MS, () => {
      server.closeAllConnections();
      // Resolve without waiting for the server to close. `closeAllConnections` skips connections that are still in a TLS
      // handshake. If the caller's pod is gone, such a handshake never finishes.
      resolve();
    });
    await promise;
    timer.cancel();
  }

  #createServer(): Server {
    const limits = { requestTimeout: REQUEST_TIMEOUT_MS };
    const serve = (incoming: IncomingMessage, outgoing: ServerResponse): void => {
      this.#serve(incoming, outgoing).catch((error) => {
        this.#deps.logger.error({ error, path: incoming.url }, "a call of the API failed");
        outgoing.destroy();
      });
    };
    const { tls } = this.#deps;
    if (tls === undefined) return createServer(limits, serve);
    const server: TlsServer = createTlsServer({ ...limits, ...listenerSettings(tls.current) }, serve);
    this.#forgetTls = tls.onRenewed(() => server.setSecureContext(listenerSettings(tls.current)));
    const warn = (socket: Socket, reason: string): void => {
      const from = socketAddress(socket.remoteAddress, socket.remotePort);
      this.#deps.logger.warn({ from, reason }, "a caller of the API is refused");
    };
    server.on("secureConnection", (socket) => {
      const refusal = refusalOf(socket);
      if (refusal?.kind !== "wrong") return;
      this.#refused.set(socket, refusal.text);
      warn(socket, refusal.text);
    });
    server.on("tlsClientError", (error, socket) => {
      // Do not warn about a connection reset: the caller was only probing the port.
      if (codeOf(error) !== "ECONNRESET") warn(socket, explainFailure(error));
    });
    return server;
  }

  async #serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const refusal = this.#refused.get(incoming.socket);
    if (refusal !== undefined) {
      send(outgoing, fault("CertificateRefused", refusal), { connection: "close" });
      return;
    }
    const path = (incoming.url ?? "").split("?", 1)[0] ?? "";
    const isGetOrHead = incoming.method === "GET" || incoming.method === "HEAD";
    if (isGetOrHead && (await this.#serveOpen(path, outgoing))) return;
    if (incoming.headers[PROOF_HEADERS.proof] === undefined) {
      // Refuse an unauthenticated request without buffering its body.
      send(outgoing, fault("ProofMissing", FAULT_TEXTS.ProofMissing));
      return;
    }
    const body = await this.#bodies.read(incoming);
    switch (body.kind) {
      case "gone":
        outgoing.destroy();
        return;
      case "tooLarge":
        send(outgoing, fault("BodyTooLarge", `a body has at most ${MAX_BODY_BYTES} bytes`), { connection: "close" });
        return;
      case "busy":
        send(outgoing, fault("Busy", "this manager is receiving too many requests; try again"));
        return;
      case "read":
        await this.#serveProven(incoming, outgoing, { path, body: body.bytes }).finally(body.release);
    }
  }

  async #serveProven(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    { path, body }: { readonly path: string; readonly body: Buffer },
  ): Promise<void> {
    const content = { method: incoming.method ?? "", path: incoming.url ?? "", bodyHash: sha256(body) };
    const { secrets } = this.#options;
    const tokens = secrets.map(readOnlyTokenOf);
    const checked = checkRequest([...secrets, ...tokens], {
      headers: incoming.headers,
      content,
      book: this.#book,
    });
    const gone = new AbortController();
    // Abort `gone` if the caller disconnects before the reply is sent. "close" also fires after a normal reply.
    // Skip the abort then, because it would build an error with a stack trace for every heartbeat.
    outgoing.once("close", () => outgoing.writableEnded || gone.abort());
    const isPoll = (path === "/v1/topology" && incoming.method === "GET") || NODE_POLLS.includes(path);
    const signal = isPoll ? AbortSignal.any([gone.signal, this.#stopping.signal]) : gone.signal;
    const route = matchRoute(content.method, path);
    let reply: ApiReply;
    if (checked.ok) {
      const ask = () => this.#answerAcrossLeaders({ incoming, path, body, identity: checked.identity, signal });
      const isReadOnly = tokens.includes(checked.secret);
      reply = await (isReadOnly && route.kind === "found" ? answerReadOnly(route.route, ask) : ask());
    } else reply = fault(checked.fault, FAULT_TEXTS[checked.fault]);
    const text = JSON.stringify(reply.body);
    const nonce = checked.ok ? checked.identity.nonce : checked.nonce;
    const proof =
      checked.secret === undefined
        ? { [READ_ONLY_HEADER]: "1" }
        : proveReply(checked.secret, {
            nonce,
            status: reply.status,
            challenge: this.#book.current,
            bodyHash: sha256(text),
          });
    this.#requests.inc({
      method: route.kind === "found" ? content.method : "other",
      route: route.kind === "found" ? route.route.path : "none",
      status: String(reply.status),
    });
    if (this.#stopping.signal.aborted) outgoing.setHeader("connection", "close");
    sendText(outgoing, { status: reply.status, text, headers: { "content-type": "application/json", ...proof } });
  }

  /** Serves the paths that need no authentication. Returns false for any other path. */
  async #serveOpen(path: string, outgoing: ServerResponse): Promise<boolean> {
    const plain = { "content-type": "text/plain; charset=utf-8" };
    switch (path) {
      case "/healthz":
        sendText(outgoing, { status: 200, text: "ok\n", headers: plain });
        return true;
      case "/readyz": {
        const reason = this.#deps.unreadyReason();
        sendText(outgoing, { status: reason === undefined ? 200 : 503, text: `${reason ?? "ok"}\n`, headers: plain });
        return true;
      }
      case "/metrics": {
        const { metrics, logger } = this.#deps;
        try {
          const text = await metrics.text();
          sendText(outgoing, { status: 200, text, headers: { "content-type": metrics.contentType } });
        } catch (error) {
          logger.error({ error }, "the metrics cannot be read");
          send(outgoing, fault("Internal", "the metrics cannot be read; the manager's log says why"));
        }
        return true;
      }
      case "/openapi.json":
        this.#openApi ??= answer(makeOpenApi(this.#options.programVersion));
        send(outgoing, this.#openApi);
        return true;
      default:
        return false;
    }
  }

  /**
   * Answers a request. If no manager leads, tries again at each leader change for up to `LEADER_WAIT_MS`,
   * which saves the caller a retry.
   */
  async #answerAcrossLeaders(request: ProvenRequest): Promise<ApiReply> {
    const { clock, leaderChange } = this.#deps;
    for (let leftMs = LEADER_WAIT_MS; ; ) {
      const change = leaderChange();
      const reply = await this.#answer(request);
      if (!("error" in reply.body) || codeOf(reply.body.error) !== "NoLeader" || leftMs <= 0) return reply;
      const untilMs = clock.monotonicMs() + leftMs;
      await delay(clock, leftMs, AbortSignal.any([change, request.signal])).catch(() => undefined);
      if (!change.aborted || request.signal.aborted) return reply;
      leftMs = untilMs - clock.monotonicMs();
    }
  }

  async #answer(request: ProvenRequest): Promise<ApiReply> {
    const { incoming, path, body, identity, signal } = request;
    const match = matchRoute(incoming.method ?? "", path);
    if (match.kind === "none") return fault("NotFound", `there is no ${path}`);
    if (match.kind === "wrongMethod") {
      return fault("MethodNotAllowed", `${path} takes ${match.allowed.join(", ")}`);
    }
    const session = this.#deps.session();
    const state = session?.state;
    if (session === undefined || state === undefined) return await this.#forwardToLeader(request);
    const query = Object.fromEntries(new URLSearchParams((incoming.url ?? "").slice(path.length)));
    const cluster = identity.cluster === UNKNOWN || identity.cluster === state.clusterId ? undefined : identity.cluster;
    const refusal = session.rebuilder.refuseCall(`${match.route.method} ${match.route.path}`, {
      cluster,
      from: query.from,
    });
    if (refusal !== undefined) return refusal;
    if (cluster !== undefined) {
      return fault("WrongCluster", `this is cluster ${state.clusterId}, the caller belongs to ${identity.cluster}`);
    }
    const json = match.route.body === undefined ? NO_BODY : parseJsonBody(body);
    if (!json.ok) return fault("BadRequest", json.message, "");
    const { clock } = this.#deps;
    const question = { session, state, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() };
    try {
      return await match.route.run({ ...question, params: match.params, signal }, { query, body: json.value });
    } catch (error) {
      return this.#faultOf(error, path);
    }
  }

  async #forwardToLeader(request: ProvenRequest): Promise<ApiReply> {
    const noLeader = this.#noLeader("no manager leads at the moment");
    if (request.incoming.headers[FORWARDED_HEADER] !== undefined) return noLeader;
    try {
      const reply = await this.#deps.forwardToLeader({
        method: request.incoming.method ?? "",
        path: request.incoming.url ?? "",
        body: request.body.toString("utf8"),
        cluster: request.identity.cluster,
        signal: request.signal,
      });
      if (reply === undefined) return noLeader;
      return { status: reply.status, body: JSON.parse(reply.body.toString("utf8")) as object };
    } catch (error) {
      return this.#noLeader(`could not reach the leading manager: ${messageOf(error)}`);
    }
  }

  /**
   * The error for a missing leader. If the metadata store is down, no manager can lead,
   * so the error names the store as the cause.
   */
  #noLeader(text: string): ApiReply {
    const reason = this.#deps.storeFault();
    return reason === undefined
      ? fault("NoLeader", `${text}; try again`)
      : fault("StoreUnavailable", `${text}: ${reason}`);
  }

  #faultOf(error: unknown, path: string): ApiReply {
    if (error instanceof OperatingError && error.code === "StoreUnavailable") {
      return fault("StoreUnavailable", error.message);
    }
    if (error instanceof OperatingError && error.code === "NotLeader") return fault("NoLeader", error.message);
    this.#deps.logger.error({ error, path }, "a call of the API failed");
    return fault("Internal", "the manager failed to answer; its log says why");
  }
}

function send(outgoing: ServerResponse, reply: ApiReply, headers: Readonly<Record<string, string>> = {}): void {
  const text = JSON.stringify(reply.body);
  sendText(outgoing, { status: reply.status, text, headers: { "content-type": "application/json", ...headers } });
}

function sendText(
  outgoing: ServerResponse,
  reply: { readonly status: number; readonly text: string; readonly headers: Readonly<Record<string, string>> },
): void {
  outgoing.writeHead(reply.status, { ...reply.headers, "content-length": String(Buffer.byteLength(reply.text)) });
  outgoing.end(reply.text);
}
