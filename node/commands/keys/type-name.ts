/** The names of types as TYPE replies them and SCAN's TYPE option takes them. */

import {
  RECORD_HASH,
  RECORD_LIST,
  RECORD_SET,
  RECORD_STREAM,
  RECORD_STRING,
  RECORD_ZSET,
} from "../../engine/format/record-format.ts";
import { MODULE_TYPES } from "./module-types.ts";

const NAMES: Readonly<Record<number, string>> = {
  [RECORD_STRING]: "string",
  [RECORD_LIST]: "list",
  [RECORD_HASH]: "hash",
  [RECORD_SET]: "set",
  [RECORD_ZSET]: "zset",
  [RECORD_STREAM]: "stream",
  ...Object.fromEntries(MODULE_TYPES.map(({ type, name }) => [type, name])),
};

/** The name of a record's type. */
export function typeName(type: number): string {
  return NAMES[type] ?? "none";
}

/** Returns the record type for a case-insensitive type name, or 0 if the name is unknown. */
export function typeNamed(name: string): number {
  const wanted = name.toLowerCase();
  for (const [type, known] of Object.entries(NAMES)) if (known.toLowerCase() === wanted) return Number(type);
  return 0;
}
