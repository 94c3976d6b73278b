/**
 * WAIT and WAITAOF: how many replicas have the connection's writes, and how many have synced them to disk.
 * Source: redis.io/docs/latest/commands/wait and waitaof.
 */

import type { Argv } from "../../../base/argv.ts";
import { ERRORS } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { Session, SyncCounts } from "../session.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "../session-rows.ts";

const NOBODY: SyncCounts = { leaders: 0, followers: 0 };

interface Wait extends SyncCounts {
  readonly timeoutMs: number;
}

function readTimeout(text: string, notInteger: string): number | string {
  if (!/^-?\d{1,15}$/.test(text)) return notInteger;
  return Number(text) < 0 ? ERRORS.timeoutNegative : Number(text);
}

/** Parses `WAIT numreplicas timeout`. Returns an error text for invalid arguments. */
function readWait(argv: Argv): Wait | string {
  if (!/^-?\d{1,9}$/.test(argv.text(1))) return ERRORS.notInteger;
  const timeoutMs = readTimeout(argv.text(2), ERRORS.notInteger);
  return typeof timeoutMs === "string" ? timeoutMs : { leaders: 0, followers: Number(argv.text(1)), timeoutMs };
}

/** Parses `WAITAOF numlocal numreplicas timeout`. Returns an error text for invalid arguments. */
function readWaitAof(argv: Argv): Wait | string {
  const [local, replicas] = [argv.text(1), argv.text(2)];
  if (!/^(0|-?[1-9]\d{0,17})$/.test(local)) return ERRORS.notInteger;
  if (local !== "0" && local !== "1") return "ERR value is out of range, value must between 0 and 1";
  if (!/^(0|[1-9]\d{0,17})$/.test(replicas)) return "ERR value is out of range, must be positive";
  const timeoutMs = readTimeout(argv.text(3), ERRORS.timeoutNotInteger);
  return typeof timeoutMs === "string" ? timeoutMs : { leaders: Number(local), followers: Number(replicas), timeoutMs };
}

function wait(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  const wanted = readWait(argv);
  if (typeof wanted === "string") return reply.error(wanted);
  const count = session.transaction.isExecuting ? 0 : wanted.followers;
  return session.node.waitReplicas(count, wanted.timeoutMs).then((found) => (later) => later.integer(found));
}

function waitAof(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  const wanted = readWaitAof(argv);
  if (typeof wanted === "string") return reply.error(wanted);
  const found = session.node.waitSynced(session.transaction.isExecuting ? NOBODY : wanted, wanted.timeoutMs);
  return found.then((counts) => (later) => replyCounts(later, counts));
}

function replyCounts(reply: ReplyWriter, { leaders, followers }: SyncCounts): void {
  reply.array(2);
  reply.integer(leaders);
  reply.integer(followers);
}

/** Answers WAIT or WAITAOF inside a script with counts of 0, because a script's writes are logged only when it ends. */
export function answerWaitInScript(argv: Argv, reply: ReplyWriter): void {
  const isAof = argv.count === 4;
  const wanted = isAof ? readWaitAof(argv) : readWait(argv);
  if (typeof wanted === "string") reply.error(wanted);
  else if (isAof) replyCounts(reply, NOBODY);
  else reply.integer(0);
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
    execute: waitAof,
    traits: ["waits"],
    categories: ["blocking", "connection"],
    docs: "7.2.0 | O(1) | Waits until leaders and followers have synced the connection's writes to disk.",
  },
]);
