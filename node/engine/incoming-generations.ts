/**
 * Tracks the generations into which this node writes the snapshots that it receives.
 * A marker key in the database identifies such a generation until it is installed or discarded (docs/formats/keys.md).
 * If the marker names a slot, the generation survives an interrupted transfer or a restart, so that the slot's next transfer can
 * resume. That transfer must not assume that any data in the generation is complete.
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
  /** Allocates the next generation, and adds the updated generation counter to the batch. */
  readonly allot: (batch: StoreBatch) => Generation;
  readonly onDiscarded: () => void;
}

export class IncomingGenerations {
  readonly #deps: IncomingDeps;
  /** The generations of interrupted snapshot transfers, by slot. */
  readonly #kept = new Map<string, Slot & { readonly generation: Generation }>();
  /** The generations whose `discard` has failed on a full disk, and must be retried. */
  readonly #undiscarded = new Set<Generation>();

  constructor(deps: IncomingDeps) {
    this.#deps = deps;
  }

  /** At startup, keeps each slot's newest incoming generation and discards the others. */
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

  /** Creates a generation for the caller to fill. Without an `owner`, it is discarded at the next restart. */
  async create(owner: Slot | undefined): Promise<Generation> {
    const { store, allot, write } = this.#deps;
    for (const generation of this.#undiscarded) await this.discard(generation);
    const batch = store.newBatch();
    const generation = allot(batch);
    batch.put(incomingGenerationKey(generation), owner ? slotKey(owner.table, owner.slot) : NOTHING);
    // Sync the counter. Otherwise a power cut could lose it and keep the generation's keys,
    // and the number would be allocated again.
    await write(batch, { sync: true });
    return generation;
  }

  /** Returns the slots for which a partly received snapshot is being kept. */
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

  /** Removes and returns the generation that was kept for the slot. The caller owns it from now on. */
  take(owner: Slot): Generation | undefined {
    const generation = this.#kept.get(nameOf(owner))?.generation;
    this.#kept.delete(nameOf(owner));
    return generation;
  }

  async discardKept(owner: Slot): Promise<void> {
    const generation = this.take(owner);
    if (generation !== undefined) await this.discard(generation);
  }

  /** Marks an incoming generation for deletion by the garbage collector. If that write fails, the next `create` retries it. */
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
