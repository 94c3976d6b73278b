/**
 * What a caller with the read-only token gets. The manager that receives the call enforces this, because it passes calls on
 * to the leader with the cluster secret.
 * Invariant: a reply has only the fields of its route's schema, so a field of a newer leader cannot pass unseen.
 */

import type { SlowCommandsReply } from "../../../node/meta/api/insight-api.ts";
import type { ClusterReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";
import type { Route } from "./routes/route.ts";

/** It replaces each hash, so that a reader still sees whether there is a password. */
const HIDDEN_HASH = "0".repeat(64);

/** @param ask answers the call as it would for the cluster secret. */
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

/** Keeps each command's name. Its arguments are keys and values. */
export function redactSlowCommands(reply: SlowCommandsReply): SlowCommandsReply {
  return { ...reply, commands: reply.commands.map((command) => ({ ...command, args: command.args.slice(0, 1) })) };
}
