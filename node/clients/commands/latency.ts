/**
 * LATENCY. How long calls took is always counted (HISTOGRAM, as in INFO latencystats). There is no monitor of single events:
 * its subcommands answer what Redis does while nothing was over the threshold.
 * Source: redis.io/docs/latest/commands/latency-histogram and its neighbours.
 */

import type { Argv } from "../../base/argv.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { readNames } from "./argument-texts.ts";
import { answerHelp } from "./help-reply.ts";
import type { Session } from "./session.ts";
import { ANY_TIME, answerEmpty, defineSessionCommands } from "./session-rows.ts";

/** LATENCY HISTOGRAM [command …]; a container stands for all its subcommands. */
function histogram(session: Session, argv: Argv, reply: ReplyWriter): void {
  const asked = new Set(readNames(argv, 2));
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

function graph(_session: Session, argv: Argv, reply: ReplyWriter): void {
  reply.error(`ERR No samples available for event '${argv.text(2)}'`);
}

const latencyHelp = answerHelp("LATENCY", [
  ["DOCTOR", "Says where to look for what is slow."],
  ["GRAPH <event>", "Refused: no events are kept."],
  ["HISTORY <event>", "Always empty: no events are kept."],
  ["LATEST", "Always empty: no events are kept."],
  ["RESET [<event> ...]", "Always 0: no events are kept."],
  ["HISTOGRAM [<command> ...]", "How many calls of each command took at most so many microseconds."],
]);

export const latencyCommands = defineSessionCommands("server", [
  ["latency|latest", 2, ANY_TIME, answerEmpty],
  ["latency|history", 3, ANY_TIME, answerEmpty],
  ["latency|graph", 3, ANY_TIME, graph],
  ["latency|histogram", -2, ANY_TIME, histogram],
  ["latency|reset", -2, ANY_TIME, (_session, _argv, reply) => reply.integer(0)],
  ["latency|doctor", 2, ANY_TIME, (_session, _argv, reply) => reply.verbatim("txt", DOCTOR)],
  ["latency|help", 2, ANY_TIME, latencyHelp],
]);
