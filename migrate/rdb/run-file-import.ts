/** `pika import FILE`: checks the target and the whole file, then copies each database as an import from a server does. */

import { resolve } from "node:path";
import { OperatingError } from "../../node/base/errors.ts";
import { formatBytes } from "../../node/base/text/format-bytes.ts";
import { DRY_RUN_END } from "../../node/meta/safety/step-plan.ts";
import { checkNone, checkThat } from "../../node/meta/safety/verdict.ts";
import type { FileImportOptions } from "../../operator/cli/import-verb.ts";
import { type Address, readAddress } from "../../operator/redis/address.ts";
import { labelWithLogin } from "../../operator/redis/login-label.ts";
import { type ImportDeps, Patience } from "../../operator/redis/patience.ts";
import { Server } from "../../operator/redis/server.ts";
import { formatKeys, Progress } from "../../operator/redis/writer/progress.ts";
import { RoomWatch } from "../../operator/redis/writer/target-room.ts";
import type { TargetPlan } from "../../operator/redis/writer/values.ts";
import { loadLibraries } from "../import/functions.ts";
import {
  announce,
  checkEvictions,
  type DatabaseOutcome,
  hasDatabase,
  importDatabase,
  inDatabase,
  introduce,
  loadDurably,
  noteLossesIn,
  report,
  reportFunctions,
} from "../import/import-steps.ts";
import { findStart, Journal } from "../import/journal.ts";
import { preflightTarget } from "../import/preflight.ts";
import { TargetSyncs } from "../import/target-syncs.ts";
import { findLaterWrites, findRdbFile } from "./append-only.ts";
import { refuseSnapshotPath } from "./dragonfly-files.ts";
import { DamagedFile } from "./file-cursor.ts";
import { FileKeys } from "./file-keys.ts";
import { type FileSurvey, type SurveyDeps, surveyFile } from "./file-survey.ts";
import { type ImportedFile, InputFile } from "./input-file.ts";
import { isGzip, UnpackedFile } from "./unpacked-file.ts";

const NOTHING_WRITTEN = "Nothing was written to the target";
/** A prefix for messages whose offsets refer to the unpacked contents of a gzip file. */
const UNPACKED = "(unpacked)";

/**
 * Imports an RDB file, and returns whether the target now has all of its data.
 * Each database is copied under the same number, unless the user names a source or target database.
 * @throws OperatingError if the import could not begin or continue, or the signal's reason.
 */
export async function runFileImport(options: FileImportOptions, deps: ImportDeps): Promise<boolean> {
  const { signal } = deps;
  const address = await labelWithLogin(readAddress("target", options.target), deps);
  signal.throwIfAborted();
  refuseSnapshotPath(options.path);
  const path = findRdbFile(options.path);
  const packed = new InputFile(path);
  const file = isGzip(packed) ? new UnpackedFile(packed) : packed;
  const job = new FileImport({ options: { ...options, path }, address, file }, deps);
  const abort = () => job.close(signal.reason);
  signal.addEventListener("abort", abort);
  try {
    return await job.run();
  } finally {
    signal.removeEventListener("abort", abort);
    job.close(new OperatingError("Stopped", "the import has ended"));
    for (const one of new Set([file, packed])) one.close();
  }
}

class FileImport {
  readonly #options: FileImportOptions;
  readonly #address: Address;
  readonly #file: ImportedFile;
  readonly #deps: ImportDeps;
  readonly #patience: Patience;
  /** The connection to the database that the target's URL names. */
  readonly #target: Server;
  /** The connection to the target database that is being written. */
  #current: Server | undefined;
  readonly #room: RoomWatch;

  constructor(
    { options, address, file }: { options: FileImportOptions; address: Address; file: ImportedFile },
    deps: ImportDeps,
  ) {
    this.#options = options;
    this.#address = address;
    this.#file = file;
    this.#deps = deps;
    this.#patience = new Patience(options.patienceSeconds, deps);
    this.#target = new Server(address, deps.clock);
    this.#room = new RoomWatch(address, deps.clock);
  }

  async run(): Promise<boolean> {
    const { output } = this.#deps;
    const { path, database, isReplacing, skipsFunctions, stateFile } = this.#options;
    const plan = await preflightTarget(this.#target);
    const survey = await this.#check();
    output.line(`source: ${path}, ${describe(survey, this.#file.sizeBytes)}`);
    // Identify the import by the file's checksum too.
    // Otherwise, a new file at the same path would be resumed at the old file's offset.
    const source = `${resolve(path)} (${survey.checksum.toString(16)})${database === undefined ? "" : `/${database}`}`;
    const journal = new Journal(`${source} to ${this.#address.label}${isReplacing ? ", replacing" : ""}`, stateFile);
    const { copied, leftOut } = await this.#chooseDatabases(survey, plan);
    const readLaterWrites = () => findLaterWrites(path, survey.aux.get("aof-base") === "1");
    const laterAtStart = readLaterWrites();
    if (laterAtStart !== undefined) output.line(`not copied: ${laterAtStart}`);
    for (const line of leftOut) output.line(line);
    const syncs = new TargetSyncs(this.#room.server, plan.target, journal.read() !== undefined);
    const { hasAllKeys, outcomes } = await this.#copyDatabases(copied, { survey, plan, journal, syncs });
    if (this.#options.isDryRun) {
      output.line(DRY_RUN_END);
      return true;
    }
    const load = () => loadLibraries(this.#target, plan.target, { libraries: survey.libraries, isReplacing });
    const loadAll = () => loadDurably(load, { target: this.#target, syncs });
    const libraries = skipsFunctions ? [] : reportFunctions(await this.#patience.insist(loadAll), output);
    const damage = survey.damage === undefined ? [] : [`whatever is lost because ${path} ${survey.damage}`];
    const later = readLaterWrites() ?? laterAtStart ?? [];
    for (const what of survey.ignored) output.line(`ignored: ${what}`);
    const verdict = {
      keys: checkThat(hasAllKeys),
      values: checkNone(journal.losses),
      functions: checkNone(libraries),
      durability: syncs.check,
      evictions: await this.#patience.insist(() => checkEvictions(this.#room, outcomes)),
      file: checkNone([...survey.losses, ...damage].concat(later)),
      databases: checkThat(leftOut.length === 0 || database !== undefined),
    };
    for (const line of syncs.takeNotices()) output.line(line);
    const isComplete = report(verdict, output);
    for (const line of leftOut) output.line(line);
    journal.remove();
    return isComplete;
  }

  close(reason: unknown): void {
    this.#target.close(reason);
    this.#current?.close(reason);
    this.#room.close(reason);
  }

  async #check(): Promise<FileSurvey> {
    const { path, isSalvaging } = this.#options;
    const file = this.#file;
    const unpacked = file instanceof UnpackedFile ? file : undefined;
    try {
      if (unpacked) await this.#showPhase("unpacking the file", unpacked.packedBytes, (deps) => unpacked.unpack(deps));
      const survey = await this.#showPhase("checking the file", file.sizeBytes, (deps) => surveyFile(file, deps));
      file.refuseChange();
      survey.damage = unpacked?.damage ?? (unpacked && survey.damage ? `${UNPACKED} ${survey.damage}` : survey.damage);
      if (survey.damage === undefined || isSalvaging) return survey;
      const remedy = `Use an intact copy, or pass --salvage to import the ${formatKeys(countKeys(survey))} that can be read`;
      throw new OperatingError("DamagedFile", `${path} ${survey.damage}. ${NOTHING_WRITTEN}. ${remedy}.`);
    } catch (error) {
      if (!(error instanceof DamagedFile)) throw error;
      const problem = unpacked?.damage ?? (unpacked ? `${UNPACKED} ${error.message}` : error.message);
      throw new OperatingError("DamagedFile", `${path} ${problem}. ${NOTHING_WRITTEN}.`);
    }
  }

  async #showPhase<Result>(phase: string, total: number, work: (deps: SurveyDeps) => Promise<Result>): Promise<Result> {
    const { clock, output, signal } = this.#deps;
    let done = 0;
    const onProgress = (offset: number) => {
      done = offset;
    };
    const hideProgress = new Progress(clock, () => ({ phase, unit: "bytes", done, total })).show(output);
    return await work({ signal, onProgress }).finally(hideProgress);
  }

  async #chooseDatabases({ databases }: FileSurvey, plan: TargetPlan) {
    const { database } = this.#options;
    const isForAll = database === undefined && this.#address.database === undefined;
    const copied = [database ?? 0];
    const names: string[] = [];
    for (const [number, { keyCount }] of [...databases].sort(([one], [other]) => one - other)) {
      if (number === copied[0]) continue;
      if (isForAll && (await this.#patience.insist(() => hasDatabase(this.#target, plan.target, number))))
        copied.push(number);
      else names.push(`${number} (${formatKeys(keyCount)})`);
    }
    const line = `not copied: the source's database ${names.join(", ")}${isForAll ? ", which the target does not have" : ""}`;
    const remedy = "pass --source-database N to copy database N, or --source-database 0 if only that one is wanted";
    return { copied, leftOut: names.length === 0 ? [] : [database === undefined ? `${line}; ${remedy}` : line] };
  }

  async #copyDatabases(
    databases: readonly number[],
    { survey, plan, journal, syncs }: { survey: FileSurvey; plan: TargetPlan; journal: Journal; syncs: TargetSyncs },
  ): Promise<{ readonly hasAllKeys: boolean; readonly outcomes: readonly DatabaseOutcome[] }> {
    const { clock, output, signal } = this.#deps;
    const resumed = journal.read();
    let isIncomplete = resumed?.isIncomplete ?? false;
    const outcomes: DatabaseOutcome[] = [];
    await this.#patience.insist(() => this.#room.begin(resumed !== undefined));
    for (const database of databases) {
      signal.throwIfAborted();
      const target = database === databases[0] ? this.#target : new Server(inDatabase(this.#address, database), clock);
      this.#current = target;
      target.otherNodes = this.#target.otherNodes;
      const keyCount = await this.#patience.insist(() => introduce(target, plan.target, output));
      announce({ ...this.#options, source: this.#options.path, target, keyCount }, output);
      if (resumed?.database === database) output.line(`resuming from ${journal.path}`);
      const onLoss = noteLossesIn(journal, database);
      const keys = new FileKeys({ file: this.#file, survey, database }, { target, plan, clock, signal, onLoss });
      const job = {
        target,
        targetFacts: plan.target,
        journal,
        syncs,
        patience: this.#patience,
        pages: keys,
        copier: keys,
        isReplacing: this.#options.isReplacing,
        from: findStart(resumed, database, isIncomplete),
        totalKeys: survey.databases.get(database)?.keyCount ?? 0,
        goneText: "had expired or were empty",
        close: (reason: unknown) => this.close(reason),
      };
      if (!this.#options.isDryRun) outcomes.push(await importDatabase(job, this.#deps));
      isIncomplete ||= outcomes.some(({ hasAllKeys }) => !hasAllKeys);
      if (target !== this.#target) target.close(new OperatingError("Stopped", "the database is copied"));
    }
    return { hasAllKeys: !isIncomplete, outcomes };
  }
}

function countKeys({ databases }: FileSurvey): number {
  return databases.values().reduce((sum, { keyCount }) => sum + keyCount, 0);
}

/** Example: `RDB version 10 of Redis 7.0.15, saved at 2026-01-31T12:00:00Z, 1.2 GB, 5 keys`. */
function describe(survey: FileSurvey, sizeBytes: number): string {
  const { dialect, aux, hasChecksum, damage } = survey;
  const writers = {
    "pika-cluster-ver": "Pika cluster",
    "df-ver": "Dragonfly",
    "valkey-ver": "Valkey",
    "redis-ver": "Redis",
  };
  const [writer = ""] = Object.entries(writers).flatMap(([name, product]) => {
    const version = aux.get(name)?.replace(/^df-v?/, "") ?? "";
    return /^[\w.+-]{1,32}$/.test(version) ? [` of ${product} ${version}`] : [];
  });
  const seconds = aux.get("ctime") ?? "";
  const time = /^\d{1,11}$/.test(seconds)
    ? new Date(1000 * Number(seconds)).toISOString().replace(".000", "")
    : undefined;
  return [
    `RDB version ${dialect.version}${writer}`,
    ...(time === undefined ? [] : [`saved at ${time}`]),
    formatBytes(sizeBytes),
    formatKeys(countKeys(survey)),
    ...(hasChecksum || damage !== undefined ? [] : ["no checksum"]),
  ].join(", ");
}
