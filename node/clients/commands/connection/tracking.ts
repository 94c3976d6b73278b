/**
 * MONITOR, and the commands for client-side caching: CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO.
 * Syntax and error texts are those of Redis 7.0.
 */

import type { Argv } from "../../../base/argv.ts";
import { ERRORS } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "../session-rows.ts";
import {
  NO_TARGET,
  type RedirectTarget,
  type Switched,
  type TrackingOptions,
  type TrackingState,
} from "./tracking-port.ts";

/** The limit on BCAST prefixes per connection. The overlap check compares every pair of prefixes. */
const MAX_PREFIXES = 1024;

const AFTER_DISABLING = "before disabling tracking for this client, and then re-enabling it with a different mode.";
const NO_OVERLAP = "Prefixes for a single client must not overlap.";

/**
 * The arguments of CLIENT TRACKING, parsed up to the first error. `redirectId` is kept even after an error, because the reply for
 * a missing REDIRECT target takes precedence over `error`.
 */
interface Request {
  readonly options: TrackingOptions;
  readonly redirectId: number | undefined;
  readonly error: string | undefined;
}

function readRequest(argv: Argv): Request {
  const words = new Set<string>();
  const prefixes: string[] = [];
  let redirectId: number | undefined;
  let error: string | undefined;
  for (let i = 3; i < argv.count && error === undefined; i++) {
    const word = argv.text(i).toLowerCase();
    const hasValue = i + 1 < argv.count;
    if (word === "prefix" && hasValue) prefixes.push(argv.text(++i));
    else if (word === "redirect" && hasValue) {
      const id = argv.text(++i);
      if (redirectId !== undefined) error = "ERR A client can only redirect to a single other client";
      else if (isInt64(id)) redirectId = Number(id);
      else error = ERRORS.notInteger;
    } else if (["bcast", "optin", "optout", "noloop"].includes(word)) words.add(word);
    else error = ERRORS.syntax;
  }
  const options = {
    isBroadcast: words.has("bcast"),
    isOptIn: words.has("optin"),
    isOptOut: words.has("optout"),
    isNoLoop: words.has("noloop"),
    prefixes,
  };
  return { options, redirectId, error };
}

function isInt64(text: string): boolean {
  return /^(0|-?[1-9]\d{0,18})$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
}

/** Returns an error text if tracking cannot be turned on with these options. `before` holds the options in force. */
function refusalOf(options: TrackingOptions, before: TrackingOptions | undefined): string | undefined {
  const { isBroadcast, isOptIn, isOptOut, prefixes } = options;
  if (!isBroadcast && prefixes.length > 0) return "ERR PREFIX option requires BCAST mode to be enabled";
  if (before && before.isBroadcast !== isBroadcast) return `ERR You can't switch BCAST mode on/off ${AFTER_DISABLING}`;
  if (isBroadcast && (isOptIn || isOptOut)) return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  if (isOptIn && isOptOut) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  if ((isOptIn && before?.isOptOut) || (isOptOut && before?.isOptIn)) {
    return `ERR You can't switch OPTIN/OPTOUT mode ${AFTER_DISABLING}`;
  }
  return refusalOfPrefixes(prefixes, before?.prefixes ?? []);
}

function refusalOfPrefixes(prefixes: readonly string[], existing: readonly string[]): string | undefined {
  if (prefixes.length + existing.length > MAX_PREFIXES)
    return `ERR a client may track at most ${MAX_PREFIXES} prefixes`;
  const shown = (prefix: string) => `'${Buffer.from(prefix, "latin1").toString()}'`;
  for (const [i, prefix] of prefixes.entries()) {
    const overlaps = (other: string) => other.startsWith(prefix) || prefix.startsWith(other);
    const old = existing.find(overlaps);
    const other = old ?? prefixes.slice(i + 1).find(overlaps);
    if (other === undefined) continue;
    const which = old === undefined ? "another provided" : "an existing";
    return `ERR Prefix ${shown(prefix)} overlaps with ${which} prefix ${shown(other)}. ${NO_OVERLAP}`;
  }
  return undefined;
}

function tracking(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  const { options, redirectId, error } = readRequest(argv);
  const mode = argv.text(2).toLowerCase();
  const apply = (target: RedirectTarget | undefined): Switched => {
    if (redirectId !== undefined && target === undefined) return NO_TARGET;
    if (error !== undefined) return error;
    if (mode === "on") return refusalOf(options, session.tracking.state) ?? session.tracking.enable(options, target);
    if (mode !== "off") return ERRORS.syntax;
    session.tracking.disable();
    return undefined;
  };
  const found = redirectId === undefined ? undefined : session.tracking.findTarget(redirectId);
  return answer(reply, found instanceof Promise ? found.then(apply) : apply(found));
}

function answer(reply: ReplyWriter, outcome: Switched): ReturnType<Execute> {
  if (outcome instanceof Promise) return outcome.then((error) => (later: ReplyWriter) => void answer(later, error));
  if (outcome === undefined) reply.ok();
  else reply.error(outcome);
}

/** MONITOR. As in Redis, a repeated MONITOR gets no reply. */
function monitor(session: Session, _argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  if (session.transaction.isExecuting) reply.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
  else if (!session.monitor.isOn) return answer(reply, session.monitor.begin());
}

function caching(session: Session, argv: Argv, reply: ReplyWriter): void {
  const { state } = session.tracking;
  const word = argv.text(2).toLowerCase();
  if (state === undefined) {
    reply.error(
      "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
    );
  } else if (word !== "yes" && word !== "no") reply.error(ERRORS.syntax);
  else if (word === "yes" ? state.isOptIn : state.isOptOut) {
    // Inside EXEC, CLIENT CACHING has already been applied to the reads queued after it.
    // It must not also affect the command after EXEC.
    state.isCachingSaid = !session.transaction.isExecuting;
    reply.ok();
  } else {
    const mode = word === "yes" ? "OPTIN" : "OPTOUT";
    reply.error(`ERR CLIENT CACHING ${word.toUpperCase()} is only valid when tracking is enabled in ${mode} mode.`);
  }
}

function flagsOf(state: TrackingState | undefined): string[] {
  if (state === undefined) return ["off"];
  const flags = {
    on: true,
    bcast: state.isBroadcast,
    optin: state.isOptIn,
    "caching-yes": state.isOptIn && state.isCachingSaid,
    optout: state.isOptOut,
    "caching-no": state.isOptOut && state.isCachingSaid,
    noloop: state.isNoLoop,
    broken_redirect: state.isRedirectBroken,
  };
  return Object.entries(flags).flatMap(([flag, isSet]) => (isSet ? [flag] : []));
}

function trackingInfo(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const { state } = session.tracking;
  const flags = flagsOf(state);
  const prefixes = state?.prefixes ?? [];
  reply.map(3);
  reply.bulkText("flags");
  reply.set(flags.length);
  for (const flag of flags) reply.bulkText(flag);
  reply.bulkText("redirect");
  reply.integer(state?.redirectId ?? -1);
  reply.bulkText("prefixes");
  reply.array(prefixes.length);
  for (const prefix of prefixes) reply.bulk(Buffer.from(prefix, "latin1"));
}

export const trackingCommands = defineSessionCommands("connection", [
  {
    name: "client|getredir",
    arity: 2,
    flags: ANY_TIME,
    execute: (session, _argv, reply) => reply.integer(session.tracking.state?.redirectId ?? -1),
    docs: "6.2.0 | O(1) | Answers the id of the connection that invalidations go to.",
  },
  {
    name: "client|trackinginfo",
    arity: 2,
    flags: ANY_TIME,
    execute: trackingInfo,
    docs: "6.2.0 | O(1) | Describes the connection's tracking.",
  },
  {
    name: "client|tracking",
    arity: -3,
    flags: ANY_TIME,
    execute: tracking,
    docs: "6.2.0 | O(1) | Has the connection told when keys change that it may have cached.",
  },
  {
    name: "client|caching",
    arity: 3,
    flags: ANY_TIME,
    execute: caching,
    traits: ["pipelined"],
    docs: "6.2.0 | O(1) | Says whether the keys of the next command are tracked.",
  },
]);

export const monitorCommands = defineSessionCommands("server", [
  {
    name: "monitor",
    arity: 1,
    flags: ANY_TIME,
    execute: monitor,
    categories: ["admin"],
    docs: "1.0.0 | O(1) | Shows the commands that clients ask of all nodes.",
  },
]);
