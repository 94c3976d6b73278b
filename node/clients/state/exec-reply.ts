/**
 * The reply of an EXEC that has commands of the connection among those over data. The data commands have run as one;
 * the others run here, afterwards, and their replies are put in their places.
 */

import type { Argv } from "../../base/argv.ts";
import { render } from "../../calls/replies/replies.ts";
import type { LaterReply } from "../../commands/table/command.ts";
import { isErrorReply, isNilReply, lineEnd, replyEnd } from "../../resp/reply-scan.ts";
import type { Session } from "../commands/session.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";

export interface QueuedCommand {
  readonly plan: CommandPlan;
  /** Owns its memory. */
  readonly argv: Argv;
}

/** @param data the reply of the data commands: their array, or why nothing was executed. */
export async function completeExec(
  session: Session,
  commands: readonly QueuedCommand[],
  data: Buffer,
): Promise<LaterReply> {
  if (data.length === 0 || isErrorReply(data) || isNilReply(data)) return (reply) => reply.raw(data);
  const parts: Buffer[] = [];
  let at = lineEnd(data, 0);
  for (const { plan, argv } of commands) {
    const { command } = plan;
    if (command.scope === "data") {
      const end = replyEnd(data, at);
      parts.push(data.subarray(at, end));
      at = end;
      continue;
    }
    let later = undefined as void | Promise<LaterReply>;
    const bytes = render(session.protocol, (reply) => {
      reply.isRedis74 = session.access.table.isRedis74;
      later = command.execute(session, argv, reply);
    });
    parts.push(later === undefined ? bytes : render(session.protocol, await later));
  }
  return (reply) => {
    reply.array(parts.length);
    for (const part of parts) reply.raw(part);
  };
}
