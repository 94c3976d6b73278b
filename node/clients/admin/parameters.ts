/**
 * Defines what CONFIG SET does on this node. Some parameters are also startup options ("live options"). Their names and limits
 * are in options/node-options.ts, and only their effects are here. All other parameters are defined here in full.
 */

import type { Logger, LogSettings } from "../../base/log.ts";
import type { Scripting } from "../../calls/scripts/scripting.ts";
import type { Tables } from "../../calls/tables.ts";
import { EVENTS_PARAMETER, parseEventClasses } from "../../meta/event-classes.ts";
import type { LiveOption, NodeOptions } from "../../options/node-options.ts";
import type { ClientMemory } from "../connection/client-memory.ts";
import type { ListenerSettings } from "../connection/listener.ts";
import type { OutputLimits } from "../connection/output-limits.ts";
import { between, type Parameter, parseMemory } from "./config.ts";
import { listOptionParameters } from "./option-parameters.ts";
import { listMemoryParameters } from "./quota-info.ts";
import type { SlowLog } from "./slow-log.ts";
import type { Statistics } from "./statistics.ts";

const CANNOT_LISTEN = "Unable to listen on this port. Check server logs.";
const CANNOT_BIND = "Failed to bind to specified addresses.";

/** The limits of `client-output-buffer-limit`, for the two client classes that exist on a node. */
type ClassLimits = Readonly<Record<"normal" | "pubsub", OutputLimits>>;

/** The state of the client server that CONFIG SET can change. */
export interface ServerSettings {
  readonly listener: ListenerSettings;
  readonly tables: Pick<Tables, "isProtected" | "setProtected">;
  outputLimits: ClassLimits;
  readonly statistics: Statistics;
  readonly slowLog: SlowLog;
}

/** The process's limit on open files (`ulimit -n`), and how many of them client sockets may use. */
export interface OpenFileRoom {
  readonly limit: number;
  readonly clients: number;
}

/** The client server's startup options, and the components that its CONFIG parameters need. */
interface ServerFacts {
  readonly host: string;
  /** The port in use. */
  readonly portOf: () => number;
  readonly maxClients: number;
  readonly idleSeconds: number;
  readonly tcpKeepalive: number;
  readonly slowLogMicros: number;
  readonly cacheBytes: number;
  readonly ioThreads?: number;
  readonly openFiles?: OpenFileRoom;
  readonly memory: ClientMemory;
  /** All the memory that this node may take. */
  readonly limitBytes: number;
  readonly log: Logger;
}

/** The settings of the data plane that CONFIG SET can change. */
interface PlaneSettings {
  readonly logTrimmer: { limits: { readonly followerBytes: number; readonly copyBytes: number } };
  readonly log: { readonly writer: { segmentBytes: number } };
  readonly replicas: { readonly warming: { isEnabled: boolean } };
  readonly room: { watermarkBytes: number | undefined };
  useFsync(policy: NodeOptions["fsync"]): void;
}

/** The settings that CONFIG SET can change in the node's logger, its background check for damaged files, and its metrics. */
interface NodeSettings {
  readonly log: LogSettings;
  readonly check: { periodMs: number };
  readonly series: { limit: number };
}

/** `notify-keyspace-events` is only validated here. Its value is stored per table (commands/server/table-parameters.ts). */
const EVENTS: Parameter = {
  name: EVENTS_PARAMETER,
  value: "",
  kind: "text",
  check: (value) =>
    parseEventClasses(value) === undefined ? "Invalid event class character. Use 'Ag$lshzxeKEtmdn'." : undefined,
};

/**
 * The options that the client server itself applies when CONFIG SET changes them.
 * The others are applied by `listPlaneParameters`, `listScriptParameters` and client-tls.ts.
 */
type ServerOption = "maxClients" | "idleSeconds" | "tcpKeepalive" | "slowlogMicros";

/** The parameters that act on the data plane and on the node around it. */
export function listPlaneParameters(
  plane: PlaneSettings,
  options: NodeOptions,
  { log, check, series }: NodeSettings,
): Parameter[] {
  const { logTrimmer, room } = plane;
  return listOptionParameters<Exclude<LiveOption, ServerOption | "tlsMode" | keyof ScriptOptions>>(options, {
    fsync: (policy) => plane.useFsync(policy),
    logLevel: (level) => (log.level = level),
    dataCheckSeconds: (seconds) => (check.periodMs = 1000 * seconds),
    metricsTables: (count) => (series.limit = count),
    followerLogBytes: (followerBytes) => (logTrimmer.limits = { ...logTrimmer.limits, followerBytes }),
    copyLogBytes: (copyBytes) => (logTrimmer.limits = { ...logTrimmer.limits, copyBytes }),
    handOverCache: (mode) => (plane.replicas.warming.isEnabled = mode === "warm"),
    segmentBytes: (bytes) => (plane.log.writer.segmentBytes = bytes),
    diskWatermarkBytes: (bytes) => (room.watermarkBytes = bytes === 0 ? undefined : bytes),
  });
}

/** The parameters of the client server. It also lowers `maxClients` in `settings` to what the open files allow. */
export function listParameters(settings: ServerSettings, server: ServerFacts): readonly Parameter[] {
  const { listener, statistics } = settings;
  const started = { ...server, slowlogMicros: server.slowLogMicros };
  const setMaxClients = (wanted: number) => (listener.maxClients = limitClients(wanted, server));
  setMaxClients(server.maxClients);
  const ofOptions = listOptionParameters<ServerOption>(started, {
    maxClients: { apply: setMaxClients, read: () => String(listener.maxClients) },
    idleSeconds: (seconds) => (listener.idleMs = 1000 * seconds),
    tcpKeepalive: (seconds) => (listener.keepAliveMs = 1000 * seconds),
    slowlogMicros: (micros) =>
      statistics.setThreshold("slowLog", micros < 0 ? Number.POSITIVE_INFINITY : micros / 1000),
  });
  return [EVENTS, ...ofOptions, ...listOtherParameters(settings, server), ...listMemoryParameters(server.log)];
}

export type ScriptOptions = Pick<NodeOptions, "busyReplyMs" | "scriptLimitMs">;

/** Returns the CONFIG parameters for scripts. Also applies their startup values to `scripting`. */
export function listScriptParameters(scripting: Scripting, given: ScriptOptions | undefined): readonly Parameter[] {
  const started = given ?? { busyReplyMs: scripting.running.thresholdMs, scriptLimitMs: scripting.limitMs };
  const setThreshold = (thresholdMs: number) => (scripting.running.thresholdMs = thresholdMs);
  const setLimit = (limitMs: number) => (scripting.limitMs = limitMs);
  setThreshold(started.busyReplyMs);
  setLimit(started.scriptLimitMs);
  const threshold = listOptionParameters<"busyReplyMs">(started, { busyReplyMs: setThreshold });
  return [
    ...threshold.map((parameter) => ({ ...parameter, alias: "lua-time-limit" })),
    ...listOptionParameters<"scriptLimitMs">(started, { scriptLimitMs: setLimit }),
  ];
}

function listOtherParameters(settings: ServerSettings, server: ServerFacts): readonly Parameter[] {
  const { tables, slowLog, statistics } = settings;
  const port = () => String(server.portOf());
  return [
    {
      name: "slowlog-max-len",
      value: String(slowLog.maxLength),
      kind: "number",
      check: between(0, 100_000),
      apply: (value) => (slowLog.maxLength = Number(value)),
    },
    {
      name: "latency-monitor-threshold",
      value: "0",
      kind: "number",
      apply: (value) => statistics.setThreshold("latencyEvents", Number(value) > 0 ? Number(value) : Infinity),
    },
    {
      name: "client-output-buffer-limit",
      value: "",
      read: () => showOutputLimits(settings.outputLimits),
      kind: "text",
      check: (value) => {
        const limits = readOutputLimits(value, settings.outputLimits);
        return typeof limits === "string" ? `${limits} in buffer limit configuration.` : undefined;
      },
      apply: (value) => {
        const limits = readOutputLimits(value, settings.outputLimits);
        if (typeof limits !== "string") settings.outputLimits = limits;
      },
    },
    { name: "io-threads", value: String(server.ioThreads ?? 0), kind: "number", isFixed: true },
    { name: "databases", value: "16", kind: "number", isFixed: true },
    { name: "cluster-enabled", value: "no", kind: "yesno", isFixed: true },
    { name: "appendonly", value: "yes", kind: "yesno" },
    { name: "port", value: "", read: port, kind: "number", check: chosenAtStart(port, CANNOT_LISTEN) },
    { name: "bind", value: server.host, kind: "text", check: chosenAtStart(() => server.host, CANNOT_BIND) },
    {
      name: "cache-bytes",
      value: String(server.cacheBytes),
      kind: "memory",
      check: (value) => (value === String(server.cacheBytes) ? undefined : "can't set immutable config"),
    },
    {
      name: "protected-mode",
      value: tables.isProtected ? "yes" : "no",
      kind: "yesno",
      apply: (value) => tables.setProtected(value === "yes"),
    },
    {
      name: "maxmemory-clients",
      value: "0",
      kind: "memoryOrPercent",
      apply: (value) => {
        const amount = Number.parseInt(value, 10);
        server.memory.setEviction(value.endsWith("%") ? Math.floor((server.limitBytes * amount) / 100) : amount);
      },
    },
  ];
}

/** Returns `wanted`, capped at the number of open files available to clients. Logs a warning if the cap applies. */
function limitClients(wanted: number, { openFiles, log }: ServerFacts): number {
  if (openFiles === undefined || wanted <= openFiles.clients) return wanted;
  const { clients: maxClients, limit: openFileLimit } = openFiles;
  log.warn({ wanted, maxClients, openFileLimit }, "maxclients is lowered: raise `ulimit -n` for more");
  return maxClients;
}

/** Parses a value of `client-output-buffer-limit`, which may name several classes. Returns the updated limits, or an error text. */
function readOutputLimits(value: string, current: ClassLimits): ClassLimits | string {
  const words = value.trim().split(/\s+/);
  if (words.length === 0 || words.length % 4 !== 0) return "Wrong number of arguments";
  let limits = current;
  for (let i = 0; i < words.length; i += 4) {
    const [name = "", hard = "", soft = "", seconds = ""] = words.slice(i, i + 4);
    const hardBytes = parseMemory(hard);
    const softBytes = parseMemory(soft);
    if (!/^(normal|slave|replica|pubsub)$/i.test(name)) return "Invalid client class specified";
    if (hardBytes === undefined || softBytes === undefined || !/^\d{1,9}$/.test(seconds)) {
      return "Error in hard, soft or soft_seconds setting";
    }
    if (/^(slave|replica)$/i.test(name)) continue;
    limits = { ...limits, [name.toLowerCase()]: { hardBytes, softBytes, softSeconds: Number(seconds) } };
  }
  return limits;
}

function showOutputLimits({ normal, pubsub }: ClassLimits): string {
  const show = ({ hardBytes, softBytes, softSeconds }: OutputLimits) => `${hardBytes} ${softBytes} ${softSeconds}`;
  return `normal ${show(normal)} slave 0 0 0 pubsub ${show(pubsub)}`;
}

/** Returns the `check` for a parameter that is fixed at startup. It accepts only the current value. */
function chosenAtStart(is: () => string, error: string): (value: string) => string | undefined {
  return (value) => (value === is() ? undefined : error);
}
