/** An import's progress, and the state file from which the next run resumes. The file holds no password. */

import { hash } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { z } from "zod";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { followLinks } from "../../node/base/files/links.ts";
import { replaceFile } from "../../node/base/files/whole-file.ts";
import { type WriteCounters, writeCountersSchema } from "./write-counters.ts";

const count = z.int().nonnegative();

const positionSchema = z.object({
  /** The database that is being imported. `isIncomplete` is true if an earlier database lacks keys in the target. */
  database: count.default(0),
  isIncomplete: z.boolean().default(false),
  /** The `copy` pass copies all keys. The `check` pass then looks up each key in the target, and copies it if it is missing. */
  pass: z.enum(["copy", "check"]),
  /** The scan's progress. `doneMasters` lists the source's masters that are fully scanned. `master` is being scanned, at `cursor`. */
  doneMasters: z.array(z.string()).readonly(),
  master: z.string(),
  cursor: z.string().regex(/^(\d+|x[0-9a-f]+(-[0-9a-f]*)?)$/),
  /** The number of keys that the current pass has listed. */
  seen: count,
  copied: count,
  kept: count,
  gone: count,
  /** The number of keys that the check pass has confirmed in the target. `late` counts those that it had to copy first. */
  present: count,
  late: count,
  /** `missing` counts the keys that the target lacks. `stale` counts the keys that kept their old value despite `--replace`. */
  missing: count,
  stale: count,
  /** The number of `present` keys that the check pass has compared, and not found equal. */
  different: count.default(0),
  /** The first few missing, stale or different keys, each with its reason. */
  failures: z.array(z.string()).readonly(),
});

const fileSchema = z.object({
  version: z.literal(1),
  job: z.string(),
  position: positionSchema,
  losses: z.array(z.string()).default([]),
  sourceCounters: writeCountersSchema.optional(),
});

/** The journal keeps at most this many messages about partly copied values. */
const NAMED_LOSSES = 100;
const MORE_LOSSES = "parts of further keys";

export type Position = z.infer<typeof positionSchema>;

export const START_OF_PASS = { doneMasters: [], master: "", cursor: "0", seen: 0 } as const;

export const START: Position = {
  database: 0,
  isIncomplete: false,
  pass: "copy",
  ...START_OF_PASS,
  copied: 0,
  kept: 0,
  gone: 0,
  present: 0,
  late: 0,
  missing: 0,
  stale: 0,
  different: 0,
  failures: [],
};

/**
 * Returns the position at which a run begins in a database. The copy pass resumes where it stopped.
 * The check pass always starts over, because the target may have been flushed or recreated since the earlier run.
 */
export function findStart(resumed: Position | undefined, database: number, isIncomplete: boolean): Position {
  if (resumed === undefined || database > resumed.database) return { ...START, database, isIncomplete };
  if (database < resumed.database) return { ...START, database, isIncomplete, pass: "check" };
  return { ...(resumed.pass === "check" ? restartCheck(resumed) : resumed), isIncomplete };
}

/**
 * Returns the position at the start of the check pass. Missing and different keys are cleared, because the check finds those again.
 * Failed overwrites (`stale`) are kept, because it cannot detect them.
 */
export function restartCheck(position: Position): Position {
  const counts = { present: 0, missing: 0, different: 0, failures: position.failures.slice(0, position.stale) };
  return { ...position, pass: "check", ...START_OF_PASS, ...counts };
}

export class Journal {
  readonly path: string;
  /**
   * Messages about values that were copied only in part. Each is saved at once, because a resumed import skips those keys and
   * would not find the problem again.
   */
  losses: readonly string[] = [];
  /** The source's write counters from the start of the first run, so that writes between two runs are noticed too. */
  sourceCounters: WriteCounters | undefined;
  readonly #job: string;
  #position = START;

  /**
   * @param job describes the import: source, target and mode.
   * @param path defaults to a file in the working directory, named after a hash of `job`.
   */
  constructor(job: string, path: string | undefined) {
    this.#job = job;
    this.path = path ?? `pika-import-${hash("sha256", job).slice(0, 8)}.json`;
  }

  /** Returns the saved position, or undefined if there is no file. @throws OperatingError `StateFile` */
  read(): Position | undefined {
    let file: z.infer<typeof fileSchema>;
    try {
      file = fileSchema.parse(JSON.parse(readFileSync(this.path, "utf8")));
    } catch (error) {
      if (codeOf(error) === "ENOENT") return undefined;
      const why = codeOf(error) === undefined ? "is not the state of an import" : `cannot be read (${codeOf(error)})`;
      throw new OperatingError(
        "StateFile",
        `${this.path} ${why}: delete it to start over, or pass another --state-file`,
      );
    }
    this.losses = file.losses;
    this.sourceCounters = file.sourceCounters;
    this.#position = file.position;
    if (file.job === this.#job) return file.position;
    throw new OperatingError(
      "StateFile",
      `${this.path} belongs to another import (${file.job}): pass another --state-file`,
    );
  }

  /** Saves the position, replacing the file atomically. @throws OperatingError `StateFile` */
  write(given: Position): void {
    // Never move the saved position back to an earlier database. A run that resumes in database 3 first checks databases 0 to 2
    // again, and must not lose its progress in database 3 meanwhile.
    const position = given.database < this.#position.database ? this.#position : given;
    this.#position = position;
    const { losses, sourceCounters } = this;
    writeStateFile(this.path, { version: 1, job: this.#job, position, losses, sourceCounters });
  }

  /** Saves a message about a partly copied value in the state file. @throws OperatingError `StateFile` */
  noteLoss(text: string): void {
    const named = this.losses.length < NAMED_LOSSES ? text : MORE_LOSSES;
    if (this.losses.includes(text) || this.losses.includes(named)) return;
    this.losses = [...this.losses, named];
    this.write(this.#position);
  }

  remove(): void {
    rmSync(followLinks(this.path), { force: true });
  }
}

/** Replaces a state file atomically. @throws OperatingError `StateFile` */
export function writeStateFile(path: string, state: object): void {
  try {
    replaceFile(path, `${JSON.stringify(state)}\n`, 0o600);
  } catch (error) {
    const text = `the state cannot be written, pass another --state-file: ${messageOf(error)}`;
    throw new OperatingError("StateFile", text);
  }
}
