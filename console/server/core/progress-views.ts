/** Moves and backups as the page shows them, for the cluster or for one table. Pure. */

import type { BackupStatus, NamedBackup } from "../../../node/meta/api/backup-api.ts";
import type { MoveSummary, ShownMove } from "../../../node/meta/api/moves-api.ts";
import { listCaveats } from "../../../operator/cli/backup/backup-caveats.ts";
import { describeMoves } from "../../../operator/cli/steps/move-wait.ts";
import { renderCommands } from "../../../operator/diagnosis/commands.ts";
import type { BackupView, MovesView, NamedBackupView } from "../../api/views.ts";
import type { Snapshot, Target } from "./snapshot.ts";

const MAX_MOVES = 100;
const MAX_NAMED_BACKUPS = 20;

export function viewMoves(
  summary: MoveSummary | undefined,
  moves: readonly ShownMove[],
  target: Target,
): MovesView | null {
  if (summary === undefined) return null;
  const { running, pending, percent, isBalanced } = summary;
  // Show moves in the stage `planned` only if some are really pending.
  // Otherwise they are hypothetical: the managers also list the moves that a rebalance would start.
  const due = moves.filter(({ stage }) => stage !== "planned" || pending > 0);
  const sentence = renderCommands(`Moves: ${describeMoves(summary)}.`, target);
  return { sentence, running, pending, percent, isBalanced, moves: due.slice(0, MAX_MOVES) };
}

export function viewClusterBackup({ status: { backup }, backups }: Snapshot, target: Target): BackupView | null {
  if (backup === undefined) return null;
  const { restorableFromMs: fromMs, restorableUntilMs: untilMs } = backup;
  return {
    health: backup.health,
    problem: backup.problem ? renderCommands(backup.problem.message, target) : null,
    windows: fromMs === undefined || untilMs === undefined ? [] : [{ fromMs, untilMs }],
    lastBaseCopyMs: backup.lastBaseCopyMs ?? null,
    check: viewCheck(backup),
    copy: null,
    named: listNamed(backups, target),
  };
}

export function viewTableBackup({ status, backups }: Snapshot, table: string, target: Target): BackupView | null {
  const archived = status.backup?.tables.find(({ name }) => name === table);
  if (status.backup === undefined || archived === undefined) return null;
  const { windows, lastBaseCopyMs, copy, problem = status.backup.problem } = archived;
  return {
    health: status.backup.health,
    problem: problem ? renderCommands(problem.message, target) : null,
    windows,
    lastBaseCopyMs: lastBaseCopyMs ?? null,
    check: viewCheck(status.backup),
    copy: copy ? { doneSlots: copy.doneSlots, totalSlots: copy.totalSlots } : null,
    named: listNamed(
      backups.filter(({ tables }) => tables?.includes(table) ?? true),
      target,
    ),
  };
}

function viewCheck({ check }: BackupStatus): BackupView["check"] {
  return check === undefined ? null : (check.last ?? "pending");
}

function listNamed(backups: readonly NamedBackup[], target: Target): NamedBackupView[] {
  return backups
    .slice(-MAX_NAMED_BACKUPS)
    .reverse()
    .map((backup) => {
      const { name, state, timeMs, sizeBytes, problem } = backup;
      const remarks = [...(problem ? [problem.message] : []), ...listCaveats(backup)];
      const text = remarks.length > 0 ? renderCommands(remarks.join("; "), target) : null;
      return { name, state, timeMs: timeMs ?? null, sizeBytes: sizeBytes ?? null, problem: text };
    });
}
