/** Reads ahead for a command that reads many long strings or JSON documents in turn. */

import type { Argv } from "../../base/argv.ts";
import { Lookahead } from "../../datatypes/lookahead.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitString } from "../../datatypes/string/string.ts";
import { RECORD_JSON, RECORD_STRING } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { CHUNK_MAX_BYTES } from "../../engine/trees/page.ts";

/** How many pages of each value are loaded ahead. A longer value overlaps its other reads by itself. */
const FIRST_PAGES = 8;

/** Returns the lookahead for the keys in the arguments [from, to). */
export function stringsAhead(tx: Transaction, argv: Argv, range: { from: number; to: number }): Lookahead {
  const lookUp = (index: number) => {
    const record = new LiveRecord();
    if (!record.findArgument(tx, argv, index) || (record.type !== RECORD_STRING && record.type !== RECORD_JSON)) return;
    visitString(tx, { record, start: 0, end: Math.min(stringSize(record), FIRST_PAGES * CHUNK_MAX_BYTES) }, () => {});
  };
  return new Lookahead({ tx, ...range, readsEach: FIRST_PAGES, lookUp });
}
