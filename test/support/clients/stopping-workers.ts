/** A scenario for every blocking pop command: a blocked worker disconnects just before a job is pushed to its queue. */

import { waitFor } from "../wait-for.ts";
import type { Decoded } from "./reply-decoder.ts";
import type { RespClient } from "./resp-client.ts";

/** The commands for one kind of queue. `@` stands for the queue's key. */
export interface QueueKind {
  readonly create?: string;
  readonly pop: string;
  readonly push: string;
  /** A non-blocking command that takes a job which no worker has received. */
  readonly take: string;
}

const LIST = { push: "RPUSH @ job", take: "LPOP @" };
const ZSET = { push: "ZADD @ 1 job", take: "ZMPOP 1 @ MIN" };

export const QUEUE_KINDS: readonly QueueKind[] = [
  { ...LIST, pop: "BRPOP @ 0" },
  { ...LIST, pop: "BLPOP @ 0" },
  { ...LIST, pop: "BLMPOP 0 1 @ LEFT COUNT 2" },
  { ...LIST, pop: "BLMOVE @ {@}taken LEFT RIGHT 0" },
  { ...LIST, pop: "BRPOPLPUSH @ {@}taken 0" },
  { ...LIST, pop: "BLPOP idle-1 idle-2 @ 0" },
  { ...ZSET, pop: "BZPOPMIN @ 0" },
  { ...ZSET, pop: "BZPOPMAX @ 0" },
  { ...ZSET, pop: "BZMPOP 0 3 idle-1 idle-2 @ MIN" },
  {
    create: "XGROUP CREATE @ g $ MKSTREAM",
    pop: "XREADGROUP GROUP g worker NOACK BLOCK 0 STREAMS @ >",
    push: "XADD @ * name job",
    take: "XREADGROUP GROUP g other STREAMS @ >",
  },
];

export interface QueueClients {
  readonly worker: RespClient;
  /** Another connection to the worker's node. */
  readonly neighbour: RespClient;
  readonly producer: RespClient;
}

/** Sends the blocking command `pop` from the worker, and resolves once it is blocked on the node that leads the slot of `key`. */
export async function block(
  { worker, neighbour }: Omit<QueueClients, "producer">,
  pop: string,
  key: string,
): Promise<{ readonly id: number; readonly replies: Promise<Decoded[]> }> {
  const id = Number(await worker.ask("CLIENT", "ID"));
  const replies = worker.pipeline(...pop.replaceAll("@", key).split("; "));
  await waitFor(async () => /flags=\w*b/.test(`${await neighbour.ask("CLIENT", "LIST", "ID", id)}`));
  // These reads use the same links between nodes as the pop, so their replies show that the pop has arrived.
  // A pop over several slots needs a second round trip.
  for (let i = 0; i < 2; i++) await neighbour.ask("EXISTS", key, "idle-1", "idle-2");
  return { id, replies };
}

/**
 * Disconnects a blocked worker, and immediately pushes a job. Returns whether the queue then holds that job exactly once.
 * Deletes its keys before it returns.
 */
export async function keepsJob(clients: QueueClients, kind: QueueKind, key: string): Promise<boolean> {
  const { worker, neighbour, producer } = clients;
  const run = (...lines: string[]) => producer.askAll(lines.map((line) => line.replaceAll("@", key)));
  await run("DEL @", ...(kind.create === undefined ? [] : [kind.create]));
  const { id } = await block(clients, kind.pop, key);
  worker.close();
  await run(kind.push);
  await waitFor(async () => (await neighbour.ask("CLIENT", "LIST", "ID", id)) === "");
  const [first, second] = await run(kind.take, kind.take, "DEL @ {@}taken");
  return first !== null && second === null;
}
