/**
 * Reads all complete base copies and all log objects of a table, and finds which moments can be restored.
 * An archiver may run meanwhile. Its new objects are not read, and the objects that its retention deletes are not reported.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type CatalogTable, nameSome, readNewestLog } from "./catalog.ts";
import { skipIdleLogs } from "./checks/idle-logs.ts";
import { confirmParts } from "./confirm-moment.ts";
import { momentsOf, type StoredBase, sortForWalk } from "./core/chain.ts";
import { type CheckedBase, type CheckedLog, CoverageWalk, type Gap } from "./core/coverage.ts";
import { type MomentPlace, placeOf } from "./core/named-place.ts";
import { covers, formatSpans, intersect, type Spans, subtract } from "./core/spans.ts";
import { type ListedBase, listBases, orDamage, readBase, readObject, SMALL_READS } from "./documents.ts";
import { listLogsBackwards, readLogHeader } from "./log-reader.ts";
import { baseDoneKey, basePartKey, basesFolder, logFolder, namedBackupKey } from "./names.ts";
import { checkLog, checkPart } from "./object-checks.ts";
import { type NamedBackup, unpackLogHeader } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";

const PARALLEL_READS = 8;
/** Problems beyond this number are counted but not listed. */
const MAX_PROBLEMS = 1000;

export interface ArchiveProblem {
  /** The key of the affected object. If the key of a missing object is unknown, this names its folder or the next object. */
  readonly key: string;
  readonly problem: string;
}

export interface TableVerdict {
  /** `restorable` and `lost` together make up the table's windows. */
  readonly restorable: Spans;
  readonly lost: Spans;
  readonly backups: readonly { readonly name: string; readonly timeMs: number; readonly isRestorable: boolean }[];
  readonly problems: readonly ArchiveProblem[];
  readonly problemCount: number;
}

export interface VerifyOptions extends CatalogTable, StoreCall {
  /** The named backups of the table's cluster. */
  readonly backups: readonly NamedBackup[];
  readonly onRead: (sizeBytes: number) => void;
  /** The moments to verify. Default: the windows of the newest log object, minus the moments that retention removes meanwhile. */
  readonly windows?: Spans;
  /**
   * If set, only the parts and log objects with these keys are read in full.
   * The other objects are checked by listings and headers.
   */
  readonly onlyBodiesOf?: ReadonlySet<string>;
}

interface NamedWalk {
  readonly backup: NamedBackup;
  readonly place: MomentPlace;
  readonly walk: CoverageWalk;
  isStarted: boolean;
}

/**
 * Returns the time at which to verify a named backup.
 * For a backup with log positions, this is the time of its newest base copy,
 * because CoverageWalk ignores copies after the given time.
 */
function walkTimeOf({ timeMs, ends }: MomentPlace): number {
  return ends?.reduce((latest, { baseMs = 0 }) => Math.max(latest, baseMs), 0) ?? timeMs;
}

export function problemOf(damage: OperatingError): ArchiveProblem {
  return { key: String(damage.data.key), problem: String(damage.data.problem) };
}

class TableCheck {
  readonly #store: ObjectStore;
  readonly #options: VerifyOptions;
  readonly #call: StoreCall;
  readonly #problems = new Map<string, string>();
  #problemCount = 0;
  #listed: ReadonlyMap<number, readonly ListedBase[]> = new Map();
  readonly #bases = new Map<number, CheckedBase[]>();
  /** The complete base copies (those with a done.json), as `<slot>/<timeMs>` strings. */
  readonly #done = new Set<string>();
  /**
   * The missing base copies: a checkpoint refers to them, but they have no done.json.
   * `untilMs` is the latest moment that refers to the copy.
   */
  readonly #absent = new Map<string, { readonly slot: number; readonly timeMs: number; readonly untilMs: number }>();

  constructor(store: ObjectStore, options: VerifyOptions) {
    this.#store = store;
    this.#options = options;
    this.#call = { signal: options.signal };
  }

  async run(): Promise<TableVerdict> {
    const { folder, backups } = this.#options;
    const { log: newest, damage } = await readNewestLog(this.#store, folder, this.#call);
    for (const error of damage) this.#report(problemOf(error));
    await this.#checkBases();
    const walk = new CoverageWalk(this.#bases);
    const named = backups.flatMap((backup) =>
      backup.tables
        .filter((table) => table.folder === folder)
        .map((saved) => ({
          backup,
          place: placeOf(backup, saved),
          walk: new CoverageWalk(this.#bases),
          isStarted: false,
        })),
    );
    let windows: Spans = this.#options.windows ?? newest?.header.windows ?? [];
    if (newest !== undefined) await this.#walkLogs(newest.key, { walk, windows, named });
    if (this.#options.windows === undefined) {
      const { log: latest } = await readNewestLog(this.#store, folder, this.#call);
      windows = subtract(windows, [{ fromMs: 0, untilMs: (latest?.header.windows[0]?.fromMs ?? 0) - 1 }]);
    }
    this.#reportAbsentBases(windows[0]?.fromMs ?? Number.POSITIVE_INFINITY);
    this.#reportGaps(walk.gaps.filter(({ moments }) => intersect(moments, windows).length > 0));
    const verdicts = (await Array.fromAsync(named, (one) => this.#judge(one))).flat();
    const restorable = intersect(walk.restorable, windows);
    const lost = subtract(windows, restorable);
    if (lost.length > 0 && this.#problemCount === 0) {
      this.#report({ key: logFolder(folder), problem: `no log object leads to ${formatSpans(lost)}` });
    }
    const problems = [...this.#problems].map(([key, problem]) => ({ key, problem }));
    return { restorable, lost, backups: verdicts, problems, problemCount: this.#problemCount };
  }

  #report({ key, problem }: ArchiveProblem): void {
    if (this.#problems.has(key)) return;
    if (this.#problemCount++ < MAX_PROBLEMS) this.#problems.set(key, problem);
  }

  async #checkBases(): Promise<void> {
    this.#listed = await listBases(this.#store, this.#options.folder, this.#call);
    const read = async (listed: ListedBase) => ({
      listed,
      base: await orDamage(readBase(this.#store, listed, this.#call)),
    });
    const complete: StoredBase[] = [];
    for await (const { listed, base } of readAhead([...this.#listed.values()].flat(), SMALL_READS, read)) {
      if (base === undefined) continue;
      this.#done.add(`${listed.slot}/${listed.timeMs}`);
      if (base instanceof OperatingError) this.#report(problemOf(base));
      else complete.push(base);
    }
    for (const base of sortForWalk(complete)) {
      const checked = await this.#checkBase(base);
      const ofSlot = this.#bases.getOrInsert(base.copy.slot, []);
      if (checked !== undefined) ofSlot.push(checked);
    }
  }

  /** Checks the parts of a base copy. Returns undefined if retention deleted the copy meanwhile. */
  async #checkBase(base: StoredBase): Promise<CheckedBase | undefined> {
    const { folder, copy } = base;
    const check = async (part: number) => {
      const object = await readObject(this.#store, basePartKey(folder, part), this.#call);
      this.#options.onRead(object.bytes.length);
      return checkPart(object, copy, part);
    };
    const problems: ArchiveProblem[] = [];
    let entryCount = 0;
    const parts = [...Array(copy.partCount).keys()].filter((part) => this.#readsBody(basePartKey(folder, part)));
    for await (const result of readAhead(parts, PARALLEL_READS, (part) => orDamage(check(part)))) {
      if (result instanceof OperatingError) problems.push(problemOf(result));
      else entryCount += result;
    }
    const key = baseDoneKey(folder);
    if (parts.length < copy.partCount) {
      const damage = await orDamage(confirmParts(this.#store, base, this.#call));
      if (damage instanceof OperatingError) problems.push(problemOf(damage));
    } else if (problems.length === 0 && entryCount !== copy.entryCount) {
      problems.push({ key, problem: `it counts ${copy.entryCount} entries, and the parts have ${entryCount}` });
    }
    if (problems.length > 0 && (await this.#store.get(key, this.#call)) === undefined) return undefined;
    for (const problem of problems) this.#report(problem);
    return { ...base, isIntact: problems.length === 0 };
  }

  #readsBody(key: string): boolean {
    return this.#options.onlyBodiesOf?.has(key) ?? true;
  }

  async #readLog(key: string): Promise<CheckedLog | undefined> {
    if (!this.#readsBody(key)) {
      const header = await orDamage(readLogHeader(this.#store, key, this.#call));
      if (!(header instanceof OperatingError)) return header && { key, header, crcs: "unread" };
      this.#report(problemOf(header));
      return undefined;
    }
    const bytes = await this.#store.get(key, this.#call);
    if (bytes === undefined) return undefined;
    this.#options.onRead(bytes.length);
    const crcs = await orDamage(checkLog({ key, bytes }, this.#options.table));
    if (crcs instanceof OperatingError) this.#report(problemOf(crcs));
    const header = await orDamage(unpackLogHeader({ key, bytes }));
    if (header instanceof OperatingError) return undefined;
    return { key, header, crcs: crcs instanceof OperatingError ? undefined : crcs };
  }

  async #walkLogs(
    from: string,
    { walk, windows, named }: { readonly walk: CoverageWalk; readonly windows: Spans; readonly named: NamedWalk[] },
  ): Promise<void> {
    const { folder, onlyBodiesOf } = this.#options;
    const all = listLogsBackwards(this.#store, folder, { ...this.#call, from });
    const kept = onlyBodiesOf?.union(new Set(named.map(({ place }) => place.logKey)));
    const logs = kept === undefined ? all : skipIdleLogs(this.#store, all, { ...this.#call, kept });
    const starting = Map.groupBy(named, ({ place }) => place.logKey);
    let open: NamedWalk[] = [];
    for await (const log of readAhead(logs, PARALLEL_READS, ({ key }) => this.#readLog(key))) {
      if (log === undefined) continue;
      const moments = intersect(momentsOf(log.header), windows);
      if (moments.length > 0) {
        walk.start(log, moments);
        this.#noteAbsentBases(log, moments.at(-1)?.untilMs ?? 0);
      }
      walk.visit(log);
      for (const one of starting.get(log.key) ?? []) {
        one.isStarted = true;
        const timeMs = walkTimeOf(one.place);
        one.walk.start(log, [{ fromMs: timeMs, untilMs: timeMs }], one.place.ends);
        open.push(one);
      }
      for (const one of open) one.walk.visit(log);
      open = open.filter((one) => one.walk.gaps.length > 0);
    }
  }

  #noteAbsentBases({ header }: CheckedLog, untilMs: number): void {
    for (const [slot, { base }] of header.slots.entries()) {
      const name = `${slot}/${base.timeMs}`;
      const isKnown = base.timeMs === 0 || this.#done.has(name) || this.#absent.has(name);
      if (!isKnown) this.#absent.set(name, { slot, timeMs: base.timeMs, untilMs });
    }
  }

  #reportAbsentBases(fromMs: number): void {
    for (const { slot, timeMs, untilMs } of this.#absent.values()) {
      if (untilMs < fromMs) continue;
      const listed = this.#listed.get(slot)?.find((base) => base.timeMs === timeMs);
      const copy = `${basesFolder(this.#options.folder)} (slot ${slot}, ${formatTime(timeMs)})`;
      if (listed === undefined) this.#report({ key: copy, problem: "the base copy is missing" });
      else this.#report({ key: baseDoneKey(listed.folder), problem: "it is missing" });
    }
  }

  #reportGaps(gaps: readonly Gap[]): void {
    for (const [key, some] of Map.groupBy(gaps, ({ beforeKey }) => beforeKey)) {
      const entries = nameSome(some.map(({ slot, needed }) => `entry ${needed.index} of slot ${slot}`));
      this.#report({ key, problem: `a log object or base copy before it is missing or damaged, which had ${entries}` });
    }
  }

  /** Returns the result for one named backup, or an empty list if retention deleted the backup meanwhile. */
  async #judge({ backup, place, walk, isStarted }: NamedWalk): Promise<TableVerdict["backups"]> {
    const { name, timeMs } = backup;
    if (covers(walk.restorable, walkTimeOf(place))) return [{ name, timeMs, isRestorable: true }];
    if ((await this.#store.get(namedBackupKey(this.#options.table.clusterId, name), this.#call)) === undefined)
      return [];
    if (!isStarted) this.#report({ key: place.logKey, problem: "it is missing" });
    this.#reportGaps(walk.gaps);
    return [{ name, timeMs, isRestorable: false }];
  }
}

/**
 * Verifies one table. Damage is reported in the result, not thrown.
 * @throws OperatingError ArchiveTooNew, or an error of the store.
 */
export function verifyTable(store: ObjectStore, options: VerifyOptions): Promise<TableVerdict> {
  return new TableCheck(store, options).run();
}
