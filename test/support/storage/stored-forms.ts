/** Reports the form in which a store holds each record, so that a test can check that it has covered each form. */

import { isRecordKey, KIND_PAGE, recordKeyOffset } from "../../../node/engine/format/key-codec.ts";
import { isRecordTree, scannedBytes } from "../../../node/engine/format/record-format.ts";
import { BodyMap } from "../../../node/engine/long-records/body-map.ts";
import { decodeBodyMap, isHead, LONG_RECORD_BYTES } from "../../../node/engine/long-records/head.ts";
import type { Store } from "../../../node/engine/store/store.ts";
import { countBuffers } from "./stored-pages.ts";

/** How a record is stored. A long record is `split` into a head and a body from feature level 6 on, and is `whole` below that. */
export type StoredForm = "short" | "whole" | "split" | "tree";

export interface StoredForms {
  /** The form of each record, by its key. If a key occurs twice, the record in the later generation and key space wins. */
  readonly forms: Record<string, StoredForm>;
  /**
   * A `split` record is stored as a large body, and a small head with the later edits (docs/formats/keys.md).
   * This maps each such record to the number of byte ranges that its head takes from the body, or to 0 if it has no edits.
   */
  readonly headRanges: Record<string, number>;
  readonly bufferCount: number;
}

/** The range of store keys that holds slot data. It starts at generation 1, because generation 0 has the node's own keys. */
const SLOT_DATA = { gte: Buffer.of(0, 0, 0, 0, 0, 0, 0, 1), lt: Buffer.of(0xff) };

function formOf(value: Buffer): StoredForm {
  if (isHead(value, 0)) return "split";
  if (isRecordTree(value, 0)) return "tree";
  return value.length < LONG_RECORD_BYTES ? "short" : "whole";
}

function countRanges(head: Buffer): number {
  const map = new BodyMap();
  const hasChanges = head.length > scannedBytes(head, 0) + Uint32Array.BYTES_PER_ELEMENT;
  return hasChanges && decodeBodyMap(head, map) ? map.count : 0;
}

export async function readForms(store: Store): Promise<StoredForms> {
  const iterator = store.iterate(SLOT_DATA);
  const forms: Record<string, StoredForm> = {};
  const headRanges: Record<string, number> = {};
  let bufferCount = 0;
  for (let some = await iterator.next(1000); some.length > 0; some = await iterator.next(1000)) {
    bufferCount += countBuffers(some.filter(({ key }) => key[8] === KIND_PAGE));
    for (const { key, value } of some) {
      if (!isRecordKey(key)) continue;
      const name = key.toString("latin1", recordKeyOffset(key));
      forms[name] = formOf(value);
      if (isHead(value, 0)) headRanges[name] = countRanges(value);
    }
  }
  await iterator.close();
  return { forms, headRanges, bufferCount };
}

/** Records how keys change their form between successive reads of a store, as lines such as `hash: split to tree`. */
export class FormChanges {
  readonly #seen = new Set<string>();
  #last: StoredForms["forms"] = {};

  async read(store: Store): Promise<void> {
    const { forms } = await readForms(store);
    for (const [key, form] of Object.entries(forms)) this.#seen.add(`${key}: ${this.#last[key] ?? "short"} to ${form}`);
    for (const [key, form] of Object.entries(this.#last)) if (!forms[key]) this.#seen.add(`${key}: ${form} to short`);
    this.#last = forms;
  }

  /** Returns the form changes to and from `split` that these keys have not gone through yet. An absent key counts as short. */
  findMissing(keys: readonly string[]): string[] {
    const changes = ["short to split", "split to tree", "tree to split", "split to short"];
    return keys.flatMap((key) => changes.map((change) => `${key}: ${change}`)).filter((line) => !this.#seen.has(line));
  }
}
