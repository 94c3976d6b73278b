/**
 * Generations that snapshots are written to. Each has a mark in the database until it is adopted or discarded.
 * A mark that names a slot makes the generation outlive its copy and the process, so that the slot's next copy can resume
 * in it. Nothing is assumed about what such a generation holds. Source: docs/formats/keys.md.
 */

import {
  droppedGenerationKey,
  type Generation,
  incomingGenerationKey,
  incomingGenerationRange,
  parseDroppedGenerationKey,
  parseSlotKey,
  slotKey,
} from "./format/key-codec.ts";
import type { Store, StoreBatch } from "./store/store.ts";

const NOTHING = Buffer.alloc(0);
const READ_MARKS = 1024;

interface Slot {
  readonly table: number;
  readonly slot: number;
}

export interface IncomingDeps {
  readonly store: Store;
  readonly write: Store["write"];
  /** Takes the next generation, and puts the counter that says so into the batch. */
  readonly allot: (batch: StoreBatch) => Generation;
  readonly onDiscarded: () => void;
}

export class IncomingGenerations {
  readonly #deps: IncomingDeps;
  /** The generations that no copy writes to now. */
  readonly #kept = new Map<string, Slot & { readonly generation: Generation }>();
  /** The generations that a full disk kept from being given to the collector. */
  readonly #undiscarded = new Set<Generation>();

  constructor(deps: IncomingDeps) {
    this.#deps = deps;
  }

  /** Keeps the newest of each slot, and discards all others. */
  async recover(): Promise<void> {
    const iterator = this.#deps.store.iterate(incomingGenerationRange());
    for (let marks = await iterator.next(READ_MARKS); marks.length > 0; marks = await iterator.next(READ_MARKS)) {
      for (const { key, value } of marks) {
        const generation = parseDroppedGenerationKey(key);
        if (value.length === 0) await this.discard(generation);
        else await this.keep(parseSlotKey(value), generation);
      }
    }
    await iterator.close();
  }

  /** A new generation, whose keys are the caller's to write. Without `owner` the next start discards it. */
  async create(owner: Slot | undefined): Promise<Generation> {
    const { store, allot, write } = this.#deps;
    for (const generation of this.#undiscarded) await this.discard(generation);
    const batch = store.newBatch();
    const generation = allot(batch);
    batch.put(incomingGenerationKey(generation), owner ? slotKey(owner.table, owner.slot) : NOTHING);
    // A counter that a loss of power takes back while the generation's keys stay would give the number out again.
    await write(batch, { sync: true });
    return generation;
  }

  /** The slots that have a kept generation. */
  owners(): readonly Slot[] {
    return [...this.#kept.values()];
  }

  has(owner: Slot): boolean {
    return this.#kept.has(nameOf(owner));
  }

  async keep(owner: Slot, generation: Generation): Promise<void> {
    const older = this.take(owner);
    this.#kept.set(nameOf(owner), { table: owner.table, slot: owner.slot, generation });
    if (older !== undefined) await this.discard(older);
  }

  /** The slot's kept generation, which is the caller's from now on. */
  take(owner: Slot): Generation | undefined {
    const generation = this.#kept.get(nameOf(owner))?.generation;
    this.#kept.delete(nameOf(owner));
    return generation;
  }

  async discardKept(owner: Slot): Promise<void> {
    const generation = this.take(owner);
    if (generation !== undefined) await this.discard(generation);
  }

  /** Gives a generation to the collector; where that fails, before the next one is made. */
  async discard(generation: Generation): Promise<void> {
    const { store, write, onDiscarded } = this.#deps;
    this.#undiscarded.add(generation);
    const batch = store.newBatch();
    batch.delete(incomingGenerationKey(generation));
    batch.put(droppedGenerationKey(generation), NOTHING);
    await write(batch, { sync: false });
    this.#undiscarded.delete(generation);
    onDiscarded();
  }
}

function nameOf({ table, slot }: Slot): string {
  return `${table}/${slot}`;
}
