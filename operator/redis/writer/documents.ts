/**
 * Recognizes and builds the DUMP payloads of JSON documents. It supports only encoding version 3 of the RedisJSON module, in
 * which the payload holds the document as JSON text.
 */

import { RDB_TYPE } from "../../../node/base/bytes/rdb-payload.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { decodeModuleId, type ModuleId, ModuleWriter } from "../../../node/datatypes/dump/rdb-modules.ts";
import { RDB_VERSION } from "../../../node/datatypes/dump/rdb-versions.ts";
import { MAX_DOCUMENT_BYTES } from "../../../node/datatypes/json/limits.ts";
import { JSON_TYPE_NAME } from "../../../node/meta/module-types.ts";

export const DOCUMENT_TOO_LARGE: string = `the JSON document is larger than ${formatBytes(MAX_DOCUMENT_BYTES)}`;

const TEXT_ID: ModuleId = { name: JSON_TYPE_NAME, version: 3 };
/** Where the module id starts in a DUMP payload. Two bytes come before it: the RDB type, and the marker of a 64-bit number. */
const ID_OFFSET = 2;

export function isDocumentId({ name, version }: ModuleId): boolean {
  return name === TEXT_ID.name && version === TEXT_ID.version;
}

export function isDocumentPayload(payload: Buffer): boolean {
  if (payload[0] !== RDB_TYPE.module || payload.length < ID_OFFSET + 8) return false;
  return isDocumentId(decodeModuleId(payload.readBigUInt64BE(ID_OFFSET)));
}

export function toDocumentPayload(text: Buffer): Buffer {
  const writer = new ModuleWriter(TEXT_ID);
  writer.string(text);
  return writer.end().finish(RDB_VERSION);
}
