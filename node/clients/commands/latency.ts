/**
 * LATENCY. How long calls took is always counted (HISTOGRAM, as in INFO latencystats). There is no monitor of single events:
 * its subcommands answer what Redis does while nothing was over the threshold.
 * Source: redis.io/docs/latest/commands/latency-histogram and its neighbours.
 */

import type { Argv } from "../../base/argv.ts";
import type { SessionCommand } from "../../commands/command.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { replyHelp } from "./help-reply.ts";
import { define, type Execute } from "./server-command.ts";
import type { Session } from "./session.ts";

const empty: Execute = (_session, _argv, reply) => reply.array(0);

/** LATENCY HISTOGRAM [command …]; a container stands for all its subcommands. */
function histogram(session: Session, argv: Argv, reply: ReplyWriter): void {
  const asked = new Set(Array.from({ length: argv.count - 2 }, (_, i) => argv.text(i + 2).toLowerCase()));
  const isAsked = (name: string) => asked.has(name) || asked.has(name.split("|")[0] as string);
  const found = session.node.latencies().filter(({ command }) => asked.size === 0 || isAsked(command));
  reply.map(found.length);
  for (const { command, callCount, cumulative } of found) {
    reply.bulkText(command);
    reply.map(2);
    reply.bulkText("calls");
    reply.integer(callCount);
    reply.bulkText("histogram_usec");
    reply.map(cumulative.length);
    for (const [micros, count] of cumulative) {
      reply.integer(micros);
      reply.integer(count);
    }
  }
}

const DOCTOR =
  "There is no monitor of single latency events. LATENCY HISTOGRAM and INFO latencystats tell how long commands took, " +
  "SLOWLOG which ones were slow, /metrics of the node how long its turns are.\n";

export const latencyCommands: readonly SessionCommand<Session>[] = [
  define({
    name: "latency|latest",
    arity: 2,
    since: "2.8.13",
    summary: "Always empty: there is no monitor of single events.",
    execute: empty,
  }),
  define({
    name: "latency|history",
    arity: 3,
    since: "2.8.13",
    summary: "Always empty: there is no monitor of single events.",
    execute: empty,
  }),
  define({
    name: "latency|graph",
    arity: 3,
    since: "2.8.13",
    summary: "Refused: there is no monitor of single events.",
    execute: (_session, argv, reply) => reply.error(`ERR No samples available for event '${argv.text(2)}'`),
  }),
  define({
    name: "latency|histogram",
    arity: -2,
    since: "7.0.0",
    summary: "How long the calls of commands took, at the node that was asked.",
    execute: histogram,
  }),
  define({
    name: "latency|reset",
    arity: -2,
    since: "2.8.13",
    summary: "Counts the events reset: always 0.",
    execute: (_session, _argv, reply) => reply.integer(0),
  }),
  define({
    name: "latency|doctor",
    arity: 2,
    since: "2.8.13",
    summary: "Says where to look.",
    execute: (_session, _argv, reply) => reply.verbatim("txt", DOCTOR),
  }),
  define({
    name: "latency|help",
    arity: 2,
    since: "2.8.13",
    summary: "Lists the subcommands.",
    execute: (_session, _argv, reply) =>
      replyHelp(reply, "LATENCY", [
        ["DOCTOR", "Says where to look for what is slow."],
        ["GRAPH <event>", "Refused: no events are kept."],
        ["HISTORY <event>", "Always empty: no events are kept."],
        ["LATEST", "Always empty: no events are kept."],
        ["RESET [<event> ...]", "Always 0: no events are kept."],
        ["HISTOGRAM [<command> ...]", "How many calls of each command took at most so many microseconds."],
      ]),
  }),
];
