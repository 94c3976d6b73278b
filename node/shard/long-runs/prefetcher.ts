/** Loads and pins what the probes of one command in steps have asked for (engine/transactions/loads.ts). It must be closed. */

import type { WorkKind } from "../../base/time/work-kinds.ts";
import { RecentPins } from "../../engine/pins/recent-pins.ts";
import { type Load, Loads, type PrefetchState } from "../../engine/transactions/loads.ts";
import type { SlotData } from "../slot-data.ts";

export class Prefetcher implements PrefetchState {
  /** The command's transactions must carry these. */
  readonly loads: Loads;
  slowReadCount = 0;
  walkCount = 1;
  readonly wanted: Load = { entries: [] };
  readonly wantedLater: Load = { entries: [] };
  readonly #pins: RecentPins;

  constructor(data: SlotData, kind: WorkKind) {
    this.loads = new Loads(kind);
    this.#pins = new RecentPins(data);
  }

  get hasWanted(): boolean {
    return this.wanted.entries.length + this.wantedLater.entries.length > 0;
  }

  /** Runs one step of the command. */
  run<Result>(step: () => Result): Result {
    return this.loads.runStep(this, step);
  }

  /** Starts the reads that the last step has asked for. Returns a promise if the next step must wait. */
  load(): Promise<void> | undefined {
    if (!this.hasWanted) return undefined;
    this.#pins.releaseOld();
    const loading = this.#start(this.wanted);
    void this.#start(this.wantedLater);
    return loading;
  }

  close(): void {
    this.#pins.release();
  }

  /** Never rejects, because the command's own read reports an error. */
  #start({ entries, reads }: Load): Promise<void> | undefined {
    if (entries.length === 0) return undefined;
    for (const entry of entries) this.#pins.newest.pinMissed(entry);
    return reads?.loadAll(entries.splice(0), this.loads.kind).catch(() => undefined);
  }
}
