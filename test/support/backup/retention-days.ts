/** Simulates one table's archive over several days, with hourly retention passes, and counts their object store requests. */

import { PruneMemory } from "../../../backup/archive/core/prune-memory.ts";
import { newestLogKeys } from "../../../backup/archive/log-reader.ts";
import { logKey } from "../../../backup/archive/names.ts";
import { prune } from "../../../backup/archive/prune.ts";
import { CountingStore, type RequestCounts } from "./counting-store.ts";
import { HOUR_MS, ModelArchive } from "./model-archive.ts";

export interface TableLife {
  readonly slots: number;
  readonly retentionDays: number;
  /** The interval at which the archiver stores a log object. */
  readonly sealMs: number;
  readonly copyHours: number;
  /** How long objects are kept after the times that they cover have stopped being restorable. */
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

  /**
   * Simulates an archiver restart, which loses the retention's cached state and searches the store for the newest log objects.
   */
  async restart(): Promise<void> {
    const { archive } = this;
    this.memory = new PruneMemory();
    await newestLogKeys(this.#store, archive.folder, { count: 8, nearMs: archive.nowMs });
    await archive.startArchiver(0);
  }

  /** Simulates `count` hours. Returns the store requests that retention passes and restarts have made since the last call. */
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
    // Fill the rest of the hour with copies of its last log object, which saves the time to compress new ones.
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
