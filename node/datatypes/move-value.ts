/** Values that go from one key to another whole: moved with their trees (RENAME) or copied page by page (COPY). */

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

/** Where in a descriptor the tree's kind is (docs/formats/keys.md). */
const DESCRIPTOR_KIND_OFFSET = 7;

/** A handle of a fifth class would make V8 give up its inline caches in all code of trees. */
const TREE_CLASSES = { [KEYED]: KeyedTree, [LIST]: ListTree, [BYTES]: ByteTree };

const scratch = new Scratch();

/** Gives the value of `source`, with its expiry, to `target` in place of whatever that held, and removes `source`. */
export function moveValue(tx: Transaction, source: LiveRecord, target: LiveRecord): void {
  giveValue(tx, source, target);
  source.deleteKeepingTrees(tx);
}

/** The first half of a move. The caller must remove `source` without its trees, which may be in another database. */
export function giveValue(tx: Transaction, source: LiveRecord, target: LiveRecord): void {
  assert(source.exists, "a value that is moved exists");
  const start = copyPayload(source);
  target.takeExpiries(source);
  target.replace(tx, source.kind, scratch.buf, start, start + source.payloadSize);
}

/** Makes `target` a value of its own equal to that of `source`, with the same expiry, in place of whatever it held. */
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

/** Copies the payload to bytes that outlive the record's View; answers where in `scratch.buf`. */
function copyPayload(source: LiveRecord): number {
  const start = scratch.take(source.payloadSize);
  source.buf.copy(scratch.buf, start, source.payloadStart, source.payloadEnd);
  return start;
}
