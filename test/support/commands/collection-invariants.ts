/**
 * Checks the stored bytes of hashes, sets and sorted sets against docs/formats/keys.md. Inline values must have a valid size and
 * order, the two trees of a sorted set must agree, and every tree page must belong to a record.
 */

import assert from "node:assert/strict";
import { hash32 } from "../../../node/base/bytes/hash.ts";
import { readVarint, varintSize } from "../../../node/base/bytes/varint.ts";
import {
  isRecordTree,
  RECORD_HASH,
  RECORD_LIST,
  RECORD_SET,
  RECORD_ZSET,
  recordPayloadStart,
  recordType,
} from "../../../node/engine/format/record-format.ts";
import { TreeCursor } from "../../../node/engine/trees/cursor.ts";
import { KeyedTree } from "../../../node/engine/trees/keyed-tree.ts";
import { ListTree } from "../../../node/engine/trees/list-tree.ts";
import { DESCRIPTOR_BYTES } from "../../../node/engine/trees/tree-pages.ts";
import type { MapTransaction } from "../storage/map-transaction.ts";
import { checkTree } from "../storage/tree-invariants.ts";

const SCORE_BYTES = 8;
const HASH_BYTES = 4;

/** Checks all committed records of `tx`. The transaction must not simulate cache misses. */
export function checkCollections(tx: MapTransaction): void {
  const trees = new Set<number>();
  for (const value of tx.records.values()) {
    const type = recordType(value, 0);
    const payload = value.subarray(recordPayloadStart(value, 0));
    if (isRecordTree(value, 0)) {
      for (const id of checkTreeForm(tx, type, payload)) trees.add(id);
    } else checkInlineForm(tx, type, payload);
  }
  const withPages = new Set([...tx.pages.keys()].map((name) => Number(name.split(":")[0])));
  assert.deepEqual(
    [...withPages].filter((id) => !trees.has(id)),
    [],
  );
}

function checkInlineForm(tx: MapTransaction, type: number, payload: Buffer): void {
  if (type !== RECORD_HASH && type !== RECORD_SET && type !== RECORD_ZSET) return;
  assert.ok(payload.length <= (readVarint(payload, 0) <= 256 ? 16_384 : 2048));
  const names: Buffer[] = [];
  const keys: Buffer[] = [];
  let at = varintSize(readVarint(payload, 0));
  const take = (): Buffer => {
    const size = readVarint(payload, at);
    const start = at + varintSize(size);
    at = start + size;
    return payload.subarray(start, at);
  };
  while (at < payload.length) {
    const score = payload.subarray(at, at + (type === RECORD_ZSET ? SCORE_BYTES : 0));
    at += score.length;
    const name = take();
    if (type === RECORD_HASH) take();
    names.push(name);
    keys.push(Buffer.concat([type === RECORD_SET ? hashOf(tx, name) : score, name]));
  }
  assert.equal(at, payload.length);
  assert.equal(names.length, readVarint(payload, 0));
  assert.ok(names.length > 0);
  assert.equal(new Set(names.map((name) => name.toString("latin1"))).size, names.length);
  if (type !== RECORD_HASH) assert.deepEqual(keys, keys.toSorted(Buffer.compare));
}

/** Checks a value that is stored as B+trees, and returns the ids of those trees. */
function checkTreeForm(tx: MapTransaction, type: number, payload: Buffer): number[] {
  if (type === RECORD_HASH || type === RECORD_SET) {
    const { id, entries } = readTree(tx, payload, 0);
    for (const { key } of entries) expectHashed(tx, key);
    return [id];
  }
  if (type === RECORD_LIST) {
    const tree = new ListTree();
    tree.open(tx, payload, 0);
    checkTree(tx, tree);
    return [tree.id];
  }
  if (type !== RECORD_ZSET) return [];
  const members = readTree(tx, payload, 0);
  const scores = readTree(tx, payload, DESCRIPTOR_BYTES);
  for (const { key } of members.entries) expectHashed(tx, key);
  const byScore = members.entries.map(({ key, value }) => Buffer.concat([value, key.subarray(HASH_BYTES)]));
  assert.deepEqual(
    scores.entries.map(({ key }) => key),
    byScore.toSorted(Buffer.compare),
  );
  return [members.id, scores.id];
}

interface StoredEntries {
  readonly id: number;
  readonly entries: readonly { readonly key: Buffer; readonly value: Buffer }[];
}

function readTree(tx: MapTransaction, payload: Buffer, at: number): StoredEntries {
  const tree = new KeyedTree();
  const cursor = new TreeCursor();
  tree.open(tx, payload, at);
  assert.ok(tree.count > 0);
  checkTree(tx, tree);
  const entries: { key: Buffer; value: Buffer }[] = [];
  for (let isThere = cursor.seekRank(tree, 0); isThere; isThere = cursor.next()) {
    const { key, value } = cursor;
    entries.push({
      key: Buffer.from(key.buf.subarray(key.start, key.end)),
      value: Buffer.from(value.buf.subarray(value.start, value.end)),
    });
  }
  return { id: tree.id, entries };
}

function expectHashed(tx: MapTransaction, key: Buffer): void {
  assert.deepEqual(key.subarray(0, HASH_BYTES), hashOf(tx, key.subarray(HASH_BYTES)));
}

function hashOf(tx: MapTransaction, name: Buffer): Buffer {
  const bytes = Buffer.alloc(HASH_BYTES);
  bytes.writeUInt32BE(hash32(tx.hashKey, name, 0, name.length));
  return bytes;
}
