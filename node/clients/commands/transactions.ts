/**
 * MULTI, EXEC, DISCARD, WATCH, UNWATCH. What they do is behind the port SessionTransaction.
 * Source: redis.io/docs/latest/develop/interact/transactions.
 */

import type { Argv } from "../../base/argv.ts";
import { ALL_KEYS } from "../../commands/table/command-rows.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { Session } from "./session.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "./session-rows.ts";

function multi(session: Session, _argv: Argv, reply: ReplyWriter): void {
  if (session.transaction.isOpen) {
    reply.error("ERR MULTI calls can not be nested");
    return;
  }
  session.transaction.begin();
  reply.ok();
}

function exec(session: Session, _argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  if (session.transaction.isOpen) return session.transaction.execute(reply);
  reply.error("ERR EXEC without MULTI");
}

function discard(session: Session, _argv: Argv, reply: ReplyWriter): void {
  if (!session.transaction.isOpen) {
    reply.error("ERR DISCARD without MULTI");
    return;
  }
  session.transaction.discard();
  reply.ok();
}

function watch(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  if (!session.transaction.isOpen) return session.transaction.watch(argv, reply);
  reply.error("ERR WATCH inside MULTI is not allowed");
}

function unwatch(session: Session, _argv: Argv, reply: ReplyWriter): void {
  session.transaction.unwatch();
  reply.ok();
}

export const transactionCommands = defineSessionCommands("transactions", [
  ["multi", 1, ["fast", ...ANY_TIME], multi],
  ["exec", 1, ANY_TIME, exec],
  ["discard", 1, ["fast", ...ANY_TIME], discard],
  ["watch", -2, ["fast", ...ANY_TIME], watch, ALL_KEYS],
  ["unwatch", 1, ["fast", ...ANY_TIME], unwatch],
]);
