/**
 * Reads the objects that a restore needs from the archive, each only once.
 * It prefetches a few, and retries while the store is down.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { IDLE_SEAL_MS } from "../../node/meta/api/backup-api.ts";
import type { LogPosition, SnapshotEntry } from "../../node/shard/replica/replica-log.ts";
import { type ImportDeps, Patience } from "../../operator/redis/patience.ts";
import { chainEntries, type LogEntries, walkChains } from "../archive/chains.ts";
import type { ChainLog } from "../archive/core/chain.ts";
import { readObject } from "../archive/documents.ts";
import { type FixedMoment, findMoment, type Moment, type MomentQuery, momentAt } from "../archive/moments.ts";
import { basePartKey } from "../archive/names.ts";
import { type BaseCopy, unpackLog, unpackPartOf } from "../archive/objects.ts";
import { readAhead } from "../archive/read-ahead.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { findExpiry } from "./expired-moment.ts";

const PASSING = ["StoreUnreachable", "StoreTimeout", "StoreUnavailable", "StoreFailed"];
/** How many objects are prefetched. Before compression, a base copy's part has about 4 MiB, and a log object up to about 8 MiB. */
const PARTS_AHEAD = 6;
const LOGS_AHEAD = 8;
const RECENT_MS = IDLE_SEAL_MS + 10_000;

export interface PlannedSlot {
  readonly folder: string;
  readonly base: BaseCopy;
  /** The position of the slot's last entry in the log objects to read. It may be later than the moment to restore. */
  readonly last: LogPosition;
  readonly logBytes: number;
}

export interface RestorePlan {
  readonly moment: Moment;
  readonly slots: readonly PlannedSlot[];
  readonly logs: readonly ChainLog[];
}

export class ArchiveReader {
  readonly #store: ObjectStore;
  readonly #patience: Patience;
  readonly #clock: Clock;
  readonly #call: { readonly signal: AbortSignal };
  /** The moment to restore, once `plan` knows it. Used to check whether retention has deleted a missing object. */
  #moment: FixedMoment | undefined;

  constructor(store: ObjectStore, patienceSeconds: number, deps: ImportDeps) {
    this.#store = store;
    this.#patience = new Patience(patienceSeconds, deps);
    this.#clock = deps.clock;
    this.#call = { signal: deps.signal };
  }

  /**
   * Finds the moment to restore, and the base copies and log objects that it needs.
   * @param fixed the moment from the journal, when resuming.
   * It is accepted even if it has left the windows, as long as its objects exist.
   */
  async plan(choice: MomentQuery, fixed: FixedMoment | undefined): Promise<RestorePlan> {
    const [store, call] = [this.#store, this.#call];
    this.#moment = fixed && { ...fixed, backup: choice.backup };
    const moment = await this.#insist(() => (fixed ? momentAt(store, fixed, call) : this.#findMoment(choice)));
    this.#moment = { ...moment, backup: choice.backup };
    const { bases, ends, logs, logBytes } = await this.#insist(() => walkChains(store, moment, call));
    const slots = bases.map(({ folder, copy }, slot) => ({
      folder,
      base: copy,
      last: ends[slot] as LogPosition,
      logBytes: logBytes[slot] as number,
    }));
    return { moment, slots, logs };
  }

  /** Downloads and yields the plan's log entries. Each slot's entries are in log order, and begin just after its base copy. */
  async *readLog({ logs }: RestorePlan): AsyncGenerator<LogEntries> {
    const read = async (log: ChainLog) => ({ log, ...(await unpackLog(await this.#read(log.key))) });
    for await (const { log, ...object } of readAhead(logs, LOGS_AHEAD, read)) yield* chainEntries(log, object);
  }

  /** The parts of the slots' base copies, one after the other. */
  readParts(slots: readonly PlannedSlot[]): AsyncGenerator<Iterable<SnapshotEntry>, void> {
    function* listParts(): Generator<PlannedSlot & { readonly part: number }> {
      for (const slot of slots) for (let part = 0; part < slot.base.partCount; part++) yield { ...slot, part };
    }
    return readAhead(listParts(), PARTS_AHEAD, (slot) => this.readPart(slot, slot.part));
  }

  /** Reads one part of a base copy. Its entries can be iterated only once. */
  async readPart({ folder, base }: PlannedSlot, part: number): Promise<Iterable<SnapshotEntry>> {
    return await unpackPartOf(await this.#read(basePartKey(folder, part)), { copy: base, part });
  }

  close(): void {
    this.#store.close();
  }

  /**
   * Finds the moment. If it is so recent that a running archiver may not have stored it yet,
   * throws `Interrupted`, so that the caller retries.
   */
  #findMoment(choice: MomentQuery): Promise<Moment> {
    const { timeMs = 0 } = choice;
    return findMoment(this.#store, choice, this.#call).catch((error: unknown) => {
      const isLater = error instanceof OperatingError && timeMs > Number(error.data.latestMs);
      if (!isLater || Math.abs(this.#clock.wallMs() - timeMs) > RECENT_MS) throw error;
      throw new OperatingError("Interrupted", `the archive does not reach ${formatTime(timeMs)} yet`, { cause: error });
    });
  }

  #read(key: string): ReturnType<typeof readObject> {
    return this.#insist(() => readObject(this.#store, key, this.#call));
  }

  /** Rethrows the error, but replaces ArchiveDamaged with MomentExpired if retention has deleted the objects. */
  async #explain(error: unknown): Promise<never> {
    const moment = codeOf(error) === "ArchiveDamaged" ? this.#moment : undefined;
    throw (moment && (await findExpiry(this.#store, moment, this.#call))) ?? error;
  }

  #insist<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#patience.insist(() =>
      work()
        .catch((error: unknown) => this.#explain(error))
        .catch((error: unknown) => {
          if (!PASSING.includes(codeOf(error) ?? "")) throw error;
          throw new OperatingError("Interrupted", messageOf(error), { cause: error });
        }),
    );
  }
}
