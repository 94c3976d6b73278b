/** Days in the life of one table's archive, with the hourly retention of an archiver, and the requests that this makes. */

import { PruneMemory } from "../../../backup/archive/core/prune-memory.ts";
import { newestLogKeys } from "../../../backup/archive/log-reader.ts";
import { logKey } from "../../../backup/archive/names.ts";
import { prune } from "../../../backup/archive/prune.ts";
import { CountingStore, type RequestCounts } from "./counting-store.ts";
import { HOUR_MS, ModelArchive } from "./model-archive.ts";

export interface TableLife {
  readonly slots: number;
  readonly retentionDays: number;
  /** The time between two log objects. */
  readonly sealMs: number;
  readonly copyHours: number;
  /** How long the objects of a moment stay after it has left the windows. */
  readonly graceHours?: number;
}

export class RetentionDays {
  readonly archive: ModelArchive;
  readonly heldNames = new Set<string>();
  memory = new PruneMemory();
  readonly #life: TableLife;
  readonly #store: CountingStore;
  readonly #graceMs: number;
  #hour = 0;

  constructor(life: TableLife) {
    this.#life = life;
    this.#graceMs = (life.graceHours ?? 0) * HOUR_MS;
    this.archive = new ModelArchive({ slots: life.slots });
    this.#store = new CountingStore(this.archive.store);
  }

  get horizonMs(): number {
    return this.archive.nowMs - this.#life.retentionDays * 24 * HOUR_MS;
  }

  /** A new process forgets what the retention knew, and looks for the end of the log. */
  async restart(): Promise<void> {
    const { archive } = this;
    this.memory = new PruneMemory();
    await newestLogKeys(this.#store, archive.folder, { count: 8, nearMs: archive.nowMs });
    await archive.startArchiver(0);
  }

  /** Returns the requests of the retention and of restarts since the last call. */
  async passHours(count: number): Promise<RequestCounts> {
    for (let hour = 0; hour < count; hour++) await this.#passHour();
    return this.#store.takeCounts();
  }

  async #passHour(): Promise<void> {
    const { archive, heldNames, memory } = this;
    const { folder, first, store } = archive;
    const untilMs = archive.nowMs + HOUR_MS;
    if (this.#hour++ % this.#life.copyHours === 0) await archive.catchUp(first, true);
    const fromMs = archive.nowMs;
    archive.nowMs = untilMs - 1000;
    const { horizonMs } = this;
    first.log.horizonMs = horizonMs;
    const bytes = store.objects.get(await archive.catchUp(first)) as Buffer;
    // The hour's other objects repeat its last one, which saves compressing them.
    for (let timeMs = untilMs - 1000 - this.#life.sealMs; timeMs > fromMs; timeMs -= this.#life.sealMs) {
      const key = logKey(folder, { timeMs, run: first.run });
      await store.before("put", key);
      store.objects.set(key, bytes);
    }
    archive.nowMs = untilMs;
    const sets = { heldNames, archivedFolders: new Set([folder]) };
    const times = {
      nowMs: untilMs,
      horizonMs: horizonMs - this.#graceMs,
      withdrawal: { beforeMs: horizonMs, level: 4 },
    };
    await prune(this.#store, { clusterId: archive.table.clusterId, memory, ...times, ...sets });
  }
}
