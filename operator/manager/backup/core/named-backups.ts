/**
 * Manages the requests for named backups that the metadata stores. Pure.
 * Invariants: there are at most MAX_NAMED_BACKUPS requests. A backup's point in time never changes.
 * A backup that a PikaBackup holds is removed only through that PikaBackup.
 */

import { isSameData } from "../../../../node/base/plain-data.ts";
import {
  type BackupProblem,
  type BackupRequest,
  type HeldBackup,
  MAX_NAMED_BACKUPS,
  type NamedBackupState,
  type StoredBackup,
} from "../../../../node/meta/api/backup-api.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import { isDesiredCurrent } from "./marks.ts";

/**
 * How long a finished backup request stays in the metadata, so that a waiting client can read the result.
 * Held backups have no such limit.
 */
export const KEEP_FINISHED_MS = 3600 * 1000;
/** A backup request fails once it has been pending this long, unless a PikaBackup holds it. */
export const MAX_PENDING_MS = 24 * 3600 * 1000;

const NOT_CONFIGURED: BackupProblem = {
  reason: "BackupNotConfigured",
  message: "the cluster has no backup: set spec.backup of the PikaCluster",
};

export interface BackupRefusal {
  readonly code: "NotSupported" | "NotFound" | "NameInUse";
  readonly message: string;
  readonly path?: string | undefined;
}

export function listBackups({ backups }: ClusterState): StoredBackup[] {
  return [...(backups?.values() ?? [])].toSorted((a, b) => a.requestedMs - b.requestedMs || (a.id < b.id ? -1 : 1));
}

/** Returns the reason why the desired state does not allow the requested backup now, or undefined if it does. */
export function findBlocker(state: ClusterState, { tables }: BackupRequest): BackupProblem | undefined {
  if (state.settings.desired?.spec.backup === undefined) return NOT_CONFIGURED;
  const byName = new Map(state.tables.values().map(({ table }) => [table.name, table]));
  for (const name of tables ?? []) {
    const table = byName.get(name);
    if (table === undefined) return { reason: "UnknownTable", message: `there is no table ${name}` };
    if (table.isArchived) continue;
    if (table.standby) {
      const message = `table ${name} is a standby, and is not archived until it is promoted: back up its source`;
      return { reason: "TableNotArchived", message };
    }
    const why = table.isRestoring ? " until its restore has ended" : ": add it to spec.backup.tables";
    return { reason: "TableNotArchived", message: `table ${name} is not archived${why}` };
  }
  if (tables?.length !== 0 && byName.values().some((table) => table.isArchived)) return undefined;
  const message = tables === undefined ? "no table is archived" : "the list of tables is empty: omit it for all tables";
  return { reason: "TableNotArchived", message };
}

/**
 * Validates a request for a backup that no PikaBackup holds. Returns the refusal, or undefined if the request is valid.
 * Repeating a stored request with the same id is valid.
 */
export function findRefusal(state: ClusterState, request: BackupRequest): BackupRefusal | undefined {
  const { id, name } = request;
  const known = state.backups?.get(id);
  if (known !== undefined) {
    if (isSameRequest(known, request)) return undefined;
    return { code: "NameInUse", message: `id ${id} belongs to another request, for backup ${known.name}`, path: "id" };
  }
  const blocker = findBlocker(state, request);
  if (blocker !== undefined)
    return { code: blocker.reason === "UnknownTable" ? "NotFound" : "NotSupported", message: blocker.message };
  const all = listBackups(state);
  const namesake = all.find((one) => one.name === name && (one.isHeld || one.state !== "failed"));
  if (namesake !== undefined) {
    const message = `backup ${name} exists already and is ${namesake.state}: choose another name, or delete it first`;
    return { code: "NameInUse", message, path: "name" };
  }
  if (all.filter((one) => !isDisposable(one)).length < MAX_NAMED_BACKUPS) return undefined;
  const message = `a cluster has at most ${MAX_NAMED_BACKUPS} backups that are pending or held: delete PikaBackups that you no longer need`;
  return { code: "NotSupported", message };
}

/** Adds a request that `findRefusal` has accepted. It replaces a failed backup of the same name. */
export function addBackup(state: ClusterState, request: BackupRequest, nowMs: number): ClusterState {
  if (state.backups?.has(request.id)) return state;
  const others = listBackups(state).filter(({ name }) => name !== request.name);
  return withBackups(state, [...others, { ...request, isHeld: false, state: "pending", requestedMs: nowMs }]);
}

/** Replaces the list of backups that PikaBackups hold with `held`. New entries start as pending. Other backups are kept. */
export function holdBackups(state: ClusterState, held: readonly HeldBackup[], nowMs: number): ClusterState {
  const records = new Map(listBackups(state).flatMap((one) => (one.isHeld ? [] : [[one.id, one] as const])));
  for (const request of held) {
    const known = state.backups?.get(request.id);
    const isKnown = known?.isHeld === true && isSameRequest(known, request);
    const isBehind = known?.state === "pending" && known.timeMs === undefined && request.timeMs !== undefined;
    const added = { ...request, isHeld: true, state: "pending", requestedMs: nowMs } as const;
    records.set(request.id, isKnown && !isBehind ? known : added);
  }
  return withBackups(state, [...records.values()]);
}

/** Checks whether the named backup may be removed. Returns a refusal if a PikaBackup holds it, and otherwise undefined. */
export function findHold(state: ClusterState, name: string): BackupRefusal | undefined {
  if (!listBackups(state).some((one) => one.name === name && one.isHeld)) return undefined;
  return { code: "NameInUse", message: `backup ${name} is held by a PikaBackup: remove that first`, path: "name" };
}

/** Removes the backup request, which frees its name. If the request was pending, the archiver stops working on it. */
export function removeBackup(state: ClusterState, name: string): ClusterState {
  return withBackups(
    state,
    listBackups(state).filter((one) => one.name !== name),
  );
}

/** Records the backups that the archivers have finished, fails requests that have timed out, and drops old finished requests. */
export function settleBackups(
  state: ClusterState,
  reportedOf: (id: string) => NamedBackupState | undefined,
  nowMs: number,
): ClusterState {
  if (state.backups === undefined) return state;
  const kept = listBackups(state).filter(
    (one) => !isDisposable(one) || nowMs - (one.finishedMs ?? 0) < KEEP_FINISHED_MS,
  );
  const isEnded = isDesiredCurrent(state) && state.settings.desired?.spec.backup === undefined;
  const settled = kept.map((one): StoredBackup => {
    const reported = reportedOf(one.id);
    const { problem: _problem, moment: _moment, ...request } = one;
    if (reported?.state === "ready" && one.state !== "ready") {
      const { timeMs, sizeBytes } = reported;
      // `recordedMs` and `omittedTables` belong to the backup time that the manager stored. Drop them if the archiver reports
      // another time. That happens if the archive already had the backup.
      const { recordedMs: _recordedMs, omittedTables: _omittedTables, ...unrecorded } = request;
      return {
        ...(timeMs === one.timeMs ? request : unrecorded),
        state: "ready",
        timeMs,
        sizeBytes,
        finishedMs: nowMs,
      };
    }
    if (one.state === "ready" && reported?.state === "failed")
      return { ...request, state: "failed", problem: reported.problem, finishedMs: nowMs };
    if (one.state !== "pending") return one;
    const fail = (problem: BackupProblem | undefined): StoredBackup => ({
      ...request,
      state: "failed",
      problem,
      finishedMs: nowMs,
    });
    if (reported?.state === "failed") return fail(reported.problem);
    if (one.isHeld) return one;
    if (isEnded) return fail(NOT_CONFIGURED);
    if (nowMs - one.requestedMs < MAX_PENDING_MS) return one;
    return fail({
      reason: "TimedOut",
      message: "it was not ready within a day: `pika status` shows the backup's problem",
    });
  });
  return withBackups(state, settled);
}

function isSameRequest(a: BackupRequest, b: BackupRequest): boolean {
  return a.name === b.name && isSameData(a.tables, b.tables);
}

function isDisposable({ isHeld, state }: StoredBackup): boolean {
  return !isHeld && state !== "pending";
}

/**
 * Returns the state with `records` as its named backups, or the same state if they are unchanged.
 * If there are more than MAX_NAMED_BACKUPS, finished backups are dropped first, then pending ones, and held ones last.
 */
function withBackups(state: ClusterState, records: readonly StoredBackup[]): ClusterState {
  const rank = (one: StoredBackup) => (one.isHeld ? 2 : isDisposable(one) ? 0 : 1);
  const kept = records.toSorted((a, b) => rank(a) - rank(b) || a.requestedMs - b.requestedMs).slice(-MAX_NAMED_BACKUPS);
  const isSame = kept.length === (state.backups?.size ?? 0) && kept.every((one) => state.backups?.get(one.id) === one);
  return isSame ? state : { ...state, backups: new Map(kept.map((one) => [one.id, one])) };
}
