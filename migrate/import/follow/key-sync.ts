/** Makes one key of the target equal to the source's: copies it, or deletes it if the source certainly lacks it. */

import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import type { Backlog } from "./core/backlog.ts";
import { KeyFailures } from "./core/key-failures.ts";
import { fromName, type KeyName } from "./core/key-name.ts";
import type { Keyspaces } from "./keyspaces.ts";
import type { CopyObserver } from "./ports.ts";
import type { SharedPatience } from "./shared-patience.ts";

export interface KeySyncDeps {
  readonly clock: Clock;
  readonly keyspaces: Keyspaces;
  readonly backlog: Backlog;
  readonly observer: CopyObserver;
  readonly patience: SharedPatience;
  /**
   * Confirms that a key is missing in the source, using the lookup `isMissing`.
   * Returns `doubtful` if the key is missing, but the reason may be that the source has lost its data.
   */
  readonly checkAbsence: (isMissing: () => Promise<boolean>) => Promise<"missing" | "present" | "doubtful">;
  /** Puts the key back into the backlog. */
  readonly postpone: (name: KeyName) => void;
}

export interface FlyingKey {
  readonly name: KeyName;
  readonly key: Buffer;
  readonly database: number;
}

/** The reason why a key could not be made equal in the target. */
interface Failure {
  readonly reason: string;
  /** True if the value was not written, so the target may have an older value. */
  readonly isStale: boolean;
}

/** The number of attempts to copy a key. A refusal can be transient, because the key's type may have just changed. */
const TRIES = 3;

export class KeySync {
  readonly failures = new KeyFailures();
  readonly totals = { copied: 0, deleted: 0, sentBytes: 0 };
  readonly #deps: KeySyncDeps;

  constructor(deps: KeySyncDeps) {
    this.#deps = deps;
  }

  /**
   * Copies or deletes one key, so that the target matches the source. The caller must have marked the key as in flight in the
   * backlog, and this method removes that mark. It rejects only if the whole import must stop.
   */
  async run(flying: FlyingKey): Promise<void> {
    const { backlog } = this.#deps;
    let failure = await this.#try(flying);
    // Stop retrying if the key has changed again, because it is then already queued for another copy.
    // The queue delays large keys.
    for (let tries = 1; failure !== undefined && tries < TRIES && !backlog.isWaiting(flying.name); tries++) {
      failure = await this.#try(flying);
    }
    this.failures.note(flying.name, failure?.reason, failure?.isStale);
    backlog.release(flying.name);
  }

  /**
   * Deletes the keys whose copy failed from the target, so that nobody mistakes their old values for current.
   * Call it only while no copy is in flight.
   */
  async removeStale(): Promise<void> {
    const { keyspaces, observer, patience } = this.#deps;
    const remove = async (name: KeyName) => {
      const { key, database } = fromName(name);
      if (await unlessRefused(patience.insist(() => keyspaces.at(database).remove(key))))
        observer.noteWritten(key, database);
    };
    await Promise.all([...this.failures.stale].map(remove));
  }

  async #try(flying: FlyingKey): Promise<Failure | undefined> {
    const { clock, keyspaces, backlog, observer, patience } = this.#deps;
    const { name, key, database } = flying;
    const task = { key, isReplacing: true, mayBeWritten: false };
    const startMs = clock.monotonicMs();
    const result = await patience.insist(() => keyspaces.at(database).copy(task));
    const { isGone, isWritten, sizeBytes, lifeMs, failure } = result;
    const nowMs = clock.monotonicMs();
    backlog.noteCost(name, { sizeBytes, lifeMs, durationMs: nowMs - startMs }, nowMs);
    this.totals.sentBytes += sizeBytes;
    if (isWritten) {
      this.totals.copied++;
      observer.noteWritten(key, database);
    }
    const refuse = (error: unknown) => {
      if (codeOf(error) !== "Refused") throw error;
      return `it could not be deleted in the target: ${messageOf(error)}`;
    };
    const reason = isGone ? await this.#delete(flying).catch(refuse) : failure;
    return reason === undefined ? undefined : { reason, isStale: !isWritten };
  }

  async #delete({ name, key, database }: FlyingKey): Promise<string | undefined> {
    const { keyspaces, backlog, observer, patience, checkAbsence, postpone } = this.#deps;
    const keyspace = keyspaces.at(database);
    // Before deleting the key in the target, confirm that the source lacks it.
    // A key also counts as gone if its TTL ran out during the copy, but a client may have extended or recreated it since.
    const state = await checkAbsence(async () => !(await patience.insist(() => keyspace.isInSource(key))));
    if (state === "present") return backlog.isWaiting(name) ? undefined : "it expired before its copy was complete";
    if (state === "doubtful") postpone(name);
    else {
      if (await patience.insist(() => keyspace.remove(key))) this.totals.deleted++;
      observer.noteWritten(key, database);
    }
    return undefined;
  }
}
