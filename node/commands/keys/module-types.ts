/**
 * Describes the types that Redis implements as modules: JSON and Bloom filters.
 * Their values are stored like strings (`storesBytes`), so a `ModuleType` is all that the generic commands need.
 */

import type { RdbWriter } from "../../base/bytes/rdb-payload.ts";
import type { Steps } from "../../base/steps.ts";
import {
  checkFilterPayload,
  dumpFilter,
  estimateFilterPayloadBytes,
  FILTER_MODULE,
} from "../../datatypes/bloom/bloom-payload.ts";
import type { ModuleReader } from "../../datatypes/dump/rdb-modules.ts";
import { checkDocumentPayload, dumpDocument } from "../../datatypes/json/json-payload.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize } from "../../datatypes/string/string.ts";
import { type BytesType, RECORD_BLOOM, RECORD_JSON } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { BLOOM_TYPE_NAME, JSON_TYPE_NAME } from "../../meta/module-types.ts";

export interface ModuleType {
  readonly type: BytesType;
  /** The name that TYPE replies. */
  readonly name: string;
  /** RESTORE passes a payload to `check` if its module name is one of these. */
  readonly payloadNames: readonly string[];
  /** Estimates the size of the value's DUMP payload from its record alone. */
  readonly payloadBytes: (record: LiveRecord) => number;
  /** Writes the live value as a payload, without the footer. */
  readonly dump: (tx: Transaction, record: LiveRecord) => Steps<RdbWriter>;
  /**
   * Checks a payload and changes nothing. Returns a function that replaces the record's value and keeps `record.expireAtMs`.
   * @throws RefusedPayload
   */
  readonly check: (reader: ModuleReader) => Steps<(tx: Transaction, record: LiveRecord) => Steps>;
}

export const MODULE_TYPES: readonly ModuleType[] = [
  {
    type: RECORD_JSON,
    name: JSON_TYPE_NAME,
    payloadNames: [JSON_TYPE_NAME],
    payloadBytes: stringSize,
    dump: dumpDocument,
    check: checkDocumentPayload,
  },
  {
    type: RECORD_BLOOM,
    name: BLOOM_TYPE_NAME,
    payloadNames: [FILTER_MODULE.name, BLOOM_TYPE_NAME],
    payloadBytes: estimateFilterPayloadBytes,
    dump: dumpFilter,
    check: checkFilterPayload,
  },
];

/** Returns the record's module type, or undefined for one of Redis's built-in types. */
export function moduleTypeOf(record: LiveRecord): ModuleType | undefined {
  return MODULE_TYPES.find(({ type }) => type === record.type);
}
