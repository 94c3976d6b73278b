/**
 * Builds the keys of an archive's objects (docs/formats/archive.md). Numbers are padded, so keys sort by time.
 *
 *   <cluster>/backups/<name>.json
 *   <cluster>/checks/<number>-<run>
 *   <cluster>/<table id>-<hash seed>/table.json
 *   <cluster>/<table id>-<hash seed>/settings/<time>-<run>.json
 *   <cluster>/<table id>-<hash seed>/base/<slot>/<time>-<run>/<part>
 *   <cluster>/<table id>-<hash seed>/base/<slot>/<time>-<run>/done.json
 *   <cluster>/<table id>-<hash seed>/log/<time>-<run>
 *
 * <run> is the random id of the archiver process. Folders end with `/`.
 * A table's folder includes its hash seed, because a table id can be reused after the cluster's metadata was restored.
 */

/** The time and the archiver id that together form the name of a log object or a base copy. */
export interface Stamp {
  readonly timeMs: number;
  /** The archiver process's id: 16 hex digits, chosen at random at its start. It keeps two archivers from writing the same key. */
  readonly run: string;
}

const TIME_DIGITS = 14;
const STAMP = /^(\d{14})-([0-9a-f]{16})$/;

function padded(value: number, digits: number): string {
  return String(value).padStart(digits, "0");
}

function stampName({ timeMs, run }: Stamp): string {
  return `${padded(timeMs, TIME_DIGITS)}-${run}`;
}

/** Parses the time and the archiver's id from the last segment of a key. Returns undefined if the segment has another format. */
export function parseStamp(key: string): Stamp | undefined {
  const match = STAMP.exec(key.slice(key.lastIndexOf("/") + 1));
  return match === null ? undefined : { timeMs: Number(match[1]), run: match[2] as string };
}

export function namedBackupsFolder(clusterId: string): string {
  return `${clusterId}/backups/`;
}

export function namedBackupKey(clusterId: string, name: string): string {
  return `${namedBackupsFolder(clusterId)}${name}.json`;
}

export function checksFolder(clusterId: string): string {
  return `${clusterId}/checks/`;
}

export function checkRecordKey(clusterId: string, stamp: Stamp): string {
  return `${checksFolder(clusterId)}${stampName(stamp)}`;
}

export function tableFolder(clusterId: string, table: { readonly id: number; readonly hashSeed: string }): string {
  return `${clusterId}/${table.id}-${table.hashSeed}/`;
}

export function tableKey(table: string): string {
  return `${table}table.json`;
}

export function settingsFolder(table: string): string {
  return `${table}settings/`;
}

export function settingsKey(table: string, stamp: Stamp): string {
  return `${settingsFolder(table)}${stampName(stamp)}.json`;
}

export function logFolder(table: string): string {
  return `${table}log/`;
}

export function logKey(table: string, stamp: Stamp): string {
  return `${logFolder(table)}${stampName(stamp)}`;
}

/** Returns the key after which a listing must start to get the log objects from `timeMs` on. */
export function logKeyBefore(table: string, timeMs: number): string {
  return `${logFolder(table)}${padded(timeMs, TIME_DIGITS)}`;
}

/** Returns the highest key that a log object with the time `timeMs` can have. */
export function lastLogKey(table: string, timeMs: number): string {
  return logKey(table, { timeMs, run: "f".repeat(16) });
}

export function basesFolder(table: string): string {
  return `${table}base/`;
}

export function slotFolder(table: string, slot: number): string {
  return `${basesFolder(table)}${padded(slot, 5)}/`;
}

/** Returns the folder of one base copy. `stamp.timeMs` is the earliest moment that can be restored from that copy. */
export function baseFolder(table: string, slot: number, stamp: Stamp): string {
  return `${slotFolder(table, slot)}${stampName(stamp)}/`;
}

export function basePartKey(base: string, part: number): string {
  return `${base}${padded(part, 6)}`;
}

export function baseDoneKey(base: string): string {
  return `${base}done.json`;
}
