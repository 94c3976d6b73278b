/**
 * Helpers with which JSON commands look up their key and parse their arguments.
 * On failure, they write the error reply themselves.
 */

import type { Steps } from "../../base/steps.ts";
import { parsePath } from "../../datatypes/json/paths/parse-path.ts";
import { type JsonPath, PathFault } from "../../datatypes/json/paths/path.ts";
import { type CompactJson, compactJson } from "../../datatypes/json/text/compact.ts";
import { JsonFault } from "../../datatypes/json/text/fault.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { RECORD_JSON } from "../../engine/format/record-format.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";
import { faultText } from "./json-errors.ts";

const LEGACY_ROOT = parsePath(Buffer.from("."), { start: 0, end: 1 }) as JsonPath;

/**
 * Parses the path in argument `index`. Returns undefined after an error reply.
 * An omitted path defaults to `.`. Redis documents `$` as the default for RESP3, but client libraries expect the replies of `.`.
 */
export function readPathArgument(context: DataContext, index: number): JsonPath | undefined {
  const path = index < context.argv.count ? parsePathArgument(context, index) : LEGACY_ROOT;
  if (!(path instanceof PathFault)) return path;
  context.reply.error(faultText(path));
  return undefined;
}

/** Parses the path in argument `index`. Unlike `readPathArgument`, it returns a fault instead of replying with an error. */
export function parsePathArgument(context: DataContext, index: number): JsonPath | PathFault {
  const { argv } = context;
  return parsePath(argv.buf, { start: argv.start(index), end: argv.end(index) }, levelOf(context));
}

/**
 * Looks up the key that is argument `index`. Returns false if it holds another type.
 * `record.exists` says whether it holds a document.
 */
export function openDocument({ argv, reply, tx }: DataContext, record: LiveRecord, index = 1): boolean {
  if (!record.findArgument(tx, argv, index) || record.type === RECORD_JSON) return true;
  reply.error(ERRORS.wrongType);
  return false;
}

/** Returns the JSON text in argument `index`, or undefined if it is invalid. */
export function* readJsonArgument({ argv, reply }: DataContext, index: number): Steps<CompactJson | undefined> {
  const value = yield* compactJson(argv.buf, argv.start(index), argv.end(index));
  if (!(value instanceof JsonFault)) return value;
  reply.error(faultText(value));
  return undefined;
}
