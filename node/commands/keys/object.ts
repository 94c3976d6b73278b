/**
 * OBJECT: what Redis would say of a value's insides. Encodings are computed from the value by Redis 7.0's default
 * thresholds, not remembered: a string that APPEND made long is `embstr` or `int` here where Redis keeps saying `raw`.
 * Reference counts and idle times are not kept: 1 and 0.
 */

import { LiveRecord } from "../../datatypes/record.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands, SUBCOMMAND_KEY } from "../table/command-rows.ts";
import { describeEncoding } from "./encoding.ts";

const record = new LiveRecord();

function executeEncoding({ argv, reply, tx }: DataContext): void {
  if (record.findArgument(tx, argv, 2)) reply.bulkText(describeEncoding(tx, argv, record));
  else reply.nil();
}

function executeRefcount({ argv, reply, tx }: DataContext): void {
  if (record.findArgument(tx, argv, 2)) reply.integer(1);
  else reply.nil();
}

function executeIdletime({ argv, reply, tx }: DataContext): void {
  if (record.findArgument(tx, argv, 2)) reply.integer(0);
  else reply.nil();
}

function executeFreq({ argv, reply, tx }: DataContext): void {
  if (record.findArgument(tx, argv, 2)) reply.error(ERRORS.noFrequency);
  else reply.nil();
}

/** What Redis's DEBUG OBJECT tells, as far as it means something here. */
function executeDebug({ argv, reply, tx }: DataContext): void {
  if (!record.findArgument(tx, argv, 2)) {
    reply.error(ERRORS.noSuchKey);
    return;
  }
  const sizeBytes = record.payloadSize;
  const encoding = describeEncoding(tx, argv, record);
  reply.simple(`Value at:0x0 refcount:1 encoding:${encoding} serializedlength:${sizeBytes} lru:0 lru_seconds_idle:0`);
}

export const objectCommands: readonly DataCommand[] = [
  ...defineCommands("generic", [
    ["object|encoding", 3, ["readonly"], SUBCOMMAND_KEY, executeEncoding],
    ["object|refcount", 3, ["readonly"], SUBCOMMAND_KEY, executeRefcount],
    ["object|idletime", 3, ["readonly"], SUBCOMMAND_KEY, executeIdletime],
    ["object|freq", 3, ["readonly"], SUBCOMMAND_KEY, executeFreq],
  ]),
  ...defineCommands("server", [["debug|object", 3, ["readonly", "admin"], SUBCOMMAND_KEY, executeDebug]]),
];
