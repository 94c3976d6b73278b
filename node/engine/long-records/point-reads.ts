/** Reads values by their keys, with whole records in place of heads. */

import { bodyKey, isRecordKey } from "../format/key-codec.ts";
import type { Store } from "../store/store.ts";
import { isHead, joinRecord } from "./head.ts";

/** Stands for a record whose head was found without its body. The caller knows whether the record can have changed meanwhile. */
export const TORN: Buffer = Buffer.alloc(0);

/** From this share of long records on, a lookup of a missing body costs less than a second job for those that exist. */
const TOGETHER_FROM_SHARE = 1 / 4;
/** The share is the mean of about 16 reads. */
const WEIGHT = 1 / 16;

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

/** One job of the thread pool reads both halves where long records are common. Elsewhere, a second job reads the few bodies. */
export async function readWhole(
  store: Pick<Store, "getMany">,
  reads: readonly PointRead[],
): Promise<readonly (Buffer | undefined)[]> {
  const keys = reads.map(({ databaseKey }) => databaseKey);
  const bodyPositions = reads.map(({ space, databaseKey }) =>
    space.longReadShare >= TOGETHER_FROM_SHARE && isRecordKey(databaseKey) ? keys.push(bodyKey(databaseKey)) - 1 : -1,
  );
  const found = await store.getMany(keys);
  const values = found.slice(0, reads.length);
  const lacking: number[] = [];
  for (let i = 0; i < reads.length; i++) {
    const { space, databaseKey } = reads[i] as PointRead;
    if (!isRecordKey(databaseKey)) continue;
    const value = values[i];
    const isLong = value !== undefined && isHead(value, 0);
    space.longReadShare += (Number(isLong) - space.longReadShare) * WEIGHT;
    if (!isLong) continue;
    const position = bodyPositions[i] as number;
    if (position < 0) lacking.push(i);
    else values[i] = joinRecord(value, found[position]) ?? TORN;
  }
  if (lacking.length === 0) return values;
  const bodies = await store.getMany(lacking.map((i) => bodyKey(keys[i] as Buffer)));
  for (const [at, i] of lacking.entries()) values[i] = joinRecord(values[i] as Buffer, bodies[at]) ?? TORN;
  return values;
}
