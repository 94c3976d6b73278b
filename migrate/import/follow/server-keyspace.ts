/** Implements Keyspace for real servers: one database of the source and its counterpart in the target. */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { Side } from "../../../operator/redis/address.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { countLastingKeys } from "../../../operator/redis/survey.ts";
import type { KeyTask } from "../../../operator/redis/writer/key-writer.ts";
import { isCoreType, LENGTH_COMMANDS } from "../../../operator/redis/writer/values.ts";
import { EXPIRY_LAG_MS, KeyComparer } from "../../compare/key-comparer.ts";
import { otherSide } from "../../compare/sides.ts";
import { KeyCopier } from "../key-copier.ts";
import { type KeyPage, KeyPages, type ScanPosition } from "../key-pages.ts";
import type { Ends, Plan } from "../preflight.ts";
import type { ScanPace } from "../scan-pace.ts";
import { LARGE_BYTES } from "./core/backlog.ts";
import { type KeyShape, NO_KEY } from "./core/key-shape.ts";
import type { CopyResult, Keyspace } from "./keyspaces.ts";

export interface KeyspaceDeps {
  readonly clock: Clock;
  /**
   * The rate limit that protects the source.
   * It also slows the scan of the target, because each key there is looked up in the source.
   */
  readonly pace: ScanPace;
  readonly onStream: (key: Buffer) => void;
  /** Whether several databases are in use. A change notification may then be for a key of the same name in another database. */
  readonly isAmbiguous: () => boolean;
}

/**
 * If copying a key takes longer than this, the key's TTL is set again in the target, because the delay has extended it.
 * A correction can be slow too, so up to MAX_CORRECTIONS are made.
 */
const LATE_WRITE_MS = 1000;
const MAX_CORRECTIONS = 3;
/** A server is expected to remove expired hash fields within this time. */
const COLLECTION_MS = 200;
const SHAPE_BYTES = 256;
/** The number of keys per SCAN page. Two pages are copied at a time. Larger pages would cost more garbage collection per key. */
const PAGE_KEYS = 500;

export class ServerKeyspace implements Keyspace {
  readonly ends: Ends;
  readonly plan: Plan;
  readonly #deps: KeyspaceDeps;
  readonly #pages: Readonly<Record<Side, KeyPages>>;
  readonly #copier: KeyCopier;
  readonly #comparer: KeyComparer;
  /**
   * For each copy in flight, the value's size and any part that could not be copied.
   * KeyCopier's callbacks fill these maps, and `copy` reads them. A lookup needs the same Buffer object as `task.key`.
   */
  readonly #sizes = new Map<Buffer, number>();
  readonly #lostParts = new Map<Buffer, string>();

  constructor(ends: Ends, plan: Plan, deps: KeyspaceDeps) {
    this.ends = ends;
    this.plan = plan;
    this.#deps = deps;
    const limits = { pace: deps.pace, pageKeys: PAGE_KEYS };
    this.#pages = {
      source: new KeyPages(ends.source, plan.source, limits),
      target: new KeyPages(ends.target, plan.target, limits),
    };
    this.#comparer = new KeyComparer(
      { source: { server: ends.source, facts: plan.source }, target: { server: ends.target, facts: plan.target } },
      { expiryToleranceMs: EXPIRY_LAG_MS, skipsGroups: true },
    );
    this.#copier = new KeyCopier(ends, plan, {
      clock: deps.clock,
      onStream: deps.onStream,
      onCopied: (key, sizeBytes) => this.#sizes.set(key, sizeBytes),
      onLoss: (key, part) => this.#lostParts.set(key, `the target lacks a part of it: ${part}`),
    });
  }

  get isAmbiguous(): boolean {
    return this.#deps.isAmbiguous();
  }

  readPage(side: Side, position: ScanPosition): Promise<KeyPage | undefined> {
    return this.#pages[side].read(position);
  }

  async copy(task: KeyTask): Promise<CopyResult> {
    const { key } = task;
    try {
      const startMs = this.#deps.clock.monotonicMs();
      const isGone = (await this.#copier.copy(task)) === "gone";
      const lateExpiry = isGone || this.#copier.hasExactExpiries ? undefined : await this.#correctExpiry(key, startMs);
      const sizeBytes = this.#sizes.get(key) ?? 0;
      const lifeMs = sizeBytes < LARGE_BYTES ? undefined : await this.#readLifeMs(key);
      return { isGone, isWritten: !isGone, sizeBytes, lifeMs, failure: this.#lostParts.get(key) ?? lateExpiry };
    } catch (error) {
      if (!["Refused", "Changed", "TooLarge"].includes(codeOf(error) ?? "")) throw error;
      // Return the key's size even though the copy failed, because retries are delayed by size.
      // Otherwise a large list that keeps changing, and so fails every time, would be retried without a pause.
      const sizeBytes = Number(await unlessRefused(this.ends.source.call(["MEMORY", "USAGE", key]))) || 0;
      return { isGone: false, isWritten: false, sizeBytes, failure: messageOf(error) };
    } finally {
      this.#sizes.delete(key);
      this.#lostParts.delete(key);
    }
  }

  async isInSource(key: Buffer): Promise<boolean> {
    return (await this.ends.source.call(["EXISTS", key])) !== 0;
  }

  async isOnlyIn(side: Side, key: Buffer): Promise<boolean> {
    if ((await this.ends[otherSide(side)].call(["EXISTS", key])) !== 0) return false;
    const leftMs = Number(await this.ends[side].call(["PTTL", key]));
    if (leftMs !== -1) return leftMs > EXPIRY_LAG_MS;
    if (String(await this.ends[side].call(["TYPE", key])) !== "hash") return true;
    // Wait and check again. A hash whose last field has just expired has no TTL, but the server will soon remove it.
    await delay(this.#deps.clock, EXPIRY_LAG_MS);
    return (await this.ends[side].call(["EXISTS", key])) !== 0;
  }

  async hasOtherValue(key: Buffer): Promise<boolean> {
    let verdict = await this.#comparer.compare(key);
    // The key may have expired while it was read.
    if (verdict.kind === "changing") verdict = await this.#comparer.compare(key);
    if (verdict.kind === "unreadable") throw new OperatingError("Refused", verdict.text);
    if (verdict.kind !== "different") return verdict.kind === "changing";
    return verdict.aspect !== "missing" && verdict.aspect !== "extra";
  }

  countLasting(side: Side): Promise<number | undefined> {
    return countLastingKeys(this.ends[side], this.plan[side]);
  }

  remove(key: Buffer): Promise<boolean> {
    return this.#copier.remove(key);
  }

  async wasWritten(key: Buffer): Promise<boolean> {
    const { source, target } = this.ends;
    const [type, leftMs] = await Promise.all([
      unlessRefused(source.call(["TYPE", key])).then(String),
      unlessRefused(target.call(["PTTL", key])).then(Number),
    ]);
    if (type === "none") return leftMs === -1 || leftMs > EXPIRY_LAG_MS;
    // The key still exists, so it has not expired, and the change notification normally proves a write. There are two exceptions:
    // a field of a hash has expired, or the notification was for another database. In those cases, compare the values.
    if (type !== "hash" && !this.isAmbiguous) return true;
    if (!(await this.#differs(key))) return false;
    // Wait and compare again. The source may not yet have removed a hash whose last field has expired.
    await delay(this.#deps.clock, COLLECTION_MS);
    return await this.#differs(key);
  }

  async readShape(side: Side, key: Buffer): Promise<KeyShape> {
    const ask = (command: string, ...rest: number[]) => unlessRefused(this.ends[side].call([command, key, ...rest]));
    const type = String(await ask("TYPE"));
    const [length = 0, expiry, head] = await Promise.all([
      isCoreType(type) ? ask(LENGTH_COMMANDS[type]) : undefined,
      ask("PEXPIRETIME"),
      type === "string" ? ask("GETRANGE", 0, SHAPE_BYTES) : undefined,
    ]);
    if (type === NO_KEY.type || expiry === -2) return NO_KEY;
    return { type, length: Number(length), fingerprint: `${expiry} ${head}` };
  }

  /** Returns whether the key differs in the target. Returns false if it expired in the source during the comparison. */
  async #differs(key: Buffer): Promise<boolean> {
    if ((await this.#comparer.compare(key)).kind === "equal") return false;
    return (await unlessRefused(this.isInSource(key))) !== false;
  }

  /** Returns the key's TTL in the target, or undefined if it has no expiry. */
  async #readLifeMs(key: Buffer): Promise<number | undefined> {
    const leftMs = Number((await unlessRefused(this.ends.target.call(["PTTL", key]))) ?? -1);
    return leftMs === -1 ? undefined : Math.max(0, leftMs);
  }

  /**
   * Sets the expiry again after a slow copy, because any delay extends a relative TTL.
   * Returns a failure message if it cannot be corrected.
   */
  async #correctExpiry(key: Buffer, copyStartMs: number): Promise<string | undefined> {
    const { clock } = this.#deps;
    let startMs = copyStartMs;
    for (let count = 0; clock.monotonicMs() - startMs > LATE_WRITE_MS; count++) {
      const lateMs = clock.monotonicMs() - startMs;
      startMs = clock.monotonicMs();
      const leftMs = Number(await unlessRefused(this.ends.source.call(["PTTL", key])));
      // The key has no TTL in the source, so there is nothing to correct.
      // If a DEL or PERSIST since the copy is the cause, the source reports that change, and the key is synced again.
      if (!(leftMs > 0)) return undefined;
      const correct = () =>
        unlessRefused(this.ends.target.call(["PEXPIRE", key, Math.min(leftMs, Number.MAX_SAFE_INTEGER)]));
      if (count === MAX_CORRECTIONS || (await correct()) === undefined) {
        return `it expires up to ${Math.ceil(lateMs / 1000)} s later in the target`;
      }
    }
    return undefined;
  }
}
