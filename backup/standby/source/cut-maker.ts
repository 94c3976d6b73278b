/**
 * Works out what each slot of a standby needs to reach a given moment: just log entries, or a copy of the whole slot.
 * Copying is expensive, so it first waits GAP_GRACE_MS for missing log entries to appear.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { nameSome } from "../../archive/catalog.ts";
import type { Chains } from "../../archive/core/chain.ts";
import type { MomentPlace } from "../../archive/core/named-place.ts";
import { covers } from "../../archive/core/spans.ts";
import { orDamage } from "../../archive/documents.ts";
import type { LogHeader } from "../../archive/objects.ts";
import type { CutPlan, SlotStep, Standing } from "../ports.ts";
import { type Waiting, waiting } from "./goal-places.ts";
import { type CutEntries, type CutJob, readCut } from "./read-cut.ts";
import {
  type Break,
  type Breaks,
  findFill,
  findRepair,
  findRoute,
  type RouteQuery,
  type RouteStart,
} from "./routes.ts";
import type { SourceLog } from "./source-log.ts";

/**
 * How long to wait for missing log entries before copying the slot instead.
 * A second archiver may still upload them, or the store's listing may lag.
 */
const GAP_GRACE_MS = 10_000;

export interface CutRequest {
  readonly place: MomentPlace;
  readonly positions: Standing["positions"];
  /**
   * Returns the latest moment to which the standby may advance, or undefined if the slots cannot reach it.
   * A cut that must copy slots anyway may jump straight there. Set only if the standby is more than one cut behind.
   */
  readonly findLast?: ((breaks: Breaks) => Promise<MomentPlace | undefined>) | undefined;
}

export interface MadeCut extends CutEntries {
  readonly kind: "made";
  readonly place: MomentPlace;
}

interface Repair extends RouteQuery {
  readonly chains: Chains<RouteStart>;
}

export class CutMaker {
  readonly #log: SourceLog;
  readonly #scratch: CutJob["scratch"];
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The monotonic time at which the current gap in the log was first found. Reset when the standby's positions change. */
  #gapMs: number | undefined;

  constructor(log: SourceLog, scratch: CutJob["scratch"], deps: { readonly clock: Clock; readonly logger: Logger }) {
    this.#log = log;
    this.#scratch = scratch;
    this.#clock = deps.clock;
    this.#logger = deps.logger;
  }

  /** Whether planning has found missing log entries since the standby last advanced. */
  get hasGap(): boolean {
    return this.#gapMs !== undefined;
  }

  /**
   * Resets the timer that waits GAP_GRACE_MS for missing log entries to appear.
   * Call it when the standby's positions have changed.
   */
  forgetGap(): void {
    this.#gapMs = undefined;
  }

  /** Plans the first step of filling a new standby: loading a base copy into each empty slot. The plan has no log entries. */
  async fill({ place, positions }: CutRequest, signal: AbortSignal): Promise<CutPlan> {
    const slots = positions.flatMap((position, slot) => (position === undefined ? slot : []));
    const bases = await findFill(this.#log, { place, slots }, { signal });
    const steps = bases.map(
      (base): SlotStep => ({
        slot: base.copy.slot,
        copy: { base, cause: "Fill" },
        last: base.copy.position,
        entries: async function* () {},
      }),
    );
    return { kind: "cut", timeMs: 0, steps, isFinal: false, close: async () => {} };
  }

  /**
   * Reads the log entries, and finds any base copies, that bring the standby to the requested moment.
   * Returns `waiting` while a new gap in the log may still close.
   * @throws OperatingError ArchiveDamaged if a slot needs a base copy that the archive does not have.
   */
  async make(request: CutRequest, signal: AbortSignal): Promise<MadeCut | Waiting> {
    const { positions } = request;
    let query: RouteQuery = { place: request.place, positions, breaks: new Map() };
    // The loop ends, because each repetition adds at least one slot to `breaks`.
    for (;;) {
      const route = await findRoute(this.#log, query, { signal });
      query = { ...query, breaks: route.breaks };
      const grace = this.#awaitGaps(query);
      if (grace !== undefined) return grace;
      const { place, breaks, chains } = route.chains
        ? { ...query, chains: route.chains }
        : await this.#repair(query, request, signal);
      const cut = await readCut(this.#log.cache, { place, chains, breaks, scratch: this.#scratch }, signal);
      if ("steps" in cut) {
        if (breaks.size > 0) this.#logCopies({ place, positions, breaks });
        return { kind: "made", place, ...cut };
      }
      const foreign = cut.foreignSlots.map((slot): [number, Break] => [slot, { cause: "LostWrites" }]);
      query = { place, positions, breaks: new Map([...breaks, ...foreign]) };
    }
  }

  #awaitGaps({ place, breaks }: RouteQuery): Waiting | undefined {
    const slots = [...breaks].flatMap(([slot, { cause }]) => (cause === "Gap" ? String(slot) : []));
    if (slots.length === 0) return undefined;
    this.#gapMs ??= this.#clock.monotonicMs();
    if (this.#clock.monotonicMs() - this.#gapMs >= GAP_GRACE_MS) return undefined;
    const problem = `the archive lacks log entries of slot ${nameSome(slots)} before ${formatTime(place.timeMs)}`;
    return waiting(
      "ArchiveIncomplete",
      `${problem}; if they do not arrive within ${GAP_GRACE_MS / 1000} s, the standby copies these slots again`,
    );
  }

  /**
   * Plans a cut in which some slots must be copied whole, because the archived log does not continue from their positions.
   * It prefers the requested moment, which keeps the cut small for the other slots.
   * It uses the later moment from `findLast` if all slots must be copied, or if the requested moment cannot be restored.
   */
  async #repair(query: RouteQuery, { findLast }: CutRequest, signal: AbortSignal): Promise<Repair> {
    const [log, call] = [this.#log, { signal }];
    const last = await findLast?.(query.breaks);
    if (last === undefined || last.timeMs <= query.place.timeMs)
      return { ...query, chains: await findRepair(log, query, call) };
    const windows = (await log.end.read(call)).log?.header.windows ?? [];
    if (query.breaks.size < query.positions.length && covers(windows, query.place.timeMs)) {
      const chains = await orDamage(findRepair(log, query, call));
      if (!(chains instanceof OperatingError)) return { ...query, chains };
    }
    // Search again for a slot's missing entries only if the later log object claims an unbroken log that reaches further back.
    // That can happen if a second archiver wrote it. All other slots in `breaks` are copied without another long search.
    const [here, there] = await Promise.all([query.place, last].map(({ logKey }) => log.cache.header(logKey, call)));
    const sinceOf = (header: LogHeader | undefined, slot: number) => header?.slots[slot]?.sinceMs ?? 0;
    const lasting = [...query.breaks].filter(
      ([slot, { cause }]) => cause !== "Gap" || sinceOf(there, slot) >= sinceOf(here, slot),
    );
    const { breaks, chains } = await findRoute(log, { ...query, place: last, breaks: new Map(lasting) }, call);
    const later = { ...query, place: last, breaks };
    return { ...later, chains: chains ?? (await findRepair(log, later, call)) };
  }

  #logCopies({ place, breaks }: RouteQuery): void {
    for (const [cause, slots] of Map.groupBy(breaks.keys(), (slot) => breaks.get(slot)?.cause)) {
      const fields = { cause, slots: nameSome(slots.map(String)), moment: formatTime(place.timeMs) };
      this.#logger.warn(fields, "the archive does not continue these slots, so they need base copies");
    }
  }
}
