/** A reference model of hashes with expiring fields, built on plain maps. A field disappears exactly at its expiry time. */

import type { Decoded } from "../clients/reply-decoder.ts";

export interface ModelField {
  value: string;
  /** The expiry time, or 0 if the field never expires. */
  atMs: number;
}

type Fields = Map<string, ModelField>;

export class HashModel {
  nowMs = 0;
  readonly #hashes = new Map<string, { fields: Fields; atMs: number }>();

  /** Returns the unexpired fields of a key. The caller may modify the map. */
  fieldsOf(key: string): Fields {
    return this.#open(key).fields;
  }

  /** Returns the expiry of the key itself, like PEXPIRETIME: -2 if the key does not exist, and -1 if it never expires. */
  expiryOf(key: string): number {
    const { fields, atMs } = this.#open(key);
    return fields.size === 0 ? -2 : atMs || -1;
  }

  expireKey(key: string, atMs: number): number {
    const hash = this.#open(key);
    if (hash.fields.size > 0) hash.atMs = atMs;
    return Number(hash.fields.size > 0);
  }

  /** Copies a hash with its expiries. Returns false if `source` does not exist. */
  copy(source: string, target: string): boolean {
    const hash = this.#open(source);
    if (hash.fields.size > 0) this.#hashes.set(target, structuredClone(hash));
    return hash.fields.size > 0;
  }

  /** Returns how many fields are new. */
  set(key: string, pairs: readonly (readonly [string, string])[], atMs: number | "keep"): number {
    const fields = this.fieldsOf(key);
    const sizeBefore = fields.size;
    for (const [name, value] of pairs) {
      fields.set(name, { value, atMs: atMs === "keep" ? (fields.get(name)?.atMs ?? 0) : atMs });
    }
    return fields.size - sizeBefore;
  }

  /**
   * Returns one reply for each field name: `absent` if the field does not exist, and otherwise the result of `visit`.
   * If `visit` sets an expiry that has already passed, the field is deleted before the next name is looked up.
   */
  each(key: string, names: readonly string[], { absent, visit }: Visit): Decoded[] {
    const fields = this.fieldsOf(key);
    return names.map((name) => {
      const field = fields.get(name);
      if (field === undefined) return absent;
      const reply = visit(field);
      if (this.#isOver(field)) fields.delete(name);
      return reply;
    });
  }

  #open(key: string): { fields: Fields; atMs: number } {
    const hash = this.#hashes.get(key) ?? { fields: new Map(), atMs: 0 };
    for (const [name, field] of hash.fields) if (this.#isOver(field) || this.#isOver(hash)) hash.fields.delete(name);
    if (hash.fields.size === 0) hash.atMs = 0;
    this.#hashes.set(key, hash);
    return hash;
  }

  #isOver({ atMs }: { readonly atMs: number }): boolean {
    return atMs !== 0 && atMs <= this.nowMs;
  }
}

interface Visit {
  readonly absent: Decoded;
  readonly visit: (field: ModelField) => Decoded;
}
