/**
 * Enforces a table's quota on the node that the client is connected to.
 * Forwarded commands have already been checked there, so peer links are never throttled.
 */

import type { Argv } from "../../base/argv.ts";
import type { TableLimits } from "../../calls/table-limits.ts";
import type { Command } from "../../commands/table/command.ts";
import type { Client, DispatchResult } from "../client.ts";
import type { Session } from "../commands/session.ts";
import type { CommandPlan } from "./command-plan.ts";

export interface GatedDispatcher {
  planOf(argv: Argv): CommandPlan | undefined;
  /** Dispatches a command that has passed the quota check. */
  pass(client: Client, argv: Argv): DispatchResult;
  refuse(client: Client, text: string, plan: CommandPlan): DispatchResult;
}

/** Dispatches a command of a client whose table has a quota. */
export function passQuota(client: Client, argv: Argv, dispatcher: GatedDispatcher): DispatchResult {
  const { access, transaction } = client.session;
  const limits = access.table.limits as TableLimits;
  const plan = dispatcher.planOf(argv);
  if (plan === undefined || !isCounted(plan.command) || !access.isAuthenticated || limits.hasDeclaredRestore) {
    return dispatcher.pass(client, argv);
  }
  const isThrottled = !access.isAdmin;
  if (isThrottled && !limits.admits(client)) return "retry";
  // Inside MULTI, check the table's size quota when the command is queued. As in Redis, a refusal makes EXEC fail.
  // The leader checks the quota again at EXEC.
  const { command } = plan;
  const refusal =
    transaction.isOpen && command.scope === "data" && command.isLimited ? limits.refuseGrowth() : undefined;
  const result = refusal === undefined ? dispatcher.pass(client, argv) : dispatcher.refuse(client, refusal, plan);
  if (isThrottled && result !== "retry" && result !== "whenEmpty") limits.charge(client);
  return result;
}

/**
 * Whether a command counts towards the table's rate limit. It counts if it uses data, publishes, or changes the table's state on
 * the nodes or managers. Logins, health checks, WATCH and connection commands are free.
 * So are the commands that show or kill a running script.
 */
function isCounted({ scope, group, flags, traits, usesData, isTransactionControl }: Command<Session>): boolean {
  if (scope === "data") return true;
  if (usesData) return !isTransactionControl && !flags.includes("allowBusy");
  if (group === "pubsub") return traits.includes("pausedAsWrite");
  return traits.includes("counted") || traits.includes("changesUsers");
}
