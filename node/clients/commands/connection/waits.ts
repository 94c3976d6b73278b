/**
 * WAIT and WAITAOF: how many replicas have the connection's writes, and how many have synced them to disk.
 * Source: redis.io/docs/latest/commands/wait and waitaof.
 */

import type { Argv } from "../../../base/argv.ts";
import type { WaitLimits } from "../../../calls/multi-slot/replica-waits.ts";
import { ERRORS } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { Session, WaitOutcome } from "../session.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "../session-rows.ts";

function readTimeout(text: string, notInteger: string): number | string {
  if (!/^-?\d{1,15}$/.test(text)) return notInteger;
  return Number(text) < 0 ? ERRORS.timeoutNegative : Number(text);
}

/** Parses `WAIT numreplicas timeout`. Returns an error text for invalid arguments. */
function readWait(argv: Argv): WaitLimits | string {
  if (!/^-?\d{1,9}$/.test(argv.text(1))) return ERRORS.notInteger;
  const timeoutMs = readTimeout(argv.text(2), ERRORS.notInteger);
  return typeof timeoutMs === "string" ? timeoutMs : { count: Number(argv.text(1)), timeoutMs };
}

/** Parses `WAITAOF numlocal numreplicas timeout`. Returns an error text for invalid arguments. */
function readWaitAof(argv: Argv): WaitLimits | string {
  const [local, replicas] = [argv.text(1), argv.text(2)];
  if (!/^(0|-?[1-9]\d{0,17})$/.test(local)) return ERRORS.notInteger;
  if (local !== "0" && local !== "1") return "ERR value is out of range, value must between 0 and 1";
  if (!/^(0|[1-9]\d{0,17})$/.test(replicas)) return "ERR value is out of range, must be positive";
  const timeoutMs = readTimeout(argv.text(3), ERRORS.timeoutNotInteger);
  if (typeof timeoutMs === "string") return timeoutMs;
  return { count: Number(replicas), timeoutMs, sync: { leaderCount: Number(local) } };
}

function readLimits(argv: Argv): WaitLimits | string {
  return argv.count === 4 ? readWaitAof(argv) : readWait(argv);
}

function wait(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  const limits = readLimits(argv);
  if (typeof limits === "string") return reply.error(limits);
  return session.node.waitReplicas(limits).then((outcome) => (later) => replyOutcome(later, limits, outcome));
}

function replyOutcome(reply: ReplyWriter, { sync }: WaitLimits, outcome: WaitOutcome): void {
  if (typeof outcome === "string") reply.error(outcome);
  if (typeof outcome !== "object") return;
  if (sync !== undefined) {
    reply.array(2);
    reply.integer(outcome.leaders);
  }
  reply.integer(outcome.followers);
}

/** Answers WAIT or WAITAOF inside a script with counts of 0, because a script's writes are logged only when it ends. */
export function answerWaitInScript(argv: Argv, reply: ReplyWriter): void {
  const limits = readLimits(argv);
  if (typeof limits === "string") reply.error(limits);
  else replyOutcome(reply, limits, { leaders: 0, followers: 0 });
}

export const waitCommands = defineSessionCommands("server", [
  {
    name: "wait",
    arity: 3,
    flags: ANY_TIME,
    execute: wait,
    traits: ["waits"],
    categories: ["connection"],
    docs: "3.0.0 | O(1) | Waits until followers have the connection's writes.",
  },
  {
    name: "waitaof",
    arity: 4,
    flags: ANY_TIME,
    execute: wait,
    traits: ["waits"],
    categories: ["blocking", "connection"],
    docs: "7.2.0 | O(1) | Waits until leaders and followers have synced the connection's writes to disk.",
  },
]);
