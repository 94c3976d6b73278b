/**
 * A node's data directory: whose it is, and that one process at a time uses it.
 *
 *   identity.json   {"formatVersion": 1, "clusterId": 32 hex or null, "nodeId": 32 hex, "hasData": boolean}
 *                   with RocksDB: "formatVersion": 2, which 0.2.0 refuses, and "engine": "RocksDB"
 *                   with long records: "formatVersion": 3, which 0.5.0 refuses, and "engine"
 *   lock            the process that uses the directory: its pid and start time
 *   crash-check     how far its files were read since a process on it was killed (crash-check.ts)
 *   protected       the mark of data that a node without managers began, to which protected mode applies (standalone-access.ts)
 *   reserve         room for when the disk is full (shard/disk/reserve.ts)
 *   data-check.json how far the background check is (storage/data-check.ts)
 *   slot-peaks.json the largest size of each slot since its last compaction (storage/space/slot-peaks.ts)
 *   database.next/  the copy that a conversion makes; identity.json has "isSwitching": true while it replaces database/
 *   database/  binlog/  lost-writes/  topology.json  notifications.json
 *   retired-<node id>/   what a retired id left: the identity, all of the line above, and
 *     set-aside            the mark of it, for people and for who starts on it
 *
 * Invariants: identity.json is there, durably, before anything else is; it changes with the engine, when the node joins its
 * cluster (the node id is made before the first manager is asked, so that a crash then leaves no second id) and when
 * database and log are there for the first time: from then on they must be. When a retired id returns the mark is made
 * first and the identity set aside last, so that a crash in between is found and finished by the next start, before
 * anything is read or made. Nothing of what was set aside is ever removed.
 * Refuses, with an OperatingError that says what to do: another cluster's directory, another node's, a newer format,
 * a damaged identity, data without an identity, an identity or a log whose database is gone, a directory that cannot be
 * written, one that is in use.
 */

import { randomBytes } from "node:crypto";
import {
  closeSync,
  existsSync,
  linkSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { assert } from "../base/assert.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import { makeDirectory } from "../base/files/directories.ts";
import { readTextIfPresent } from "../base/files/read-file.ts";
import { replaceFile, syncDirectory } from "../base/files/whole-file.ts";
import { isFields, parseJson } from "../base/plain-data.ts";
import { isRunning, markOf } from "../base/process/process-mark.ts";
import { type ClusterId, type NodeId, parseClusterId, parseNodeId } from "../meta/ids.ts";
import { STORAGE_ENGINES, type StorageEngine } from "../meta/storage-engine.ts";
import { finishForcedClose } from "./rocksdb/forced-close.ts";
import { storeError } from "./store/disk-store.ts";

const FORMAT_VERSION = 3;
/** That of the releases which know both engines, but no long records. */
const ENGINES_FORMAT_VERSION = 2;
/** That of the releases which know only LevelDB. A directory keeps it for as long as they could open it. */
const LEVELDB_FORMAT_VERSION = 1;
const DATABASE = "database";
const NEXT_DATABASE = "database.next";
const IDENTITY = "identity.json";
const LOCK = "lock";
const MARK = "set-aside";
/** While another process takes a dead one's lock over, which is a matter of microseconds. */
const LOCK_ATTEMPTS = 100;
/** What belongs to a node id, and moves aside with it. */
const OWNED = [DATABASE, "binlog", "lost-writes", "topology.json", "notifications.json"];

export interface DataIdentity {
  /** Undefined until the node has joined one (`join`). */
  readonly cluster: ClusterId | undefined;
  readonly node: NodeId;
  /** Whether database and log have been there (`noteData`). */
  readonly hasData: boolean;
  readonly engine: StorageEngine;
  /** The database of `engine` is complete, and may still lie beside the former one (`switchDatabase`). */
  readonly isSwitching?: true;
  /** The database may hold records in the forms of feature level 6 (`noteLongRecords`). */
  readonly hasLongRecords?: true;
}

export interface DataDirectoryOptions {
  readonly path: string;
  /** The cluster that the node is to join; undefined: the one that the directory names, or one that is asked for later. */
  readonly cluster: ClusterId | undefined;
  /** Where the node's id is known from elsewhere, it must be the directory's. */
  readonly node?: NodeId;
}

export class DataDirectory {
  readonly path: string;
  #identity: DataIdentity;
  #isHeld = true;

  private constructor(path: string, identity: DataIdentity) {
    this.path = path;
    this.#identity = identity;
  }

  /** Takes the directory for this process; makes it and its identity where there is none. */
  static open(options: DataDirectoryOptions): DataDirectory {
    const { path } = options;
    makeWritable(path);
    lock(path);
    try {
      for (const name of [DATABASE, NEXT_DATABASE]) finishForcedClose(join(path, name));
      finishSettingAside(path);
      const known = readIdentity(path);
      if (known !== undefined) {
        checkIdentity(path, known, options);
        const directory = new DataDirectory(path, known);
        if (known.isSwitching) directory.#finishSwitch();
        refuseLostDatabase(path, known);
        directory.dropNextDatabase();
        if (options.cluster !== undefined) directory.join(options.cluster);
        return directory;
      }
      return new DataDirectory(path, createIdentity(path, options));
    } catch (error) {
      unlinkSync(join(path, LOCK));
      throw error;
    }
  }

  get identity(): DataIdentity {
    return this.#identity;
  }

  /** Binds the directory to a cluster, durably and for ever. Again with the same one: nothing happens. */
  join(cluster: ClusterId): void {
    const known = this.#identity;
    checkIdentity(this.path, known, { path: this.path, cluster });
    if (known.cluster === cluster) return;
    this.#replaceIdentity({ ...known, cluster });
  }

  /** Notes durably that database and log are there: without them the directory is refused from now on. */
  noteData(): void {
    if (this.#identity.hasData) return;
    this.#replaceIdentity({ ...this.#identity, hasData: true });
  }

  /**
   * Makes releases before 0.6.0 refuse the directory, durably and for ever.
   * @throws OperatingError StoreFull, or another error of a store.
   */
  noteLongRecords(): void {
    if (this.#identity.hasLongRecords) return;
    try {
      this.#replaceIdentity({ ...this.#identity, hasLongRecords: true });
    } catch (error) {
      throw storeError(error, `writing ${IDENTITY}`, this.databasePath);
    }
  }

  get hasDatabase(): boolean {
    return existsSync(join(this.databasePath, "CURRENT"));
  }

  /** Says durably which engine the database is about to be created with. */
  setEngine(engine: StorageEngine): void {
    assert(!this.hasDatabase, "an existing database changes its engine by a conversion");
    if (engine !== this.#identity.engine) this.#replaceIdentity({ ...this.#identity, engine });
  }

  /** Replaces the database with the complete, closed one at `nextDatabasePath`. After a crash, the next start finishes this. */
  async switchDatabase(engine: StorageEngine): Promise<void> {
    syncDirectory(this.nextDatabasePath);
    syncDirectory(this.path);
    this.#replaceIdentity({ ...this.#identity, engine, isSwitching: true });
    await rm(this.databasePath, { recursive: true, force: true });
    this.#finishSwitch();
  }

  /** Removes what a conversion has left that did not finish. */
  dropNextDatabase(): void {
    assert(!this.#identity.isSwitching, "the next database is not dropped once it counts");
    rmSync(this.nextDatabasePath, { recursive: true, force: true });
  }

  #finishSwitch(): void {
    if (existsSync(this.nextDatabasePath)) {
      rmSync(this.databasePath, { recursive: true, force: true });
      renameSync(this.nextDatabasePath, this.databasePath);
    }
    syncDirectory(this.path);
    const { isSwitching: _, ...identity } = this.#identity;
    this.#replaceIdentity(identity);
  }

  #replaceIdentity(identity: DataIdentity): void {
    writeIdentity(this.path, identity);
    this.#identity = identity;
  }

  /** Whether these are data that a retired id left: no member of a cluster any more. */
  get isSetAside(): boolean {
    return existsSync(join(this.path, MARK));
  }

  get databasePath(): string {
    return join(this.path, DATABASE);
  }

  get nextDatabasePath(): string {
    return join(this.path, NEXT_DATABASE);
  }

  get binlogPath(): string {
    return join(this.path, "binlog");
  }

  get lostWritesPath(): string {
    return join(this.path, "lost-writes");
  }

  /** Gives the directory back. */
  release(): void {
    if (!this.#isHeld) return;
    this.#isHeld = false;
    unlinkSync(join(this.path, LOCK));
  }
}

/**
 * Whether the last process that used the directory ended without giving it back: killed, by the kernel too, or with its
 * machine. To be asked before the directory is opened.
 */
export function wasLeftByCrash(path: string): boolean {
  try {
    return !isHeld(readFileSync(join(path, LOCK), "utf8"));
  } catch {
    return false;
  }
}

/** Whose a directory is, without taking it; undefined where it cannot be determined. */
export function identityOf(path: string): DataIdentity | undefined {
  try {
    return readIdentity(path);
  } catch {
    return undefined;
  }
}

/**
 * Moves what a retired node id left to `retired-<node id>/`, so that the node joins as a new one. The directory must
 * not be in use. Returns where it is now.
 */
export function setAsideRetired(path: string): string | undefined {
  lock(path);
  try {
    const identity = readIdentity(path);
    if (identity === undefined) return undefined;
    const target = retiredPath(path, identity.node);
    makeDirectory(target);
    syncDirectory(path);
    const text = `data of node ${identity.node}, which its cluster retired; docs/operations/troubleshoot.md says how to read them\n`;
    replaceFile(join(target, MARK), text);
    moveOwned(path, target);
    return target;
  } finally {
    unlinkSync(join(path, LOCK));
  }
}

/** Goes on where a process died that was setting data aside. */
function finishSettingAside(path: string): void {
  const known = readIdentity(path);
  const target = known && retiredPath(path, known.node);
  if (target !== undefined && existsSync(join(target, MARK))) moveOwned(path, target);
}

function moveOwned(path: string, target: string): void {
  const move = (name: string) => {
    if (existsSync(join(path, name))) renameSync(join(path, name), join(target, name));
  };
  const sync = () => {
    syncDirectory(target);
    syncDirectory(path);
  };
  for (const name of [...OWNED, NEXT_DATABASE, "data-check.json", "slot-peaks.json"]) move(name);
  // The identity last, and only once all else is there for good.
  sync();
  move(IDENTITY);
  sync();
}

function makeWritable(path: string): void {
  const probe = join(path, `.probe-${process.pid}`);
  makeDirectory(path);
  try {
    closeSync(openSync(probe, "wx"));
    unlinkSync(probe);
  } catch (cause) {
    throw new OperatingError(
      "DataDirectoryNotWritable",
      `data directory ${path} cannot be written: ${messageOf(cause)}; make it writable for this user, or name another one`,
      { data: { path }, cause },
    );
  }
}

function readIdentity(path: string): DataIdentity | undefined {
  const file = join(path, IDENTITY);
  const text = readTextIfPresent(file);
  if (text === undefined) return undefined;
  const parsed = parseJson(text);
  const fields = isFields(parsed) ? parsed : undefined;
  const version = fields?.formatVersion;
  if (typeof version === "number" && version > FORMAT_VERSION) {
    throw new OperatingError(
      "DataDirectoryNewer",
      `${file}: format version ${version}, this program knows ${FORMAT_VERSION}; start the version that wrote it`,
      { data: { path, version } },
    );
  }
  const cluster = fields?.clusterId === null ? undefined : parseClusterId(String(fields?.clusterId));
  const node = parseNodeId(String(fields?.nodeId));
  const hasData = fields?.hasData;
  const isClusterRight = cluster !== undefined || fields?.clusterId === null;
  const hasEngine = version === ENGINES_FORMAT_VERSION || version === FORMAT_VERSION;
  const named = STORAGE_ENGINES.find((name) => hasEngine && name === fields?.engine);
  const engine = version === LEVELDB_FORMAT_VERSION ? "LevelDB" : named;
  if (engine === undefined || !isClusterRight || node === undefined || typeof hasData !== "boolean") {
    throw new OperatingError(
      "DataDirectoryDamaged",
      `${file} is damaged; restore it, or give this node an empty directory`,
      {
        data: { path },
      },
    );
  }
  return {
    cluster,
    node,
    hasData,
    engine,
    ...(fields?.isSwitching === true && { isSwitching: true }),
    ...(version === FORMAT_VERSION && { hasLongRecords: true }),
  };
}

function checkIdentity(path: string, known: DataIdentity, options: DataDirectoryOptions): void {
  if (known.cluster !== undefined && options.cluster !== undefined && options.cluster !== known.cluster) {
    throw new OperatingError(
      "DataOfAnotherCluster",
      `data directory ${path} belongs to cluster ${known.cluster}, this node to ${options.cluster}; name the right directory, or an empty one`,
      { data: { path, found: known.cluster, expected: options.cluster } },
    );
  }
  if (options.node !== undefined && options.node !== known.node) {
    throw new OperatingError(
      "DataOfAnotherNode",
      `data directory ${path} belongs to node ${known.node}, not to ${options.node}; start this node with its own directory`,
      { data: { path, found: known.node, expected: options.node } },
    );
  }
}

/**
 * The engine would make an empty database, or one of what little it can see without CURRENT, and the node would serve that.
 * The log is written only after the database is there.
 */
function refuseLostDatabase(path: string, { hasData }: DataIdentity): void {
  if (existsSync(join(path, DATABASE, "CURRENT"))) return;
  const binlog = join(path, "binlog");
  const hasLog = existsSync(binlog) && statSync(binlog).isDirectory() && readdirSync(binlog).length > 0;
  if (!hasLog && !hasData) return;
  const found = hasLog ? "a log but no database" : `the identity of a node that has data, but neither database nor log`;
  throw new OperatingError(
    "DataDirectoryDamaged",
    `data directory ${path} holds ${found} (database/CURRENT is missing); restore database, or give this node an empty directory so that it copies its data from the other replicas`,
    { data: { path } },
  );
}

function retiredPath(path: string, node: NodeId): string {
  return join(path, `retired-${node}`);
}

function createIdentity(path: string, options: DataDirectoryOptions): DataIdentity {
  const left = OWNED.filter((name) => existsSync(join(path, name)));
  if (left.length > 0) {
    throw new OperatingError(
      "DataWithoutIdentity",
      `data directory ${path} holds ${left.join(", ")} but no ${IDENTITY}; restore that file, or name an empty directory`,
      { data: { path } },
    );
  }
  const node = options.node ?? (randomBytes(16).toString("hex") as NodeId);
  const identity: DataIdentity = { cluster: options.cluster, node, hasData: false, engine: "LevelDB" };
  writeIdentity(path, identity);
  return identity;
}

function writeIdentity(path: string, identity: DataIdentity): void {
  const { cluster, node, hasData, engine, isSwitching, hasLongRecords } = identity;
  const first = { formatVersion: LEVELDB_FORMAT_VERSION, clusterId: cluster ?? null, nodeId: node, hasData };
  const isFirst = engine === "LevelDB" && !isSwitching && !hasLongRecords;
  const formatVersion = hasLongRecords ? FORMAT_VERSION : ENGINES_FORMAT_VERSION;
  const fields = isFirst ? first : { ...first, formatVersion, engine, isSwitching };
  replaceFile(join(path, IDENTITY), `${JSON.stringify(fields, undefined, 2)}\n`);
}

/** Takes the lock file. One that a process left which runs no more is taken over. */
function lock(path: string): void {
  let user = "a process that is taking it over";
  for (let attempt = 0; attempt < LOCK_ATTEMPTS; attempt++) {
    if (linkLock(path, LOCK)) return;
    const owner = readLock(join(path, LOCK));
    if (isHeld(owner)) {
      user = `process ${owner.split(" ")[0]}`;
      break;
    }
    removeDeadLock(path, owner);
  }
  throw new OperatingError(
    "DataDirectoryInUse",
    `data directory ${path} is in use by ${user}; stop it, or name another directory`,
    { data: { path } },
  );
}

/**
 * Removes the lock of a dead process. Another one may be at it as well, and have put its own lock there meanwhile: so only
 * who holds the takeover lock on that dead process's lock looks again and removes it.
 */
function removeDeadLock(path: string, owner: string): void {
  const takeover = `${LOCK}.of-${owner.trim().replaceAll(/[^0-9]+/g, "-")}`;
  if (!linkLock(path, takeover)) {
    if (!isHeld(readLock(join(path, takeover)))) rmSync(join(path, takeover), { force: true });
    return;
  }
  try {
    if (readLock(join(path, LOCK)) === owner) unlinkSync(join(path, LOCK));
  } finally {
    unlinkSync(join(path, takeover));
  }
}

/** Empty where there is none: then nobody holds it. */
function readLock(file: string): string {
  return readTextIfPresent(file) ?? "";
}

/** Whether the process that a lock names still runs. */
function isHeld(lockText: string): boolean {
  const [pid = "", startTime = ""] = lockText.trim().split(" ");
  return isRunning({ pid: Number(pid), startTime });
}

/** Makes a lock file, whole from its first moment; false where there is one. */
function linkLock(path: string, name: string): boolean {
  const finished = join(path, `${LOCK}.${process.pid}`);
  rmSync(finished, { force: true });
  writeFileSync(finished, `${process.pid} ${markOf(process.pid).startTime}\n`, { flag: "wx" });
  try {
    linkSync(finished, join(path, name));
    return true;
  } catch (cause) {
    if (codeOf(cause) !== "EEXIST") throw cause;
    return false;
  } finally {
    unlinkSync(finished);
  }
}
