/** The keys and function libraries that the target of a restore has refused. */

import { z } from "zod";
import { messageOf } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import { andMore } from "../../node/base/text/list-some.ts";
import { countSchema } from "../../node/meta/schemas.ts";
import { formatKeys, quote } from "../../operator/redis/writer/progress.ts";

/**
 * How many refused keys are listed by name.
 * The list is short because it is stored in the journal, which is rewritten every second.
 */
const NAMED_COUNT = 20;
const MAX_REASON_LENGTH = 200;

export const missingSchema = z.object({
  keyCount: countSchema,
  /** How many of the refused keys have no expiry. */
  lastingCount: countSchema,
  libraryCount: countSchema,
  /** The names of the first refused keys and libraries, each with its reason. */
  names: z.array(z.string()).readonly(),
});
export type Missing = z.infer<typeof missingSchema>;

export function missingKey(
  { database, key, isLasting }: { readonly database: number; readonly key: Buffer; readonly isLasting?: boolean },
  cause: unknown,
): Missing {
  const names = [`${nameKey(database, key)}: ${reasonOf(cause)}`];
  return { keyCount: 1, lastingCount: isLasting ? 1 : 0, libraryCount: 0, names };
}

export function missingLibrary(name: string, cause: unknown): Missing {
  const names = [`function library ${JSON.stringify(name)}: ${reasonOf(cause)}`];
  return { keyCount: 0, lastingCount: 0, libraryCount: 1, names };
}

/** Merges two records of refused keys. Undefined means that nothing was refused. */
export function addMissing(one: Missing | undefined, other: Missing | undefined): Missing | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return {
    keyCount: one.keyCount + other.keyCount,
    lastingCount: one.lastingCount + other.lastingCount,
    libraryCount: one.libraryCount + other.libraryCount,
    names: one.names.length < NAMED_COUNT ? [...one.names, ...other.names].slice(0, NAMED_COUNT) : one.names,
  };
}

/** Returns the output lines that list the refused keys and libraries. */
export function listMissing({ keyCount, libraryCount, names }: Missing): string[] {
  const others = andMore(keyCount + libraryCount - names.length);
  return [...names.map((name) => `not restored: ${name}`), ...others];
}

/** Examples: `5 keys`, `0 keys and 1 function library`. */
export function formatContents({ keyCount, libraryCount }: Pick<Missing, "keyCount" | "libraryCount">): string {
  const libraries = ` and ${countOf(libraryCount, "function library")}`;
  return `${formatKeys(keyCount)}${libraryCount === 0 ? "" : libraries}`;
}

export function nameKey(database: number, key: Buffer): string {
  return database === 0 ? quote(key) : `${quote(key)} in database ${database}`;
}

function reasonOf(cause: unknown): string {
  return messageOf(cause).slice(0, MAX_REASON_LENGTH);
}
