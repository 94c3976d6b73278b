/**
 * Reads values of live generations by their keys, with whole records in place of heads.
 * Such a generation has no lone body, so a body that is found is the record, and its head need not be read.
 */

import { bodyKey, isRecordKey } from "../format/key-codec.ts";
import type { Store } from "../store/store.ts";
import { isHead, joinRecord } from "./head.ts";

/** Stands for a record whose head was found without its body. The caller knows whether the record can have changed meanwhile. */
export const TORN: Buffer = Buffer.alloc(0);

/** From this share of long records on, a lookup of a missing body costs less than a second job for those that exist. */
const BOTH_FROM_SHARE = 1 / 4;
/** From this share on, a second job for the few other records costs less than the lookups of all heads. */
const BODY_FROM_SHARE = 7 / 8;
/** The share is the mean of about 16 reads. */
const WEIGHT = 1 / 16;

/** The keys that a read looks up: a page's, a record's own, its body's, or both of those. */
type Lookup = "page" | "record" | "body" | "both";

export interface PointRead {
  readonly databaseKey: Buffer;
  /** The reads of one slot share this object. */
  readonly space: { longReadShare: number };
}

export function readWholeSync(store: Pick<Store, "getSync">, key: Buffer): Buffer | undefined {
  const value = store.getSync(key);
  if (value === undefined || !isHead(value, 0) || !isRecordKey(key)) return value;
  return joinRecord(value, store.getSync(bodyKey(key))) ?? TORN;
}

/**
 * One job of the thread pool reads the keys that each slot's latest reads make likely. A second job reads both keys of the records
 * for which that guess was wrong.
 */
export async function readWhole(
  store: Pick<Store, "getMany">,
  reads: readonly PointRead[],
): Promise<readonly (Buffer | undefined)[]> {
  const lookups = reads.map(chooseLookup);
  const values = joinValues(reads, lookups, await store.getMany(keysOf(reads, lookups)));
  if (values.includes(TORN)) {
    const rest = reads.filter((_, i) => values[i] === TORN);
    const both = rest.map((): Lookup => "both");
    const found = joinValues(rest, both, await store.getMany(keysOf(rest, both)));
    for (let i = 0, at = 0; i < values.length; i++) if (values[i] === TORN) values[i] = found[at++];
  }
  return values;
}

function chooseLookup({ space, databaseKey }: PointRead): Lookup {
  if (!isRecordKey(databaseKey)) return "page";
  if (space.longReadShare < BOTH_FROM_SHARE) return "record";
  return space.longReadShare < BODY_FROM_SHARE ? "both" : "body";
}

function keysOf(reads: readonly PointRead[], lookups: readonly Lookup[]): Buffer[] {
  const keys: Buffer[] = [];
  for (let i = 0; i < reads.length; i++) {
    const { databaseKey } = reads[i] as PointRead;
    if (lookups[i] !== "body") keys.push(databaseKey);
    if (lookups[i] === "body" || lookups[i] === "both") keys.push(bodyKey(databaseKey));
  }
  return keys;
}

/** One value for each read, which is TORN where the keys that were read do not decide it. Updates the slots' shares. */
function joinValues(
  reads: readonly PointRead[],
  lookups: readonly Lookup[],
  found: readonly (Buffer | undefined)[],
): (Buffer | undefined)[] {
  let at = 0;
  return reads.map(({ space }, i) => {
    const lookup = lookups[i];
    let value = found[at++];
    if (lookup === "page") return value;
    const body = lookup === "both" ? found[at++] : undefined;
    let isLong = true;
    if (lookup === "body") value ??= TORN;
    else if (value !== undefined && isHead(value, 0)) value = joinRecord(value, body) ?? TORN;
    else isLong = false;
    if (value !== TORN) space.longReadShare += (Number(isLong) - space.longReadShare) * WEIGHT;
    return value;
  });
}
