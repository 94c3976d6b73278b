/** Converts the records of a base copy or of the scratch database to values that can be written to the target. */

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
import {
  firstFieldExpiryMs,
  RECORD_HASH,
  recordEndMs,
  recordExpireAtMs,
  recordType,
} from "../../node/engine/format/record-format.ts";
import { MAX_FIELD_EXPIRY_MS } from "../../node/meta/field-expiry.ts";
import { decodeLibrary } from "../../node/scripts/catalog.ts";
import type { PiecewiseValue, WholeValue } from "../../operator/redis/writer/key-writer.ts";
import type { Retiming } from "./core/expiries.ts";
import { addPieces, copyOf, typeOf } from "./value-pieces.ts";

export interface LargeValue extends PiecewiseValue {
  readonly key: Buffer;
}

export interface Library {
  /** The key of the library's record. It selects the node to which the library is sent. */
  readonly key: Buffer;
  readonly name: string;
  readonly code: Buffer;
}

/**
 * The largest value that is written in one command. Larger values go in pieces.
 * The smallest node accepts about 4 MiB in one command.
 */
export const WHOLE_BYTES = 1024 * 1024;

/**
 * Converts a stored record to a value that can be written to the target, either whole or in pieces.
 * @param stored a record that has not expired at `goneUntilMs`.
 */
export function readValue(
  stored: StoredRecord,
  pages: PageSource,
  { goneUntilMs, retime }: Retiming,
): WholeValue | LargeValue {
  const { key, value } = stored;
  const expireAtMs = retime(recordExpireAtMs(value, 0));
  const expiry = expireAtMs === 0 ? undefined : { wallMs: expireAtMs };
  const text = inlineStringOf(value);
  if (text) return { key, data: text, isString: true, expiry };
  const whole = openStoredKey(stored, pages);
  const retimeField = (timeMs: number) => Math.min(retime(timeMs), MAX_FIELD_EXPIRY_MS);
  const opened =
    whole.record.firstFieldExpiryMs === 0 ? whole : { ...whole, tx: whole.readAt(goneUntilMs), retimeField };
  if (treeBytesOf(opened.record) <= WHOLE_BYTES) {
    return { key, data: finishSteps(dumpAsRdb(opened)), expiry, endMs: retime(recordEndMs(value, 0)) };
  }
  return { key, type: typeOf(opened), fill: (writer) => addPieces(writer, opened), readExpiry: () => expiry };
}

/** How many fields of a hash expire after `afterMs`, up to and including `untilMs`. The key must exist at `afterMs`. */
export function countExpiringFields(
  stored: StoredRecord,
  pages: PageSource,
  { afterMs, untilMs }: { readonly afterMs: number; readonly untilMs: number },
): number {
  const firstMs = firstFieldExpiryMs(stored.value, 0);
  if (firstMs === 0 || firstMs > untilMs || untilMs <= afterMs) return 0;
  const { argv, readAt } = openStoredKey(stored, pages);
  const countAt = (timeMs: number) => {
    const hash = new Hash();
    hash.open(readAt(timeMs), argv, 1);
    return hash.count();
  };
  return countAt(afterMs) - countAt(untilMs);
}

/**
 * Yields the function libraries in a record of the internal database (docs/formats/functions.md).
 * They are stored in that database's only hash.
 */
export function* readLibraries(stored: StoredRecord, pages: PageSource): Generator<Library> {
  if (recordType(stored.value, 0) !== RECORD_HASH) return;
  const { tx, argv } = openStoredKey(stored, pages);
  const hash = new Hash();
  hash.open(tx, argv, 1);
  for (hash.seek(0); hash.next();) {
    const { name, code } = decodeLibrary(copyOf(hash.element).toString("latin1"), copyOf(hash.value));
    yield { key: stored.key, name, code: Buffer.from(code, "latin1") };
  }
}
