/**
 * A set of keys that fills half of a node's cache.
 * It provides the exact bytes of each request and of the expected reply, so that a load generator can check replies cheaply.
 */

import { createCipheriv } from "node:crypto";
import { encode, type Words } from "../clients/resp-client.ts";

/** The source of all values. The bytes are incompressible, and the same in every run so that saved test data stays valid. */
const NOISE = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(2 ** 25));
/** The distance in `NOISE` between the values of consecutive keys. A large prime. */
const STRIDE = 1_000_003;
const FIELD_BYTES = 100;
/** The approximate size of a key and its bookkeeping in the cache. */
const KEY_BYTES = 50;

export interface Exchange {
  readonly request: Buffer;
  readonly reply: Buffer;
}

export interface HotSetOptions {
  readonly type: "string" | "hash";
  /** The size of each string value. For a hash, the total size of its field values. */
  readonly valueBytes: number;
  readonly cacheMib: number;
}

export function makeValue(seed: number, sizeBytes: number): Buffer {
  const offset = (seed * STRIDE) % (NOISE.length - sizeBytes);
  return NOISE.subarray(offset, offset + sizeBytes);
}

export class HotSet {
  readonly options: HotSetOptions;
  readonly keyCount: number;
  readonly #reads: (Exchange | undefined)[];
  #writeCount = 0;

  constructor(options: HotSetOptions) {
    this.options = options;
    this.keyCount = Math.floor((options.cacheMib * 2 ** 20) / 2 / (options.valueBytes + KEY_BYTES));
    this.#reads = new Array(this.keyCount).fill(undefined);
  }

  /** Returns the command that creates the key with this index. */
  fill(index: number): Words {
    return [this.options.type === "hash" ? "HSET" : "SET", keyOf(index), ...this.#contentOf(index)];
  }

  /** Returns a GET or HGETALL of the key, with the reply to expect after all earlier results of `write` have been sent. */
  read(index: number): Exchange {
    return this.#reads[index] ?? this.#expect(index, this.#contentOf(index));
  }

  /** Returns a SET or HSET that replaces the key's whole value, and updates the reply that `read` expects. */
  write(index: number): Exchange {
    const content = this.#contentOf(this.keyCount + this.#writeCount++);
    this.#expect(index, content);
    const [command, reply] = this.options.type === "hash" ? ["HSET", ":0\r\n"] : ["SET", "+OK\r\n"];
    return { request: encode([command, keyOf(index), ...content]), reply: Buffer.from(reply) };
  }

  #expect(index: number, content: Words): Exchange {
    const isHash = this.options.type === "hash";
    const request = encode([isHash ? "HGETALL" : "GET", keyOf(index)]);
    const reply = isHash ? encode(content) : encode(content).subarray("*1\r\n".length);
    this.#reads[index] = { request, reply };
    return { request, reply };
  }

  #contentOf(seed: number): Words {
    const { type, valueBytes } = this.options;
    const value = makeValue(seed, valueBytes);
    if (type === "string") return [value];
    // All field names have the same length, so their sorted order equals their insertion order.
    const field = (at: number) => [`f${100 + at}`, value.subarray(at * FIELD_BYTES, (at + 1) * FIELD_BYTES)];
    return Array.from({ length: valueBytes / FIELD_BYTES }, (_, at) => field(at)).flat();
  }
}

export function keyOf(index: number): string {
  return `key:${index}`;
}
