/**
 * Runs PKRESTORE, and keeps all other clients out of a table while it is being restored.
 * The check is made on the client's node only, and not again on the leader that a command is forwarded to.
 *
 * Invariant: PKRESTORE BEGIN replies only when every live node has closed the table to clients.
 * END and ABORT reply only when every live node has reopened it.
 *
 * Any login of a table can send BEGIN, so BEGIN grants nothing beyond a fixed number of extra connections.
 * A restore is exempt from the quota only if the managers confirm that the table's `spec.restore` requests it.
 */

import { type Clock, delay } from "../../base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../base/errors.ts";
import { noTableText } from "../../calls/replies/refusals.ts";
import type { Tables, TableView } from "../../calls/tables.ts";
import { formatReasonTag, type RestoreStep, type RestoreStepReply } from "../../meta/api/backup-api.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { SessionRestore } from "../commands/restore-port.ts";
import { ReplicaWait } from "../state/replica-wait.ts";
import type { ClientSession } from "../state/session.ts";
import type { CommandPlan } from "./command-plan.ts";

/**
 * Sends one step of a restore to the managers.
 * @throws OperatingError if they refuse.
 * It has the manager's error code, its message in `data.refusal`, and its reason in `data.reason`.
 */
export type RelayRestoreStep = (step: RestoreStep) => Promise<RestoreStepReply>;

export interface RestoreGateDeps {
  readonly clock: Clock;
  readonly tables: Tables;
  readonly clients: ClientList;
}

/** How many times a step is sent to the managers before the client gets TRYAGAIN. */
const MAX_ATTEMPTS = 3;
const RETRY_MS = 100;
const NOT_APPLIED = "not all nodes have the table's new state yet";
/** The manager's error codes for which a retry is pointless. */
const FINAL_CODES: ReadonlySet<unknown> = new Set(["RestoreRefused", "NotFound", "BadRequest"]);

/**
 * Returns whether to refuse a command in a table that is being restored.
 * Only connections that have sent PKRESTORE BEGIN may access its data.
 */
export function isShutOut(session: ClientSession, plan: CommandPlan): boolean {
  return session.restoredTable !== session.access.table && usesData(session, plan);
}

/** Whether the command reads or writes the table's data. For EXEC, whether a queued command does. */
export function usesData({ transaction }: ClientSession, plan: CommandPlan): boolean {
  return plan.command.isExec
    ? transaction.queued.some((queued) => queued.plan.command.usesData)
    : plan.command.usesData;
}

function reasonTagOf(error: unknown): string {
  const reason = error instanceof OperatingError ? error.data.reason : undefined;
  return typeof reason === "string" ? formatReasonTag(reason) : "";
}

export class RestoreGate {
  readonly #deps: RestoreGateDeps;
  #relay: RelayRestoreStep | undefined;
  #closed: ReadonlySet<TableView> = new Set();
  /**
   * The tables for which this node has relayed PKRESTORE BEGIN,
   * without confirmation yet that all nodes have stopped serving them.
   */
  readonly #unconfirmed = new WeakSet<TableView>();
  /**
   * The tables under restore for which a client of this node has sent PKRESTORE BEGIN.
   * `isAsking` is true while the request of `#checkDeclared` to the managers is in flight.
   */
  readonly #entered = new Map<TableView, { isAsking: boolean }>();

  constructor(deps: RestoreGateDeps) {
    this.#deps = deps;
    deps.tables.onUpdate(() => {
      this.#releaseBlocked();
      for (const table of this.#entered.keys()) void this.#checkDeclared(table);
    });
  }

  /** Enables PKRESTORE. It is never called on a node without managers. */
  useManagers(relay: RelayRestoreStep): void {
    this.#relay = relay;
  }

  viewOf(session: ClientSession): SessionRestore {
    return {
      run: (action, progress) => this.#run(session, { table: session.access.table.id, action, progress }),
    };
  }

  async #run(session: ClientSession, step: RestoreStep): ReturnType<SessionRestore["run"]> {
    const { table } = session.access;
    const { action } = step;
    if (!table.exists) return { error: noTableText(table.name) };
    if (this.#relay === undefined)
      return { error: "NOTSUPPORTED PKRESTORE is not supported by a node without managers" };
    const isKnown = table.isRestoring && (action === "state" || (action === "begin" && !this.#unconfirmed.has(table)));
    if (action === "begin" && !isKnown) this.#unconfirmed.add(table);
    const result = isKnown ? { state: "restoring" as const } : await this.#ask(this.#relay, step);
    if (action === "state" || action === "report") return result;
    if ("error" in result && result.error.startsWith("TRYAGAIN")) return result;
    this.#unconfirmed.delete(table);
    if ("state" in result) session.restoredTable = action === "begin" ? table : undefined;
    if ("state" in result && action === "begin") void this.#checkDeclared(table);
    return result;
  }

  /**
   * Asks the managers whether the running restore was requested by the table's `spec.restore`. Such a restore is exempt from the
   * quota, once they confirm it. Callers do not await the answer, so that a restore can continue while the managers are down.
   */
  async #checkDeclared(table: TableView): Promise<void> {
    if (!table.isRestoring) return void this.#entered.delete(table);
    const entry = this.#entered.getOrInsert(table, { isAsking: false });
    if (table.quota === undefined || entry.isAsking) return;
    entry.isAsking = true;
    // Ignore a failure. The request is repeated on the next PKRESTORE BEGIN or topology update.
    const reply = await this.#relay?.({ table: table.id, action: "state" }).catch(() => undefined);
    entry.isAsking = false;
    if (reply === undefined || table.limits === undefined || this.#entered.get(table) !== entry) return;
    table.limits.hasDeclaredRestore = reply.isDeclared === true;
  }

  async #ask(relay: RelayRestoreStep, step: RestoreStep): ReturnType<SessionRestore["run"]> {
    // Do not retry a progress report. It is best effort, and must not delay the restore.
    const attempts = step.action === "report" ? 1 : MAX_ATTEMPTS;
    for (let attempt = 1; ; attempt++) {
      let reason = NOT_APPLIED;
      try {
        const { state, isApplied } = await relay(step);
        if (isApplied) return { state };
      } catch (error) {
        const refusal = error instanceof OperatingError ? error.data.refusal : undefined;
        if (FINAL_CODES.has(codeOf(error))) return { error: `ERR ${refusal ?? messageOf(error)}${reasonTagOf(error)}` };
        reason = String(refusal ?? `no manager answered: ${messageOf(error)}`);
      }
      if (attempt === attempts) return { error: `TRYAGAIN ${reason}` };
      await delay(this.#deps.clock, RETRY_MS);
    }
  }

  /** Unblocks the clients of tables that were just closed for a restore. They would otherwise pop elements from the restored keys. */
  #releaseBlocked(): void {
    const before = this.#closed;
    this.#closed = new Set(this.#deps.tables.all().filter((table) => table.isRestoring));
    const justClosed = this.#closed.difference(before);
    if (justClosed.size === 0) return;
    for (const client of [...this.#deps.clients.all()]) {
      const { session, blocking, queue } = client;
      if (blocking === undefined || blocking instanceof ReplicaWait || !justClosed.has(session.access.table)) continue;
      if (blocking.isBlocked) blocking.unblock("restoring");
      // The command is not blocked yet: it may still be waiting for a leader or for the disk.
      // Close the connection, or the command would block later.
      else if (!queue.isEmpty) client.close("its table is closed for a restore");
    }
  }
}
