/** What hashes with expiring fields must answer, as plain maps. A field is removed the moment that its time has come. */

import type { Decoded } from "../clients/reply-decoder.ts";

export interface ModelField {
  value: string;
  /** 0 for never. */
  atMs: number;
}

type Fields = Map<string, ModelField>;

export class HashModel {
  nowMs = 0;
  readonly #hashes = new Map<string, { fields: Fields; atMs: number }>();

  /** The live fields of a key, which the caller may change. */
  fieldsOf(key: string): Fields {
    return this.#open(key).fields;
  }

  /** When the key itself expires, as PEXPIRETIME says it. */
  expiryOf(key: string): number {
    const { fields, atMs } = this.#open(key);
    return fields.size === 0 ? -2 : atMs || -1;
  }

  expireKey(key: string, atMs: number): number {
    const hash = this.#open(key);
    if (hash.fields.size > 0) hash.atMs = atMs;
    return Number(hash.fields.size > 0);
  }

  /** False where the source is absent. */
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

  /** The reply of each name: `absent`, or what `visit` returns. A field that it makes expire now is gone for the next. */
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
