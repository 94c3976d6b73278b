/**
 * `pika restore --match` and `--database`: restores selected keys into a table that may have other keys
 * and stays open to clients.
 * It keeps no journal and restores no functions. A second run treats the keys of the first run like any other existing keys.
 */

import { randomBytes } from "node:crypto";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { countOf, pluralize } from "../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type { RestoreRequest } from "../../../operator/cli/backup/restore-verb.ts";
import { type ImportDeps, Patience } from "../../../operator/redis/patience.ts";
import { type Lane, RoutedServer } from "../../../operator/redis/routed-server.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { TableSyncs } from "../../../operator/redis/table-syncs.ts";
import { formatKeys, formatNumber } from "../../../operator/redis/writer/progress.ts";
import { RoomWatch } from "../../../operator/redis/writer/target-room.ts";
import { isWorkKey } from "../../../operator/redis/writer/work-keys.ts";
import type { PlannedSlot } from "../archive-reader.ts";
import { isJournal, NOTHING_DONE } from "../journal.ts";
import type { KeySink } from "../key-sink.ts";
import { type OpenSource, RestoreSource } from "../restore-source.ts";
import { RestoreStatus } from "../restore-status.ts";
import { createScratchDirectory, removeScratch } from "../scratch-directory.ts";
import { checkScratchSpace } from "../scratch-space.ts";
import { SlotRestorer } from "../slot-restorer.ts";
import { sizeOf, sortLog } from "../sort-log.ts";
import { createSync, ENDED, readGate, readTarget, tryBriefly } from "../target-table.ts";
import { BaseSearch } from "./base-search.ts";
import { isError } from "./guarded-write.ts";
import { LargeValueWriter } from "./large-value-writer.ts";
import { LiveTable } from "./live-table.ts";
import { Outcomes } from "./outcomes.ts";
import { Selection } from "./selection.ts";
import { SmallValueWriter } from "./small-value-writer.ts";
import { WorkKeySet } from "./work-key-set.ts";

interface LiveTarget {
  readonly lane: Lane;
  readonly room: RoomWatch;
  readonly workKeys: WorkKeySet;
  readonly table: LiveTable;
}

const NEEDED_RULES = "+@read +@write +@transaction +@connection +time";
const HIDDEN_EVICTIONS = "the target's evictions could not be counted: give the user +info, and run this command again";

/** @throws OperatingError, or the signal's reason. See exit-codes.ts. */
export async function runPartialRestore(request: RestoreRequest, deps: ImportDeps): Promise<void> {
  if (request.once) throw new OperatingError("InvalidOption", "--once cannot be combined with --match or --database");
  const stop = new AbortController();
  const restore = new PartialRestore(request, { ...deps, signal: AbortSignal.any([deps.signal, stop.signal]) });
  try {
    await restore.run();
  } catch (error) {
    deps.signal.throwIfAborted();
    throw error;
  } finally {
    stop.abort(ENDED);
    await restore.cleanUp();
  }
}

class PartialRestore {
  readonly #request: RestoreRequest;
  readonly #deps: ImportDeps;
  readonly #source: RestoreSource;
  readonly #selection: Selection;
  readonly #patience: Patience;
  readonly #status: RestoreStatus;
  readonly #outcomes = new Outcomes();
  /** Undefined in a dry run without a target. */
  readonly #target: LiveTarget | undefined;

  constructor(request: RestoreRequest, deps: ImportDeps) {
    const { clock, signal } = deps;
    const address = readTarget(request);
    this.#request = request;
    this.#deps = deps;
    this.#source = new RestoreSource(request, deps);
    this.#selection = new Selection(request.match ?? [], request.database);
    this.#patience = new Patience(request.patience, deps);
    this.#status = new RestoreStatus(clock);
    if (address === undefined) return;
    const lane = new RoutedServer(address, clock).openLane();
    const room = new RoomWatch(address, clock);
    const workKeys = new WorkKeySet(lane, request.patience);
    const tableDeps = { lane, workKeys, patience: this.#patience, outcomes: this.#outcomes };
    this.#target = { lane, room, workKeys, table: new LiveTable(request.replace ?? false, tableDeps) };
    signal.addEventListener("abort", () => {
      lane.target.close(signal.reason);
      room.close(signal.reason);
    });
  }

  async run(): Promise<void> {
    const { output } = this.#deps;
    const { dryRun } = this.#request;
    const target = this.#target;
    if (target !== undefined) await this.#patience.insist(() => inspect(target));
    const history = await this.#readHistory();
    const source = await this.#source.open(undefined, target?.lane.target);
    const hideProgress = this.#status.progress.show(output);
    let expiredFieldCount: number;
    try {
      expiredFieldCount = await this.#copy(source).finally(hideProgress);
      if (target !== undefined && !dryRun) await this.#patience.insist(createSync(target.lane, output));
    } catch (error) {
      if (!dryRun) {
        for (const line of this.#outcomes.describe(false)) output.line(line);
        output.line(`not finished: ${this.#source.describeRerun(source.plan.moment)} to restore the other keys`);
      }
      throw (await target?.room.explain(error)) ?? error;
    }
    for (const line of this.#outcomes.describe(dryRun)) output.line(line);
    if (expiredFieldCount > 0) {
      const fields = `${formatNumber(expiredFieldCount)} ${pluralize(expiredFieldCount, "hash field")}`;
      output.line(`${fields} expired since that moment (--expiries shift or drop restores them)`);
    }
    if (dryRun) output.line("dry run: nothing was written");
    await this.#judge(source.plan.moment.timeMs, history);
  }

  /** Returns a text that changes whenever a failover of the target may have lost writes. */
  async #readHistory(): Promise<string> {
    const lane = this.#target?.lane;
    if (lane === undefined) return "";
    const syncs = new TableSyncs(
      (command) => lane.call(lane.target.entry, command),
      (line) => this.#deps.output.line(line),
    );
    return await this.#patience.insist(() => lane.attempt(() => syncs.readHistory()));
  }

  /** Deletes the work keys that are left. They expire if that fails. */
  async cleanUp(): Promise<void> {
    this.#source.close();
    if (this.#target === undefined || this.#target.workKeys.isEmpty) return;
    const { lane, workKeys } = this.#target;
    await tryBriefly(lane.target, (other) => workKeys.clear(other));
  }

  /**
   * Restores the selected keys, slot by slot.
   * Returns the number of hash fields that were skipped because they have expired since.
   */
  async #copy({ archive, plan }: OpenSource): Promise<number> {
    const { clock, output } = this.#deps;
    const [selection, status] = [this.#selection, this.#status];
    const { table, timeMs } = plan.moment;
    const slots = new Map(selection.findSlots(table).map((slot) => [slot, plan.slots[slot] as PlannedSlot]));
    const sum = (all: Iterable<PlannedSlot>, read: (slot: PlannedSlot) => number) =>
      [...all].reduce((total, slot) => total + read(slot), 0);
    const [baseBytes, logBytes] = [
      sum(slots.values(), ({ base }) => base.sizeBytes),
      sum(plan.slots, (slot) => slot.logBytes),
    ];
    const sizes = `up to ${formatBytes(baseBytes)} of base copies, ${formatBytes(logBytes)} of log`;
    output.line(`reading: ${slots.size} of ${countOf(plan.slots.length, "slot")}, ${sizes}`);
    Object.assign(status, { totalSlots: slots.size, totalBytes: sum(slots.values(), sizeOf) });
    const directory = createScratchDirectory(this.#request.scratchDir, randomBytes(8).toString("hex"));
    let restorer: SlotRestorer | undefined;
    try {
      const warning = checkScratchSpace(directory, [...slots.values()], this.#request.scratchBytes);
      if (warning !== undefined) output.line(warning);
      const isNeeded = (slot: number) => slots.has(slot);
      const { spool, cut } = await sortLog({ archive, plan, status, directory, isNeeded }, this.#deps);
      restorer = new SlotRestorer(NOTHING_DONE, {
        ...this.#deps,
        directory,
        spool,
        status,
        table,
        timeMs,
        writer: this.#createSink(),
        expiries: this.#request.expiries ?? "keep",
        closedForMs: () => 0,
        nowMs: () => this.#target?.lane.target.nowMs() ?? clock.wallMs(),
      });
      for (const [slot, planned] of slots) {
        const { base } = planned;
        const search = new BaseSearch(base, (part) => archive.readPart(planned, part));
        await restorer.restore(
          { slot, base, parts: archive.readParts([planned]), endIndex: cut.endOf(slot), sizeBytes: sizeOf(planned) },
          { parts: search.find(selection, table), isRelevant: (body) => selection.isChangedBy(body) },
        );
        status.doneSlots++;
      }
      return restorer.tally.expiredFieldCount ?? 0;
    } finally {
      await restorer?.close();
      removeScratch(directory);
    }
  }

  #createSink(): KeySink {
    const outcomes = this.#outcomes;
    const table = this.#target?.table;
    const selecting: Pick<KeySink, "takes" | "noteExpired"> = {
      takes: (database, record) =>
        this.#selection.matches(record.key) &&
        !isJournal(database, record) &&
        !isWorkKey(record.key.toString("latin1")) &&
        this.#selection.take(database, record.key),
      noteExpired: (database, key) => outcomes.note("expired", database, key),
    };
    if (table !== undefined && !this.#request.dryRun) {
      const [small, large] = [new SmallValueWriter(table), new LargeValueWriter(table)];
      return { ...selecting, write: small.write.bind(small), writeLarge: large.write.bind(large) };
    }
    const preview = async (database: number, values: readonly { readonly key: Buffer }[]) => {
      if (table !== undefined) await table.preview(database, values);
      else for (const { key } of values) outcomes.note("restored", database, key);
    };
    return { ...selecting, write: preview, writeLarge: (database, value) => preview(database, [value]) };
  }

  /**
   * @throws OperatingError if a selected key was refused or may have been evicted, or if a pattern matched no key.
   * Expired keys are not an error.
   */
  async #judge(timeMs: number, history: string): Promise<void> {
    const { match = [], database, dryRun } = this.#request;
    const { missing } = this.#outcomes;
    const { unmatched } = this.#selection;
    const problems: OperatingError[] = [];
    if (missing !== undefined) {
      const message = `${formatKeys(missing.keyCount)} ${dryRun ? "would not" : "could not"} be restored`;
      problems.push(new OperatingError("KeysNotRestored", message));
    }
    const room = !dryRun && this.#outcomes.countOf("restored") > 0 ? this.#target?.room : undefined;
    const losses = room === undefined ? [] : await this.#patience.insist(() => room.findLosses());
    for (const loss of losses.length === 0 && room?.isBlind ? [HIDDEN_EVICTIONS] : losses) {
      problems.push(new OperatingError("KeysEvicted", `restored keys may be missing, because ${loss}`));
    }
    if (this.#target?.lane.target.hasUnconfirmedWrites && (await this.#readHistory()) !== history) {
      const cause = "no follower had confirmed them, and the target may have failed over";
      problems.push(
        new OperatingError("KeysNotRestored", `restored keys may be missing, because ${cause}; run this command again`),
      );
    }
    if (unmatched.length > 0) {
      const where = database === undefined ? "the table" : `database ${database}`;
      const which =
        match.length === 0 ? "" : ` that matches ${unmatched.map((text) => JSON.stringify(text)).join(" or ")}`;
      const remedy = "check the options, or find an earlier moment with 'pika backup history'";
      problems.push(
        new OperatingError("NoMatchingKeys", `${where} had no key${which} at ${formatTime(timeMs)}; ${remedy}`),
      );
    }
    const [first] = problems;
    if (first !== undefined) throw new OperatingError(first.code, problems.map(messageOf).join("; "));
  }
}

/**
 * Checks that the target is open and allows the needed commands, without changing anything.
 * MULTI must be checked in advance: if it were refused later, the pipelined commands after it would run outside a transaction.
 */
async function inspect({ lane, room }: LiveTarget): Promise<void> {
  const { target } = lane;
  const probes = [["TIME"], ["MULTI"], ["EXEC"], ["UNWATCH"], ["WAIT", 0, 1], ["WAITAOF", 0, 0, 1]];
  const denial = (
    await lane.send(target.entry, probes, 0).catch((error: unknown) => {
      lane.disconnect();
      throw error;
    })
  ).find(isError);
  if (denial !== undefined) {
    throw new OperatingError("CommandDenied", `${denial.message}; the user needs the rules ${NEEDED_RULES}`);
  }
  if ((await lane.attempt(() => unlessRefused(readGate(lane)))) === "restoring") {
    const remedy = "let that end first (docs/operations/restore-problems.md#interruptions)";
    throw new OperatingError("TargetClosed", `the target is closed for a restore of the whole table; ${remedy}`);
  }
  await room.begin(false);
}
