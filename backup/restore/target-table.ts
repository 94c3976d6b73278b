/**
 * Helpers for the target table of a restore: its address, its clock and its gate.
 * The gate (PKRESTORE) keeps clients out during the restore.
 */

import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { formatReasonTag, type RestoreProgress, TARGET_NOT_EMPTY } from "../../node/meta/api/backup-api.ts";
import type { RestoreRequest } from "../../operator/cli/backup/restore-verb.ts";
import { type Address, readAddress } from "../../operator/redis/address.ts";
import type { Printer } from "../../operator/redis/patience.ts";
import type { Lane, RoutedServer } from "../../operator/redis/routed-server.ts";
import { errorReplyOf, unlessRefused } from "../../operator/redis/server.ts";
import { TableSyncs } from "../../operator/redis/table-syncs.ts";
import type { KeyWriterDeps } from "../../operator/redis/writer/key-writer.ts";
import type { TargetPlan } from "../../operator/redis/writer/values.ts";

/** The target's reply to PKRESTORE STATE. `ungated` means that it does not support PKRESTORE, and so cannot keep clients out. */
export type GateState = "none" | "restoring" | "restored" | "ungated";

const NO_GATE = /^(NOTSUPPORTED|ERR unknown command)/;

/** The timeout for the cleanup commands of a restore that has stopped. */
const FAREWELL_MS = 5000;

/** The error with which the target's connections are closed when the restore ends. */
export const ENDED: OperatingError = new OperatingError("Stopped", "the restore has ended");

/** The target's capabilities. A restore does not probe them, because its target is always a Pika table. */
export const TABLE_PLAN: TargetPlan = {
  target: { product: "Pika cluster", version: "", isSharded: false, info: new Map() },
  canRestore: true,
  canRename: true,
};

/** Returns the target's address and credentials from the options, or undefined for a dry run without a target. */
export function readTarget(request: RestoreRequest): Address | undefined {
  if (request.targetUrl === undefined) return undefined;
  const address = readAddress("target", {
    url: request.targetUrl,
    passwordVariable: request.targetPassword,
    passwordFile: request.targetPasswordFile || undefined,
    caFile: request.targetCaFile || undefined,
    tlsServerName: request.targetTlsServerName || undefined,
    certFile: request.targetCertFile,
    keyFile: request.targetKeyFile,
  });
  if (address.database === undefined) return { ...address, table: request.targetTable };
  const remedy = "remove the number from the target's URL; --database N restores only one";
  throw new OperatingError("InvalidOption", `a restore writes all databases: ${remedy}`);
}

export function clockOf(target: RoutedServer): KeyWriterDeps["clock"] {
  return { wallMs: () => target.nowMs(), monotonicMs: () => target.clock.monotonicMs() };
}

/**
 * Runs `work` once, with a short timeout, and returns undefined if it fails.
 * It uses new connections that do not send PKRESTORE BEGIN, so they cannot close the table to clients.
 */
export async function tryBriefly<Result>(
  known: RoutedServer,
  work: (lane: Lane) => Promise<Result>,
): Promise<Result | undefined> {
  const target = known.clone();
  const timer = target.clock.after(FAREWELL_MS, () => target.close(ENDED));
  const lane = target.openLane();
  const result = await lane.attempt(() => work(lane)).catch(() => undefined);
  timer.cancel();
  target.close(ENDED);
  return result;
}

/**
 * Returns a function that makes one attempt to make all writes to the target durable (operator/redis/table-syncs.ts).
 * That function replaces the lane's connections, and throws OperatingError `CommandDenied` if the user may not run WAITAOF.
 */
export function createSync(lane: Lane, output: Printer): () => Promise<void> {
  const syncs = new TableSyncs(
    (command) => lane.call(lane.target.entry, command),
    (line) => output.line(line),
  );
  return async () => {
    lane.disconnect();
    if (await lane.attempt(() => syncs.sync())) return;
    throw new OperatingError("CommandDenied", "the target refuses WAITAOF; allow it, and run this command again");
  };
}

export function notEmptyError({ address, isGated }: RoutedServer): OperatingError {
  const how = isGated ? "(docs/operations/restore-problems.md#start-over)" : "with FLUSHALL";
  const remedy = `restore into a new table, or empty this one ${how}; --match restores single keys into a table that has keys`;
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

/**
 * Closes the table to clients with PKRESTORE BEGIN. The restore's own connections keep their access.
 * Returns false if the target does not support PKRESTORE.
 */
export async function closeGate(lane: Lane): Promise<boolean> {
  const { target } = lane;
  try {
    await lane.call(target.entry, ["PKRESTORE", "BEGIN"]);
  } catch (error) {
    if (NO_GATE.test(errorReplyOf(error))) return false;
    const reply = codeOf(error) === "Refused" ? errorReplyOf(error) : "";
    throw reply.endsWith(formatReasonTag(TARGET_NOT_EMPTY)) ? notEmptyError(target) : error;
  }
  target.isGated = true;
  lane.disconnect();
  return true;
}

export async function report(lane: Lane, verb: "REPORT" | "END", progress: RestoreProgress): Promise<void> {
  await lane.call(lane.target.entry, ["PKRESTORE", verb, JSON.stringify(progress)]);
}

/**
 * Reopens the table to clients after an abandoned restore.
 * A table that was created for a restore refuses this and stays closed, which is not treated as an error.
 */
export async function abortGate(lane: Lane): Promise<void> {
  await unlessRefused(lane.call(lane.target.entry, ["PKRESTORE", "ABORT"]));
}
