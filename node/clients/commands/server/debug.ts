/**
 * The few DEBUG subcommands that the test suites of Redis and its clients need. None of them touches data.
 * RELOAD and LOADAOF just answer OK, because acknowledged writes are already on disk.
 */

import type { Argv } from "../../../base/argv.ts";
import { ERRORS } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { answerHelp, summarize } from "../help-reply.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, answerOk, defineSessionCommands, type Execute } from "../session-rows.ts";

const MAX_SLEEP_SECONDS = 1e6;
const BIG_NUMBER = "1234567999999999999999999999999999999";

function sleep(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  const seconds = Number(argv.text(2));
  if (!(seconds >= 0 && seconds < MAX_SLEEP_SECONDS)) {
    reply.error(ERRORS.timeoutNotFloat);
    return;
  }
  return session.node.sleep(1000 * seconds).then(() => (later: ReplyWriter) => later.ok());
}

function setActiveExpire(session: Session, argv: Argv, reply: ReplyWriter): void {
  session.node.setActiveExpiry(argv.text(2) !== "0");
  reply.ok();
}

/** What DEBUG PROTOCOL answers for each name of a type: one example of it, as Redis gives it. */
const EXAMPLES: Readonly<Record<string, (reply: ReplyWriter) => void>> = {
  string: (reply) => reply.bulkText("Hello World"),
  integer: (reply) => reply.integer(12345),
  double: (reply) => reply.double(3141 / 1000),
  bignum: (reply) => {
    if (reply.protocol === 3) reply.raw(Buffer.from(`(${BIG_NUMBER}\r\n`));
    else reply.bulkText(BIG_NUMBER);
  },
  null: (reply) => reply.nil(),
  array: (reply) => {
    reply.array(3);
    for (let i = 0; i < 3; i++) reply.integer(i);
  },
  set: (reply) => {
    reply.set(3);
    for (let i = 0; i < 3; i++) reply.integer(i);
  },
  map: (reply) => {
    reply.map(3);
    for (let i = 0; i < 3; i++) {
      reply.integer(i);
      reply.boolean(i === 1);
    }
  },
  attrib: (reply) => {
    if (reply.protocol === 3) {
      reply.raw(Buffer.from("|1\r\n"));
      reply.bulkText("key-popularity");
      reply.array(2);
      reply.bulkText("key:123");
      reply.integer(90);
    }
    reply.bulkText("Some real reply following the attribute");
  },
  push: (reply) => {
    if (reply.protocol === 2) {
      reply.error("ERR RESP2 is not supported by this command");
      return;
    }
    reply.push(2);
    reply.bulkText("server-cpu-usage");
    reply.integer(42);
    reply.bulkText("Some real reply following the push reply");
  },
  verbatim: (reply) => reply.verbatim("txt", "This is a verbatim\nstring"),
  true: (reply) => reply.boolean(true),
  false: (reply) => reply.boolean(false),
};

function protocol(_session: Session, argv: Argv, reply: ReplyWriter): void {
  const name = argv.text(2).toLowerCase();
  const write = Object.hasOwn(EXAMPLES, name) ? EXAMPLES[name] : undefined;
  if (write) write(reply);
  else {
    const names = Object.keys(EXAMPLES).join("|");
    reply.error(`ERR Wrong protocol type name. Please use one of the following: ${names}`);
  }
}

const SYNTAX = {
  sleep: "<seconds>",
  "set-active-expire": "<0|1>",
  protocol: "<type>",
  reload: "[option ...]",
  "quicklist-packed-threshold": "<size>",
};

/** The subcommands that HELP lists. */
const subcommands = defineSessionCommands("server", [
  {
    name: "debug|sleep",
    arity: 3,
    flags: ["admin", ...ANY_TIME],
    execute: sleep,
    traits: ["waits"],
    docs: "1.0.0 | O(1) | Lets this connection (not the node) wait.",
  },
  {
    name: "debug|set-active-expire",
    arity: 3,
    flags: ["admin", ...ANY_TIME],
    execute: setActiveExpire,
    docs: "1.0.0 | O(1) | Switches the active collection of expired keys.",
  },
  {
    name: "debug|protocol",
    arity: 3,
    flags: ["admin", ...ANY_TIME],
    execute: protocol,
    docs: "1.0.0 | O(1) | Answers an example of a type of reply.",
  },
  {
    name: "debug|reload",
    arity: -2,
    flags: ["admin", ...ANY_TIME],
    execute: answerOk,
    docs: "1.0.0 | O(1) | Answers OK: what was acknowledged is on disk already.",
  },
  {
    name: "debug|loadaof",
    arity: 2,
    flags: ["admin", ...ANY_TIME],
    execute: answerOk,
    docs: "1.0.0 | O(1) | Answers OK: what was acknowledged is in the log already.",
  },
  {
    name: "debug|quicklist-packed-threshold",
    arity: 3,
    flags: ["admin", ...ANY_TIME],
    execute: answerOk,
    docs: "1.0.0 | O(1) | Answers OK: it tunes an encoding of Redis.",
  },
]);

export const debugCommands = [
  ...subcommands,
  ...defineSessionCommands("server", [
    {
      name: "debug|help",
      arity: 2,
      flags: ["admin", ...ANY_TIME],
      execute: answerHelp("DEBUG", summarize(subcommands, SYNTAX)),
      traits: ["inScripts"],
      docs: "1.0.0 | O(1) | Lists the subcommands.",
    },
  ]),
];
