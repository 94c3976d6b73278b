/** What a restore asks and tells the target table beside its keys: the gate (PKRESTORE), and how many keys it has. */

import { codeOf, OperatingError } from "../../node/base/errors.ts";
import type { RestoreProgress } from "../../node/meta/api/backup-api.ts";
import type { Lane, RoutedServer } from "../../operator/redis/routed-server.ts";
import { errorReplyOf, unlessRefused } from "../../operator/redis/server.ts";

/** `ungated`: the target cannot keep clients out. */
export type GateState = "none" | "restoring" | "restored" | "ungated";

export interface KeyCounts {
  readonly all: number;
  /** The keys without an expiry. */
  readonly lasting: number;
}

const NO_GATE = /^(NOTSUPPORTED|ERR unknown command)/;

export function notEmptyError({ address, isGated }: RoutedServer): OperatingError {
  const how = isGated ? "(docs/operations/restore-backup.md#start-over)" : "with FLUSHALL";
  const remedy = `restore into a new table, or empty this one ${how}`;
  return new OperatingError("TargetNotEmpty", `the target ${address.label} has keys; ${remedy}`);
}

export async function readGate(lane: Lane): Promise<GateState> {
  try {
    return String(await lane.call(lane.target.entry, ["PKRESTORE", "STATE"])) as GateState;
  } catch (error) {
    if (NO_GATE.test(errorReplyOf(error))) return "ungated";
    throw error;
  }
}

/** Closes the table for clients, and lets this lane and all later connections in. False if the target has no gate. */
export async function closeGate(lane: Lane): Promise<boolean> {
  const { target } = lane;
  try {
    await lane.call(target.entry, ["PKRESTORE", "BEGIN"]);
  } catch (error) {
    if (NO_GATE.test(errorReplyOf(error))) return false;
    throw codeOf(error) === "Refused" && errorReplyOf(error).includes("has keys") ? notEmptyError(target) : error;
  }
  target.isGated = true;
  lane.disconnect();
  return true;
}

export async function report(lane: Lane, verb: "REPORT" | "END", progress: RestoreProgress): Promise<void> {
  await lane.call(lane.target.entry, ["PKRESTORE", verb, JSON.stringify(progress)]);
}

/** Opens the table without a finished restore. A table that was created for a restore refuses, and stays closed. */
export async function abortGate(lane: Lane): Promise<void> {
  await unlessRefused(lane.call(lane.target.entry, ["PKRESTORE", "ABORT"]));
}

/** Counts the keys of all databases. A node that cannot reach every leader reports no keys. */
export async function countKeys(lane: Lane): Promise<KeyCounts> {
  const text = String(await lane.call(lane.target.entry, ["INFO", "keyspace"]));
  const counts = { all: 0, lasting: 0 };
  for (const [, keys, expires] of text.matchAll(/^db\d+:keys=(\d+),expires=(\d+)/gm)) {
    counts.all += Number(keys);
    counts.lasting += Number(keys) - Number(expires);
  }
  return counts;
}
