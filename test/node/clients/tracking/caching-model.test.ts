/**
 * Tests clients that cache every reply until they receive an invalidation, while other clients write and faults are injected.
 * After the faults have ended, every value that is still cached must equal the value in the cluster.
 */

import { expect, it } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { Decoded } from "../../../support/clients/reply-decoder.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { waitFor } from "../../../support/wait-for.ts";

const KEYS = [..."abcdefghijkl"];
const MODES = ["", " BCAST", " OPTIN", " NOLOOP", " BCAST NOLOOP"];
const ROUNDS = 40;
const STEPS = 25;

let cluster: Harness;

class Cacher {
  readonly cache = new Map<string, Decoded>();
  readonly client: RespClient;
  readonly mode: string;

  constructor(client: RespClient, mode: string) {
    this.client = client;
    this.mode = mode;
    client.onPush = (push) => {
      const [, keys] = push as [string, string[] | null];
      for (const key of keys ?? KEYS) this.cache.delete(key);
    };
  }

  /** Sends the commands `before` and then `last`, whose reply holds the values of `keys`, and caches those values. */
  read(keys: readonly string[], before: readonly string[], last: string): Promise<unknown> {
    if (this.mode === " OPTIN") void this.client.call("CLIENT CACHING yes");
    for (const line of before) void this.client.call(line);
    return this.client.call(last, (reply) => {
      if (!Array.isArray(reply) && reply instanceof Object) return;
      const values = last.startsWith("GET") ? [reply] : (reply as Decoded[]);
      for (const [i, key] of keys.entries()) this.cache.set(key, values[i] as Decoded);
    });
  }

  /** Sends a write. With NOLOOP, the client gets no invalidation for its own write, so it drops the key itself. */
  write(key: string, line: string): Promise<unknown> {
    return this.client.call(line, () => this.mode.includes("NOLOOP") && this.cache.delete(key));
  }
}

class Model {
  readonly cachers: Cacher[] = [];
  readonly writers: RespClient[] = [];
  readonly #random: Prng;
  #pending: Promise<unknown>[] = [];
  #heals: (() => void)[] = [];
  #valueCount = 0;

  constructor(seed: number) {
    this.#random = new Prng(seed);
  }

  async round(): Promise<void> {
    const faultAt = this.#random.nextBelow(2 * STEPS);
    for (let step = 0; step < STEPS; step++) {
      if (step === faultAt) this.#fault();
      this.#pending.push(this.#command());
      for (let turns = this.#random.nextBelow(3); turns > 0; turns--) await nextTurn();
    }
    for (const heal of this.#heals.splice(0)) heal();
    await cluster.links.connect();
    await Promise.all(this.#pending.splice(0));
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.#random.nextBelow(all.length)] as T;
  }

  #command(): Promise<unknown> {
    const [key, other, cacher] = [this.#pick(KEYS), this.#pick(KEYS), this.#pick(this.cachers)];
    const value = ++this.#valueCount;
    const read = () => cacher.read([key], [], `GET ${key}`);
    return this.#pick([
      read,
      read,
      () => cacher.read([key, other], [], `MGET ${key} ${other}`),
      () => cacher.read([key], [], `EVAL return{redis.call('get',KEYS[1])} 1 ${key}`),
      () => cacher.read([key], ["MULTI", `GET ${key}`], "EXEC"),
      () => Promise.all([cacher.write(key, `SET ${key} ${value}`), read()]),
      () => Promise.all([read(), cacher.write(key, `SETNX ${key} ${value}`)]),
      () => this.#pick(this.writers).call(`SET ${key} ${value}`),
      () => this.#pick(this.writers).call(this.#pick([`DEL ${key}`, `MSET ${key} ${value} ${other} ${value}`])),
    ])();
  }

  #fault(): void {
    const { links, topology } = cluster;
    const [node, slot] = [this.#random.nextBelow(3), this.#random.nextBelow(4)];
    const writer = this.writers[node] as RespClient;
    this.#pick<() => unknown>([
      () => links.cut(),
      () => links.disconnect(),
      () => this.#heals.push(links.hold(this.#pick(["requests", "answers"] as const))),
      () => cluster.move(slot, node),
      () => {
        const late = this.#random.nextBelow(3);
        topology.lag(late);
        cluster.move(slot, node);
        this.#heals.push(() => topology.catchUp(late));
      },
      () => Object.assign(cluster.node(node).executors.find(tableId(1), slot) ?? {}, { missNext: 3 }),
      () => this.#pending.push(writer.call("FLUSHDB")),
      () => this.#pending.push(writer.call(`CONFIG SET tracking-table-max-keys ${this.#pick([3, 0, 0])}`)),
    ])();
  }
}

it.each(seeds({ first: 1, count: 3 }))(
  "no client-side cache keeps a stale value (seed %i)",
  async (seed) => {
    cluster = await startThreeNodes();
    const model = new Model(seed);
    for (const node of [0, 1, 2]) {
      model.writers.push(await cluster.client(node, "AUTH admin root"));
      for (const mode of MODES) {
        model.cachers.push(new Cacher(await cluster.client(node, "HELLO 3", `CLIENT TRACKING on${mode}`), mode));
      }
    }
    let keptCount = 0;
    for (let round = 0; round < ROUNDS; round++) {
      await model.round();
      const values = (await model.writers[0]?.call(`MGET ${KEYS.join(" ")}`)) as Decoded[];
      const findStale = () =>
        model.cachers.flatMap(({ cache, mode }, i) =>
          [...cache].filter(([key, value]) => value !== values[KEYS.indexOf(key)]).map((one) => `${i}${mode}: ${one}`),
        );
      await waitFor(() => findStale().length === 0).catch(() => expect(findStale(), `round ${round}`).toEqual([]));
      for (const { cache } of model.cachers) keptCount += cache.size;
    }
    // Some values must stay cached, because a node that kept invalidating all keys would also pass the check above.
    expect(keptCount).toBeGreaterThan(2 * ROUNDS);
  },
  hangLimitMs(),
);
