/**
 * The managers of a simulated cluster, and simulated HTTP calls to them. A request is delivered even after its caller gives up.
 */

import { assert, present } from "../../../node/base/assert.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import { type ApiReply, fault } from "../../../operator/manager/api/api-reply.ts";
import type { Liveness } from "../../../operator/manager/failover/liveness-probe.ts";
import type { LeaderSession } from "../../../operator/manager/leader-session.ts";
import { findRoute } from "../../support/managers/find-route.ts";
import { SimulatedManager } from "../../support/managers/simulated-managers.ts";
import type { Network } from "./network.ts";
import { Process, type SimulatedWorld } from "./world.ts";

export const MANAGER_HOSTS = ["m0", "m1"];
const SCHEME = "http://";
const PULSE_TIMEOUT_MS = 400;
const HEARTBEAT_GAP_MS = 1200;
const NO_ANSWER = new OperatingError("HttpFailed", "no answer");

interface Request {
  readonly method: string;
  readonly path: string;
  readonly body?: string | undefined;
  readonly isPassedOn?: boolean;
}

interface Call extends Request {
  readonly baseUrl: string;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

export class Managers {
  readonly running = new Map<string, SimulatedManager>();
  /** The fraction of requests that are delayed by up to 5 s. */
  lateShare = 0;
  /** Hosts whose requests to the managers, and the replies, are dropped. These hosts still answer liveness probes. */
  readonly unheard = new Set<string>();
  /** Called synchronously when the leading manager receives a request. */
  onRequest: ((request: Request) => void) | undefined;
  /** Called synchronously when a node receives a manager's reply. */
  onReply: ((request: Request, replyBytes: number) => void) | undefined;
  /** The heartbeats that have reached a leading manager. */
  readonly #heartbeats: { readonly nodeId: string; readonly atMs: number; readonly session: LeaderSession }[] = [];
  readonly #world: SimulatedWorld;
  readonly #network: Network;
  readonly #pulseOf: (node: TopologyNode) => Liveness;

  constructor(world: SimulatedWorld, network: Network, pulseOf: (node: TopologyNode) => Liveness) {
    this.#world = world;
    this.#network = network;
    this.#pulseOf = pulseOf;
    for (const host of MANAGER_HOSTS) this.start(host);
  }

  get leadingHost(): string | undefined {
    return [...this.running].find(([, manager]) => manager.isLeading && !manager.isPaused)?.[0];
  }

  get session(): LeaderSession | undefined {
    return this.running.get(this.leadingHost ?? "")?.session;
  }

  start(host: string): void {
    const world = this.#world;
    const manager: SimulatedManager = new SimulatedManager(world, {
      url: SCHEME + host,
      clock: new Process(world, host),
      options: { heartbeatMs: 500, aliveMs: 2000 },
      deps: {
        logger: world.loggerOf(host),
        managerLevels: () => [MAX_FEATURE_LEVEL],
        onFailover: () => world.count("failovers"),
        probeLiveness: (node) =>
          new Promise((resolve) => {
            manager.clock.after(PULSE_TIMEOUT_MS, () => resolve("silent"));
            this.#network.carry(host, node.host, () => {
              const pulse = this.#pulseOf(node);
              if (pulse !== "silent")
                this.#network.carry(node.host, host, () => manager.clock.after(0, () => resolve(pulse)));
            });
          }),
      },
    });
    this.running.set(host, manager);
  }

  /** Whether the manager that led at `decidedMs` received the node's heartbeats without a gap from `fromMs` to `untilMs`. */
  hasWatched(
    nodeId: string,
    { fromMs, untilMs, decidedMs }: Record<"fromMs" | "untilMs" | "decidedMs", number>,
  ): boolean {
    const decider = this.#heartbeats.findLast(({ atMs }) => atMs <= decidedMs)?.session;
    const heard = this.#heartbeats.filter((one) => one.nodeId === nodeId && one.session === decider);
    for (let ms = fromMs; ms <= untilMs; ms += 100)
      if (!heard.some(({ atMs }) => atMs <= ms && atMs > ms - HEARTBEAT_GAP_MS)) return false;
    return true;
  }

  /** Sends an administrator's or the operator's request to the leading manager. Drops the request if no manager leads. */
  order(method: string, path: string, body: object): void {
    const host = this.leadingHost;
    if (host === undefined) return;
    const request = { method, path, body: JSON.stringify({ expectedEpoch: this.session?.state?.epoch, ...body }) };
    this.#send({ from: "person", to: host }, request, (reply) => {
      this.#world.note(`${method} ${path} ${request.body}`, reply);
    });
  }

  call(caller: Process, call: Call): Promise<{ status: number; headers: Record<string, string>; body: Buffer }> {
    return new Promise((resolve, reject) => {
      call.signal?.throwIfAborted();
      const end = (reply?: ApiReply) => {
        timer.cancel();
        call.signal?.removeEventListener("abort", giveUp);
        if (reply === undefined) return reject(NO_ANSWER);
        const body = Buffer.from(JSON.stringify(reply.body));
        this.onReply?.(call, body.length);
        resolve({ status: reply.status, headers: {}, body });
      };
      const giveUp = () => end();
      const timer = caller.after(call.timeoutMs, giveUp);
      call.signal?.addEventListener("abort", giveUp);
      this.#send({ from: caller.host, to: call.baseUrl.slice(SCHEME.length) }, call, (reply) =>
        caller.enter(() => end(reply)),
      );
    });
  }

  #send({ from, to }: { from: string; to: string }, request: Request, done: (reply?: ApiReply) => void): void {
    const { clock, random } = this.#world;
    const answer = (reply?: ApiReply) =>
      this.#network.carry(to, from, () => done(this.unheard.has(from) ? undefined : reply));
    const arrive = () => {
      const manager = this.running.get(to);
      if (manager === undefined || this.unheard.has(from)) answer();
      else
        manager.clock.after(
          0,
          () =>
            void this.#answer({ host: to, manager }, request).then(answer, (error) =>
              this.#world.fail(messageOf(error)),
            ),
        );
    };
    if (random.nextFloat() < this.lateShare)
      clock.after(random.nextBelow(5000), () => this.#network.carry(from, to, arrive));
    else this.#network.carry(from, to, arrive);
  }

  async #answer({ host, manager }: { host: string; manager: SimulatedManager }, request: Request): Promise<ApiReply> {
    if (manager.isLeading) {
      const session = present(manager.session, "a leader's session");
      this.onRequest?.(request);
      const body = request.body && JSON.parse(request.body);
      if (request.path === "/v1/nodes/heartbeat")
        this.#heartbeats.push({ nodeId: body.nodeId, atMs: this.#world.nowMs, session });
      return await runRoute(session, request, body);
    }
    const to = manager.leaderUrl?.slice(SCHEME.length) ?? host;
    const noLeader = fault("NoLeader", "no manager leads");
    if (to === host || request.isPassedOn) return noLeader;
    return await new Promise((resolve) =>
      this.#send({ from: host, to }, { ...request, isPassedOn: true }, (reply) => resolve(reply ?? noLeader)),
    );
  }
}

export async function runRoute(session: LeaderSession, request: Request, body: unknown): Promise<ApiReply> {
  const [path = "", query] = request.path.split("?");
  const match = findRoute(request.method, path);
  const { state, clock } = session;
  assert(state !== undefined, "the session has a state");
  const { signal } = new AbortController();
  try {
    const reply = await match.route.run(
      { session, state, nowMs: clock.monotonicMs(), wallMs: clock.wallMs(), params: match.params, signal },
      { query: query && Object.fromEntries(new URLSearchParams(query)), body },
    );
    if (reply.status === 400) throw new Error(`bad request: ${path} ${JSON.stringify(reply.body)}`);
    return reply;
  } catch (error) {
    if (codeOf(error) === "StoreUnavailable") return fault("StoreUnavailable", messageOf(error));
    if (codeOf(error) === "NotLeader") return fault("NoLeader", messageOf(error));
    throw error;
  }
}
