/**
 * The manager's HTTP server. It authenticates each request with the cluster secret,
 * and then routes it or forwards it to the leading manager.
 * Each reply carries a proof that the manager knows the secret too.
 * The routes are in routes.ts, and the rules for the read-only token in read-only.ts.
 * With TLS, a client certificate is optional, because human users have none. An invalid certificate is refused.
 * Limits: body sizes (body-reader.ts), 16 KiB of headers (the limit of Node.js), 60 s for a request, 2,048 connections.
 */

import type { IncomingMessage, Server } from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { getRequestListener, type HttpBindings } from "@hono/node-server";
import { type Context, Hono } from "hono";
import { sha256 } from "../../../node/base/auth/mac.ts";
import { readOnlyTokenOf } from "../../../node/base/auth/read-only-token.ts";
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
import { CLEAR_TEXT_REFUSAL, leavesMachine } from "../../../node/base/network/clear-text.ts";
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
import type { Route } from "./routes/route.ts";
import { patternOf, ROUTES } from "./routes.ts";

export interface ApiServerOptions {
  readonly host: string;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  /** Whether API calls from other machines are refused (base/network/clear-text.ts). */
  readonly isConfined?: boolean;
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
/** The long polls, which end as soon as the manager stops. */
const POLLS = ["GET /v1/topology", "POST /v1/verify/poll", "POST /v1/insight/poll"];
const JSON_TYPE = { "content-type": "application/json" };
const CLOSE = { connection: "close" };
const NO_BODY: JsonBody = { ok: true, value: undefined };

const FAULT_TEXTS: Readonly<Record<RequestFault, string>> = {
  ProofMissing: "the request has no complete proof of the cluster's secret (headers pika-*)",
  ProtocolVersion: "the request speaks another version of the protocol",
  ProofWrong: "the request's proof does not match this cluster's secret",
  ChallengeStale: "the request's challenge is not current; use the one in this reply",
};

type ApiEnv = { Bindings: HttpBindings };
/** The route that a request matches, or the error for a request that matches none. */
type Target = { readonly route: Route } | { readonly route?: undefined; readonly refusal: ApiReply };

interface ProvenRequest {
  readonly incoming: IncomingMessage;
  readonly route: Route;
  readonly params: Readonly<Record<string, string>>;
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
    // `hostname` stands in for the Host header, which health checks over HTTP/1.0 omit.
    const serve = getRequestListener(this.#createApp().fetch, { hostname: "localhost" });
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

  #createApp(): Hono<ApiEnv> {
    const { metrics, unreadyReason } = this.#deps;
    const app = new Hono<ApiEnv>();
    app.use(async (c, next) => {
      const refusal = this.#refused.get(c.env.incoming.socket);
      return refusal === undefined ? await next() : respond(fault("CertificateRefused", refusal), CLOSE);
    });
    // These four paths need no authentication.
    app.get("/healthz", (c) => c.text("ok\n"));
    app.get("/readyz", (c) => {
      const reason = unreadyReason();
      return c.text(`${reason ?? "ok"}\n`, reason === undefined ? 200 : 503);
    });
    app.get("/metrics", async (c) => c.body(await metrics.text(), 200, { "content-type": metrics.contentType }));
    app.get("/openapi.json", () => {
      this.#openApi ??= answer(makeOpenApi(this.#options.programVersion));
      return respond(this.#openApi);
    });
    for (const route of ROUTES) app.on(route.method, patternOf(route.path), (c) => this.#serve(c, { route }));
    for (const [path, routes] of Map.groupBy(ROUTES, (route) => route.path)) {
      const methods = routes.map(({ method }) => method).join(", ");
      app.all(patternOf(path), (c) =>
        this.#serve(c, { refusal: fault("MethodNotAllowed", `${c.req.path} takes ${methods}`) }),
      );
    }
    app.notFound((c) => this.#serve(c, { refusal: fault("NotFound", `there is no ${c.req.path}`) }));
    app.onError((error, c) => respond(this.#faultOf(error, c.req.path)));
    return app;
  }

  /** Serves a path that needs authentication. */
  async #serve(c: Context<ApiEnv>, target: Target): Promise<Response> {
    const { incoming } = c.env;
    if (this.#options.isConfined && leavesMachine(incoming.socket))
      return respond(fault("ClearTextRefused", CLEAR_TEXT_REFUSAL), CLOSE);
    // Refuse an unauthenticated request without buffering its body.
    if (incoming.headers[PROOF_HEADERS.proof] === undefined)
      return respond(fault("ProofMissing", FAULT_TEXTS.ProofMissing));
    const body = await this.#bodies.read(incoming);
    switch (body.kind) {
      case "gone":
        return respond(fault("BadRequest", "the body is incomplete"), CLOSE);
      case "tooLarge":
        return respond(fault("BodyTooLarge", `a body has at most ${MAX_BODY_BYTES} bytes`), CLOSE);
      case "busy":
        return respond(fault("Busy", "this manager is receiving too many requests; try again"));
      case "read":
        return await this.#serveProven(c, target, body.bytes).finally(body.release);
    }
  }

  async #serveProven(c: Context<ApiEnv>, target: Target, body: Buffer): Promise<Response> {
    const { incoming } = c.env;
    // The proof covers the URL as it was sent, and hono's is normalized.
    const content = { method: incoming.method ?? "", path: incoming.url ?? "", bodyHash: sha256(body) };
    const { secrets } = this.#options;
    const tokens = secrets.map(readOnlyTokenOf);
    const checked = checkRequest([...secrets, ...tokens], { headers: incoming.headers, content, book: this.#book });
    let reply: ApiReply;
    if (!checked.ok) reply = fault(checked.fault, FAULT_TEXTS[checked.fault]);
    else if (target.route === undefined) reply = target.refusal;
    else {
      const { route } = target;
      const gone = c.req.raw.signal;
      const signal = POLLS.includes(`${route.method} ${route.path}`)
        ? AbortSignal.any([gone, this.#stopping.signal])
        : gone;
      const request = { incoming, route, params: c.req.param(), body, identity: checked.identity, signal };
      const ask = () => this.#answerAcrossLeaders(request);
      reply = await (tokens.includes(checked.secret) ? answerReadOnly(route, ask) : ask());
    }
    const { status } = reply;
    const text = JSON.stringify(reply.body);
    const nonce = checked.ok ? checked.identity.nonce : checked.nonce;
    const proof =
      checked.secret === undefined
        ? {}
        : proveReply(checked.secret, { nonce, status, challenge: this.#book.current, bodyHash: sha256(text) });
    this.#requests.inc({
      method: target.route?.method ?? "other",
      route: target.route?.path ?? "none",
      status: String(status),
    });
    return new Response(text, {
      status,
      headers: { ...JSON_TYPE, ...proof, ...(this.#stopping.signal.aborted && CLOSE) },
    });
  }

  /**
   * Answers a request. If no manager leads, tries again at each leader change for up to `LEADER_WAIT_MS`,
   * which saves the caller a retry.
   */
  async #answerAcrossLeaders(request: ProvenRequest): Promise<ApiReply> {
    const { clock, leaderChange } = this.#deps;
    for (let leftMs = LEADER_WAIT_MS; ;) {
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
    const { incoming, route, params, body, identity, signal } = request;
    const [path = ""] = (incoming.url ?? "").split("?", 1);
    const session = this.#deps.session();
    const state = session?.state;
    if (session === undefined || state === undefined) return await this.#forwardToLeader(request);
    const query = Object.fromEntries(new URLSearchParams((incoming.url ?? "").slice(path.length)));
    const cluster = identity.cluster === UNKNOWN || identity.cluster === state.clusterId ? undefined : identity.cluster;
    const refusal = session.rebuilder.refuseCall(`${route.method} ${route.path}`, {
      cluster,
      from: query.from,
    });
    if (refusal !== undefined) return refusal;
    if (cluster !== undefined) {
      return fault("WrongCluster", `this is cluster ${state.clusterId}, the caller belongs to ${identity.cluster}`);
    }
    const json = route.body === undefined ? NO_BODY : parseJsonBody(body);
    if (!json.ok) return fault("BadRequest", json.message, "");
    const { clock } = this.#deps;
    const question = { session, state, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() };
    try {
      return await route.run({ ...question, params, signal }, { query, body: json.value });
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

function respond({ status, body }: ApiReply, headers: Readonly<Record<string, string>> = {}): Response {
  return new Response(JSON.stringify(body), { status, headers: { ...JSON_TYPE, ...headers } });
}
