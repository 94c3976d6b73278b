/**
 * Point reads through one handle of the database. A Buffer that the addon creates has native memory of its own, which is
 * expensive to allocate and to collect. So values come through one shared buffer, and are copied to Node's pool from there.
 */

import { noteValues } from "../../base/network/large-reads.ts";
import type { NativeDatabase } from "./binding.ts";

/** The shared buffer fits any page or record. For a larger value, the addon allocates a Buffer. */
const SHARED_BYTES = 17 * 1024;

export class PointReader {
  readonly #database: NativeDatabase;
  readonly #shared = Buffer.allocUnsafeSlow(SHARED_BYTES);

  /** `database` must be open and must not be used for iterators, because they would share its value buffer. */
  constructor(database: NativeDatabase) {
    this.#database = database;
    database.setDefaultValueBuffer(this.#shared);
  }

  /** Returns a copy of the key's value, or undefined if the key is absent. Later reads do not overwrite the copy. */
  get(key: Buffer): Buffer | undefined {
    const found = this.#database.getSync(key, 0);
    if (found === undefined) return undefined;
    noteValues(typeof found === "number" ? found : found.length);
    if (typeof found !== "number") return found;
    const value = Buffer.allocUnsafe(found);
    this.#shared.copy(value, 0, 0, found);
    return value;
  }
}
