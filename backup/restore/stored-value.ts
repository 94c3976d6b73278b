/** A record of a base copy or of the scratch database, as the commands that create its key in the target. */

import { Argv } from "../../node/base/argv.ts";
import { present } from "../../node/base/assert.ts";
import type { HashKey } from "../../node/base/hash.ts";
import { finishSteps } from "../../node/base/steps.ts";
import { dumpAsRdb } from "../../node/commands/keys/dump-rdb.ts";
import { Hash } from "../../node/datatypes/hash.ts";
import { LiveRecord } from "../../node/datatypes/record.ts";
import { stringSize } from "../../node/datatypes/string.ts";
import { ReadOnlyTransaction } from "../../node/engine/read-only-transaction.ts";
import {
  descriptorsOffset,
  isRecordTree,
  RECORD_HASH,
  RECORD_STRING,
  recordEndMs,
  recordExpireAtMs,
  recordPayloadStart,
  recordType,
} from "../../node/engine/record-format.ts";
import type { PageNumber, TreeId, View } from "../../node/engine/transaction.ts";
import { DESCRIPTOR_BYTES, treeSizeBytes } from "../../node/engine/tree-pages.ts";
import { decodeLibrary } from "../../node/scripts/catalog.ts";
import { itemsOf } from "../../operator/cli/import/server.ts";
import type { LargeValue, SmallValue } from "./batch-writer.ts";
import { buildInPieces, copyOf, type OpenValue } from "./value-pieces.ts";

/** A larger value is written in pieces. The smallest node takes about 4 MiB in one command. */
const WHOLE_BYTES = 1024 * 1024;
const NO_NAME = Buffer.alloc(0);

export interface StoredRecord {
  /** The user's key. */
  readonly key: Buffer;
  /** See docs/formats/keys.md, "Record value". */
  readonly value: Buffer;
}

export interface PageSource {
  readonly hashKey: HashKey;
  readonly readPage: (tree: TreeId, page: PageNumber) => Buffer | undefined;
}

/** Shows one record under every name, by default at a time when nothing has expired. It keeps no page, so a value may exceed memory. */
class RecordTransaction extends ReadOnlyTransaction {
  readonly #value: Buffer;
  readonly #pages: PageSource;

  constructor(value: Buffer, pages: PageSource, nowMs = 0) {
    super(nowMs, pages.hashKey);
    this.#value = value;
    this.#pages = pages;
  }

  readRecord(_buf: Buffer, _start: number, _end: number, out: View): boolean {
    return this.show(this.#value, out);
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    this.show(present(this.#pages.readPage(tree, page), "a page of a stored tree"), out);
  }
}

function open({ key, value }: StoredRecord, pages: PageSource): OpenValue {
  const tx = new RecordTransaction(value, pages);
  const argv = Argv.of(NO_NAME, key);
  const record = new LiveRecord();
  record.findArgument(tx, argv, 1);
  return { key, tx, argv, record, readAt: (nowMs) => new RecordTransaction(value, pages, nowMs) };
}

function treeBytesOf(record: LiveRecord): number {
  if (!record.isTree) return 0;
  if (record.type === RECORD_STRING) return stringSize(record);
  let sizeBytes = 0;
  for (let at = record.payloadStart + descriptorsOffset(record.type); at < record.payloadEnd; at += DESCRIPTOR_BYTES) {
    sizeBytes += treeSizeBytes(record.buf, at);
  }
  return sizeBytes;
}

export function readValue(stored: StoredRecord, pages: PageSource): SmallValue | LargeValue {
  const { key, value } = stored;
  const expireAtMs = recordExpireAtMs(value, 0);
  if (recordType(value, 0) === RECORD_STRING && !isRecordTree(value, 0)) {
    const text = value.subarray(recordPayloadStart(value, 0));
    const command = expireAtMs === 0 ? ["SET", key, text] : ["SET", key, text, "PXAT", expireAtMs];
    return { key, expireAtMs, command, sizeBytes: key.length + text.length };
  }
  const opened = open(stored, pages);
  const endMs = recordEndMs(value, 0);
  if (treeBytesOf(opened.record) > WHOLE_BYTES) return { key, expireAtMs, endMs, build: () => buildInPieces(opened) };
  const payload = finishSteps(dumpAsRdb(opened));
  const command = ["RESTORE", key, expireAtMs, payload, "REPLACE", "ABSTTL"];
  return { key, expireAtMs, endMs, command, sizeBytes: key.length + payload.length };
}

/** The function libraries in a record of the internal database (docs/formats/functions.md). Its only hash holds them. */
export function* readLibraries(stored: StoredRecord, pages: PageSource): Generator<LargeValue> {
  if (recordType(stored.value, 0) !== RECORD_HASH) return;
  const { tx, argv } = open(stored, pages);
  const hash = new Hash();
  hash.open(tx, argv, 1);
  for (hash.seek(0); hash.next(); ) {
    const { name, code } = decodeLibrary(copyOf(hash.element).toString("latin1"), copyOf(hash.value));
    yield {
      key: stored.key,
      expireAtMs: 0,
      label: `the function library ${JSON.stringify(name)}`,
      *build() {
        yield ["FUNCTION", "LOAD", "REPLACE", Buffer.from(code, "latin1")];
        return [{ command: ["FUNCTION", "LIST", "LIBRARYNAME", name], isRight: (reply) => itemsOf(reply).length > 0 }];
      },
    };
  }
}
