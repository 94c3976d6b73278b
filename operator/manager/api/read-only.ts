/**
 * Restricts and redacts the replies to callers with the read-only token.
 * This runs on the manager that first receives a call. That manager forwards the call with the full cluster secret, so the
 * leading manager cannot tell that the caller is read-only.
 * Fields that are not in the route's schema are dropped, so a field added by a newer version cannot escape redaction.
 */

import type { SlowCommandsReply } from "../../../node/meta/api/insight-api.ts";
import type { ClusterReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";
import type { Route } from "./routes/route.ts";

/** A placeholder for each password hash, so that a read-only caller still sees whether a password is set. */
const HIDDEN_HASH = "0".repeat(64);

/**
 * Answers a caller with the read-only token, refusing or redacting as the route specifies.
 * @param ask produces the unredacted reply that a caller with the cluster secret would get.
 */
export async function answerReadOnly(route: Route, ask: () => Promise<ApiReply>): Promise<ApiReply> {
  const { readOnly, method, path } = route;
  if (readOnly === "refused") {
    const remedy = "this needs the cluster secret (docs/operations/teams.md#read-only-access)";
    return fault("ReadOnly", `the read-only token does not allow ${method} ${path}: ${remedy}`);
  }
  const reply = await ask();
  if (reply.status !== 200) return reply;
  const known = route.reply.safeParse(reply.body);
  if (!known.success) {
    const field = known.error.issues[0]?.path.join(".");
    return fault(
      "Internal",
      `this manager cannot check ${field} of the reply: try again when all managers are upgraded`,
    );
  }
  const body = known.data as object;
  return answer(readOnly === "allowed" ? body : readOnly(body));
}

function hideHashes(hashes: readonly string[]): string[] {
  return hashes.map(() => HIDDEN_HASH);
}

export function redactCluster(reply: ClusterReply): ClusterReply {
  const { spec } = reply;
  return { ...reply, spec: spec && { ...spec, adminPasswordHashes: hideHashes(spec.adminPasswordHashes) } };
}

export function redactTable(reply: TableReply): TableReply {
  const { spec } = reply;
  const users = spec.users?.map((user) => ({ ...user, passwordHashes: hideHashes(user.passwordHashes) }));
  return { ...reply, spec: { ...spec, passwordHashes: hideHashes(spec.passwordHashes), ...(users && { users }) } };
}

/** Keeps only each command's name, because its arguments contain keys and values. */
export function redactSlowCommands(reply: SlowCommandsReply): SlowCommandsReply {
  return { ...reply, commands: reply.commands.map((command) => ({ ...command, args: command.args.slice(0, 1) })) };
}
