/** A simulated cluster whose clients are all connected to one node, the forwarder. No fault ends that node's process. */

import { present } from "../../../../node/base/assert.ts";
import { every, type Timer } from "../../../../node/base/clock.ts";
import { replicaOn } from "../../../../operator/manager/core/together.ts";
import { type Decoded, isErrorReply } from "../../../support/clients/reply-decoder.ts";
import { CONVERGE_MS } from "../cluster.ts";
import type { Machine } from "../machine.ts";
import { OrderedCluster } from "../ordered/cluster.ts";
import { Connection } from "../ordered/connection.ts";
import { findSlotKeys } from "../slot-keys.ts";
import { replicasOfFirst, WARM_UP_MS } from "../synchronous/story-steps.ts";
import { Client, JOB_KINDS, Worker } from "./clients.ts";
import { judge } from "./judge.ts";
import { GROUP, PLACES, type Plan, type Request } from "./requests.ts";

const POLL_MS = 10;

export class ReceiptCluster extends OrderedCluster {
  /** Whether `outcome unknown`, CLUSTERDOWN and a worker's closed connection are allowed. */
  isExcused = false;
  requestCount = 0;
  readonly writers: Client[] = [];
  /** One worker for each kind of job. The first one's queue is in slot 0. */
  readonly workers: Worker[] = [];
  readonly #tags = findSlotKeys(this.shape.slots);
  #forwarder: Machine | undefined;
  #subscriber: Connection | undefined;
  #polling: Timer | undefined;

  readonly keyOf = (name: string, slot: number): string => `{${this.#tags[slot]}}${name}`;

  get forwarder(): Machine {
    return present(this.#forwarder, "a forwarder");
  }

  get requests(): Request[] {
    return this.writers.flatMap(({ requests }) => requests);
  }

  /** Chooses the forwarder, which has no replica of slot 0 if there is such a node. Creates the keys, and starts the workers. */
  async prepare(): Promise<void> {
    const { world, machines } = this;
    const slots = [...this.slots.keys()];
    const first = present(this.slots[0], "a slot");
    this.#forwarder = machines.find(({ id }) => !replicaOn(first, id)) ?? replicasOfFirst(this)[1];
    world.note(`${this.forwarder.host} is the forwarder`);
    this.#subscriber = new Connection(present(this.forwarder.node, "a running node"));
    this.#subscriber.send(slots.map((slot) => ["SUBSCRIBE", this.keyOf(PLACES.publish, slot)]));
    await this.#ask(
      slots.flatMap((slot) => [
        ["SET", this.keyOf(PLACES.append, slot), "^"],
        ["XGROUP", "CREATE", this.keyOf(PLACES.addStreamJob, slot), GROUP, "0", "MKSTREAM"],
      ]),
    );
    for (const [at, kind] of JOB_KINDS.entries()) this.workers.push(new Worker(this, kind, at % slots.length));
    this.#polling = every(world.clock, POLL_MS, () => {
      for (const client of [...this.writers, ...this.workers]) client.poll();
    });
    // A script's first run waits until the other nodes have the script.
    this.send([{ wrapping: "script", steps: [["append", 0]] }]);
    await world.pass(WARM_UP_MS);
  }

  /** Opens a connection. If `machine` is not the forwarder, the replies may never come. */
  connect(machine = this.forwarder): Client {
    const client = new Client(this, present(machine.node, "a running node"));
    this.writers.push(client);
    return client;
  }

  /** Sends a pipeline on a new connection. */
  send(plans: readonly Plan[], machine?: Machine): readonly Request[] {
    return this.connect(machine).send(plans);
  }

  async awaitReplies(): Promise<void> {
    const isAnswered = () => !this.writers.some(({ isWaiting }) => isWaiting);
    await this.world.pass(CONVERGE_MS, isAnswered);
    if (!isAnswered()) throw new Error("late: a pipeline has got no reply");
  }

  override async finish(): Promise<number> {
    const { world, workers } = this;
    const countJobs = () => workers.reduce((sum, { jobs }) => sum + jobs.length, 0);
    await this.awaitReplies();
    // These reads return only once every slot is served again. After that, a worker that gets nothing has an empty queue.
    await this.#ask(this.slots.map((_, slot) => ["EXISTS", this.keyOf(PLACES.append, slot)]));
    for (let count = -1; count < countJobs(); await world.pass(300)) count = countJobs();
    this.#polling?.cancel();
    for (const worker of workers) worker.stop();
    await this.calmDown();
    judge(this, await this.#readContents());
    for (const [fate, count] of Object.entries(this.forwarder.node?.calls?.doubts.counts ?? {}))
      if (count > 0) world.count(`runs with a lost reply that ended as ${fate}`);
    return await super.finish();
  }

  async #readContents(): Promise<Map<string, Decoded>> {
    const reads = [...this.slots.keys()].flatMap((slot) => [
      ["GET", this.keyOf(PLACES.append, slot)],
      ["SMEMBERS", this.keyOf(PLACES.add, slot)],
      ["LRANGE", this.keyOf(PLACES.pushLong, slot), "0", "-1"],
    ]);
    const replies = await this.#ask(reads);
    const contents = new Map<string, Decoded>(reads.map(([, key = ""], at) => [key, replies[at] ?? null]));
    for (const { key, jobs } of this.workers) contents.set(key, jobs);
    const messages = (this.#subscriber?.replies() ?? []).filter((reply) => Array.isArray(reply));
    for (const [channel, its] of Map.groupBy(messages, ([, channel]) => String(channel))) contents.set(channel, its);
    return contents;
  }

  async #ask(commands: readonly (readonly string[])[]): Promise<Decoded[]> {
    const connection = new Connection(present(this.forwarder.node, "a running node"));
    connection.send(commands);
    await this.world.pass(CONVERGE_MS, () => !connection.isWaiting);
    const replies = connection.replies();
    if (replies === undefined || replies.some(isErrorReply))
      throw new Error(
        `error reply: ${commands[0]?.join(" ")} and others got ${JSON.stringify(replies?.find(isErrorReply))}`,
      );
    return replies;
  }
}
