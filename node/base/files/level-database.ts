/**
 * LevelDB with bytes as keys and values. This is the only file that imports the package classic-level. A single manager's
 * metadata (store/embedded-store.ts) are kept in such a database, and a node converts one (storage/level-reader.ts).
 */

import { type BatchOperation, ClassicLevel, type DatabaseOptions } from "classic-level";
import { codeOf, messageOf } from "../errors.ts";

export type LevelDatabase = ClassicLevel<Buffer, Buffer>;
export type LevelOperation = BatchOperation<LevelDatabase, Buffer, Buffer>;

/** The database in a directory, which is made if it is missing. The caller awaits its `open`. */
export function createLevelDatabase(location: string, tuning: DatabaseOptions<Buffer, Buffer> = {}): LevelDatabase {
  return new ClassicLevel(location, { ...tuning, keyEncoding: "buffer", valueEncoding: "buffer" });
}

/**
 * Joins the messages and the codes of an error and all its causes. classic-level wraps its errors, so LevelDB's own message is
 * often only in a cause.
 */
export function explainLevelError(thrown: unknown): { readonly text: string; readonly code: string } {
  const chain = [thrown];
  for (let at = thrown; at instanceof Error && at.cause instanceof Error; at = at.cause) chain.push(at.cause);
  return { text: chain.map(messageOf).join(": "), code: chain.map((error) => ` ${codeOf(error) ?? ""}`).join("") };
}
