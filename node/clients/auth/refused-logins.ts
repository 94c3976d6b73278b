/**
 * Logins that were refused: what ACL LOG tells, a counter, and lines of the log with the address they came from.
 * - Each user's are kept apart, so that guessing at one table pushes out nobody else's. Users that do not exist share one list.
 * - What repeats within a minute is one entry with a count, as in Redis: it tells of the last of them.
 * - A password never gets here.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { LoginTarget, RefusedLogin } from "../commands/session.ts";

/** Kept for each user. Redis keeps 128 of all (acllog-max-len). */
const MAX_ENTRIES = 32;
/** Redis's ACL_LOG_GROUPING_MAX_TIME_DELTA. */
const GROUPED_MS = 60_000;
/** Lines of the log about one user in a minute; the next one counts those that were left out. */
const LINES_A_MINUTE = 10;
const MINUTE_MS = 60_000;
/** Names of users that do not exist are cut to this. */
const MAX_NAME_LENGTH = 64;
/** Users whose refused logins are kept: beyond, the one that was tried least lately is forgotten. */
const MAX_TARGETS = 1024;

interface Attempt {
  readonly target: LoginTarget;
  /** As it was given. */
  readonly userName: string;
  readonly command: "auth" | "hello";
  /** The connection's line of CLIENT LIST. */
  readonly client: string;
  readonly address: string;
}

interface Entry {
  readonly attempt: Attempt;
  readonly count: number;
  readonly atMs: number;
}

interface History {
  /** The newest first. */
  entries: Entry[];
  minuteBeganMs: number;
  lineCount: number;
  silentCount: number;
}

export class RefusedLogins {
  /** Since the process began. */
  count = 0;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #histories = new Map<LoginTarget, History>();

  constructor(clock: Clock, log: Logger) {
    this.#clock = clock;
    this.#log = log;
  }

  note(given: Attempt): void {
    this.count++;
    const attempt = { ...given, userName: given.userName.slice(0, MAX_NAME_LENGTH) };
    const history = this.#historyOf(attempt.target);
    const atMs = this.#clock.monotonicMs();
    const index = history.entries.findIndex((entry) => isSame(entry, attempt) && atMs - entry.atMs <= GROUPED_MS);
    const [earlier] = index < 0 ? [] : history.entries.splice(index, 1);
    history.entries.unshift({ attempt, count: (earlier?.count ?? 0) + 1, atMs });
    if (history.entries.length > MAX_ENTRIES) history.entries.length = MAX_ENTRIES;
    this.#write(history, attempt, atMs);
  }

  /** Those of the targets that `isSeen` is true for, the newest first. */
  list(isSeen: (target: LoginTarget) => boolean, limit: number): readonly RefusedLogin[] {
    const nowMs = this.#clock.monotonicMs();
    return [...this.#histories]
      .flatMap(([target, { entries }]) => (isSeen(target) ? entries : []))
      .toSorted((a, b) => b.atMs - a.atMs)
      .slice(0, limit)
      .map(({ attempt, count, atMs }) => ({
        count,
        userName: attempt.userName,
        command: attempt.command,
        client: attempt.client,
        ageMs: nowMs - atMs,
      }));
  }

  forget(isSeen: (target: LoginTarget) => boolean): void {
    for (const [target, history] of this.#histories) if (isSeen(target)) history.entries = [];
  }

  /** The target's, which is then the newest of all. */
  #historyOf(target: LoginTarget): History {
    const known = this.#histories.get(target);
    const history = known ?? { entries: [], minuteBeganMs: Number.NEGATIVE_INFINITY, lineCount: 0, silentCount: 0 };
    this.#histories.delete(target);
    this.#histories.set(target, history);
    const [oldest] = this.#histories.keys();
    if (this.#histories.size > MAX_TARGETS && oldest !== undefined) this.#histories.delete(oldest);
    return history;
  }

  #write(history: History, { target, userName, address }: Attempt, nowMs: number): void {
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

function isSame({ attempt }: Entry, other: Attempt): boolean {
  return attempt.userName === other.userName && attempt.command === other.command;
}
