/** A JSON document in a DUMP payload: the module type `ReJSON-RL` in version 3, whose only field is the text. */

import type { RdbWriter } from "../../base/bytes/rdb-payload.ts";
import type { Steps } from "../../base/steps.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { JSON_TYPE_NAME } from "../../meta/module-types.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { type ModuleReader, ModuleWriter } from "../dump/rdb-modules.ts";
import { RefusedPayload } from "../dump/rdb-reader.ts";
import type { LiveRecord } from "../record.ts";
import { stringSize, visitStringInSteps } from "../string/string.ts";
import { replaceDocument } from "./document.ts";
import { compactJson } from "./text/compact.ts";
import { JsonFault } from "./text/fault.ts";

const TEXT_VERSION = 3;

export function* dumpDocument(tx: Transaction, record: LiveRecord): Steps<RdbWriter> {
  const writer = new ModuleWriter({ name: JSON_TYPE_NAME, version: TEXT_VERSION });
  if (!record.isTree) writer.string(record.buf, record.payloadStart, record.payloadEnd);
  else {
    writer.beginString(stringSize(record));
    yield* visitStringInSteps(tx, record, (buf, start, end) => writer.raw(buf, start, end));
  }
  return writer.end();
}

/** Checks the payload and changes nothing. Returns a function that stores the document. @throws RefusedPayload */
export function* checkDocumentPayload(reader: ModuleReader): Steps<(tx: Transaction, record: LiveRecord) => Steps> {
  const { version } = reader.id;
  if (version !== TEXT_VERSION) {
    throw new RefusedPayload(
      `${ERRORS.badDumpData}: version ${version} of the type '${JSON_TYPE_NAME}' is not supported, only version ${TEXT_VERSION}. Copy the key with JSON.GET and JSON.SET`,
    );
  }
  const { buf, start, end } = reader.string();
  reader.end();
  const compact = yield* compactJson(buf, start, end);
  if (compact instanceof JsonFault) {
    throw new RefusedPayload(`${ERRORS.badDumpData}: the JSON document cannot be stored: ${compact.message}`);
  }
  return (tx, record) => replaceDocument(tx, record, compact.text);
}
