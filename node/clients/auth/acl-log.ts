/**
 * Records refused logins and denied commands, as ACL LOG entries and counters. Refused logins also go to the node's log.
 * - Each table has one list for logins and one for denials, so that a flood in one list cannot push out other entries.
 *   Logins of nonexistent users share one list.
 * - As in Redis, repeats within a minute become one entry with a count. The entry describes the latest repeat.
 * - Passwords never reach this module.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { TableId } from "../../meta/ids.ts";
import type { AclLogEntry } from "../commands/acl/acl-port.ts";

/** The numbers of entries kept per LoginTarget. Redis keeps 128 entries in total (acllog-max-len). */
const MAX_LOGINS = 32;
export const MAX_DENIALS = 128;
/** Identical refusals within this time are merged into one ACL LOG entry (Redis's ACL_LOG_GROUPING_MAX_TIME_DELTA). */
const GROUPED_MS = 60_000;
/** The limit on log lines per LoginTarget and minute. The next line that is written reports how many were suppressed. */
const LINES_A_MINUTE = 10;
const MINUTE_MS = 60_000;
/** A user name that does not exist is truncated to this length before it is logged. */
const MAX_NAME_LENGTH = 64;
/** The limit on LoginTargets with a history. Beyond it, the least recently refused target is dropped. */
const MAX_TARGETS = 1024;

/**
 * The account that a refusal is filed under: a table (including its users), the administrator,
 * or "unknown" for nonexistent names.
 */
export type LoginTarget = TableId | "admin" | "unknown";

type Refusal = Pick<AclLogEntry, "reason" | "context" | "object" | "userName" | "client">;

interface LoginAttempt {
  readonly target: LoginTarget;
  /** The user name as the client sent it. */
  readonly userName: string;
  readonly command: "auth" | "hello";
  /** The connection's line of CLIENT LIST. */
  readonly client: string;
  readonly address: string;
}

export type RefusedLogin = Omit<LoginAttempt, "client" | "address">;

interface Entry extends Omit<AclLogEntry, "ageMs"> {
  readonly atMs: number;
  /** An increasing number, used to sort entries from different histories into one ACL LOG reply. */
  readonly sequence: number;
}

interface History {
  /** The newest first. */
  logins: Entry[];
  denials: Entry[];
  minuteBeganMs: number;
  lineCount: number;
  silentCount: number;
}

export type AclLogFilter = (target: LoginTarget, userName: string) => boolean;

export class AclLog {
  /** The refusals since the process started, by reason. */
  readonly counts: Record<AclLogEntry["reason"], number> = { auth: 0, command: 0, key: 0, channel: 0 };
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #histories = new Map<LoginTarget, History>();
  #countsAtReset = { ...this.counts };
  #nextId = 0;
  #nextSequence = 0;

  constructor(clock: Clock, log: Logger) {
    this.#clock = clock;
    this.#log = log;
  }

  noteLogin(attempt: LoginAttempt): void {
    const { target, command, client } = attempt;
    const userName = target === "unknown" ? attempt.userName.slice(0, MAX_NAME_LENGTH) : attempt.userName;
    const history = this.#historyOf(target);
    // The context is always "toplevel", because logins never run inside a transaction.
    this.#add(history.logins, { reason: "auth", context: "toplevel", object: command, userName, client }, MAX_LOGINS);
    this.#write(history, { ...attempt, userName });
  }

  noteDenial(table: TableId, denial: Refusal): void {
    this.#add(this.#historyOf(table).denials, denial, MAX_DENIALS);
  }

  /** Returns up to `limit` entries that pass `isSeen`, newest first. */
  list(isSeen: AclLogFilter, limit: number): readonly AclLogEntry[] {
    const nowMs = this.#clock.monotonicMs();
    return [...this.#histories]
      .flatMap(([target, { logins, denials }]) =>
        [...logins, ...denials].filter(({ userName }) => isSeen(target, userName)),
      )
      .toSorted((a, b) => b.sequence - a.sequence)
      .slice(0, limit)
      .map(({ atMs, sequence: _, ...entry }) => ({ ...entry, ageMs: nowMs - atMs }));
  }

  forget(isSeen: AclLogFilter): void {
    for (const [target, history] of this.#histories) {
      const isKept = ({ userName }: Entry) => !isSeen(target, userName);
      history.logins = history.logins.filter(isKept);
      history.denials = history.denials.filter(isKept);
    }
  }

  /** Returns the `acl_access_denied_` fields of INFO stats. */
  describe(): Readonly<Record<string, number>> {
    const since = (reason: AclLogEntry["reason"]) => this.counts[reason] - this.#countsAtReset[reason];
    return {
      acl_access_denied_auth: since("auth"),
      acl_access_denied_cmd: since("command"),
      acl_access_denied_key: since("key"),
      acl_access_denied_channel: since("channel"),
    };
  }

  /** Resets the counts in INFO, for CONFIG RESETSTAT. The metrics are not reset. */
  resetStatistics(): void {
    this.#countsAtReset = { ...this.counts };
  }

  #add(entries: Entry[], refusal: Refusal, maxLength: number): void {
    this.counts[refusal.reason]++;
    const atMs = this.#clock.monotonicMs();
    const updatedMs = Math.floor(this.#clock.wallMs());
    const index = entries.findIndex((entry) => isSame(entry, refusal) && atMs - entry.atMs <= GROUPED_MS);
    const [earlier] = index < 0 ? [] : entries.splice(index, 1);
    const { id, count, createdMs } = earlier ?? { id: this.#nextId++, count: 0, createdMs: updatedMs };
    entries.unshift({ ...refusal, id, count: count + 1, createdMs, updatedMs, atMs, sequence: this.#nextSequence++ });
    if (entries.length > maxLength) entries.length = maxLength;
  }

  /** Returns the target's history, creating it if needed, and marks it as the most recently used. */
  #historyOf(target: LoginTarget): History {
    const history = this.#histories.get(target) ?? {
      logins: [],
      denials: [],
      minuteBeganMs: Number.NEGATIVE_INFINITY,
      lineCount: 0,
      silentCount: 0,
    };
    this.#histories.delete(target);
    this.#histories.set(target, history);
    const [oldest] = this.#histories.keys();
    if (this.#histories.size > MAX_TARGETS && oldest !== undefined) this.#histories.delete(oldest);
    return history;
  }

  #write(history: History, { target, userName, address }: LoginAttempt): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - history.minuteBeganMs >= MINUTE_MS) {
      history.minuteBeganMs = nowMs;
      history.lineCount = 0;
    }
    if (history.lineCount >= LINES_A_MINUTE) {
      history.silentCount++;
      return;
    }
    history.lineCount++;
    const unsaid = history.silentCount > 0 ? { refusedBefore: history.silentCount } : {};
    history.silentCount = 0;
    const why = target === "unknown" ? "refused a login: there is no such user" : "refused a login: wrong password";
    this.#log.warn({ address, user: userName, ...unsaid }, why);
  }
}

function isSame(a: Refusal, b: Refusal): boolean {
  return a.object === b.object && a.userName === b.userName && a.reason === b.reason && a.context === b.context;
}
