/**
 * The keys that a standby's slot has in its internal database (docs/formats/standby.md). All are strings without an expiry.
 * Each key names the table that wrote it. A promoted table still has these keys, and a standby that copies it must not mistake
 * them for its own.
 *
 * Grammar: "standby:" · cluster id, 16 bytes · table id u32 · ("r" | "s" | "t" | "p" · piece number u32).
 */

import { CLUSTER_ID_BYTES, SOURCE_TRAILER_BYTES } from "../../binlog/source-trailer.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";

const PREFIX = Buffer.from("standby:");
const KIND_RECORD = 0x72;
const KIND_POSITION = 0x73;
const KIND_RETIMING = 0x74;
const KIND_PIECE = 0x70;
const STRING_HEAD = Buffer.from([RECORD_STRING]);

export interface TableIdentity {
  /** A buffer whose first 16 bytes are the cluster id. */
  readonly cluster: Buffer;
  readonly table: number;
}

/** A key and its string value in a slot's internal database, which clients cannot see. */
export interface InternalString {
  readonly key: Buffer;
  readonly value: Buffer;
}

export function recordKey(identity: TableIdentity): Buffer {
  return keyOf(identity, KIND_RECORD, 0);
}

export function positionKey(identity: TableIdentity): Buffer {
  return keyOf(identity, KIND_POSITION, 0);
}

export function retimingKey(identity: TableIdentity): Buffer {
  return keyOf(identity, KIND_RETIMING, 0);
}

export function pieceKey(identity: TableIdentity, number: number): Buffer {
  const key = keyOf(identity, KIND_PIECE, 4);
  key.writeUInt32BE(number, key.length - 4);
  return key;
}

/**
 * Stores how far the standby has applied its source's log. The position comes from `trailer`, the trailer of a log entry.
 * Afterwards, `tx` has the internal database selected.
 * @throws MISS
 */
export function storeSourcePosition(tx: Transaction, table: number, trailer: Buffer): void {
  const buf = positionKey({ cluster: trailer, table });
  tx.database = INTERNAL_DATABASE;
  tx.writeRecord({ buf, start: 0, end: buf.length }, STRING_HEAD, trailer, CLUSTER_ID_BYTES, SOURCE_TRAILER_BYTES);
}

function keyOf({ cluster, table }: TableIdentity, kind: number, spareBytes: number): Buffer {
  const key = Buffer.allocUnsafe(PREFIX.length + CLUSTER_ID_BYTES + 5 + spareBytes);
  key.set(PREFIX);
  cluster.copy(key, PREFIX.length, 0, CLUSTER_ID_BYTES);
  key[key.writeUInt32BE(table, PREFIX.length + CLUSTER_ID_BYTES)] = kind;
  return key;
}
