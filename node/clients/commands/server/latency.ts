/**
 * LATENCY. The histograms of command durations are always collected, and INFO latencystats uses them too.
 * Single events are recorded only if they reach `latency-monitor-threshold` (latency-events.ts).
 * Source: redis.io/docs/latest/commands/latency-histogram and the related pages.
 */

import type { Argv } from "../../../base/argv.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { readNames, readTexts } from "../argument-texts.ts";
import { answerHelp } from "../help-reply.ts";
import type { LatencySample, Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands } from "../session-rows.ts";

/** LATENCY HISTOGRAM [command …]. A name such as `client` selects all its subcommands. */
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

const GRAPH_COLUMNS = 80;
const GRAPH_ROWS = 4;
const ELSEWHERE =
  "LATENCY HISTOGRAM and INFO latencystats show command latencies, SLOWLOG lists slow commands, " +
  "and the node's /metrics show the duration of event-loop iterations.\n";

function latest(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const events = session.latencyEvents.list();
  reply.array(events.size);
  for (const [event, { samples, worstMs }] of events) {
    const { timeSeconds, durationMs } = samples.at(-1) as LatencySample;
    reply.array(4);
    reply.bulkText(event);
    for (const number of [timeSeconds, durationMs, worstMs]) reply.integer(number);
  }
}

function history(session: Session, argv: Argv, reply: ReplyWriter): void {
  const samples = session.latencyEvents.list().get(argv.text(2))?.samples ?? [];
  reply.array(samples.length);
  for (const { timeSeconds, durationMs } of samples) {
    reply.array(2);
    reply.integer(timeSeconds);
    reply.integer(durationMs);
  }
}

function reset({ latencyEvents }: Session, argv: Argv, reply: ReplyWriter): void {
  const events = argv.count > 2 ? readTexts(argv, 2) : [...latencyEvents.list().keys()];
  reply.integer(events.filter((event) => latencyEvents.reset(event)).length);
}

/** LATENCY GRAPH. Draws one column per sample, with the sample's age written vertically below it. */
function graph(session: Session, argv: Argv, reply: ReplyWriter): void {
  const event = argv.text(2);
  const series = session.latencyEvents.list().get(event);
  if (series === undefined) {
    reply.error(`ERR No samples available for event '${event}'`);
    return;
  }
  const samples = series.samples.slice(-GRAPH_COLUMNS);
  const durations = samples.map(({ durationMs }) => durationMs);
  const [low, high] = [Math.min(...durations), Math.max(...durations)];
  const heights = durations.map((ms) => 1 + Math.round(((GRAPH_ROWS - 1) * (ms - low)) / (high - low || 1)));
  const ages = samples.map(({ timeSeconds }) => showAge(Math.floor(session.node.now().ms / 1000) - timeSeconds));
  const lines = [
    `${event} - high ${high} ms, low ${low} ms (all time high ${series.worstMs} ms)`,
    "-".repeat(GRAPH_COLUMNS),
  ];
  for (let row = GRAPH_ROWS; row > 0; row--) {
    lines.push(heights.map((height) => (height > row ? "|" : height === row ? "#" : " ")).join(""));
  }
  lines.push("");
  for (let at = 0; ages.some((age) => at < age.length); at++) lines.push(ages.map((age) => age[at] ?? " ").join(""));
  reply.verbatim("txt", `${lines.join("\n")}\n`);
}

function showAge(seconds: number): string {
  const units = { d: 86_400, h: 3600, m: 60 };
  const [unit, size] = Object.entries(units).find(([, size]) => seconds >= size) ?? ["s", 1];
  return `${Math.floor(seconds / size)}${unit}`;
}

function doctor({ latencyEvents }: Session, _argv: Argv, reply: ReplyWriter): void {
  const lines = [...latencyEvents.list()].map(([event, { samples, worstMs }]) => {
    const meanMs = Math.round(samples.reduce((sum, { durationMs }) => sum + durationMs, 0) / samples.length);
    return `${event}: ${samples.length} latency spikes of ${meanMs} ms on average. The worst of all took ${worstMs} ms.\n`;
  });
  const none = latencyEvents.isOn()
    ? "No command of this table has reached latency-monitor-threshold at this node.\n"
    : "The monitor is off. CONFIG SET latency-monitor-threshold <milliseconds> turns it on.\n";
  reply.verbatim("txt", `${lines.join("") || none}${ELSEWHERE}`);
}

const latencyHelp = answerHelp("LATENCY", [
  ["DOCTOR", "Summarizes the events and lists other diagnostics."],
  ["GRAPH <event>", "Draws the samples of an event."],
  ["HISTORY <event>", "The time and the milliseconds of each sample of an event."],
  ["LATEST", "The newest sample of each event, and its worst."],
  ["RESET [<event> ...]", "Deletes the samples of these events, or of all."],
  ["HISTOGRAM [<command> ...]", "How many calls of each command took at most so many microseconds."],
]);

export const latencyCommands = defineSessionCommands("server", [
  {
    name: "latency|latest",
    arity: 2,
    flags: ANY_TIME,
    execute: latest,
    categories: ["admin"],
    docs: "2.8.13 | O(1) | The newest sample of each event, and its worst.",
  },
  {
    name: "latency|history",
    arity: 3,
    flags: ANY_TIME,
    execute: history,
    categories: ["admin"],
    docs: "2.8.13 | O(1) | The samples of an event.",
  },
  {
    name: "latency|graph",
    arity: 3,
    flags: ANY_TIME,
    execute: graph,
    categories: ["admin"],
    docs: "2.8.13 | O(1) | Draws the samples of an event.",
  },
  {
    name: "latency|histogram",
    arity: -2,
    flags: ANY_TIME,
    execute: histogram,
    categories: ["admin"],
    docs: "7.0.0 | O(1) | How long the calls of commands took, at the node that was asked.",
  },
  {
    name: "latency|reset",
    arity: -2,
    flags: ANY_TIME,
    execute: reset,
    categories: ["admin"],
    docs: "2.8.13 | O(1) | Forgets the samples of events.",
  },
  {
    name: "latency|doctor",
    arity: 2,
    flags: ANY_TIME,
    execute: doctor,
    categories: ["admin"],
    docs: "2.8.13 | O(1) | Sums up the events.",
  },
  {
    name: "latency|help",
    arity: 2,
    flags: ANY_TIME,
    execute: latencyHelp,
    traits: ["inScripts"],
    docs: "2.8.13 | O(1) | Lists the subcommands.",
  },
]);
