/**
 * Caches the log objects that a standby is about to use, in their stored form.
 * While there is room, an object is fetched whole, so that one request gets both its header and its entries.
 * The cache also remembers for a while which objects are damaged or missing.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { damagedObject, headerEndOf } from "../../archive/container.ts";
import { missingObject, orDamage } from "../../archive/documents.ts";
import { readLogStart } from "../../archive/log-reader.ts";
import { parseStamp } from "../../archive/names.ts";
import { type LogHeader, unpackLog, unpackLogHeader } from "../../archive/objects.ts";
import type { ListedObject, ObjectStore, StoreCall } from "../../store/object-store.ts";

/** Once the cache exceeds AHEAD_BYTES, only headers are read ahead. Above MAX_BYTES, the oldest objects are dropped. */
const AHEAD_BYTES = 32 * 1024 * 1024;
const MAX_BYTES = 64 * 1024 * 1024;
/** The memory that is counted for each cached object in addition to its bytes. */
const OVERHEAD_BYTES = 1024;
const DAMAGE_MS = 60_000;
const MAX_DAMAGED = 1024;

interface Cached {
  readonly bytes: Buffer;
  readonly isWhole: boolean;
}

export class LogCache {
  /** Counts how often a log object had a valid header but damaged or missing entries. The planner starts over when this rises. */
  badBodyCount = 0;
  readonly #store: ObjectStore;
  readonly #clock: Clock;
  readonly #slotCount: number;
  readonly #objects = new Map<string, Cached>();
  readonly #damaged = new Map<string, { readonly error: OperatingError; readonly untilMs: number }>();
  /** The cache's size, including the objects that are being read ahead. */
  #sizeBytes = 0;

  constructor(slotCount: number, { store, clock }: { readonly store: ObjectStore; readonly clock: Clock }) {
    this.#slotCount = slotCount;
    this.#store = store;
    this.#clock = clock;
  }

  /**
   * Returns a log object's header, from the cache if possible.
   * @throws OperatingError ArchiveDamaged if the object is damaged or missing.
   */
  async header(key: string, call: StoreCall): Promise<LogHeader> {
    return this.#noteDamage(key, async () => {
      const { bytes } = this.#objects.get(key) ?? (await this.#fetchStart(key, call));
      const header = await unpackLogHeader({ key, bytes });
      if (header.slots.length === this.#slotCount && header.runs.every(({ slot }) => slot < this.#slotCount))
        return header;
      throw damagedObject(key, `it does not belong to a table of ${this.#slotCount} slots`);
    });
  }

  /**
   * Returns a log object's header, and prefetches its entries if the cache has room.
   * Returns undefined if the object is damaged or missing.
   */
  async headerAhead({ key, sizeBytes }: ListedObject, call: StoreCall): Promise<LogHeader | undefined> {
    if (!this.#objects.has(key) && this.#sizeBytes + sizeBytes <= AHEAD_BYTES) {
      this.#sizeBytes += sizeBytes;
      try {
        await orDamage(this.#noteDamage(key, async () => this.#keep(key, await this.#fetchWhole(key, call))));
      } finally {
        this.#sizeBytes -= sizeBytes;
      }
    }
    const header = await orDamage(this.header(key, call));
    return header instanceof OperatingError ? undefined : header;
  }

  /**
   * Returns a log object's header and entries, from the cache if possible.
   * @param keepsAfterMs a downloaded object is cached only if its time is later than this,
   * because the next cut may then need it too.
   * @throws OperatingError ArchiveDamaged
   */
  async unpack(
    key: string,
    { keepsAfterMs, signal }: StoreCall & { readonly keepsAfterMs: number },
  ): ReturnType<typeof unpackLog> {
    const unpacked = await orDamage(
      this.#noteDamage(key, async () => {
        const cached = this.#objects.get(key);
        const whole = cached?.isWhole ? cached : await this.#fetchWhole(key, { signal });
        if (whole !== cached && timeOf(key) > keepsAfterMs) this.#keep(key, whole);
        return unpackLog({ key, bytes: whole.bytes });
      }),
    );
    if (!(unpacked instanceof OperatingError)) return unpacked;
    this.badBodyCount++;
    throw unpacked;
  }

  /** Marks an object as damaged because its entries are invalid, although its checksums are right. Returns the error to throw. */
  reject(key: string, problem: string): OperatingError {
    this.badBodyCount++;
    return this.#markDamaged(key, damagedObject(key, problem));
  }

  /** Evicts the log objects from before `timeMs`. A standby that has reached that time has applied all their entries. */
  forgetBefore(timeMs: number): void {
    for (const key of this.#objects.keys()) if (timeOf(key) < timeMs) this.#drop(key);
  }

  async #noteDamage<T>(key: string, read: () => Promise<T>): Promise<T> {
    const known = this.#damaged.get(key);
    if (known !== undefined && this.#clock.monotonicMs() < known.untilMs) throw known.error;
    this.#damaged.delete(key);
    const result = await orDamage(read());
    if (result instanceof OperatingError) throw this.#markDamaged(key, result);
    return result;
  }

  #markDamaged(key: string, error: OperatingError): OperatingError {
    this.#drop(key);
    this.#damaged.set(key, { error, untilMs: this.#clock.monotonicMs() + DAMAGE_MS });
    if (this.#damaged.size > MAX_DAMAGED) this.#damaged.delete(this.#damaged.keys().next().value as string);
    return error;
  }

  async #fetchWhole(key: string, call: StoreCall): Promise<Cached> {
    const bytes = await this.#store.get(key, call);
    if (bytes === undefined) throw missingObject(key);
    return { bytes, isWhole: true };
  }

  async #fetchStart(key: string, call: StoreCall): Promise<Cached> {
    const start = await readLogStart(this.#store, key, call);
    if (start === undefined) throw missingObject(key);
    const bytes = Buffer.from(start.subarray(0, headerEndOf("log", { key, bytes: start })));
    return this.#keep(key, { bytes, isWhole: false });
  }

  #keep(key: string, cached: Cached): Cached {
    this.#drop(key);
    this.#objects.set(key, cached);
    this.#sizeBytes += cached.bytes.length + OVERHEAD_BYTES;
    for (const oldest of this.#objects.keys()) {
      if (this.#sizeBytes <= MAX_BYTES) break;
      this.#drop(oldest);
    }
    return cached;
  }

  #drop(key: string): void {
    const cached = this.#objects.get(key);
    if (cached !== undefined) this.#sizeBytes -= cached.bytes.length + OVERHEAD_BYTES;
    this.#objects.delete(key);
  }
}

function timeOf(key: string): number {
  return parseStamp(key)?.timeMs ?? 0;
}
