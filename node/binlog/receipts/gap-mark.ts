/**
 * An empty file beside the log's segments, which says that the log may lack a receipt of the last minute.
 * A restart forgets when a gap arose, and the entries' times cannot show that, because clocks jump.
 */

import { codeOf } from "../../base/errors.ts";
import type { FileSystem } from "../file-system.ts";

export const GAP_MARK_NAME = "receipts.gap";

export class GapMark {
  #isSet: boolean;
  readonly #directory: string;
  readonly #files: FileSystem;
  #changes: Promise<unknown> = Promise.resolve();

  constructor(directory: string, files: FileSystem) {
    this.#directory = directory;
    this.#files = files;
    this.#isSet = files.list(directory).includes(GAP_MARK_NAME);
  }

  get isSet(): boolean {
    return this.#isSet;
  }

  /** Resolves to true once the mark is durable, or to false after a disk error. */
  set(): Promise<boolean> {
    return this.#change(true, async (path) => {
      await this.#files.writeInBackground(path, Buffer.alloc(0), { mode: "create" }).catch((error: unknown) => {
        // An earlier attempt has failed after it created the file.
        if (codeOf(error) !== "EEXIST") throw error;
      });
      await this.#files.syncDirectoryInBackground(this.#directory);
    });
  }

  /** Resolves to false after a disk error. The removal need not be durable, because a needless mark is safe. */
  clear(): Promise<boolean> {
    return this.#change(false, (path) => this.#files.removeInBackground(path));
  }

  #change(isSet: boolean, apply: (path: string) => Promise<void>): Promise<boolean> {
    const changed = this.#changes.then(async () => {
      try {
        if (this.#isSet !== isSet) await apply(`${this.#directory}/${GAP_MARK_NAME}`);
      } catch (error) {
        if (codeOf(error) === undefined) throw error;
        return false;
      }
      this.#isSet = isSet;
      return true;
    });
    this.#changes = changed;
    return changed;
  }
}
