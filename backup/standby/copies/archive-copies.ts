/**
 * Reads whole slots from the source's archive, either as a plain base copy or with the log replayed on top of it.
 * Only one replayed slot is open at a time, to bound memory and scratch space. The next replay waits until it is closed.
 */

import { join } from "node:path";
import { present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import { NamedQueues } from "../../../node/shard/named-queues.ts";
import type { SnapshotEntry } from "../../../node/shard/replica/replica-log.ts";
import { APPROXIMATE_MARK } from "../../../node/shard/standby/copy-marks.ts";
import { isSamePosition, type StoredBase } from "../../archive/core/chain.ts";
import { missingObject, readDescription } from "../../archive/documents.ts";
import { basesFolder, tableKey } from "../../archive/names.ts";
import type { ArchivedTable } from "../../archive/objects.ts";
import type { ObjectStore } from "../../store/object-store.ts";
import type { SlotCopy, SlotStep, SourceCopies } from "../ports.ts";
import { readBase } from "./base-reader.ts";
import { replaySlot } from "./replayed-slot.ts";

export interface ArchiveCopiesDeps {
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly logger: Logger;
  /** A directory that only this process uses. Replays use a subdirectory of it. */
  readonly scratchDirectory: string;
}

export class ArchiveCopies implements SourceCopies {
  readonly #deps: ArchiveCopiesDeps;
  readonly #replays = new NamedQueues();
  #described: { readonly folder: string; readonly table: ArchivedTable } | undefined;

  constructor(deps: ArchiveCopiesDeps) {
    this.#deps = deps;
  }

  async openBase(base: StoredBase, signal: AbortSignal): Promise<SlotCopy> {
    signal.throwIfAborted();
    const table = await this.#describe(base, signal);
    const closed = new AbortController();
    const entries = readBase(this.#deps.store, base, AbortSignal.any([signal, closed.signal]));
    const { position, nowMs, keyCount, expiringCount, sizeBytes, databases } = base.copy;
    const close = async (): Promise<void> => {
      closed.abort();
      await entries.return();
    };
    const state = { position, nowMs, keyCount, expiringCount, sizeBytes, databases };
    return withMarks({ state, entries, close }, table);
  }

  async openReplayed(step: SlotStep, signal: AbortSignal): Promise<SlotCopy> {
    const { base } = present(step.copy, "the base copy of a step that is replayed");
    if (isSamePosition(base.copy.position, step.last)) return await this.openBase(base, signal);
    const { logger, scratchDirectory } = this.#deps;
    const { before, leave } = this.#replays.enter("replay");
    try {
      await before;
      signal.throwIfAborted();
      const table = await this.#describe(base, signal);
      const entryCount = step.last.index - base.copy.position.index;
      logger.debug({ slot: step.slot, sizeBytes: base.copy.sizeBytes, entryCount }, "replaying a base copy");
      const directory = join(scratchDirectory, "replayed-slot");
      const copy = await replaySlot({ table, base, step, directory }, this.#deps, signal);
      // Close only once. The next copy reuses the directory, so a second close would delete its files.
      let closing: Promise<void> | undefined;
      const close = (): Promise<void> => {
        closing ??= copy.close().finally(leave);
        return closing;
      };
      return withMarks({ ...copy, close }, table);
    } catch (error) {
      leave();
      throw error;
    }
  }

  /** Returns the source table's description. A copy needs its `keyCount`, and a replay also its id and hash seed. */
  async #describe(base: StoredBase, signal: AbortSignal): Promise<ArchivedTable> {
    const folder = base.folder.slice(0, base.folder.lastIndexOf(basesFolder("")));
    if (this.#described?.folder === folder) return this.#described.table;
    const key = tableKey(folder);
    const table = await readDescription(this.#deps.store, { folder, key }, { signal });
    if (table === undefined) throw missingObject(key);
    this.#described = { folder, table };
    return table;
  }
}

/** Marks the copy of an approximate slot, so that an exact slot refuses it. */
function withMarks(copy: SlotCopy, { keyCount }: ArchivedTable): SlotCopy {
  async function* readMarked(): AsyncGenerator<readonly SnapshotEntry[]> {
    yield [APPROXIMATE_MARK];
    yield* copy.entries;
  }
  return keyCount === "Approximate" ? { ...copy, entries: readMarked() } : copy;
}
