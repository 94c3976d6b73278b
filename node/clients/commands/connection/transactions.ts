/**
 * The syntax of MULTI, EXEC, DISCARD, WATCH and UNWATCH.
 * SessionTransaction does the work. Source: redis.io/docs/latest/develop/interact/transactions.
 */

import type { Argv } from "../../../base/argv.ts";
import { INSPECT } from "../../../commands/table/key-access.ts";
import { allKeys } from "../../../commands/table/keys.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "../session-rows.ts";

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
  {
    name: "multi",
    arity: 1,
    flags: ["fast", ...ANY_TIME],
    execute: multi,
    traits: ["transactionControl", "whileBusy", "pipelined"],
    docs: "1.2.0 | O(1) | Begins a transaction: commands are queued.",
  },
  {
    name: "exec",
    arity: 1,
    flags: ANY_TIME,
    execute: exec,
    traits: ["transactionControl", "withoutTable"],
    docs: "1.2.0 | Depends on the commands in the transaction | Runs the queued commands atomically. Their keys must be in one slot, unless the table has leaders: Together.",
  },
  {
    name: "discard",
    arity: 1,
    flags: ["fast", ...ANY_TIME],
    execute: discard,
    traits: ["transactionControl", "withoutTable", "whileBusy", "pipelined"],
    docs: "2.0.0 | O(N) for N queued commands | Forgets the queued commands and all watches.",
  },
  {
    name: "watch",
    arity: -2,
    flags: ["fast", ...ANY_TIME],
    keys: allKeys(INSPECT),
    execute: watch,
    traits: ["usesData", "transactionControl", "whileBusy"],
    docs: "2.2.0 | O(1) for each key | Makes the next EXEC depend on keys that stay as they are.",
  },
  {
    name: "unwatch",
    arity: 1,
    flags: ["fast", ...ANY_TIME],
    execute: unwatch,
    traits: ["withoutTable", "whileBusy", "pipelined"],
    docs: "2.2.0 | O(1) | Forgets all watches.",
  },
]);
