/** Times one family of commands on a rival, at a leader, and through a node that forwards to that leader. */

import { encode, RespClient } from "../../support/clients/resp-client.ts";
import { CountingClient } from "../large-values/client.ts";
import type { CommandCase, Family } from "./cases.ts";
import { askAt, type Comparison, type Cost, costOf, type Side } from "./sides.ts";

export type Sides = Readonly<Record<"theirs" | "leader" | "forwarded", Side>>;

interface Pipeline {
  readonly bytes: Buffer;
  readonly replyCount: number;
}

/** The CPU time that a sample should take at the leader and its follower. */
const SAMPLE_CPU_MS = 70;
/** The CPU time for which each route runs before the first sample, so that V8 has compiled its code. */
const WARM_CPU_MS = 400;
/** A case cycles through at most this many different pipelines, or this many bytes. */
const MAX_PIPELINES = 200;
const MAX_PIPELINE_BYTES = 8_000_000;

/** Fills both sides, and yields the comparison of each case. @throws Error if a command fails. */
export async function* compareFamily(
  { fill, cases }: Family,
  sides: Sides,
  rounds: number,
): AsyncGenerator<Omit<Comparison, "family" | "rival">> {
  const data = ["FLUSHALL", ...fill()];
  for (const { port } of [sides.theirs, sides.leader]) await askAt(port, data);
  const subscribers = [sides.theirs, sides.leader].map(({ port }) => new RespClient(port));
  try {
    for (const subscriber of subscribers) {
      await subscriber.ask("SUBSCRIBE", "news");
      subscriber.socket.removeAllListeners("data").resume();
    }
    for (const one of cases) yield { title: one.title, ...(await compareCase(one, sides, rounds)) };
  } finally {
    for (const subscriber of subscribers) subscriber.close();
  }
}

/** Returns the costs of one step. */
async function compareCase(one: CommandCase, sides: Sides, rounds: number): Promise<Record<keyof Sides, Cost[]>> {
  const pipelines = encodePipelines(one);
  const senders = {
    theirs: new Sender(sides.theirs, pipelines),
    leader: new Sender(sides.leader, pipelines),
    forwarded: new Sender(sides.forwarded, pipelines),
  };
  try {
    await senders.forwarded.warmUp();
    const count = Math.ceil(SAMPLE_CPU_MS / (await senders.leader.warmUp()));
    await senders.theirs.send(count);
    const costs: Record<keyof Sides, Cost[]> = { theirs: [], leader: [], forwarded: [] };
    const stepCount = count * one.depth;
    for (let round = 0; round < rounds; round++) {
      for (const name of ["theirs", "leader", "forwarded"] as const) {
        const { wallMs, cpuMs } = await senders[name].send(count);
        costs[name].push({ wallMs: wallMs / stepCount, cpuMs: cpuMs / stepCount });
      }
    }
    return costs;
  } catch (cause) {
    throw new Error(`the case "${one.title}" failed`, { cause });
  } finally {
    for (const sender of Object.values(senders)) sender.close();
  }
}

function encodePipelines({ step, depth }: CommandCase): Pipeline[] {
  const pipelines: Pipeline[] = [];
  for (let sizeBytes = 0; sizeBytes < MAX_PIPELINE_BYTES && pipelines.length < MAX_PIPELINES;) {
    const commands = Array.from({ length: depth }, (_, i) => step(pipelines.length * depth + i)).flat();
    const bytes = Buffer.concat(commands.map((one) => encode(typeof one === "string" ? one.split(" ") : one)));
    pipelines.push({ bytes, replyCount: commands.length });
    sizeBytes += bytes.length;
  }
  return pipelines;
}

/** Sends a case's pipelines over one connection, each after the replies to the one before. */
class Sender {
  readonly #side: Side;
  readonly #pipelines: readonly Pipeline[];
  readonly #client: CountingClient;
  #sentCount = 0;

  constructor(side: Side, pipelines: readonly Pipeline[]) {
    this.#side = side;
    this.#pipelines = pipelines;
    this.#client = new CountingClient(side.port);
  }

  /** Sends pipelines for WARM_CPU_MS, and returns the CPU time that one of the last took. */
  async warmUp(): Promise<number> {
    for (let count = 1, spentMs = 0; ; count = Math.ceil(1.5 * count)) {
      const { cpuMs } = await this.send(count);
      spentMs += cpuMs;
      if (spentMs >= WARM_CPU_MS) return cpuMs / count;
    }
  }

  async send(count: number): Promise<Cost> {
    const cost = await costOf(this.#side.pids, async () => {
      for (let i = 0; i < count; i++) {
        const { bytes, replyCount } = this.#pipelines[this.#sentCount++ % this.#pipelines.length] as Pipeline;
        let lastReply = this.#client.send([bytes]);
        for (let reply = 1; reply < replyCount; reply++) lastReply = this.#client.send([]);
        await lastReply;
      }
    });
    const [error] = this.#client.errors;
    if (error !== undefined) throw new Error(`port ${this.#side.port} replied: ${error}`);
    return cost;
  }

  close(): void {
    this.#client.close();
  }
}
