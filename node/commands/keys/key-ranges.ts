/**
 * Pika's SCANX, PKSCANRANGE and PKRSCANRANGE: keys of one type in byte order.
 * This implementation reads a whole slot at once, as EXEC requires. Outside EXEC, calls/multi-slot/key-range-walk.ts runs the
 * commands in steps. A table with ordered keys uses its index instead: see key-search.ts.
 */

import type { Argv } from "../../base/argv.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { NO_BYTES } from "../../datatypes/zset/shortlist.ts";
import { createPage, isInRange, type NameRange, readNameRange, replyPage } from "../elements/name-range.ts";
import { replyString } from "../string/string-reply.ts";
import type { DataContext } from "../table/command.ts";
import { type CommandExtras, defineCommands } from "../table/command-rows.ts";
import { NO_KEYS } from "../table/keys.ts";
import { typeNamed } from "./type-name.ts";

const TYPES: ReadonlySet<string> = new Set(["string", "hash", "list", "set", "zset"]);
const WITH_VALUES = "string_with_value";
const record = new LiveRecord();

export interface KeyRange extends NameRange {
  /** The name of the requested type, as TYPE replies it. */
  readonly type: string;
  readonly hasValues: boolean;
}

/** Parses the arguments of SCANX, PKSCANRANGE or PKRSCANRANGE. Returns the range or an error text. */
export function readKeyRange(argv: Argv): KeyRange | string {
  const name = argv.text(0).toLowerCase();
  const word = argv.lengthOf(1) > WITH_VALUES.length ? "" : argv.text(1).toLowerCase();
  const hasValues = word === WITH_VALUES && name !== "scanx";
  if (!hasValues && !TYPES.has(word)) return "ERR invalid DB for ''";
  const range = readNameRange(argv, name === "scanx" ? "scanx" : name === "pkscanrange" ? "forward" : "reverse");
  return typeof range === "string" ? range : { ...range, type: hasValues ? "string" : word, hasValues };
}

function executeKeyRange({ argv, reply, tx }: DataContext): void {
  const range = readKeyRange(argv);
  if (typeof range === "string") {
    reply.error(range);
    return;
  }
  const type = typeNamed(range.type);
  const page = createPage(range, reply.checkRoom);
  tx.scanRecords(0, (name, value) => {
    const isWanted = record.read(tx, value) && record.type === type && isInRange(range, name);
    if (isWanted) page.offer({ score: 0, name, payload: NO_BYTES, note: 0 });
    return true;
  });
  const replyValue = () => {
    record.find(tx, page.name.buf, page.name.start, page.name.end);
    replyString(tx, reply, record);
  };
  replyPage(reply, { page, limit: range.limit }, range.hasValues ? replyValue : undefined);
}

const OVER_TABLE: CommandExtras = { fanOut: { over: "leaders", join: "keyRange" } };

export const keyRangeCommands = defineCommands("generic", [
  {
    name: "scanx",
    arity: -3,
    flags: ["readonly"],
    keys: NO_KEYS,
    execute: executeKeyRange,
    ...OVER_TABLE,
    categories: ["dangerous"],
    docs: "1.0.0 | O(N) for each call, where N is the number of all keys of the table. With ordered keys, a seek for each slot plus the keys that it passes | Pika's: reads the keys of a type in byte order, from a key on.",
  },
  {
    name: "pkscanrange",
    arity: -4,
    flags: ["readonly"],
    keys: NO_KEYS,
    execute: executeKeyRange,
    ...OVER_TABLE,
    categories: ["dangerous"],
    docs: "1.0.0 | O(N) for each call, where N is the number of all keys of the table. With ordered keys, a seek for each slot plus the keys that it passes | Pika's: reads the keys of a type between two keys, in byte order.",
  },
  {
    name: "pkrscanrange",
    arity: -4,
    flags: ["readonly"],
    keys: NO_KEYS,
    execute: executeKeyRange,
    ...OVER_TABLE,
    categories: ["dangerous"],
    docs: "1.0.0 | O(N) for each call, where N is the number of all keys of the table. With ordered keys, a seek for each slot plus the keys that it passes | Pika's: reads the keys of a type between two keys, in reverse byte order.",
  },
]);
