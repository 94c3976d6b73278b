/** Transfers whole values between keys. RENAME moves a value together with its trees, and COPY copies it page by page. */

import { assert } from "../base/assert.ts";
import type { Steps } from "../base/steps.ts";
import { descriptorsOffset } from "../engine/format/record-format.ts";
import type { Transaction } from "../engine/transaction.ts";
import { ByteTree } from "../engine/trees/byte-tree.ts";
import { KeyedTree } from "../engine/trees/keyed-tree.ts";
import { ListTree } from "../engine/trees/list-tree.ts";
import { BYTES, KEYED, LIST, type TreeKind } from "../engine/trees/page.ts";
import { DESCRIPTOR_BYTES } from "../engine/trees/tree-pages.ts";
import type { LiveRecord } from "./record.ts";
import { Scratch } from "./scratch.ts";

/** The offset of the tree's kind in a descriptor (docs/formats/keys.md). */
const DESCRIPTOR_KIND_OFFSET = 7;

/**
 * The class with which each kind of tree is copied. A separate class for copying would slow down all tree code:
 * it would be the fifth tree class, and V8's inline caches become megamorphic beyond four.
 */
const TREE_CLASSES = { [KEYED]: KeyedTree, [LIST]: ListTree, [BYTES]: ByteTree };

const scratch = new Scratch();

/** Moves the value and expiry of `source` to `target`, replacing any old value, and deletes `source`. */
export function moveValue(tx: Transaction, source: LiveRecord, target: LiveRecord): void {
  giveValue(tx, source, target);
  source.deleteKeepingTrees(tx);
}

/**
 * The first half of a move: writes the value to `target`. The caller must then call `source.deleteKeepingTrees`, and can switch
 * databases in between.
 */
export function giveValue(tx: Transaction, source: LiveRecord, target: LiveRecord): void {
  assert(source.exists, "a value that is moved exists");
  const start = copyPayload(source);
  target.takeExpiries(source);
  target.replace(tx, source.kind, scratch.buf, start, start + source.payloadSize);
}

/** Copies the value and expiry of `source` to `target`, replacing any old value. */
export function* copyValue(tx: Transaction, source: LiveRecord, target: LiveRecord): Steps {
  assert(source.exists, "a value that is copied exists");
  const start = copyPayload(source);
  const end = start + source.payloadSize;
  const { buf } = scratch;
  const first = start + descriptorsOffset(source.type);
  const needsOwnTrees = source.isTree && tx.mayShareTrees !== true;
  if (needsOwnTrees) for (let at = first; at < end; at += DESCRIPTOR_BYTES) yield* copyTree(tx, buf, at);
  target.takeExpiries(source);
  target.replace(tx, source.kind, buf, start, end);
}

/** Copies the tree whose descriptor lies at `buf[at]` and puts the copy's descriptor in its place. */
function* copyTree(tx: Transaction, buf: Buffer, at: number): Steps {
  const kind = buf[at + DESCRIPTOR_KIND_OFFSET] as TreeKind;
  const tree = new TREE_CLASSES[kind]();
  const copy = new TREE_CLASSES[kind]();
  tree.open(tx, buf, at);
  yield* tree.copyTo(copy);
  copy.writeDescriptor(buf, at);
}

/** Copies the payload to `scratch.buf`, where it outlives the record's View. Returns its offset there. */
function copyPayload(source: LiveRecord): number {
  const start = scratch.take(source.payloadSize);
  source.buf.copy(scratch.buf, start, source.payloadStart, source.payloadEnd);
  return start;
}
