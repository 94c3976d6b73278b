/** `pika export`: writes each database of a table to an RDB file. It shows its progress, and prints a summary at the end. */

import { statSync } from "node:fs";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { formatBytes } from "../../node/base/text/format-bytes.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { andMore } from "../../node/base/text/list-some.ts";
import { RDB_VERSION } from "../../node/datatypes/dump/rdb-versions.ts";
import type { ExportOptions } from "../../operator/cli/export-verb.ts";
import { type Address, readAddress } from "../../operator/redis/address.ts";
import { labelWithLogin } from "../../operator/redis/login-label.ts";
import { type ImportDeps, Patience } from "../../operator/redis/patience.ts";
import { Server } from "../../operator/redis/server.ts";
import { identify, type ServerFacts, surveyDatabases } from "../../operator/redis/survey.ts";
import { formatKeys, formatNumber, Progress, quote } from "../../operator/redis/writer/progress.ts";
import { readLibraries } from "../import/functions.ts";
import { describeUnchecked, hasDatabase, inDatabase, introduce } from "../import/import-steps.ts";
import { START_OF_PASS } from "../import/journal.ts";
import { KeyPages, type ScanPosition } from "../import/key-pages.ts";
import { SourceWatch } from "../import/source-watch.ts";
import { type ExportOutcome, KeyExporter } from "./key-exporter.ts";
import { NameSet } from "./name-set.ts";
import { OPCODE } from "./opcodes.ts";
import { OutputFile } from "./output-file.ts";

/** The number of attempts to export a key. A failure can be transient, because the key or its type may have just changed. */
const TRIES = 3;
const NAMED_PROBLEMS = 100;
const NEWER_FORMAT =
  "the file has hashes with field expiries, so it needs Redis 7.4 or later; load it into Valkey with pika import";
const NEEDS_JSON = "the file has JSON documents, so a server without the JSON module refuses all of it";
const SNAPSHOT_REMEDY = "for a consistent file, stop the writers, or export a table that was restored from a backup";
const REMEDIES = { written: SNAPSHOT_REMEDY, unknown: SNAPSHOT_REMEDY };
const KEY_FAILURES = ["Refused", "Changed", "TooLarge"];

/**
 * Returns whether the file has all of the source's data. A failure leaves an existing file at the path unchanged.
 * @throws OperatingError if the export could not begin or continue, or the signal's reason.
 */
export async function runExport(options: ExportOptions, deps: ImportDeps): Promise<boolean> {
  const { signal } = deps;
  if (options.path.includes("://")) {
    throw new OperatingError("InvalidOption", "the second argument is a URL: write pika export URL FILE");
  }
  const address = await labelWithLogin(readAddress("source", options.source), deps);
  signal.throwIfAborted();
  const job = new Export({ options, address, file: new OutputFile(options.path) }, deps);
  const abort = () => job.disconnect(signal.reason);
  signal.addEventListener("abort", abort);
  try {
    return await job.run();
  } finally {
    signal.removeEventListener("abort", abort);
    job.disconnect(new OperatingError("Stopped", "the export has ended"));
    job.file.close();
  }
}

class Export {
  readonly file: OutputFile;
  readonly #options: ExportOptions;
  readonly #address: Address;
  readonly #deps: ImportDeps;
  readonly #patience: Patience;
  readonly #servers: Server[] = [];
  readonly #counts = { written: 0, gone: 0, failed: 0 };
  /** The first NAMED_PROBLEMS messages. `#problemCount` counts all problems. */
  readonly #problems: string[] = [];
  #problemCount = 0;
  #hasDocuments = false;
  /** Names the database that is being written, for messages. */
  #where = "";

  constructor(
    { options, address, file }: { options: ExportOptions; address: Address; file: OutputFile },
    deps: ImportDeps,
  ) {
    this.file = file;
    this.#options = options;
    this.#address = address;
    this.#deps = deps;
    this.#patience = new Patience(options.patienceSeconds, deps);
  }

  async run(): Promise<boolean> {
    const { output, signal } = this.#deps;
    const first = this.#connect(0);
    const facts = await identify(first);
    const watch = new SourceWatch(first, facts);
    await this.#patience.insist(() => watch.begin());
    const named = this.#address.database;
    const others = named === undefined ? await this.#chooseOtherDatabases(first, facts) : [];
    const old = statSync(this.file.path, { throwIfNoEntry: false });
    if (old) output.line(`replacing ${this.file.path}, ${formatBytes(old.size)}, of ${formatTime(old.mtimeMs)}`);
    this.#writeHeader(facts);
    const libraryCount = this.#options.skipsFunctions ? 0 : await this.#writeLibraries(first, facts);
    await this.#writeDatabase(first, facts, named ?? 0);
    for (const database of others) {
      const source = this.#connect(database);
      source.otherNodes = first.otherNodes;
      await this.#writeDatabase(source, facts, database);
      source.close(new OperatingError("Stopped", "the database is written"));
    }
    const scope = { isWhole: named === undefined, remedies: REMEDIES };
    const { result, reasons } = await this.#patience.insist(() => watch.conclude(scope));
    for (const reason of reasons)
      this.#noteProblem(`${result === "failed" ? "not written" : "not checked"}: ${reason}`);
    const { written, gone, failed } = this.#counts;
    if (old?.size && written === 0 && failed > 0) {
      for (const problem of this.#problems) output.line(problem);
      const remedy = "fix the cause, or name another file";
      throw new OperatingError("NotWritten", `no key could be exported, so ${this.file.path} is unchanged; ${remedy}`);
    }
    await this.file.finish(signal);
    const libraries =
      libraryCount === 0 ? "" : ` and ${libraryCount} function ${libraryCount === 1 ? "library" : "libraries"}`;
    const parts = [`wrote ${formatKeys(written)}${libraries} to ${this.file.path}, ${formatBytes(this.file.offset)}`];
    if (gone > 0) parts.push(`${formatNumber(gone)} expired or were deleted meanwhile`);
    if (failed > 0) parts.push(`${formatNumber(failed)} could not be written`);
    output.line(parts.join("; "));
    if (this.file.version > RDB_VERSION) output.line(NEWER_FORMAT);
    if (this.#hasDocuments) output.line(NEEDS_JSON);
    for (const line of [...this.#problems, ...andMore(this.#problemCount - NAMED_PROBLEMS)]) output.line(line);
    return this.#problemCount === 0;
  }

  disconnect(reason: unknown): void {
    for (const server of this.#servers) server.close(reason);
  }

  #connect(database: number): Server {
    this.#deps.signal.throwIfAborted();
    const server = new Server(inDatabase(this.#address, database), this.#deps.clock);
    this.#servers.push(server);
    return server;
  }

  /** Returns the databases other than 0 that have keys and that the user may select, in ascending order. */
  async #chooseOtherDatabases(source: Server, facts: ServerFacts): Promise<number[]> {
    const chosen: number[] = [];
    const { counts, unchecked } = await this.#patience.insist(() => surveyDatabases(source, facts));
    if (unchecked.length > 0) this.#noteProblem(`not checked: ${describeUnchecked("source", unchecked)}`);
    for (const [database, keyCount] of counts) {
      if (database === 0) continue;
      if (await this.#patience.insist(() => hasDatabase(source, facts, database))) chosen.push(database);
      else {
        this.#counts.failed += keyCount;
        this.#noteProblem(`not written: database ${database}: the source refuses to select it`);
      }
    }
    return chosen.sort((one, other) => one - other);
  }

  #writeHeader({ product, version }: ServerFacts): void {
    const { file } = this;
    file.requireVersion(RDB_VERSION);
    const aux = {
      ...(product === "Pika cluster" && { "pika-cluster-ver": version }),
      ctime: Math.floor(this.#deps.clock.wallMs() / 1000),
    };
    for (const pair of Object.entries(aux)) {
      file.fields.bytes.u8(OPCODE.aux);
      for (const text of pair) file.string(Buffer.from(String(text)));
    }
  }

  /** Returns the number of function libraries that it wrote. */
  async #writeLibraries(source: Server, facts: ServerFacts): Promise<number> {
    const { libraries, failures } = await this.#patience.insist(() => readLibraries(source, facts));
    for (const failure of failures) this.#noteProblem(`not written: ${failure}`);
    for (const code of libraries.values()) {
      this.file.fields.bytes.u8(OPCODE.library);
      this.file.string(code);
    }
    return libraries.size;
  }

  async #writeDatabase(source: Server, facts: ServerFacts, database: number): Promise<void> {
    const { clock, output, signal } = this.#deps;
    const { file } = this;
    const totalKeys = await this.#patience.insist(() => introduce(source, facts, output));
    this.#where = database === 0 ? "" : ` in database ${database}`;
    file.fields.bytes.u8(OPCODE.database);
    file.fields.length(database);
    const countDone = () => this.#counts.written + this.#counts.gone + this.#counts.failed;
    const doneBefore = countDone();
    const progress = new Progress(clock, () => ({
      phase: "exporting",
      unit: "keys",
      done: countDone() - doneBefore,
      total: totalKeys,
      bytes: file.offset,
    }));
    const onFlaw = (key: Buffer, flaw: string) => this.#noteProblem(`warning: ${quote(key)}${this.#where}: ${flaw}`);
    const onDocument = () => {
      this.#hasDocuments = true;
    };
    const exporter = new KeyExporter(source, facts, { file, clock, onDocument, onFlaw });
    const pages = new KeyPages(source, facts);
    const listed = new NameSet(file.path);
    let hasGaps = false;
    const hideProgress = progress.show(output);
    try {
      for (let position: ScanPosition = START_OF_PASS; ;) {
        const page = await this.#patience.insist(() => pages.read(position));
        if (page === undefined) break;
        if (page.gap !== undefined) {
          hasGaps = true;
          this.#noteProblem(`not written${this.#where}: ${page.gap}`);
        }
        const large = await this.#writeSmall(
          exporter,
          page.keys.filter((key) => listed.add(key)),
        );
        for (const key of large) await this.#writeLarge(exporter, key);
        await file.settle(signal);
        position = page.next;
      }
      if (hasGaps) this.#counts.failed += Math.max(0, totalKeys - (countDone() - doneBefore));
    } finally {
      hideProgress();
      listed.close();
    }
  }

  /** Writes the small values. Returns the keys for `#writeLarge`: those with large values, and those that failed here. */
  async #writeSmall(exporter: KeyExporter, all: readonly Buffer[]): Promise<readonly Buffer[]> {
    const large: Buffer[] = [];
    const write = async (key: Buffer) => {
      const outcome = await exporter.writeSmall(key).catch((error: unknown) => {
        if (KEY_FAILURES.includes(codeOf(error) ?? "")) return "large" as const;
        throw error;
      });
      if (outcome === "large") large.push(key);
      else this.#counts[outcome]++;
    };
    for (let keys = all; keys.length > 0;) {
      const results = await Promise.allSettled(keys.map(write));
      const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
      if (errors.length < keys.length) this.#patience.noteSuccess();
      keys = keys.filter((_, index) => results[index]?.status === "rejected");
      if (errors.length > 0)
        await this.#patience.waitAfter(errors.find((error) => codeOf(error) !== "Interrupted") ?? errors[0]);
    }
    return large;
  }

  async #writeLarge(exporter: KeyExporter, key: Buffer): Promise<void> {
    let outcome: ExportOutcome | undefined;
    let failure: unknown;
    for (let triesLeft = TRIES; triesLeft > 0 && outcome === undefined; triesLeft--) {
      try {
        outcome = await this.#patience.insist(() => exporter.writeLarge(key));
      } catch (error) {
        if (!KEY_FAILURES.includes(codeOf(error) ?? "")) throw error;
        failure = error;
        if (codeOf(error) === "Changed") outcome = await this.#patience.insist(() => exporter.writeAtOnce(key));
      }
    }
    if (outcome === "written" || outcome === "gone") this.#counts[outcome]++;
    else {
      this.#counts.failed++;
      this.#noteProblem(`not written: ${quote(key)}${this.#where}: ${messageOf(failure)}`);
    }
  }

  #noteProblem(line: string): void {
    if (this.#problemCount++ < NAMED_PROBLEMS) this.#problems.push(line);
  }
}
