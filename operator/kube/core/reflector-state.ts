/**
 * Decides a reflector's next step from the results so far: list all objects, or resume the watch.
 * Invariants:
 * - The reflector lists only at startup, when its resourceVersion has expired, and periodically as a safeguard.
 * - Consecutive lists back off, but the reflector never gives up.
 * - The reflector accepts an older resourceVersion only if the server returns one repeatedly.
 *
 * Pure: time and random numbers are arguments.
 */

import { backoffMs } from "../../../node/base/backoff.ts";
import { isOlderVersion } from "./api-object.ts";

export type ReflectorStep =
  /** A watch that first streams all existing objects, and then their changes. */
  | { readonly kind: "streamList"; readonly delayMs: number }
  /** A list request, paginated or not. The next step watches from the list's resourceVersion. */
  | { readonly kind: "list"; readonly isPaged: boolean; readonly delayMs: number }
  | { readonly kind: "watch"; readonly resourceVersion: string; readonly delayMs: number };

export interface ReflectorFailure {
  /** The HTTP status of the response, or the code of an ERROR event; 0 if there was no response. */
  readonly status: number;
  readonly retryAfterMs: number | undefined;
}

/** The backoff after a failed list or watch. It starts short, because many failures are brief, and grows to two retries a minute. */
const BACKOFF = { initialMs: 500, maxMs: 30_000 };
/** Consecutive lists have a longer backoff, because they are the most expensive requests for the server. */
const LIST_BACKOFF = { initialMs: 1_000, maxMs: 60_000 };
/** A watch that lasts this long counts as healthy, and resets the backoff. */
export const HEALTHY_WATCH_MS = 60_000;
/** A watch that lasts less than this counts as a failure, even if the server closed it cleanly. */
const MIN_WATCH_MS = 1_000;
/**
 * The interval at which the reflector lists all objects again, to repair the cache in case a watch event was lost.
 * A running watch is not interrupted for this: the list waits until the watch ends normally.
 */
export const RELIST_MS = 30 * 60_000;
/**
 * How many list responses in a row are rejected for having an older resourceVersion than the cache.
 * The next such list is accepted, on the assumption that the API server was restored from a backup.
 */
export const MAX_STALE_LISTS = 5;
/**
 * A resource counts as forbidden (403) or missing (404) only after this many such responses in a row.
 * One is not enough, because an API server that has just started has not loaded its RBAC roles yet.
 */
const MAX_REFUSALS = 3;
/**
 * A watch fails with 504 if the API server has not reached our resourceVersion.
 * After this many such failures in a row, we give up on that version and list again.
 */
const MAX_FUTURE_WATCHES = 3;

export class ReflectorState {
  #resourceVersion = "";
  #isListDue = true;
  #canStream = true;
  #isPaged = true;
  #failures = 0;
  #listsInRow = 0;
  #staleLists = 0;
  #refusals = 0;
  #misses = 0;
  #futureWatches = 0;
  #retryAfterMs = 0;
  #listedAtMs = Number.NEGATIVE_INFINITY;
  #watchSinceMs = 0;
  #hasEndedCleanly = true;

  get resourceVersion(): string {
    return this.#resourceVersion;
  }

  /** Whether the server has repeatedly denied permission to list or watch the resource. */
  get isForbidden(): boolean {
    return this.#refusals >= MAX_REFUSALS;
  }

  /** Whether the API server has repeatedly answered that this resource type does not exist, as when its CRD is not installed. */
  get isUndefined(): boolean {
    return this.#misses >= MAX_REFUSALS;
  }

  /**
   * Whether the reflector must list all objects. During a streamed list, this turns false as soon as the existing objects have
   * arrived. The same request then continues as an ordinary watch.
   */
  get isListDue(): boolean {
    return this.#isListDue;
  }

  /** Returns the reflector's next step, a list or a watch, and the delay before it. @param random a random number in [0, 1). */
  next(nowMs: number, random: number): ReflectorStep {
    if (!this.#isListDue && this.#hasEndedCleanly && nowMs - this.#listedAtMs > RELIST_MS * (1 - random / 4)) {
      this.#isListDue = true;
    }
    const failureMs = this.#failures === 0 ? 0 : backoffMs(BACKOFF, this.#failures - 1, random);
    let delayMs = Math.max(failureMs, this.#retryAfterMs);
    this.#retryAfterMs = 0;
    if (!this.#isListDue) return { kind: "watch", resourceVersion: this.#resourceVersion, delayMs };
    if (this.#listsInRow > 0) delayMs = Math.max(delayMs, backoffMs(LIST_BACKOFF, this.#listsInRow - 1, random));
    this.#listsInRow++;
    return this.#canStream ? { kind: "streamList", delayMs } : { kind: "list", isPaged: this.#isPaged, delayMs };
  }

  /**
   * Decides whether to accept a list response with this resourceVersion.
   * - "take": the list is at least as new as the cache.
   * - "refuse": the list is older, probably because one API server lags.
   * - "rollback": more than `MAX_STALE_LISTS` lists in a row were older. The server was probably restored from a backup.
   */
  judgeList(resourceVersion: string): "take" | "refuse" | "rollback" {
    if (!isOlderVersion(resourceVersion, this.#resourceVersion)) return "take";
    this.#staleLists++;
    return this.#staleLists > MAX_STALE_LISTS ? "rollback" : "refuse";
  }

  /** Records that a complete list has been stored in the cache. */
  listed(resourceVersion: string, nowMs: number): void {
    this.#resourceVersion = resourceVersion;
    this.#isListDue = false;
    this.#isPaged = true;
    this.#failures = 0;
    this.#staleLists = 0;
    this.#misses = 0;
    this.#refusals = 0;
    this.#futureWatches = 0;
    this.#listedAtMs = nowMs;
  }

  watchOpened(nowMs: number): void {
    this.#watchSinceMs = nowMs;
    this.#refusals = 0;
    this.#futureWatches = 0;
  }

  /** Records the resourceVersion of a watch event or a bookmark. */
  progressed(resourceVersion: string | undefined, nowMs: number): void {
    if (isOlderVersion(this.#resourceVersion || "0", resourceVersion)) this.#resourceVersion = resourceVersion ?? "";
    this.#resetBackoffIfHealthy(nowMs);
  }

  /** Records that the server ended the watch, as it does every few minutes. */
  watchEnded(nowMs: number): void {
    this.#resetBackoffIfHealthy(nowMs);
    this.#hasEndedCleanly = true;
    if (nowMs - this.#watchSinceMs < MIN_WATCH_MS) this.#failures++;
    else this.#failures = 0;
  }

  /** Records that a watch went silent. The connection is assumed dead, but the resourceVersion is still valid. */
  watchSilent(nowMs: number): void {
    this.#resetBackoffIfHealthy(nowMs);
    this.#failures++;
    this.#hasEndedCleanly = false;
  }

  /** Switches to ordinary lists for good, because the server refused a streamed list or did not deliver it in time. */
  streamRefused(): void {
    this.#canStream = false;
    this.#listsInRow = Math.max(0, this.#listsInRow - 1);
  }

  /** Records a failed list or watch. `during` is the step that failed. */
  failed(failure: ReflectorFailure, during: ReflectorStep): void {
    this.#hasEndedCleanly = false;
    this.#retryAfterMs = failure.retryAfterMs ?? 0;
    if (failure.status === 410) {
      if (during.kind === "list") this.#isPaged = false;
      else this.#isListDue = true;
      return;
    }
    if (during.kind === "streamList" && this.#isListDue && failure.status >= 400 && !isTransient(failure.status)) {
      this.streamRefused();
      return;
    }
    this.#failures++;
    if (failure.status === 403) this.#refusals++;
    if (failure.status === 404) this.#refusals = 0;
    this.#misses = failure.status === 404 ? this.#misses + 1 : 0;
    // A 403 or 404 does not increase the list backoff. Such a response is cheap for the server, and the operator should recover
    // quickly once the missing role or CRD is added.
    const isCheap = failure.status === 403 || failure.status === 404;
    if (isCheap && during.kind !== "watch") this.#listsInRow = Math.max(0, this.#listsInRow - 1);
    if (during.kind === "watch" && failure.status === 504 && ++this.#futureWatches >= MAX_FUTURE_WATCHES) {
      this.#isListDue = true;
    }
    if (during.kind === "watch" && failure.status === 404) this.#isListDue = true;
  }

  #resetBackoffIfHealthy(nowMs: number): void {
    if (nowMs - this.#watchSinceMs < HEALTHY_WATCH_MS) return;
    this.#listsInRow = 0;
    this.#failures = 0;
  }
}

/**
 * Whether a streamed list that failed with this HTTP status is worth retrying. That is so for missing permissions, missing
 * resources and overload. After any other status but 410, the reflector switches to ordinary lists.
 * 500 is not retried, because an API server with an old etcd answers every streamed list with it ("the required storage feature
 * RequestWatchProgress is disabled").
 */
function isTransient(status: number): boolean {
  return [401, 403, 404, 429, 502, 503, 504].includes(status);
}
