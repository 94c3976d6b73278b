/** How far an import is, and the file that keeps it for the next run. The file holds no password and no value. */

import { hash } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { z } from "zod";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { replaceFile } from "../../node/base/files/whole-file.ts";

const count = z.int().nonnegative();

const positionSchema = z.object({
  /** In an import of all databases: the current one, and whether an earlier one lacks keys. */
  database: count.default(0),
  isIncomplete: z.boolean().default(false),
  /** All keys are copied first. Then each is looked for in the target, and copied where it is missing. */
  pass: z.enum(["copy", "check"]),
  /** Identities of the source's masters that this pass has been through, and of the one that `cursor` belongs to. */
  doneMasters: z.array(z.string()).readonly(),
  master: z.string(),
  cursor: z.string().regex(/^(\d+|x[0-9a-f]+(-[0-9a-f]*)?)$/),
  /** Keys of this pass. */
  seen: count,
  copied: count,
  kept: count,
  gone: count,
  /** The keys that the check found in the target, and how many of them it had to copy. */
  present: count,
  late: count,
  /** Keys that the target lacks, and keys whose old value it still has in spite of `--replace`. */
  missing: count,
  stale: count,
  /** The first of both, each with its reason. */
  failures: z.array(z.string()).readonly(),
});

const fileSchema = z.object({
  version: z.literal(1),
  job: z.string(),
  position: positionSchema,
  losses: z.array(z.string()).default([]),
});

/** At most this many lost parts of values are named. */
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
  failures: [],
};

/**
 * Where a run begins in a database. Since an earlier run, the target may have been flushed, or deleted and created again
 * under its name. So copying goes on where it stopped, but the check always covers every key again.
 */
export function findStart(resumed: Position | undefined, database: number, isIncomplete: boolean): Position {
  if (resumed === undefined || database > resumed.database) return { ...START, database, isIncomplete };
  if (database < resumed.database) return { ...START, database, isIncomplete, pass: "check" };
  return { ...(resumed.pass === "check" ? restartCheck(resumed) : resumed), isIncomplete };
}

/** The start of the check. It counts the missing keys again, so only the failures to replace a key stay. */
export function restartCheck(position: Position): Position {
  const counts = { present: 0, missing: 0, failures: position.failures.slice(0, position.stale) };
  return { ...position, pass: "check", ...START_OF_PASS, ...counts };
}

export class Journal {
  readonly path: string;
  /** Parts of copied values that the target lacks. They are saved at once, because a resumed import skips those keys. */
  losses: readonly string[] = [];
  readonly #job: string;
  #position = START;

  /** @param job what is copied where, and how. Without a path the file is named for it, in the working directory. */
  constructor(job: string, path: string | undefined) {
    this.#job = job;
    this.path = path ?? `pika-import-${hash("sha256", job).slice(0, 8)}.json`;
  }

  /** Undefined where there is no file. @throws OperatingError `StateFile` */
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
    this.#position = file.position;
    if (file.job === this.#job) return file.position;
    throw new OperatingError(
      "StateFile",
      `${this.path} belongs to another import (${file.job}): pass another --state-file`,
    );
  }

  /** A crash leaves the old file or the new one. @throws OperatingError `StateFile` */
  write(given: Position): void {
    // While the finished databases are checked again, the file keeps how far the copy had come.
    const position = given.database < this.#position.database ? this.#position : given;
    this.#position = position;
    writeStateFile(this.path, { version: 1, job: this.#job, position, losses: this.losses });
  }

  /** @throws OperatingError `StateFile` */
  noteLoss(text: string): void {
    const named = this.losses.length < NAMED_LOSSES ? text : MORE_LOSSES;
    if (this.losses.includes(text) || this.losses.includes(named)) return;
    this.losses = [...this.losses, named];
    this.write(this.#position);
  }

  remove(): void {
    rmSync(this.path, { force: true });
  }
}

/** A crash leaves the old file or the new one. @throws OperatingError `StateFile` */
export function writeStateFile(path: string, state: object): void {
  try {
    replaceFile(path, `${JSON.stringify(state)}\n`, 0o600);
  } catch (error) {
    const text = `the state cannot be written, pass another --state-file: ${messageOf(error)}`;
    throw new OperatingError("StateFile", text);
  }
}
