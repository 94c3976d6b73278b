/** Reads values by their keys, with whole records in place of heads. */

import { bodyKey, isRecordKey } from "../format/key-codec.ts";
import type { Store } from "../store/store.ts";
import { isHead, joinRecord } from "./head.ts";

export interface StoredValue {
  /** A page or a whole record. Undefined if there is none. */
  readonly value: Buffer | undefined;
  /** Set if the record is stored as a head and a body. */
  readonly head?: Buffer | undefined;
}

/** Stands for a record whose head was found without its body. The caller knows whether the record can have changed meanwhile. */
export const TORN: StoredValue = { value: undefined, head: undefined };

/** From this share of long records on, the lookups of bodies that do not exist cost less than a second job for those that do. */
const TOGETHER_FROM_SHARE = 1 / 4;
/** The share is the mean of about 16 reads. */
const WEIGHT = 1 / 16;

export interface PointRead {
  readonly databaseKey: Buffer;
  /** The reads of one slot share this object. */
  readonly space: { longReadShare: number };
}

/** The record must not be flushed meanwhile. */
export function readWholeSync(store: Pick<Store, "getSync">, key: Buffer): StoredValue {
  const value = store.getSync(key);
  return join(key, value, hasBody(key, value) ? store.getSync(bodyKey(key)) : undefined);
}

/**
 * One job of the thread pool reads both halves in slots where long records are common. Elsewhere, a second job reads the few long
 * records. That job reads their heads again, because only the keys of one job are read at one moment.
 */
export async function readWhole(
  store: Pick<Store, "getMany">,
  reads: readonly PointRead[],
): Promise<readonly StoredValue[]> {
  const keys = reads.map(({ databaseKey }) => databaseKey);
  const bodyPositions = reads.map(({ space, databaseKey }) =>
    space.longReadShare >= TOGETHER_FROM_SHARE && isRecordKey(databaseKey) ? keys.push(bodyKey(databaseKey)) - 1 : 0,
  );
  const found = await store.getMany(keys);
  const values = reads.map(({ space, databaseKey: key }, i) => {
    if (isRecordKey(key)) space.longReadShare += (Number(hasBody(key, found[i])) - space.longReadShare) * WEIGHT;
    const position = bodyPositions[i] as number;
    return join(key, found[i], position === 0 ? undefined : found[position]);
  });
  if (!values.includes(TORN)) return values;
  const pairs = await store.getMany(keys.flatMap((key, i) => (values[i] === TORN ? [key, bodyKey(key)] : [])));
  let at = 0;
  return values.map((value, i) => (value === TORN ? join(keys[i] as Buffer, pairs[at++], pairs[at++]) : value));
}

function hasBody(key: Buffer, value: Buffer | undefined): boolean {
  return value !== undefined && isHead(value, 0) && isRecordKey(key);
}

function join(key: Buffer, first: Buffer | undefined, body: Buffer | undefined): StoredValue {
  if (first === undefined || !hasBody(key, first)) return { value: first, head: undefined };
  const value = joinRecord(first, body);
  return value === undefined ? TORN : { value, head: first };
}
