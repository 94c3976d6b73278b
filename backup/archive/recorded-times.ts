/**
 * Recovers the upload times of log objects in a copied archive, whose listings have the time of the copying.
 * From feature level 8 on, each object's header records the upload time of the object before it (docs/formats/archive.md).
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type TimedLog, withRecordedTime } from "./core/clock-evidence.ts";
import { orDamage, SMALL_READS } from "./documents.ts";
import { readLogHeader } from "./log-reader.ts";
import { readAhead } from "./read-ahead.ts";

/** How many objects after one are searched for its record. It need not be in the next one if two archivers have run. */
const LOOK_AHEAD = 4;

export class RecordedTimes {
  readonly #store: ObjectStore;
  readonly #call: StoreCall;
  readonly #readKeys = new Set<string>();
  /** The recorded upload times, by the time in the object's key. */
  readonly #storedMs = new Map<number, number>();

  constructor(store: ObjectStore, call: StoreCall) {
    this.#store = store;
    this.#call = call;
  }

  /** Reads the records in the headers of these objects. A missing or damaged object has none. */
  async learn(logs: readonly TimedLog[]): Promise<void> {
    await Promise.all(logs.map((log) => this.#read(log)));
  }

  /** Returns the object with its original upload time. Returns `log` itself if it is no copy, or if its record was not read. */
  correct(log: TimedLog): TimedLog {
    return withRecordedTime(log, this.#storedMs.get(log.timeMs));
  }

  /** Corrects a listing in either order. This reads the header of every object. */
  async *correctAll(logs: AsyncIterable<TimedLog>): AsyncGenerator<TimedLog> {
    const held: TimedLog[] = [];
    for await (const log of readAhead(logs, SMALL_READS, (one) => this.#read(one))) {
      if (held.push(log) > LOOK_AHEAD) yield this.correct(held.shift() as TimedLog);
    }
    for (const log of held) yield this.correct(log);
  }

  async #read(log: TimedLog): Promise<TimedLog> {
    if (this.#readKeys.has(log.key)) return log;
    this.#readKeys.add(log.key);
    const header = await orDamage(readLogHeader(this.#store, log.key, this.#call));
    const upload = header instanceof OperatingError ? undefined : header?.previousUpload;
    // An archiver that has resumed in a copy records the time of the copying, so the earliest record wins.
    if (upload !== undefined && upload.storedMs < (this.#storedMs.get(upload.timeMs) ?? Number.POSITIVE_INFINITY))
      this.#storedMs.set(upload.timeMs, upload.storedMs);
    return log;
  }
}
