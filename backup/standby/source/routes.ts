/**
 * Finds the archived log entries that bring each slot of a standby from its position to a given moment.
 * If the log does not continue from a slot's position, it finds a base copy to start from instead.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { followChains, type HeadedObject } from "../../archive/backward-log.ts";
import { nameSome } from "../../archive/catalog.ts";
import { findSlotBases, type SlotBases } from "../../archive/chains.ts";
import { type ChainStart, type Chains, type LogPosition, type StoredBase, startAt } from "../../archive/core/chain.ts";
import type { MomentPlace } from "../../archive/core/named-place.ts";
import { SMALL_READS } from "../../archive/documents.ts";
import type { LogHeader, SlotCheckpoint } from "../../archive/objects.ts";
import { readAhead } from "../../archive/read-ahead.ts";
import type { StoreCall } from "../../store/object-store.ts";
import type { SlotStep, Standing } from "../ports.ts";
import type { SourceLog } from "./source-log.ts";

/** The reason why the archived log does not continue from a slot's position. */
export interface Break {
  readonly cause: NonNullable<SlotStep["copy"]>["cause"];
  /** For a gap, the last entry that is missing. */
  readonly missing?: LogPosition;
}

/** The slots that must be copied whole, each with the reason. */
export type Breaks = ReadonlyMap<number, Break>;

/**
 * The point from which a slot's log entries are applied.
 * It is the base copy `base` if the slot must be copied, and otherwise the slot's current position in the standby.
 */
export interface RouteStart extends ChainStart {
  readonly base?: StoredBase;
}

export interface Route {
  /**
   * The log entries to apply in each slot. Undefined if any slot must be copied instead.
   * `chains.logs` omits the log objects whose entries are all after the moment.
   */
  readonly chains: Chains<RouteStart> | undefined;
  readonly breaks: Breaks;
}

export interface RouteQuery {
  readonly place: MomentPlace;
  readonly positions: Standing["positions"];
  /** The slots that are already known to need a copy. */
  readonly breaks: Breaks;
}

function endsOf(place: MomentPlace, header: LogHeader): LogPosition[] {
  return (place.ends ?? header.slots).map(({ position }) => position);
}

function unrepairable({ timeMs }: MomentPlace, slots: readonly number[]): OperatingError {
  const problem = `the archive lacks log objects or base copies that slot ${nameSome(slots.map(String))} needs to reach ${formatTime(timeMs)}`;
  const remedy =
    "the standby continues after the source's next base copy. Run 'pika backup verify', and check the source's archiver";
  return new OperatingError("ArchiveDamaged", `${problem}; ${remedy}`);
}

async function walk(
  log: SourceLog,
  {
    place,
    ends,
    starts,
  }: { place: MomentPlace; ends: readonly LogPosition[]; starts: readonly (readonly RouteStart[])[] },
  call: StoreCall,
): Promise<Route> {
  const laterKeys = new Set<string>();
  const onHeader = ({ key, header: { runs } }: HeadedObject): void => {
    const isLater = runs.length > 0 && runs.every(({ firstMs }) => firstMs > place.timeMs);
    if (isLater && place.ends === undefined) laterKeys.add(key);
  };
  const { chains, broken } = await followChains(log, { from: place.logKey, ends, starts, onHeader }, call);
  const breaks = new Map<number, Break>(
    broken.map(({ slot, needed, hasPassed }) => [
      slot,
      hasPassed ? { cause: "LostWrites" } : { cause: "Gap", missing: needed },
    ]),
  );
  return { chains: chains && { ...chains, logs: chains.logs.filter(({ key }) => !laterKeys.has(key)) }, breaks };
}

/**
 * Finds the log entries that lead from the standby's positions to the moment.
 * If any slot must be copied instead, `chains` is undefined, and `breaks` lists those slots.
 */
export async function findRoute(
  log: SourceLog,
  { place, positions, breaks: known }: RouteQuery,
  call: StoreCall,
): Promise<Route> {
  const header = await log.cache.header(place.logKey, call);
  // A slot with a gap in its log needs a base copy from after the gap.
  // If there is none yet, fail now, before the slow search below.
  requireCopiesAfterGaps(place, header, known);
  const ends = endsOf(place, header);
  const breaks = new Map(known);
  for (const [slot, position] of positions.entries()) if (position === undefined) breaks.set(slot, { cause: "Fill" });
  const starts = ends.map((end, slot) => [startAt(breaks.has(slot) ? end : (positions[slot] as LogPosition))]);
  const found = await walk(log, { place, ends, starts }, call);
  return { chains: breaks.size === 0 ? found.chains : undefined, breaks: new Map([...breaks, ...found.breaks]) };
}

function requireCopiesAfterGaps(place: MomentPlace, { slots }: LogHeader, breaks: Breaks): void {
  const bare = [...breaks].filter(([slot, { missing }]) => {
    const { position, base } = slots[slot] as SlotCheckpoint;
    // The slot cannot be rebuilt if the missing entry lies between its newest base copy and its last position.
    // This is certain only within one term, because a failover may have replaced that entry.
    return missing?.term === position.term && base.index < missing.index && missing.index <= position.index;
  });
  if (bare.length > 0)
    throw unrepairable(
      place,
      bare.map(([slot]) => slot),
    );
}

async function readBases(
  log: SourceLog,
  { place, header, slots }: { place: MomentPlace; header: LogHeader; slots: Iterable<number> },
  call: StoreCall,
): Promise<Map<number, SlotBases>> {
  const read = async (slot: number): Promise<[number, SlotBases]> => {
    const checkpoint = header.slots[slot] as SlotCheckpoint;
    return [slot, await findSlotBases(log.store, { moment: place, slot, checkpoint }, call)];
  };
  return new Map(await Array.fromAsync(readAhead(slots, SMALL_READS, read)));
}

async function walkToBases(
  log: SourceLog,
  query: {
    place: MomentPlace;
    ends: readonly LogPosition[];
    positions: Standing["positions"];
    bases: ReadonlyMap<number, SlotBases>;
  },
  call: StoreCall,
): Promise<Chains<RouteStart>> {
  const { place, ends, positions, bases } = query;
  const starts = positions.map(
    (position, slot) =>
      bases.get(slot)?.candidates.map((base) => ({ copy: base.copy, base })) ?? [startAt(position as LogPosition)],
  );
  const { chains, breaks } = await walk(log, { place, ends, starts }, call);
  if (chains === undefined) throw unrepairable(place, [...breaks.keys()]);
  return chains;
}

/**
 * Finds the log entries that bring each slot to the moment `place`.
 * The slots in `breaks` start from a base copy, and the others from their current positions.
 * @throws OperatingError ArchiveDamaged
 */
export async function findRepair(
  log: SourceLog,
  { place, positions, breaks }: RouteQuery,
  call: StoreCall,
): Promise<Chains<RouteStart>> {
  const header = await log.cache.header(place.logKey, call);
  requireCopiesAfterGaps(place, header, breaks);
  const bases = await readBases(log, { place, header, slots: breaks.keys() }, call);
  return walkToBases(log, { place, ends: endsOf(place, header), positions, bases }, call);
}

/**
 * Returns a base copy for each of `slots`, from which the archived log leads to the moment `place`.
 * The search reads no log entries, and seldom more than one log header.
 */
export async function findFill(
  log: SourceLog,
  { place, slots }: { readonly place: MomentPlace; readonly slots: readonly number[] },
  call: StoreCall,
): Promise<StoredBase[]> {
  const header = await log.cache.header(place.logKey, call);
  const ends = endsOf(place, header);
  const all = await readBases(log, { place, header, slots }, call);
  const bases = new Map([...all].filter(([, { certain }]) => certain === undefined));
  const chains = await walkToBases(log, { place, ends, positions: ends, bases }, call);
  return slots.map((slot) => (all.get(slot)?.certain ?? chains.bases[slot]?.base) as StoredBase);
}
