/** Reads values by their keys, and joins the head and the body of each long record. */

import { bodyKey, isRecordKey } from "../format/key-codec.ts";
import type { Store } from "../store/store.ts";
import { isHead, joinRecord } from "./head.ts";

export interface StoredValue {
  /** A page or a whole record. Undefined if there is none. */
  readonly value: Buffer | undefined;
  /** The stored head of a long record. Undefined for other records and for pages. */
  readonly head?: Buffer | undefined;
}

/** Whether a read has found the head of a long record, and was asked not to read its body. */
export function isLoneHead(stored: StoredValue): stored is { readonly value: undefined; readonly head: Buffer } {
  return stored.value === undefined && stored.head !== undefined;
}

/**
 * The result of a read that found a long record's head, but no matching body.
 * The caller decides whether a concurrent write has caused this, or the database is damaged.
 */
export const TORN: StoredValue = { value: undefined, head: undefined };

/**
 * If at least this share of a slot's recent reads found long records, every record read also looks up the record's body.
 * Most of those lookups may find nothing, but they cost less than fetching the bodies in a second thread-pool job.
 */
const TOGETHER_FROM_SHARE = 1 / 4;
/** The weight of one read in `longReadShare`, a moving average of about 16 reads. */
const WEIGHT = 1 / 16;

export interface PointRead {
  readonly databaseKey: Buffer;
  /** The key's slot. `readWhole` updates its `longReadShare`, the share of recent reads that found a long record. */
  readonly space: { longReadShare: number };
  /** If true, the body of a long record is not read. */
  readonly isHeadEnough?: boolean;
}

/** Reads a page or a whole record on this thread. The record must not be flushed during the read. */
export function readWholeSync(store: Pick<Store, "getSync">, key: Buffer, isHeadEnough = false): StoredValue {
  const value = store.getSync(key);
  if (isHeadEnough && hasBody(key, value)) return { value: undefined, head: value };
  return join(key, value, hasBody(key, value) ? store.getSync(bodyKey(key)) : undefined);
}

/**
 * Reads pages and whole records on the thread pool. In slots with many long records, one job reads both heads and bodies.
 * In other slots, a second job reads the few long records.
 * It rereads their heads, because only reads within one job see the same database state.
 */
export async function readWhole(
  store: Pick<Store, "getMany">,
  reads: readonly PointRead[],
): Promise<readonly StoredValue[]> {
  const keys = reads.map(({ databaseKey }) => databaseKey);
  const bodyPositions = reads.map(({ space, databaseKey, isHeadEnough }) =>
    !isHeadEnough && space.longReadShare >= TOGETHER_FROM_SHARE && isRecordKey(databaseKey)
      ? keys.push(bodyKey(databaseKey)) - 1
      : 0,
  );
  const found = await store.getMany(keys);
  const values = reads.map(({ space, databaseKey: key, isHeadEnough }, i) => {
    if (isHeadEnough && hasBody(key, found[i])) return { value: undefined, head: found[i] };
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
