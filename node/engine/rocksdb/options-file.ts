/**
 * Repairs a database whose newest OPTIONS file is missing or unreadable, as after a kill during its first opening.
 * The addon refuses to open such a database, so the file is replaced with a minimal version.
 * That is safe, because every opening passes the options again and writes a new file.
 */

import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { replaceFile } from "../../base/files/whole-file.ts";

const LEAST_OPTIONS = `[Version]
  rocksdb_version=10.0.0
  options_file_version=1.1
[DBOptions]
[CFOptions "default"]
`;

/** Calls `open`, and calls it again with a new OPTIONS file if it fails because of that file. */
export function openWithOptionsFile<Database>(location: string, open: () => Database): Database {
  try {
    return open();
  } catch (error) {
    if (!messageOf(error).startsWith("Failed to load persisted column family options")) throw error;
  }
  for (const name of readdirSync(location)) if (name.startsWith("OPTIONS-")) rmSync(join(location, name));
  replaceFile(join(location, "OPTIONS-000001"), LEAST_OPTIONS);
  return open();
}
