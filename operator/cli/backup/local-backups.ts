/**
 * Reconciles a local cluster's archiver, restores and held backups with its plan.
 * - A process is restarted if its settings or credentials change.
 * - A restore process runs only while its table is in the state "restoring".
 * - A restore that has failed permanently is not retried until the next `pika apply`.
 */

import { readFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import type { BackupRequest, HeldBackup, NamedBackup, NamedBackupsReply } from "../../../node/meta/api/backup-api.ts";
import type { StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { ProcessExit } from "../local/exit-reason.ts";
import type { LocalPlan } from "../local/plan.ts";
import type { ClusterRecord, StateDirectory } from "../local/state-directory.ts";
import type { Supervisor } from "../local/supervisor.ts";
import { ArchiveProcesses } from "./archive-processes.ts";
import { ARCHIVER, restoreProcessOf, specifyArchiver, specifyRestore } from "./backup-processes.ts";
import { describeRestore } from "./backup-status.ts";
import { HeldBackups } from "./held-backups.ts";

export interface BackupManagerPort {
  status(): Promise<StatusReply>;
  tables(): Promise<readonly Pick<TableReply, "name" | "restore">[]>;
  backups(): Promise<NamedBackupsReply>;
  holdBackups(backups: readonly HeldBackup[]): Promise<NamedBackupsReply>;
}

export interface LocalBackupsDeps {
  readonly supervisor: Supervisor;
  readonly manager: BackupManagerPort;
  readonly state: StateDirectory;
  readonly clock: Clock;
  readonly say: (line: string) => void;
}

type Wait = NonNullable<ClusterRecord["moves"]>;

const POLL_MS = 500;

export class LocalBackups {
  readonly #deps: LocalBackupsDeps;
  readonly #processes: ArchiveProcesses;
  /** The error of each restore that has given up, by process name. */
  readonly #failures = new Map<string, string>();
  readonly #held: HeldBackups;
  readonly #holds = new SerialQueue();

  constructor(deps: LocalBackupsDeps) {
    this.#deps = deps;
    this.#processes = new ArchiveProcesses(deps);
    this.#held = new HeldBackups(deps.state);
  }

  /** The errors of failed restores, for `pika status`. */
  get failures(): string[] {
    return [...this.#failures.values()];
  }

  /** Starts, restarts or stops the archiver. */
  async runArchiver(plan: LocalPlan): Promise<void> {
    this.#held.declare(plan.backup?.held ?? []);
    if (plan.backup) await this.#processes.run(specifyArchiver(plan, plan.backup, this.#deps.state));
    else await this.#processes.stop(ARCHIVER);
  }

  /**
   * Starts a restore process for each table in the state "restoring", even if its last restore failed. Stops all other restores.
   * @returns the names of the tables that are being restored.
   */
  async runRestores(plan: LocalPlan): Promise<string[]> {
    const open = await this.#findRestoring(plan);
    const due = plan.tables.flatMap(({ restore, ...table }) =>
      restore && open.some(({ name }) => name === table.name) ? [{ ...table, restore }] : [],
    );
    const specs = due.map((table) => specifyRestore(plan, table, this.#deps.state));
    this.#failures.clear();
    for (const name of this.#processes.names) {
      if (name !== ARCHIVER && !specs.some((spec) => spec.name === name)) await this.#processes.stop(name);
    }
    for (const spec of specs) await this.#processes.run(spec);
    return due.map(({ name }) => name);
  }

  /**
   * Called when a restore process has exited and will not be restarted.
   * Reports its success, or records its error for `pika status`.
   */
  noteFinish(name: string, { code }: ProcessExit): void {
    const { state, say } = this.#deps;
    this.#processes.forget(name);
    if (code === 0) {
      state.removeDataOf(name);
      say(`${name} has finished. Log: ${state.logFile(name)}`);
      return;
    }
    const remedy = `fix the cause, and run ${state.commandFor("apply")} to try again`;
    const failure = `${name} has failed: ${lastErrorIn(state.logFile(name))}; ${remedy}`;
    this.#failures.set(name, failure);
    say(`error: ${failure}`);
  }

  /**
   * Sends the plan's list of held backups to the manager, unless the manager already has the same list.
   * Calls are serialized, so an older list never replaces a newer one.
   * @returns the states of the held backups.
   */
  hold({ backup }: LocalPlan): Promise<NamedBackup[]> {
    const { manager } = this.#deps;
    if (backup === undefined) return Promise.resolve([]);
    const idsOf = (all: readonly BackupRequest[]) => all.map(({ id }) => id).toSorted();
    const heldOf = ({ backups }: NamedBackupsReply) => backups.filter(({ isHeld }) => isHeld);
    return this.#holds.run(async () => {
      const held = this.#held.declare(backup.held);
      const known = await manager.backups();
      const isSame = known.isHeldKnown && isDeepStrictEqual(idsOf(heldOf(known)), idsOf(held));
      const states = heldOf(isSame ? known : await manager.holdBackups(held));
      this.#held.noteMoments(states);
      return states;
    });
  }

  /** Resolves when the plan's restores have ended and its held backups are ready. @throws only the signal's reason. */
  async settle(plan: LocalPlan, report: (wait: Wait) => void, signal: AbortSignal): Promise<void> {
    for (; ; await delay(this.#deps.clock, POLL_MS, signal)) {
      signal.throwIfAborted();
      const wait = await this.#findWait(plan).catch((error: unknown): Wait => {
        const text = messageOf(error);
        return { text, obstacle: codeOf(error) === "NotSupported" ? text : undefined };
      });
      if (wait === undefined) return;
      report(wait);
    }
  }

  async #findWait(plan: LocalPlan): Promise<Wait | undefined> {
    const restores = (await this.#findRestoring(plan)).flatMap(({ name, restore }) =>
      restore ? [`restoring ${name}: ${describeRestore(restore)}`] : [],
    );
    if (restores.length > 0) return { text: restores.join(" · "), obstacle: this.failures[0] };
    if (!plan.backup?.held.length) return undefined;
    const open = (await this.hold(plan)).filter(({ state }) => state !== "ready");
    const first = open.find(({ state }) => state === "failed") ?? open[0];
    if (first === undefined) return undefined;
    const { backup } = await this.#deps.manager.status();
    const problem = first.problem ?? backup?.problem;
    const text = `backup ${first.name} ${first.state === "failed" ? "has failed" : "is pending"}${problem ? `: ${problem.message}` : ""}`;
    return { text, obstacle: first.state === "failed" || backup?.health === "failing" ? text : undefined };
  }

  async #findRestoring(plan: LocalPlan): ReturnType<BackupManagerPort["tables"]> {
    const names = new Set(plan.tables.filter(({ restore }) => restore).map(({ name }) => name));
    if (names.size === 0) return [];
    return (await this.#deps.manager.tables()).filter(
      ({ name, restore }) => names.has(name) && restore?.state === "restoring",
    );
  }
}

/** The last error message in a process's log file. */
function lastErrorIn(logFile: string): string {
  try {
    const lines = readFileSync(logFile, "utf8").split("\n");
    return lines.findLast((line) => /^(pika|error): /.test(line))?.replace(/^\w+: /, "") ?? `see ${logFile}`;
  } catch {
    return `see ${logFile}`;
  }
}

/**
 * Returns the lines about backups and restores that are printed once the cluster is ready.
 * @param restoring the tables that refuse clients because their restore has not finished.
 */
export function describeBackups(
  { backup }: LocalPlan,
  state: StateDirectory,
  restoring: readonly string[] = [],
): string[] {
  const status = state.commandFor("status");
  return [
    ...(backup ? [`  backup: to ${backup.store.url}; ${status} shows what can be restored`] : []),
    ...restoring.map(
      (table) =>
        `note: table ${table} refuses clients until it is restored; ${status} shows the progress. Log: ${state.logFile(restoreProcessOf(table))}`,
    ),
  ];
}
