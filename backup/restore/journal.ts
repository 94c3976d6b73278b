/**
 * A restore's journal: a key in the target table that records the moment and the finished slots, so that any process can resume.
 * It also acts as a lease, which prevents two restores from running at once.
 *
 * Invariants
 * 1. The journal is on disk before any key is restored. It is changed only by compare-and-set.
 * 2. The owning process rewrites it every second. Each successful write allows the owner to send keys for PERMIT_MS, counted from
 *    the start of that write.
 * 3. Another process takes over only if the journal was released, or has not changed for LEASE_MS.
 */

import { randomBytes } from "node:crypto";
import { z } from "zod";
import { delay } from "../../node/base/clock.ts";
import { decodeJson } from "../../node/base/decode.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { inlineStringOf, type StoredRecord } from "../../node/commands/keys/stored-key.ts";
import { countSchema } from "../../node/meta/schemas.ts";
import type { Command } from "../../operator/redis/command-socket.ts";
import { interrupted } from "../../operator/redis/link.ts";
import type { ImportDeps } from "../../operator/redis/patience.ts";
import type { Lane } from "../../operator/redis/routed-server.ts";
import { errorReplyOf } from "../../operator/redis/server.ts";
import { missingSchema } from "./missing-keys.ts";
import { notEmptyError, readGate } from "./target-table.ts";

export const JOURNAL_KEY: Buffer = Buffer.from("pika-restore:journal");
const PERMIT_MS = 3000;
const LEASE_MS = 5000;

const tallySchema = z.object({
  /**
   * The number of finished slots. Slots are restored in order, so this is also the next slot.
   * The counts below cover only finished slots.
   */
  doneSlots: countSchema,
  keyCount: countSchema,
  /** How many of the keys in `keyCount` have no expiry. */
  lastingCount: countSchema,
  /** The other keys of `keyCount`, by their expiry (core/expiry-counts.ts). Absent in a journal of version 0.8.0 or earlier. */
  expiryCounts: z
    .array(z.tuple([countSchema, countSchema]).readonly())
    .readonly()
    .optional(),
  /** The number of keys that existed at the restored moment, but were skipped because they have expired since. */
  expiredCount: countSchema,
  /** Like `expiredCount`, for hash fields. Absent in a journal of version 0.3.0. */
  expiredFieldCount: countSchema.optional(),
  /** With `--expiries shift`: the time from which the most recently written TTL counts down. */
  shiftedFromMs: countSchema.optional(),
  /** With `--expiries shift`: the earliest time from which any written TTL counts down. */
  earliestShiftMs: countSchema.optional(),
  libraryCount: countSchema,
  /** The keys and libraries that the target has refused. They are included in the other counts. */
  missing: missingSchema.optional(),
  /** Set if the restore has written all slots, but left the table closed because the target refused the keys in `missing`. */
  hasEnded: z.literal(true).optional(),
});
export type Tally = z.infer<typeof tallySchema>;
export const NOTHING_DONE: Tally = { doneSlots: 0, keyCount: 0, lastingCount: 0, expiredCount: 0, libraryCount: 0 };

const entrySchema = z.object({
  /** The journal's format. Version 1 is no longer written. */
  version: z.literal([1, 2]),
  id: z.string().regex(/^[0-9a-f]{16}$/),
  /** The options that chose the moment and the expiries. A restore resumes only with the same ones. */
  request: z.string(),
  moment: z.object({
    folder: z.string(),
    timeMs: countSchema,
    logKey: z.string(),
    backup: z.string().optional(),
    isCheckpoint: z.literal(true).optional(),
  }),
  /** The random id of the process that owns the journal. Empty after a clean stop. */
  owner: z.string(),
  writeCount: countSchema,
  tally: tallySchema,
});
type JournalEntry = z.infer<typeof entrySchema>;

export interface FoundJournal {
  readonly entry: JournalEntry;
  /** The monotonic time at which the journal was read. */
  readonly readMs: number;
}

export function hasJournalName(database: number, key: Buffer): boolean {
  return key.length === JOURNAL_KEY.length && database === 0 && JOURNAL_KEY.equals(key);
}

/** Whether an archived record is a journal, and not a user's key of the same name. */
export function isJournal(database: number, { key, value }: StoredRecord): boolean {
  return hasJournalName(database, key) && decodeJson(entrySchema, String(inlineStringOf(value) ?? "")).ok;
}

/**
 * Reads the restore's journal from the target. Returns undefined if there is none.
 * @throws OperatingError `TargetNotEmpty` if the journal's key holds any other value.
 */
export async function readJournal(lane: Lane): Promise<FoundJournal | undefined> {
  const { target } = lane;
  const text = await lane.call(target.leaderOf(JOURNAL_KEY), ["GET", JOURNAL_KEY]).catch((error: unknown) => {
    throw errorReplyOf(error).startsWith("WRONGTYPE") ? notEmptyError(target) : error;
  });
  if (text === null) return undefined;
  const entry = decodeJson(entrySchema, String(text));
  if (!entry.ok) throw notEmptyError(target);
  return { entry: entry.value, readMs: target.clock.monotonicMs() };
}

export class Journal {
  readonly id: string;
  tally: Tally;
  readonly #fixed: Pick<JournalEntry, "request" | "moment">;
  readonly #found: FoundJournal | undefined;
  readonly #deps: ImportDeps;
  readonly #owner = randomBytes(8).toString("hex");
  #writeCount: number;
  #permitUntilMs: number | undefined;
  #renewed = Promise.withResolvers<void>();

  constructor(fixed: Pick<JournalEntry, "request" | "moment">, found: FoundJournal | undefined, deps: ImportDeps) {
    this.id = found?.entry.id ?? randomBytes(8).toString("hex");
    this.tally = found?.entry.tally ?? NOTHING_DONE;
    this.#writeCount = found?.entry.writeCount ?? 0;
    this.#fixed = fixed;
    this.#found = found;
    this.#deps = deps;
    deps.signal.addEventListener("abort", () => this.#renewed.resolve());
  }

  /** Whether this process has taken ownership of the journal, by saving it at least once. */
  get isClaimed(): boolean {
    return this.#permitUntilMs !== undefined;
  }

  /** Waits until the previous owner's lease has expired. Call it before the first `save`. */
  async outwaitOwner(): Promise<void> {
    const { clock, output, signal } = this.#deps;
    if (!this.#found?.entry.owner) return;
    output.line(`waiting ${LEASE_MS / 1000} s to see whether the earlier restore still runs`);
    await delay(clock, Math.max(0, this.#found.readMs + LEASE_MS - clock.monotonicMs()), signal);
  }

  /** Waits until this process may write keys to the target. If its permit has expired, the next `save` renews it. */
  async permit(): Promise<void> {
    const { clock, signal } = this.#deps;
    while (!signal.aborted && clock.monotonicMs() > (this.#permitUntilMs ?? 0)) await this.#renewed.promise;
    signal.throwIfAborted();
  }

  /**
   * Writes the journal to the target, which also renews this process's permission to write keys.
   * @throws OperatingError `RestoreRunning` if another process owns the journal. `release` and `remove` throw it too.
   */
  async save(lane: Lane): Promise<void> {
    const startMs = this.#deps.clock.monotonicMs();
    await this.#replace(lane, ["SET", JOURNAL_KEY, this.#encode(this.#owner)]);
    if (!this.isClaimed) await confirmJournal(lane);
    this.#permitUntilMs = startMs + PERMIT_MS;
    this.#renewed.resolve();
    this.#renewed = Promise.withResolvers();
  }

  /** Gives up ownership of the journal, so that the next process can resume without waiting for the lease to expire. */
  async release(lane: Lane): Promise<void> {
    await this.#replace(lane, ["SET", JOURNAL_KEY, this.#encode("")]);
  }

  async remove(lane: Lane): Promise<void> {
    await this.#replace(lane, ["DEL", JOURNAL_KEY]);
  }

  #encode(owner: string): string {
    const { id, tally } = this;
    const entry: JournalEntry = { version: 2, id, ...this.#fixed, owner, writeCount: ++this.#writeCount, tally };
    return JSON.stringify(entry);
  }

  async #replace(lane: Lane, command: Command): Promise<void> {
    const node = lane.target.leaderOf(JOURNAL_KEY);
    const [, text] = await lane.pipeline(node, [
      ["WATCH", JOURNAL_KEY],
      ["GET", JOURNAL_KEY],
    ]);
    if (!(await this.#isOurs(lane, text === null ? undefined : String(text)))) {
      const problem = `another restore into ${lane.target.address.label} is running, or has run meanwhile`;
      throw new OperatingError("RestoreRunning", `${problem}; wait for it, or stop it and run this command again`);
    }
    const replies = await lane.pipeline(node, [["MULTI"], command, ["EXEC"]]);
    if (replies.at(-1) === null) throw interrupted("the journal changed while it was being saved");
  }

  /**
   * Whether this process may overwrite the stored journal `text`, because no other restore has taken it over.
   * An outdated version of the journal is accepted, because a failover of the target can undo its latest writes.
   */
  async #isOurs(lane: Lane, text: string | undefined): Promise<boolean> {
    const before = this.#found?.entry;
    if (text === undefined) return this.isClaimed ? (await readGate(lane)) === "restoring" : before === undefined;
    const stored = decodeJson(entrySchema, text);
    if (!stored.ok || stored.value.id !== this.id) return false;
    const { owner, writeCount } = stored.value;
    return owner === this.#owner || (owner === before?.owner && writeCount <= before.writeCount);
  }
}

async function confirmJournal(lane: Lane): Promise<void> {
  await lane.replicate(lane.target.leaderOf(JOURNAL_KEY), { writes: [], reads: [], mustSync: true });
}
