/** A model of a standby's source table and its archive, with multi-slot transactions, lost writes, log gaps and store outages. */

import type { StoredBase } from "../../../backup/archive/core/chain.ts";
import type {
  Goal,
  Plan,
  SlotCopy,
  SlotStep,
  SourceArchive,
  SourceCopies,
  Standing,
} from "../../../backup/standby/ports.ts";
import { assert, present } from "../../../node/base/assert.ts";
import { aborted, type Clock, delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Prng } from "../../../node/base/prng.ts";
import type { StandbySource } from "../../../node/meta/api/standby-api.ts";
import type { SourcePosition } from "../../../node/meta/tables/standby.ts";
import { MAX_PIECE_BYTES } from "../../../node/shard/standby/standby-slot.ts";
import { CLUSTER } from "../../support/topology-arbitrary.ts";

/** Applies a log entry to a slot's data. The data is modelled as one number, a hash of all entries in their order. */
export function execute(data: number, { crc }: SourcePosition): number {
  return (Math.imul(data ^ (data >>> 15), 0x2c1b3c6d) + crc) >>> 0;
}

interface Entry extends SourcePosition {
  readonly timeMs: number;
  /** The slot's data after this entry is applied. */
  readonly data: number;
}

export interface Span {
  readonly fromMs: number;
  /** The end of the span, exclusive. */
  untilMs: number;
}

/**
 * The state of the object store. With `damaged`, only reading log entries fails.
 * With `deaf`, calls hang and ignore their abort signal.
 */
export type StoreState = "up" | "failing" | "hanging" | "deaf" | "damaged";

export class ModelSource {
  isReadOnly = false;
  readonly description: StandbySource;
  store: StoreState = "up";
  archivedMs = 0;
  /** How long each batch of a copy takes. */
  batchMs = 100;
  /** Extra latency that is added to every request. */
  latencyMs = 0;
  /** The `leftOut` message that plans return: the reason why the archive's newest writes cannot be applied. */
  leftOut: string | undefined;
  /** The time of each named backup, by name. */
  readonly backups = new Map<string, number>();
  readonly counts = { Fill: 0, Gap: 0, LostWrites: 0, opened: 0 };
  readonly #clock: Clock;
  readonly #random: Prng;
  /** The log entries, by slot and then by index. The entry at index 0 stands for the empty slot. */
  readonly #logs: Entry[][];
  /** The log index of each slot's base copy. The archive has no log entries up to that index. */
  readonly #bases: number[];
  /** Every state that the source's data has had, with the time span during which it had that state. */
  readonly #spans = new Map<string, Span>();
  #term = 1;

  constructor(slots: number, { clock, random }: { clock: Clock; random: Prng }) {
    this.description = { clusterId: CLUSTER, folder: "orders-1", slots, hashSeed: "0".repeat(16) };
    this.#clock = clock;
    this.#random = random;
    this.#logs = Array.from({ length: slots }, () => [{ term: 0, index: 0, crc: 0, timeMs: 0, data: 0 }]);
    this.#bases = this.#logs.map(() => 0);
    this.#openSpan(0);
  }

  /** Returns the time span during which the source had this data. States that a failover has rolled back count too. */
  findSpan(data: readonly (number | undefined)[]): Span | undefined {
    return this.#spans.get(data.join());
  }

  /** Returns each slot's data at this time, without the writes that a failover has lost. */
  dataAt(timeMs: number): number[] {
    return this.#logs.map((_, slot) => this.#entryAt(slot, timeMs).data);
  }

  /** Writes one transaction to these slots. Its timestamp is later than everything that is already archived. */
  write(slots: Iterable<number>): void {
    const timeMs = this.#clock.wallMs() + 1;
    this.#closeSpan(timeMs);
    for (const slot of new Set(slots)) {
      const log = this.#log(slot);
      const position = { term: this.#term, index: log.length, crc: this.#random.nextUint32() };
      log.push({ ...position, timeMs, data: execute(present(log.at(-1), "an entry").data, position) });
    }
    this.#openSpan(timeMs);
  }

  upload(): void {
    this.archivedMs = this.#clock.wallMs();
  }

  /** Simulates a failover of the source that loses all writes after `timeMs`. */
  loseAfter(timeMs: number): void {
    this.#closeSpan(this.#clock.wallMs() + 1);
    this.#term++;
    for (const [slot, log] of this.#logs.entries()) {
      log.length = this.#entryAt(slot, timeMs).index + 1;
      this.#bases[slot] = Math.min(this.#bases[slot] ?? 0, log.length - 1);
    }
    this.#openSpan(timeMs);
  }

  /** Gives the slot a new base copy, and deletes its archived log up to that copy. */
  cutLog(slot: number): void {
    this.#bases[slot] = this.#entryAt(slot, this.archivedMs).index;
  }

  /** Returns the interfaces through which one replicator process reads the archive. */
  connect(
    clock: Clock,
    onPlan: (goal: Goal) => (plan: Plan) => void,
  ): { archive: SourceArchive; copies: SourceCopies } {
    let isPlanOpen = false;
    const request = (signal: AbortSignal, delayMs?: number): Promise<void> => this.#request(clock, signal, delayMs);
    const open = async (entry: Entry, signal: AbortSignal): Promise<SlotCopy> => {
      await request(signal);
      this.counts.opened++;
      const { term, index, crc, timeMs, data } = entry;
      const batchMs = this.batchMs;
      return {
        state: { position: { term, index, crc }, nowMs: timeMs, keyCount: 2, expiringCount: 0, sizeBytes: 8 },
        entries: (async function* () {
          for (const half of [data >>> 16, data & 0xffff]) {
            await request(signal, batchMs);
            yield [{ key: Buffer.from("k"), value: Buffer.from(half.toString(16).padStart(4, "0")) }];
          }
        })(),
        close: async () => {},
      };
    };
    const archive: SourceArchive = {
      find: (_known, signal) => request(signal).then(() => this.description),
      probe: (signal) => request(signal),
      isReadOnly: async () => this.isReadOnly,
      plan: async (standing, goal, signal) => {
        assert(!isPlanOpen, "one plan is open at a time");
        const onPlanned = onPlan(goal);
        await request(signal);
        const plan = this.#plan(standing, goal, request);
        onPlanned(plan);
        if (plan.kind !== "cut") return plan;
        isPlanOpen = true;
        const close = async (): Promise<void> => {
          isPlanOpen = false;
        };
        return { ...plan, close };
      },
    };
    const copies: SourceCopies = {
      openBase: (base, signal) => open(base as unknown as Entry, signal),
      openReplayed: (step, signal) => open(step.last as Entry, signal),
    };
    return { archive, copies };
  }

  async #request(clock: Clock, signal: AbortSignal, delayMs = 5 + this.#random.nextBelow(40)): Promise<void> {
    await delay(clock, delayMs + this.latencyMs, signal);
    while (this.store === "deaf") await delay(clock, 5000);
    if (this.store === "hanging") await Promise.race([aborted(signal), delay(clock, 40_000)]);
    if (this.store === "failing" || this.store === "hanging") throw new OperatingError("StoreUnreachable", "no answer");
  }

  #plan(standing: Standing, goal: Goal, request: (signal: AbortSignal) => Promise<void>): Plan {
    const exactMs = goal.kind === "promote" && goal.backup !== undefined ? this.backups.get(goal.backup) : undefined;
    const wantedMs = goal.kind === "promote" ? (exactMs ?? goal.timeMs) : undefined;
    const { delayMs = 0, untilMs = Number.POSITIVE_INFINITY } = goal.kind === "follow" ? goal : {};
    const newestMs = Math.min(this.archivedMs, this.#clock.wallMs() - delayMs, untilMs);
    const waiting = { kind: "waiting", reason: "NoMoment", message: "The archive lacks that moment" } as const;
    const lacksBackup = goal.kind === "promote" && goal.backup !== undefined && exactMs === undefined;
    if (this.archivedMs === 0 || lacksBackup || (wantedMs ?? 0) > this.archivedMs) return waiting;

    const causes = standing.positions.map((position, slot) => this.#findCopyCause(slot, position));
    const starts = standing.positions.map((position, slot) =>
      causes[slot] === undefined ? present(this.#log(slot)[position?.index ?? 0], "an entry") : this.#base(slot),
    );
    if (wantedMs !== undefined && starts.some(({ timeMs }) => timeMs > wantedMs))
      return { kind: "passed", message: "The standby has later writes" };
    const leastMs = starts.reduce((most, { timeMs }) => Math.max(most, timeMs), Math.max(1, standing.timeMs));
    const targetMs = wantedMs ?? Math.max(leastMs, newestMs);
    const timeMs = standing.timeMs === 0 ? targetMs : Math.min(targetMs, leastMs + 10_000);

    const isBareFill = standing.timeMs === 0 && causes.includes("Fill");
    const steps = starts.flatMap((start, slot): SlotStep[] => {
      const last = isBareFill ? start : this.#entryAt(slot, timeMs);
      const cause = isBareFill && causes[slot] !== "Fill" ? undefined : causes[slot];
      if (cause === undefined && last === start) return [];
      if (cause !== undefined) this.counts[cause]++;
      const entries = this.#log(slot).slice(start.index + 1, last.index + 1);
      const copy = cause && { base: start as unknown as StoredBase, cause };
      return [{ slot, copy, last, entries: (signal) => this.#readBodies(entries, () => request(signal)) }];
    });
    if (isBareFill) return { kind: "cut", timeMs: 0, steps, isFinal: false, close: async () => {} };
    const { leftOut } = this;
    if (steps.length === 0 && standing.timeMs >= targetMs) return { kind: "reached", leftOut };
    return { kind: "cut", timeMs, steps, isFinal: timeMs === targetMs, leftOut, close: async () => {} };
  }

  async *#readBodies(entries: readonly Entry[], request: () => Promise<void>): AsyncGenerator<Buffer> {
    for (const [offset, { term, index, crc }] of entries.entries()) {
      if (offset % 50 === 0) await request();
      if (this.store === "damaged") throw new OperatingError("ArchiveDamaged", "an object has a wrong checksum");
      const body = Buffer.allocUnsafe(crc % 500 === 0 ? MAX_PIECE_BYTES + (crc % 4099) : 12 + (crc % 20));
      body.writeUInt32BE(crc, body.writeUInt32BE(index, body.writeUInt32BE(term)));
      yield body;
    }
  }

  #findCopyCause(slot: number, position: SourcePosition | undefined): "Fill" | "Gap" | "LostWrites" | undefined {
    if (position === undefined) return "Fill";
    if (this.#log(slot)[position.index]?.crc !== position.crc) return "LostWrites";
    return position.index < this.#base(slot).index ? "Gap" : undefined;
  }

  #log(slot: number): Entry[] {
    return present(this.#logs[slot], "a slot");
  }

  #base(slot: number): Entry {
    return present(this.#log(slot)[this.#bases[slot] ?? 0], "a base copy");
  }

  #entryAt(slot: number, timeMs: number): Entry {
    return present(
      this.#log(slot).findLast((entry) => entry.timeMs <= timeMs),
      "an entry",
    );
  }

  #openSpan(fromMs: number): void {
    const key = this.dataAt(Number.POSITIVE_INFINITY).join();
    this.#spans.set(key, { fromMs: this.#spans.get(key)?.fromMs ?? fromMs, untilMs: Number.POSITIVE_INFINITY });
  }

  #closeSpan(untilMs: number): void {
    present(this.findSpan(this.dataAt(Number.POSITIVE_INFINITY)), "the present state").untilMs = untilMs;
  }
}
