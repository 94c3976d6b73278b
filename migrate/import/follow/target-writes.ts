/**
 * Before `pika import --follow` starts, this checks whether other clients are writing to the target.
 * If the target is a table, its log positions show that for certain.
 * Otherwise the check relies on INFO counters and change notifications.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { pluralize } from "../../../node/base/text/count-of.ts";
import type { Victim } from "../../../node/meta/safety/step-plan.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { findMasters, readInfo } from "../../../operator/redis/survey.ts";
import { compareLogs, type LogReading } from "../../../operator/redis/table-logs.ts";
import { formatKeys, formatNumber } from "../../../operator/redis/writer/progress.ts";
import { createServerFeed } from "../feeds/server-feed.ts";
import { AnnouncedKeys } from "./announced-keys.ts";
import { describeName } from "./core/key-name.ts";
import type { ChangeFeed } from "./ports.ts";
import type { ServerKeyspaces, TargetSurvey } from "./server-keyspaces.ts";

export interface TargetWritesDeps {
  readonly clock: Clock;
  readonly random: () => number;
  readonly signal: AbortSignal;
}

/**
 * Whether other clients write to the target. `writes` describes a proven write, or is false if there was none.
 * `doubt` describes inconclusive signs of one. Neither is set if the target's writes cannot be observed.
 */
export interface TargetUse extends Pick<Victim, "writes" | "doubt"> {
  /** True if the only suspicious changes are to hashes whose fields may have expired. */
  readonly mayBeExpiry?: boolean;
}

interface Counters extends TargetSurvey {
  readonly logs: LogReading | undefined;
  readonly importedKeyCount: number;
  /** Redis's `rdb_changes_since_last_save`, which does not count expiries. 0 if it is not reported. */
  readonly unsavedCount: number;
  /** The server's count of expired hash fields. Undefined for a table, or if INFO stats is refused. */
  readonly expiredFieldCount: number | undefined;
}

/** How long the target is watched for writes at a time. */
const WATCH_MS = 1500;
const MAX_WATCHES = 3;

export async function findTargetWrites(keyspaces: ServerKeyspaces, deps: TargetWritesDeps): Promise<TargetUse> {
  const feed = createServerFeed(keyspaces.at(0).ends.target.address, deps);
  const stop = () => feed.stop();
  deps.signal.addEventListener("abort", stop);
  try {
    return await new WriteWatch(feed, keyspaces, deps).run();
  } finally {
    deps.signal.removeEventListener("abort", stop);
    stop();
  }
}

class WriteWatch {
  readonly #feed: ChangeFeed;
  readonly #keyspaces: ServerKeyspaces;
  readonly #deps: TargetWritesDeps;
  readonly #announced: AnnouncedKeys;
  #hasFeed = true;
  #wasReset = false;

  constructor(feed: ChangeFeed, keyspaces: ServerKeyspaces, deps: TargetWritesDeps) {
    this.#feed = feed;
    this.#keyspaces = keyspaces;
    this.#deps = deps;
    this.#announced = new AnnouncedKeys(keyspaces);
  }

  async run(): Promise<TargetUse> {
    const onReset = () => {
      this.#wasReset = true;
    };
    const onKeys = (keys: readonly Buffer[]) => this.#announced.add(keys);
    await this.#useFeed(() => this.#feed.start({ onKeys, onRevertedKeys: onReset, onReset, onFailure: () => {} }));
    for (let count = 1; ; count++) {
      const use = await this.#watch();
      if (use.doubt === undefined || count === MAX_WATCHES) return use;
    }
  }

  /**
   * Watches the target for WATCH_MS, and judges whether clients have written to it.
   * The server's counters are read before and after that time, so they include every expiry for which a notification arrives.
   */
  async #watch(): Promise<TargetUse> {
    const before = await this.#readCounters();
    await this.#useFeed(() => this.#feed.barrier());
    this.#announced.take();
    this.#wasReset = false;
    await delay(this.#deps.clock, WATCH_MS, this.#deps.signal);
    await this.#useFeed(() => this.#feed.barrier());
    const keys = this.#announced.take();
    const now = await this.#readCounters();
    const logged = compareLogs(before.logs, now.logs);
    if (logged?.isComplete && logged.writeCount === 0 && !this.#announced.hasDoubts) return { writes: false };

    const isWhole = before.isWhole && now.isWhole;
    // An inexact count also falls when a sweep corrects it, so its fall is no evidence of expiries.
    const isInexact = before.isInexact || now.isInexact;
    const { written, unexplained, undecided } = await this.#announced.examine(keys, {
      isWhole,
      others: now.others,
      hasImportedKeys: now.importedKeyCount > 0,
      isAmbiguous: before.isAmbiguous || now.isAmbiguous,
      expiredKeyCount: isInexact ? 0 : before.keyCount - now.keyCount,
      expiredFieldCount: logged?.isComplete ? logged.fieldExpiryCount : countExpiredFields(before, now),
    });
    const changeCount = logged?.writeCount ?? now.unsavedCount - before.unsavedCount;
    const isCounted = isWhole && changeCount > 0;
    // Prefer a message that names a key, which helps the user to find the writing client.
    const named = written ?? (isCounted ? unexplained : undefined);
    if (named !== undefined) return { writes: `${describeName(named)} has just changed` };
    if (isCounted)
      return { writes: `it has just counted ${formatNumber(changeCount)} ${pluralize(changeCount, "change")}` };
    const addedCount = now.importedKeyCount - before.importedKeyCount;
    if (addedCount > 0 && isInexact) return { writes: "its approximate key count has just risen" };
    if (addedCount > 0) return { writes: `it has just gained ${formatKeys(addedCount)}` };

    if (unexplained !== undefined) {
      return { doubt: `it announces changes that no expiry explains, such as of ${describeName(unexplained)}` };
    }
    if (this.#wasReset || logged?.isComplete === false) return { doubt: "a flush or a failover interrupted the watch" };
    if (undecided !== undefined) {
      return {
        doubt: `${describeName(undecided)} has just changed, by a write or by the expiry of a field`,
        mayBeExpiry: await this.#announced.findsExpiringFields(undecided),
      };
    }
    if (this.#hasFeed && this.#feed.silentWriteReason === undefined) return { writes: false };
    return isWhole && changeCount < 0 ? { doubt: "its saves keep resetting its count of changes" } : {};
  }

  /**
   * Runs `step`, which is a call to the target's change feed. If the target refuses change notifications, later steps are
   * skipped, and writers are detected by the server's counters alone.
   */
  async #useFeed(step: () => Promise<void>): Promise<void> {
    try {
      if (this.#hasFeed) await step();
    } catch (error) {
      if (codeOf(error) !== "Unfit" && codeOf(error) !== "Refused") throw error;
      this.#hasFeed = false;
    }
  }

  async #readCounters(): Promise<Counters> {
    const keyspaces = this.#keyspaces;
    const { ends, plan } = keyspaces.at(0);
    // If the target is a table, do not use the counters in INFO, because they include the writes to the node's other tables.
    const masters = plan.target.product === "Pika cluster" ? [] : await findMasters(ends.target, plan.target);
    const sum = async (section: string, fields: readonly string[]) => {
      const infos = await Promise.all(masters.map(({ node }) => unlessRefused(readInfo(ends.target, node, section))));
      if (infos.every((info) => info === undefined)) return undefined;
      return infos.flatMap((info) => fields.map((field) => Number(info?.get(field) ?? 0))).reduce((a, b) => a + b, 0);
    };
    return {
      ...(await keyspaces.surveyTarget()),
      logs: await keyspaces.readLogs("target"),
      importedKeyCount: await keyspaces.countTargetKeys(),
      unsavedCount: (await sum("persistence", ["rdb_changes_since_last_save"])) ?? 0,
      expiredFieldCount: await sum("stats", ["expired_subkeys", "expired_fields"]),
    };
  }
}

function countExpiredFields(
  { expiredFieldCount: before }: Counters,
  { expiredFieldCount: now }: Counters,
): number | undefined {
  return before === undefined || now === undefined ? undefined : now - before;
}
