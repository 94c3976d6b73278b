/**
 * Before `pika import --follow` starts, it listens to the target's change notifications to detect other writers.
 * This file decides whether a key in such a notification was really written by a client.
 * A notification alone proves nothing: servers send one for an expiry too, and it does not name the database.
 * So each key is classified as written, as explained (by an expiry or another database), or as unexplained.
 */

import { hash } from "node:crypto";
import { codeOf } from "../../../node/base/errors.ts";
import type { Command } from "../../../operator/redis/command-socket.ts";
import type { Reply } from "../../../operator/redis/reply-parser.ts";
import { stringsOf } from "../../../operator/redis/server.ts";
import { fromName, type KeyName, toName } from "./core/key-name.ts";
import { type KeyShape, NO_KEY, showsWrite } from "./core/key-shape.ts";
import type { ServerKeyspaces, TargetSurvey } from "./server-keyspaces.ts";

export interface Announcements {
  /** The first MAX_KEYS distinct announced keys, as latin1. */
  readonly keys: Set<string>;
  /** The number of change notifications that were dropped because `keys` was full. */
  moreCount: number;
}

export interface WatchFacts extends Omit<TargetSurvey, "keyCount" | "isInexact"> {
  readonly hasImportedKeys: boolean;
  /** By how much the target's key count fell during the watch. 0 if the counts are inexact. */
  readonly expiredKeyCount: number;
  /** How many hash fields expired during the watch. Undefined if the target does not report that. */
  readonly expiredFieldCount: number | undefined;
}

export interface Judgement {
  readonly written?: KeyName | undefined;
  readonly unexplained?: KeyName | undefined;
  /**
   * A changed hash for which a write cannot be distinguished from a field's expiry,
   * because the target does not count expired fields.
   */
  readonly undecided?: KeyName | undefined;
}

interface Sighting extends KeyShape {
  /**
   * A hash of the key's DUMP. If it stays the same, the change notification was for a key of the same name in another database.
   * Computed only for small values, and only if the target has databases that are not imported.
   */
  readonly digest: string | undefined;
}

/**
 * The likely reason why the target reported a key as changed.
 * - `written`: a client wrote the key.
 * - `explained`: reading the key twice showed no write.
 * - `gone`: the key no longer exists, so it may have expired.
 * - `hash`: the key is a hash, so one of its fields may have expired.
 * - `namesake`: a key with the same name may have expired in another database.
 *
 * The last three count as expiries only if the server's counters show enough expiries.
 */
type Kind = "written" | "explained" | "gone" | "hash" | "namesake";

const MAX_KEYS = 2000;
const MAX_DIGESTED_LENGTH = 1000;
const PROBED = { keyCount: 100, fieldCount: 20 };

export class AnnouncedKeys {
  readonly #keyspaces: ServerKeyspaces;
  #announced: Announcements = { keys: new Set(), moreCount: 0 };
  /** For each key that the target reported as changed, its type, length and expiry when it was last read. */
  readonly #sightings = new Map<KeyName, Sighting>();
  /**
   * The keys that may have been written by another client. A key is removed only when it is reported again, and a second reading
   * then shows a harmless cause. A quiet period does not remove it.
   */
  readonly #unexplained = new Set<KeyName>();
  readonly #undecided = new Set<KeyName>();

  constructor(keyspaces: ServerKeyspaces) {
    this.#keyspaces = keyspaces;
  }

  get hasDoubts(): boolean {
    return this.#unexplained.size + this.#undecided.size > 0;
  }

  add(keys: readonly Buffer[]): void {
    const announced = this.#announced;
    for (const key of keys.map((one) => one.toString("latin1"))) {
      if (announced.keys.size < MAX_KEYS) announced.keys.add(key);
      else if (!announced.keys.has(key)) announced.moreCount++;
    }
  }

  /** Returns the announcements since the last call. */
  take(): Announcements {
    const announced = this.#announced;
    this.#announced = { keys: new Set(), moreCount: 0 };
    return announced;
  }

  async examine({ keys, moreCount }: Announcements, facts: WatchFacts): Promise<Judgement> {
    const isFirst = this.#sightings.size === 0;
    const judged = await Promise.all([...keys].map((key) => this.#judge(Buffer.from(key, "latin1"), facts)));
    const namesOf = (...kinds: Kind[]) => judged.filter(({ kind }) => kinds.includes(kind)).map(({ name }) => name);
    const [gone, hashes, namesakes] = [namesOf("gone"), namesOf("hash"), namesOf("namesake")];
    const spareKeyCount = facts.expiredKeyCount - gone.length;
    // A key that another database has was written there. Any other key may have been deleted here, as a lock is.
    // Beside other databases that is only a suspicion, which does not matter if the imported ones have nothing to lose.
    const suspects = facts.isWhole || facts.hasImportedKeys ? gone.map((name) => fromName(name).key) : [];
    const absent = await this.#keyspaces.listAbsent(suspects, facts.others);
    const spareFieldCount = Math.max(0, facts.expiredFieldCount ?? hashes.length);
    const unexplained = [
      ...[...namesakes, ...hashes.slice(spareFieldCount)].slice(
        facts.isAmbiguous ? Math.max(0, spareKeyCount - moreCount) : 0,
      ),
      ...(facts.expiredKeyCount < absent.length
        ? absent.map((key) => toName(key, this.#keyspaces.numbers[0] ?? 0))
        : []),
    ];
    for (const name of unexplained) this.#unexplained.add(name);
    if (facts.expiredFieldCount === undefined) for (const name of hashes) this.#undecided.add(name);
    for (const name of namesOf("explained")) {
      this.#unexplained.delete(name);
      this.#undecided.delete(name);
    }
    // The first time, report the keys that still exist as unexplained, so that the caller watches the target again.
    // It takes a second reading to see whether they change.
    const seenOnce = isFirst ? namesOf("hash", "namesake") : [];
    return {
      written: namesOf("written")[0],
      unexplained: [...seenOnce, ...this.#unexplained][0],
      undecided: [...this.#undecided][0],
    };
  }

  /**
   * Returns whether the target's database uses expiring hash fields, judging by the hash `name` and some random keys.
   * If it does not, an expiry is no plausible reason for that hash's change.
   */
  async findsExpiringFields(name: KeyName): Promise<boolean> {
    const { key, database } = fromName(name);
    const drawn = await Promise.all(Array.from({ length: PROBED.keyCount }, () => this.#ask(database, ["RANDOMKEY"])));
    const probe = async (one: Buffer): Promise<boolean> => {
      const fields = stringsOf((await this.#ask(database, ["HRANDFIELD", one, PROBED.fieldCount])) ?? []);
      if (fields.length === 0) return false;
      const times = await this.#ask(database, ["HPTTL", one, "FIELDS", fields.length, ...fields]);
      return Array.isArray(times) && times.some((leftMs) => Number(leftMs) >= 0);
    };
    return (await Promise.all([key, ...drawn.filter((one) => Buffer.isBuffer(one))].map(probe))).includes(true);
  }

  /** Classifies the key in each imported database, and returns the most suspicious result. */
  async #judge(key: Buffer, facts: WatchFacts): Promise<{ readonly name: KeyName; readonly kind: Kind }> {
    const names = this.#keyspaces.numbers.map((database) => toName(key, database));
    const kinds = await Promise.all(names.map((name) => this.#classify(name, facts)));
    const kind = (["written", "namesake", "hash", "explained"] as const).find((one) => kinds.includes(one)) ?? "gone";
    return { name: names[kinds.indexOf(kind)] as KeyName, kind };
  }

  async #classify(name: KeyName, { isWhole, isAmbiguous }: WatchFacts): Promise<Kind> {
    const { key, database } = fromName(name);
    const shape = await this.#keyspaces.at(database).readShape("target", key);
    const isGone = shape.type === NO_KEY.type;
    const isDigested = !isWhole && !isGone && shape.length <= MAX_DIGESTED_LENGTH;
    const dump = isDigested ? await this.#ask(database, ["DUMP", key]) : undefined;
    const now = { ...shape, digest: Buffer.isBuffer(dump) ? hash("sha256", dump) : undefined };
    const before = this.#sightings.get(name);
    this.#sightings.set(name, now);
    if (before !== undefined && showsWrite(before, now, isAmbiguous)) return "written";
    if (isGone) return "gone";
    if (now.digest !== undefined && now.digest === before?.digest) return "explained";
    if (now.type !== "hash") return isAmbiguous ? "namesake" : "written";
    if (before !== undefined) return now.length < before.length ? "explained" : "namesake";
    return "hash";
  }

  /** Sends a command to the target. Returns undefined if it is refused, or its reply is too large. */
  async #ask(database: number, command: Command): Promise<Reply | undefined> {
    try {
      return await this.#keyspaces.at(database).ends.target.call(command);
    } catch (error) {
      if (codeOf(error) === "Refused" || codeOf(error) === "TooLarge") return undefined;
      throw error;
    }
  }
}
