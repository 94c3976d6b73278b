/** Clients that read and change records of every kind, in several databases. The data is larger than a node's cache. */

import { every } from "../../../../node/base/clock.ts";
import { LONG_RECORD_BYTES } from "../../../../node/engine/long-records/head.ts";
import { isErrorReply } from "../../../support/clients/reply-decoder.ts";
import type { NodeProcess } from "../machine.ts";
import type { OrderedCluster } from "../ordered/cluster.ts";
import { Connection } from "../ordered/connection.ts";

type Command = readonly string[];

export const DATABASES = ["0", "0", "1", "5"];
const SEND_EVERY_MS = 40;
const PIPELINE_COMMANDS = 5;
const TREE_BYTES = 17_000;

interface Kind {
  readonly keyCount: number;
  /** @param text a value that differs in each call. */
  write(key: string, text: string, lifeMs: string): Command[];
}

const KINDS: Readonly<Record<string, Kind>> = {
  inline: { keyCount: 120, write: (key, text) => [["SET", key, text.padEnd(300, ".")]] },
  hash: { keyCount: 20, write: (key, text) => [["HSET", key, text.slice(-1), text]] },
  long: { keyCount: 12, write: (key, text) => [["SETRANGE", key, `${LONG_RECORD_BYTES + 100}`, text]] },
  tree: { keyCount: 3, write: (key, text) => [["SET", key, text.padEnd(TREE_BYTES, ".")]] },
  expiring: { keyCount: 20, write: (key, text, lifeMs) => [["SET", key, text, "PX", lifeMs]] },
  fields: {
    keyCount: 20,
    write: (key, text, lifeMs) => [
      ["HSET", key, text.slice(-1), text],
      ["HPEXPIRE", key, lifeMs, "FIELDS", "1", text.slice(-1)],
    ],
  },
};

/**
 * Returns a command that loads a key of any type into the cache. TYPE would not do, because it loads only a long record's head.
 */
function toRead(key: string): Command {
  return ["OBJECT", "ENCODING", key];
}

export class WarmingLoad {
  /** All error replies so far. */
  readonly errors: string[] = [];
  /** If false, the clients only read. */
  isWriting = true;
  readonly #cluster: OrderedCluster;
  readonly #connections = new Map<NodeProcess, Connection>();
  readonly #keys = Object.entries(KINDS).flatMap(([name, kind]) =>
    Array.from({ length: kind.keyCount }, (_, number) => ({ key: `${name}:${number}`, kind })),
  );
  #writeCount = 0;

  constructor(cluster: OrderedCluster) {
    this.#cluster = cluster;
  }

  /** Writes each key whose name starts with the prefix, in each database. */
  fill(prefix = ""): Promise<void> {
    return this.#sendForEach(prefix, (key, kind) => this.#write(key, kind));
  }

  /** Reads the keys that `fill` writes first. All nodes have evicted those keys by now, and only the leaders cache them again. */
  async readOldest(): Promise<void> {
    await this.#cluster.request([["SELECT", "0"], ...this.#keys.map(({ key }) => toRead(key))]);
  }

  remove(prefix: string): Promise<void> {
    return this.#sendForEach(prefix, (key) => [["DEL", key]]);
  }

  async #sendForEach(prefix: string, commandsOf: (key: string, kind: Kind) => Command[]): Promise<void> {
    const keys = this.#keys.filter(({ key }) => key.startsWith(prefix));
    for (const database of new Set(DATABASES))
      await this.#cluster.request([["SELECT", database], ...keys.flatMap(({ key, kind }) => commandsOf(key, kind))]);
  }

  /** Starts the clients, and returns a function that stops them. */
  start(): () => void {
    const timer = every(this.#cluster.world.clock, SEND_EVERY_MS, () => this.#send());
    return () => timer.cancel();
  }

  #send(): void {
    const { world, serving } = this.#cluster;
    if (serving.length === 0) return;
    const node = world.pick(serving);
    const known = this.#connections.get(node);
    if (known?.isWaiting) return;
    for (const reply of known?.replies() ?? []) if (isErrorReply(reply)) this.errors.push(reply.error);
    const commands = Array.from({ length: PIPELINE_COMMANDS }, () => this.#draw()).flat();
    this.#connections
      .getOrInsertComputed(node, () => new Connection(node))
      .send([["SELECT", world.pick(DATABASES)], ...commands]);
  }

  #draw(): Command[] {
    const { world } = this.#cluster;
    const { key, kind } = world.pick(this.#keys);
    const choice = this.isWriting ? world.random.nextBelow(10) : 0;
    if (choice < 6) return [toRead(key)];
    return choice < 9 ? this.#write(key, kind) : [["DEL", key]];
  }

  #write(key: string, kind: Kind): Command[] {
    return kind.write(key, `${++this.#writeCount}`, this.#cluster.world.pick(["100", "400", "1500"]));
  }
}
