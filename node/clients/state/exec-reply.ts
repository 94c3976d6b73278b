/**
 * Completes an EXEC that mixes session commands with data commands. The data commands have already run as one unit.
 * The session commands run here afterwards, and all replies are merged in the queued order.
 */

import type { Argv } from "../../base/argv.ts";
import { render } from "../../calls/replies/replies.ts";
import type { LaterReply } from "../../commands/table/command.ts";
import { isErrorReply, isNilReply, lineEnd, replyEnd } from "../../resp/reply-scan.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { Session } from "../commands/session.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";

export interface QueuedCommand {
  readonly plan: CommandPlan;
  /** A copy of the arguments that is independent of the input buffer. */
  readonly argv: Argv;
}

/**
 * Runs a transaction's session commands, and merges their replies with `data` into the reply to EXEC.
 * @param data The RESP array of the data commands' replies. If the transaction did not run, it is an error or nil.
 */
export async function completeExec(
  { session, memory }: { readonly session: Session; readonly memory: WorkingMemory },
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
    const bytes = render(memory, session.protocol, (reply) => {
      reply.isRedis74 = session.access.table.isRedis74;
      later = command.execute(session, argv, reply);
    });
    parts.push(later === undefined ? bytes : render(memory, session.protocol, await later));
  }
  return (reply) => {
    reply.array(parts.length);
    for (const part of parts) reply.raw(part);
  };
}
