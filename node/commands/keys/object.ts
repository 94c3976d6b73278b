/**
 * The OBJECT subcommands, which imitate Redis's replies.
 * - ENCODING is computed from the current value, with Redis's default thresholds. It can differ where Redis's encoding depends on
 *   history: after APPEND, Redis says `raw`, while this may say `embstr` or `int`.
 * - REFCOUNT is always 1, and IDLETIME is always 0.
 * - For FREQ, see clients/dispatch/object-freq.ts, which turns some calls into PIKA FREQ.
 */

import { LiveRecord } from "../../datatypes/record.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { missesNothing } from "../events/event-rules.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { INSPECT } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { describeEncoding } from "./encoding.ts";

const record = new LiveRecord();

function executeEncoding(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (record.findArgument(tx, argv, 2)) reply.bulkText(describeEncoding(context, record));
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

function executeSampledFreq({ argv, reply, tx, frequencyOf }: DataContext): void {
  if (record.findArgument(tx, argv, 2)) reply.integer(frequencyOf?.(2) ?? 0);
  else reply.nil();
}

/** DEBUG OBJECT. Only the encoding and the length are real, and the other fields are constants. */
function executeDebug(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (!record.findArgument(tx, argv, 2)) {
    reply.error(ERRORS.noSuchKey);
    return;
  }
  const sizeBytes = record.payloadSize;
  const encoding = describeEncoding(context, record);
  reply.simple(`Value at:0x0 refcount:1 encoding:${encoding} serializedlength:${sizeBytes} lru:0 lru_seconds_idle:0`);
}

export const objectCommands: readonly DataCommand[] = [
  ...defineCommands("generic", [
    {
      name: "object|encoding",
      arity: 3,
      flags: ["readonly"],
      keys: oneKey(INSPECT, 2),
      execute: executeEncoding,
      misses: missesNothing,
      traits: ["noTouch"],
      docs: "2.2.3 | O(1) | Returns the encoding that Redis would give a value.",
    },
    {
      name: "object|refcount",
      arity: 3,
      flags: ["readonly"],
      keys: oneKey(INSPECT, 2),
      execute: executeRefcount,
      misses: missesNothing,
      traits: ["noTouch"],
      docs: "2.2.3 | O(1) | Returns 1, the number of references to a value.",
    },
    {
      name: "object|idletime",
      arity: 3,
      flags: ["readonly"],
      keys: oneKey(INSPECT, 2),
      execute: executeIdletime,
      misses: missesNothing,
      traits: ["noTouch"],
      docs: "2.2.3 | O(1) | Returns 0: how long a value was not used is not tracked.",
    },
    {
      name: "object|freq",
      arity: 3,
      flags: ["readonly"],
      keys: oneKey(INSPECT, 2),
      execute: executeFreq,
      misses: missesNothing,
      traits: ["noTouch"],
      docs: "4.0.0 | O(1) | Answers as PIKA FREQ directly after a SCAN, and with an LFU policy. Otherwise it answers that frequencies are not tracked.",
    },
    {
      name: "pika|freq",
      arity: 3,
      flags: ["readonly"],
      keys: oneKey(INSPECT, 2),
      execute: executeSampledFreq,
      misses: missesNothing,
      traits: ["noTouch", "leaderOnly"],
      docs: "7.0.0 | O(1) | Returns how often a key was used lately, on a logarithmic scale from 0 to 255.",
    },
  ]),
  ...defineCommands("server", [
    {
      name: "debug|object",
      arity: 3,
      flags: ["readonly", "admin"],
      keys: oneKey(INSPECT, 2),
      execute: executeDebug,
      misses: missesNothing,
      traits: ["noTouch"],
      docs: "1.0.0 | O(1) | Describes how a value is kept.",
    },
  ]),
];
