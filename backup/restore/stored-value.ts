/** A record of a base copy or of the scratch database, as a value for the writer. */

import { finishSteps } from "../../node/base/steps.ts";
import { dumpAsRdb } from "../../node/commands/keys/dump-rdb.ts";
import {
  inlineStringOf,
  openStoredKey,
  type PageSource,
  type StoredRecord,
  treeBytesOf,
} from "../../node/commands/keys/stored-key.ts";
import { Hash } from "../../node/datatypes/collections/hash.ts";
import { RECORD_HASH, recordEndMs, recordExpireAtMs, recordType } from "../../node/engine/format/record-format.ts";
import { decodeLibrary } from "../../node/scripts/catalog.ts";
import type { PiecewiseValue, WholeValue } from "../writer/key-writer.ts";
import { addPieces, copyOf, typeOf } from "./value-pieces.ts";

export interface LargeValue extends PiecewiseValue {
  readonly key: Buffer;
}

export interface Library {
  /** The key of its record, by which a node is chosen. */
  readonly key: Buffer;
  readonly name: string;
  readonly code: Buffer;
}

/** A larger value is written in pieces. The smallest node takes about 4 MiB in one command. */
export const WHOLE_BYTES = 1024 * 1024;

export function readValue(stored: StoredRecord, pages: PageSource): WholeValue | LargeValue {
  const { key, value } = stored;
  const expireAtMs = recordExpireAtMs(value, 0);
  const expiry = expireAtMs === 0 ? undefined : { wallMs: expireAtMs };
  const text = inlineStringOf(value);
  if (text) return { key, data: text, isString: true, expiry };
  const opened = openStoredKey(stored, pages);
  if (treeBytesOf(opened.record) <= WHOLE_BYTES) {
    return { key, data: finishSteps(dumpAsRdb(opened)), expiry, endMs: recordEndMs(value, 0) };
  }
  return { key, type: typeOf(opened), fill: (writer) => addPieces(writer, opened), readExpiry: () => expiry };
}

/** The function libraries in a record of the internal database (docs/formats/functions.md). Its only hash holds them. */
export function* readLibraries(stored: StoredRecord, pages: PageSource): Generator<Library> {
  if (recordType(stored.value, 0) !== RECORD_HASH) return;
  const { tx, argv } = openStoredKey(stored, pages);
  const hash = new Hash();
  hash.open(tx, argv, 1);
  for (hash.seek(0); hash.next(); ) {
    const { name, code } = decodeLibrary(copyOf(hash.element).toString("latin1"), copyOf(hash.value));
    yield { key: stored.key, name, code: Buffer.from(code, "latin1") };
  }
}
