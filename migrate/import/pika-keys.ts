/**
 * Lists the keys of an original Pika server type by type, mostly with SCANX. Its plain SCAN is unreliable:
 * - In 3.5, it skips the streams or loops forever, depending on where a page ends.
 * - All clients share one map from cursors to positions, so their scans can disturb each other.
 *
 * The cursors of this file are `x` followed by the next key in hex. "0" marks the beginning and the end.
 */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { errorReplyOf, itemsOf, type Server, stringsOf } from "../../operator/redis/server.ts";
import { isAtLeast, isPikaBefore4, type ServerFacts } from "../../operator/redis/survey.ts";
import type { ValueType } from "../../operator/redis/writer/values.ts";

export interface Names {
  readonly names: readonly Buffer[];
  readonly cursor: string;
}

interface PageLimits {
  readonly keyCount: number;
  readonly sizeBytes: number;
}

/** Matches internal keys, which are not copied. With `slotmigrate`, Pika stores a set of key names for each Codis slot. */
const SLOT_INDEX = /^_internal:slot(key|tag):4migrate:/;

/**
 * Returns the value types whose keys must be listed separately on an original Pika server. Empty if plain SCAN is used.
 * Streams come first, because only KEYS can list them. So if KEYS is refused, the import fails before it copies anything.
 */
export function typesToList(facts: ServerFacts): readonly ValueType[] {
  if (facts.product !== "Pika" || !isAtLeast(facts, 3, 1)) return [];
  return [...(isAtLeast(facts, 3, 5) ? (["stream"] as const) : []), "string", "hash", "list", "zset", "set"];
}

export class PikaKeys {
  readonly #source: Server;
  readonly #facts: ServerFacts;
  readonly #limits: PageLimits;
  /** The names of the streams that follow the last returned page. */
  #laterStreams: readonly Buffer[] = [];

  constructor(source: Server, facts: ServerFacts, limits: PageLimits) {
    this.#source = source;
    this.#facts = facts;
    this.#limits = limits;
  }

  async read(type: ValueType, cursor: string): Promise<Names> {
    const start = Buffer.from(cursor.slice(1), "hex");
    const { keys, next } = type === "stream" ? await this.#readStreams(start) : await this.#scan(type, start);
    const names = keys.filter((key) => !SLOT_INDEX.test(key.toString("latin1")));
    return {
      names: await this.#keepFirstOfTypes(type, names),
      cursor: next?.length ? `x${next.toString("hex")}` : "0",
    };
  }

  async #scan(type: ValueType, start: Buffer) {
    const { keyCount, sizeBytes } = this.#limits;
    const [next, keys] = itemsOf(await this.#source.call(["SCANX", type, start, "COUNT", keyCount], sizeBytes));
    return { keys: stringsOf(keys), next: next as Buffer };
  }

  /** Returns a page of stream names. SCANX does not support streams, so KEYS reads all names at once. */
  async #readStreams(start: Buffer) {
    const { keyCount, sizeBytes } = this.#limits;
    let streams = this.#laterStreams;
    if (!streams[0]?.equals(start)) {
      const all = stringsOf(await this.#source.call(["KEYS", "*", "stream"], sizeBytes).catch(toNoStreams));
      streams = all.filter((key) => key.compare(start) >= 0).sort(Buffer.compare);
    }
    this.#laterStreams = streams.slice(keyCount);
    return { keys: streams.slice(0, keyCount), next: streams[keyCount] };
  }

  /**
   * Returns the keys for which TYPE reports `type`, so that no key is listed twice.
   * Before Pika 4, one key can have values of several types, and then appears in the listing of each.
   */
  async #keepFirstOfTypes(type: ValueType, keys: readonly Buffer[]): Promise<readonly Buffer[]> {
    if (type === "string" || !isPikaBefore4(this.#facts)) return keys;
    const replies = await Promise.all(keys.map((key) => this.#source.call(["TYPE", key])));
    return keys.filter((_, index) => [type, "none"].includes(String(replies[index])));
  }
}

/** Treats a syntax error of `KEYS * stream` as an empty list, because Pika before 3.5.3 has no streams. */
function toNoStreams(error: unknown): [] {
  if (errorReplyOf(error).includes("syntax error")) return [];
  if (codeOf(error) !== "Refused") throw error;
  throw new OperatingError("Unfit", `only KEYS lists all streams of a Pika, and ${messageOf(error)}`, { cause: error });
}
