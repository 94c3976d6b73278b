/**
 * Hashes a stream (docs/formats/keys.md, "Streams"). The internal numbers that identify its nodes, groups and consumers depend on
 * its history, so they are left out. Groups and consumers are identified by their rank in name order instead.
 * Memory: a few numbers for each group, and for each consumer of one group.
 */

import { createHash } from "node:crypto";
import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { STREAM_HEADER_BYTES } from "../../engine/format/record-format.ts";
import { KEYED } from "../../engine/trees/page.ts";
import type { HashWriter } from "./hash-writer.ts";
import type { StoredSlot } from "./stored-slot.ts";
import { damaged, type Element, StoredTree } from "./stored-tree.ts";

/**
 * The byte range of a stream's header that is hashed.
 * It holds the last id, the largest deleted id and the count of added entries.
 */
const FACTS_START = 16;
const FACTS_END = 56;
const GROUP_NAMES = 0;
const CONSUMER_BY_NAME = 1;
const PENDING_BY_ID = 3;

export async function hashStream(out: HashWriter, slot: StoredSlot, payload: ByteReader): Promise<void> {
  out.raw(payload.raw(STREAM_HEADER_BYTES).subarray(FACTS_START, FACTS_END));
  const entries = new StoredTree(slot, KEYED, payload);
  const reader = new ByteReader(damaged);
  out.number(entries.count);
  await entries.forEach(out.throttle, ([id, value]) => {
    reader.reset(value, 0, value.length);
    reader.varint();
    out.field(id);
    return out.longField(restOf(reader));
  });
  const groups = new GroupSum();
  if (payload.remaining > 0) {
    await new StoredTree(slot, KEYED, payload).forEach(out.throttle, (element) => void groups.add(element));
  }
  out.raw(groups.sum);
}

function restOf(reader: ByteReader): Buffer {
  return reader.raw(reader.remaining);
}

/**
 * Hashes the tree that stores a stream's consumer groups. The tree is sorted by internal ids of groups and consumers, which must
 * not affect the hash. So the elements' hashes are combined by XOR, which ignores their order.
 */
class GroupSum {
  readonly sum = Buffer.alloc(32);
  readonly #groupRanks = new Map<number, number>();
  readonly #consumerRanks = new Map<number, number>();
  #group = GROUP_NAMES;

  add(element: Element): void {
    const [key, value] = element.map((bytes) => new ByteReader(damaged, bytes)) as [ByteReader, ByteReader];
    const group = key.varint();
    if (group !== this.#group) this.#consumerRanks.clear();
    this.#group = group;
    let place = "group";
    if (group === GROUP_NAMES) this.#groupRanks.set(value.varint(), this.#groupRanks.size);
    else place = `${this.#groupRanks.get(group)} ${this.#readConsumer(key, value)}`;
    const name = restOf(key);
    const hash = createHash("sha256").update(`${place} ${name.length} `).update(name).update(restOf(value)).digest();
    for (const [at, byte] of hash.entries()) this.sum[at] = (this.sum[at] as number) ^ byte;
  }

  /** Reads which consumer a tree element belongs to. Returns the element's kind and the consumer's rank by name, as text to hash. */
  #readConsumer(key: ByteReader, value: ByteReader): string {
    const kind = key.u8();
    const consumer = (kind === CONSUMER_BY_NAME || kind === PENDING_BY_ID ? value : key).varint();
    if (kind === CONSUMER_BY_NAME) this.#consumerRanks.set(consumer, this.#consumerRanks.size);
    return `${kind} ${this.#consumerRanks.get(consumer)}`;
  }
}
