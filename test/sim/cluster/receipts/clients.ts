/** The connections of the receipt stories. They check what a reply shows by itself, and judge.ts checks the rest in the end. */

import { present } from "../../../../node/base/assert.ts";
import { OVERTAKEN } from "../../../../node/calls/replies/refusals.ts";
import { type Decoded, isErrorReply } from "../../../support/clients/reply-decoder.ts";
import type { NodeProcess } from "../machine.ts";
import { Connection } from "../ordered/connection.ts";
import type { ReceiptCluster } from "./cluster.ts";
import { commandsOf, GROUP, PLACES, type Plan, type Request, tokenOf, tokensIn } from "./requests.ts";

/** Sends one pipeline at a time. */
export class Client {
  readonly requests: Request[] = [];
  readonly #cluster: ReceiptCluster;
  readonly #connection: Connection;
  /** The pipeline in flight, with the number of commands of each request. */
  #sent = new Map<Request, number>();

  constructor(cluster: ReceiptCluster, node: NodeProcess) {
    this.#cluster = cluster;
    this.#connection = new Connection(node);
  }

  get isWaiting(): boolean {
    return this.#sent.size > 0 && this.#connection.node.process.isAlive;
  }

  send(plans: readonly Plan[]): readonly Request[] {
    const cluster = this.#cluster;
    const pipeline: Request[] = [];
    const commands: string[][] = [];
    for (const plan of plans) {
      const request: Request = { ...plan, number: ++cluster.requestCount, pipeline, outcome: "open", replies: [] };
      const its = commandsOf(request, cluster.keyOf);
      pipeline.push(request);
      commands.push(...its);
      this.#sent.set(request, its.length);
      cluster.world.note(`${tokenOf(request.number)} is sent: ${plan.wrapping} ${plan.steps.join(" ")}`);
    }
    this.requests.push(...pipeline);
    this.#connection.send(commands);
    return pipeline;
  }

  /** Takes the pipeline's replies, once all have arrived. */
  poll(): void {
    const replies = this.#sent.size > 0 ? this.#connection.replies() : undefined;
    if (replies === undefined) return;
    const answered = [...this.#sent].map(([request, count]) => ({ request, its: replies.splice(0, count) }));
    this.#sent = new Map();
    // Whether a request was overtaken depends on the outcomes of the later ones.
    for (const { request, its } of answered.reverse())
      this.#take(request, its.find(isErrorReply) ?? its.at(-1) ?? null);
  }

  #take(request: Request, reply: Decoded): void {
    const { world, isExcused } = this.#cluster;
    const token = tokenOf(request.number);
    const error = isErrorReply(reply) ? reply.error : undefined;
    request.outcome = "refused";
    if (error === undefined && (reply !== null || request.wrapping !== "watch")) {
      request.outcome = "done";
      request.replies = request.wrapping !== "none" && Array.isArray(reply) ? reply : [reply];
    } else if (error?.startsWith("ERR outcome unknown")) {
      request.outcome = "unknown";
      if (!isExcused) world.fail(`needless doubt: ${token} got ${error}`);
    } else if (error === OVERTAKEN) {
      world.count("requests overtaken");
      if (!isOvertaken(request)) world.fail(`needless refusal: no later request has overtaken ${token}`);
    } else if (error !== undefined && !(isExcused && error.startsWith("CLUSTERDOWN")))
      world.fail(`error reply: ${token} got ${error}`);
    world.count(`requests ${request.outcome}`);
    world.note(`${token} is ${request.outcome}`, { reply: JSON.stringify(reply).slice(-80) });
  }
}

/** Whether a later request of the pipeline may have run in the same slot. A transaction may use any slot. */
function isOvertaken(request: Request): boolean {
  const { pipeline, wrapping, steps } = request;
  return pipeline.slice(pipeline.indexOf(request) + 1).some((later) => {
    const isRelated = wrapping !== "none" || later.wrapping !== "none" || later.steps[0]?.[1] === steps[0]?.[1];
    return isRelated && later.outcome !== "refused";
  });
}

export const JOB_KINDS = ["pushJob", "pushMovedJob", "addStreamJob"] as const;
export type JobKind = (typeof JOB_KINDS)[number];

/** Takes jobs from one queue with a blocking command that has no timeout. Reconnects if its node closes the connection. */
export class Worker {
  readonly kind: JobKind;
  readonly slot: number;
  readonly key: string;
  readonly jobs: string[] = [];
  /** How often the node has closed the connection. Each time may cost one job. */
  closedCount = 0;
  readonly #cluster: ReceiptCluster;
  #connection: Connection | undefined;

  constructor(cluster: ReceiptCluster, kind: JobKind, slot: number) {
    this.#cluster = cluster;
    this.kind = kind;
    this.slot = slot;
    this.key = cluster.keyOf(PLACES[kind], slot);
  }

  poll(): void {
    const { world, forwarder } = this.#cluster;
    if (this.#connection?.isWaiting) return;
    if (this.#connection === undefined || this.#connection.isClosed) {
      this.#connection = new Connection(present(forwarder.node, "a running node"), () => {
        this.closedCount++;
        world.count("workers disconnected");
        return this.#cluster.isExcused;
      });
    } else this.#take(this.#connection.replies()?.[0]);
    this.#connection.send([this.#command]);
  }

  stop(): void {
    this.#connection?.close();
  }

  #take(reply: Decoded | undefined): void {
    const { world, isExcused } = this.#cluster;
    const jobs = tokensIn(reply);
    world.note(`the worker of ${this.key} gets ${JSON.stringify(reply)}`);
    this.jobs.push(...jobs);
    if (jobs.length === 1) world.count("jobs");
    else if (!(isExcused && isErrorReply(reply) && reply.error.startsWith("CLUSTERDOWN")))
      world.fail(`error reply: the worker of ${this.key} got ${JSON.stringify(reply)}`);
  }

  get #command(): string[] {
    const { kind, key, slot } = this;
    if (kind === "pushJob") return ["BRPOP", key, "0"];
    if (kind === "pushMovedJob") return ["BLMOVE", key, this.#cluster.keyOf("taken", slot), "RIGHT", "LEFT", "0"];
    return ["XREADGROUP", "GROUP", GROUP, "one", "COUNT", "1", "BLOCK", "0", "STREAMS", key, ">"];
  }
}
