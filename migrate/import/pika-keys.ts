/**
 * Lists the keys of a Pika, one type after another. Its SCAN cannot be trusted with that: in 3.5 it skips the streams or
 * begins again for ever, depending on where a page ends, and all clients share one table of what its cursors stand for.
 *
 * A cursor here is "0" at the beginning and the end, and else `x` and the next key in hex.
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

/** With `slotmigrate`, Pika keeps sets of the keys of each slot of Codis beside the application's keys. */
const SLOT_INDEX = /^_internal:slot(key|tag):4migrate:/;

/** Empty for a server whose keys SCAN has to list. Streams come first, so a refusal of KEYS comes before any copy. */
export function typesToList(facts: ServerFacts): readonly ValueType[] {
  if (facts.product !== "Pika" || !isAtLeast(facts, 3, 1)) return [];
  return [...(isAtLeast(facts, 3, 5) ? (["stream"] as const) : []), "string", "hash", "list", "zset", "set"];
}

export class PikaKeys {
  readonly #source: Server;
  readonly #facts: ServerFacts;
  readonly #limits: PageLimits;
  /** The streams behind the last page. */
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

  /** SCANX does not take this type, so all names are read at once. */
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

  /** A key with several types is listed under each. It counts once, under the one that TYPE reports. */
  async #keepFirstOfTypes(type: ValueType, keys: readonly Buffer[]): Promise<readonly Buffer[]> {
    if (type === "string" || !isPikaBefore4(this.#facts)) return keys;
    const replies = await Promise.all(keys.map((key) => this.#source.call(["TYPE", key])));
    return keys.filter((_, index) => [type, "none"].includes(String(replies[index])));
  }
}

/** Before 3.5.3 Pika has no streams, and does not know the word. */
function toNoStreams(error: unknown): [] {
  if (errorReplyOf(error).includes("syntax error")) return [];
  if (codeOf(error) !== "Refused") throw error;
  throw new OperatingError("Unfit", `only KEYS lists all streams of a Pika, and ${messageOf(error)}`, { cause: error });
}
