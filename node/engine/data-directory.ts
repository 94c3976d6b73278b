/**
 * A node's data directory: its identity, and the lock that admits one process at a time.
 *
 *   identity.json   {"formatVersion": 3, "clusterId": 32 hex or null, "nodeId": 32 hex, "hasData": boolean, "engine": "RocksDB"}
 *                   Version 1 has no "engine", and means LevelDB. docs/formats/README.md lists the versions.
 *   lock            the pid and start time of the process that uses the directory
 *   reserve         reserves disk space for use when the disk is full (shard/disk/reserve.ts)
 *   data-check.json the progress of the background check for damage (storage/data-check.ts)
 *   slot-peaks.json the largest size of each slot since its last compaction (storage/space/slot-peaks.ts)
 *   database.next/  the new database during the conversion from LevelDB (storage/conversion.ts).
 *                   While it replaces database/, identity.json has "isSwitching": true.
 *   database/  binlog/  lost-writes/  topology.json  notifications.json
 *   retired-<node id>/   a retired node's quarantined data: its identity.json, and the files in the line above
 *     set-aside            marks the data as quarantined, for people and for a node that is started on it
 *
 * Invariants
 * - identity.json is durable before any data is written.
 * - The node id is created before any manager is contacted, so a crash during registration leaves no second id.
 * - identity.json is rewritten by a conversion, when the format version rises, and when the node joins its cluster.
 * - "hasData" is set once the database and the log exist. From then on, they must exist at every start.
 * - A quarantine writes its marker first, and moves the identity last. After a crash in between, the next start
 *   finishes the quarantine before it reads or creates any data.
 * - Quarantined data is never removed.
 * - Once the directory is open, other accounts cannot read its data.
 *
 * These cases are refused with an OperatingError that names the remedy:
 * - the directory belongs to another cluster or node, or has a newer format;
 * - the identity is damaged, or there is data without an identity;
 * - the identity or the log shows that a database existed, but it is gone;
 * - the directory is not writable, or is in use.
 */

import { randomBytes } from "node:crypto";
import {
  closeSync,
  existsSync,
  linkSync,
  openSync,
  readdirSync,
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
import { followLinks } from "../base/files/links.ts";
import { closeToOthers } from "../base/files/permissions.ts";
import { readTextIfPresent } from "../base/files/read-file.ts";
import { replaceFile, syncDirectory } from "../base/files/whole-file.ts";
import { isFields, parseJson } from "../base/plain-data.ts";
import { isRunning, markOf } from "../base/process/process-mark.ts";
import { type ClusterId, type NodeId, parseClusterId, parseNodeId } from "../meta/ids.ts";
import { STORAGE_ENGINES, type StorageEngine } from "../meta/storage-engine.ts";
import { finishForcedClose } from "./rocksdb/forced-close.ts";

/** The format version of a directory that may hold approximate slots. It is the newest version. */
const FORMAT_VERSION = 4;
/** The format version of a directory that holds only exact slots. */
const EXACT_FORMAT_VERSION = 3;
/** The oldest format version, which names no engine. */
const LEVELDB_FORMAT_VERSION = 1;
const DATABASE = "database";
const NEXT_DATABASE = "database.next";
const IDENTITY = "identity.json";
const LOCK = "lock";
const MARK = "set-aside";
/**
 * The most attempts to take the directory's lock.
 * Retries are needed while another process is removing the stale lock of a dead process, which takes microseconds.
 */
const LOCK_ATTEMPTS = 100;
const DATA = [DATABASE, "binlog", "lost-writes"];
/** The files that a running node replaces as a whole. It may write them again after its directory has been emptied. */
const REWRITTEN = ["topology.json", "notifications.json"];
/** The files and directories that belong to a node id, and are quarantined with it. */
const OWNED = [...DATA, ...REWRITTEN];
/** The entries that may hold keys, values or password hashes, beside the quarantined directories. */
const PRIVATE = [...OWNED, NEXT_DATABASE, "users.json"];

export interface DataIdentity {
  readonly formatVersion: number;
  /** Undefined until the node has joined a cluster (`join`). */
  readonly cluster: ClusterId | undefined;
  readonly node: NodeId;
  /** Whether the database and the log have ever existed (`noteData`). */
  readonly hasData: boolean;
  /** LevelDB only in a directory of an earlier release, until its conversion. */
  readonly engine: StorageEngine;
  /**
   * Set while a converted database replaces the old database (`switchDatabase`).
   * The converted database is complete, but may still be in database.next/.
   */
  readonly isSwitching?: true;
}

export interface DataDirectoryOptions {
  readonly path: string;
  /** The cluster that the node must join. If undefined, the directory keeps its stored cluster, or gets one later through `join`. */
  readonly cluster: ClusterId | undefined;
  /** The expected node id, if known. A directory with another id is refused. */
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

  /** Locks the directory for this process. Creates the directory and its identity if they are missing. */
  static open(options: DataDirectoryOptions): DataDirectory {
    const { path } = options;
    makeWritable(path);
    lock(path);
    try {
      closeToOthers(path, (name) => PRIVATE.includes(name) || name.startsWith("retired-"));
      for (const name of [DATABASE, NEXT_DATABASE]) finishForcedClose(followLinks(join(path, name)));
      finishSettingAside(path);
      const known = readIdentity(path);
      if (known !== undefined) {
        checkIdentity(path, known, options);
        const directory = new DataDirectory(path, known);
        if (known.isSwitching) directory.#finishSwitch();
        refuseLostDatabase(path, known);
        directory.dropNextDatabase();
        // An earlier release may have named LevelDB, and stopped before it created the database.
        if (!directory.hasDatabase) directory.#replaceIdentity(withRocksDb(directory.identity));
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

  /** Binds the directory to a cluster, durably and permanently. Joining the same cluster again does nothing. */
  join(cluster: ClusterId): void {
    const known = this.#identity;
    checkIdentity(this.path, known, { path: this.path, cluster });
    if (known.cluster === cluster) return;
    this.#replaceIdentity({ ...known, cluster });
  }

  /** Records durably that the database and the log exist. From now on, the directory is refused if they are missing. */
  noteData(): void {
    if (this.#identity.hasData) return;
    this.#replaceIdentity({ ...this.#identity, hasData: true });
  }

  get mayHaveApproximateSlots(): boolean {
    return this.#identity.formatVersion === FORMAT_VERSION;
  }

  /**
   * Durably raises the format version, so that releases which would misread the data refuse the directory.
   * Call it before the database is written. This cannot be undone.
   */
  raiseFormat({ allowsApproximateSlots }: { readonly allowsApproximateSlots: boolean }): void {
    const formatVersion = allowsApproximateSlots ? FORMAT_VERSION : EXACT_FORMAT_VERSION;
    if (formatVersion > this.#identity.formatVersion) this.#replaceIdentity({ ...this.#identity, formatVersion });
  }

  get hasDatabase(): boolean {
    return existsSync(join(this.databasePath, "CURRENT"));
  }

  /**
   * Replaces the database with the converted database at `nextDatabasePath`, which must be complete and closed.
   * If the process crashes during the switch, the next start finishes it.
   */
  async switchDatabase(): Promise<void> {
    for (const path of [this.nextDatabasePath, this.path]) syncDirectory(path);
    this.#replaceIdentity({ ...withRocksDb(this.#identity), isSwitching: true });
    await rm(this.databasePath, { recursive: true, force: true });
    this.#finishSwitch();
  }

  /** Removes the partial database of an unfinished conversion. */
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

  /** Whether this directory holds the quarantined data of a retired node, which is no longer a member of a cluster. */
  get isSetAside(): boolean {
    return existsSync(join(this.path, MARK));
  }

  get identityPath(): string {
    return join(this.path, IDENTITY);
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

  /** Releases the directory's lock, unless the directory has been emptied. */
  release(): void {
    if (!this.#isHeld) return;
    this.#isHeld = false;
    rmSync(join(this.path, LOCK), { force: true });
  }
}

/** Returns a directory's identity without taking its lock, or undefined if the identity cannot be read. */
export function identityOf(path: string): DataIdentity | undefined {
  try {
    return readIdentity(path);
  } catch {
    return undefined;
  }
}

/**
 * Quarantines a retired node's data in `retired-<node id>/`, so that the node can join as a new node.
 * The directory must not be in use.
 * Returns the data's new path, or undefined if the directory has no identity.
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

/** Finishes a quarantine that a crash has interrupted. */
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
  // Move the identity last, after all other moves are durable.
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
  const isVersionRight = typeof version === "number" && Number.isInteger(version) && version >= LEVELDB_FORMAT_VERSION;
  const engine =
    version === LEVELDB_FORMAT_VERSION ? "LevelDB" : STORAGE_ENGINES.find((name) => name === fields?.engine);
  if (
    !isVersionRight ||
    engine === undefined ||
    !isClusterRight ||
    node === undefined ||
    typeof hasData !== "boolean"
  ) {
    throw new OperatingError(
      "DataDirectoryDamaged",
      `${file} is damaged; restore it, or give this node an empty directory`,
      {
        data: { path },
      },
    );
  }
  return {
    formatVersion: version,
    cluster,
    node,
    hasData,
    engine,
    ...(fields?.isSwitching === true && { isSwitching: true }),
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
 * Throws if the node once had a database, but database/CURRENT is now missing.
 * Either `hasData` or a non-empty binlog shows that there was a database, because the binlog is written only afterwards.
 * Without this check, the storage engine would create an empty or partial database, and the node would serve it.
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
  const left = DATA.filter((name) => existsSync(join(path, name)));
  if (left.length > 0) {
    throw new OperatingError(
      "DataWithoutIdentity",
      `data directory ${path} holds ${left.join(", ")} but no ${IDENTITY}; restore that file, or name an empty directory`,
      { data: { path } },
    );
  }
  for (const name of REWRITTEN) rmSync(join(path, name), { force: true });
  const node = options.node ?? (randomBytes(16).toString("hex") as NodeId);
  const identity: DataIdentity = {
    formatVersion: EXACT_FORMAT_VERSION,
    cluster: options.cluster,
    node,
    hasData: false,
    engine: "RocksDB",
  };
  writeIdentity(path, identity);
  return identity;
}

function withRocksDb(identity: DataIdentity): DataIdentity {
  return { ...identity, formatVersion: Math.max(identity.formatVersion, EXACT_FORMAT_VERSION), engine: "RocksDB" };
}

function writeIdentity(path: string, identity: DataIdentity): void {
  const { formatVersion, cluster, node, hasData, engine, isSwitching } = identity;
  const fields = { formatVersion, clusterId: cluster ?? null, nodeId: node, hasData, engine, isSwitching };
  replaceFile(join(path, IDENTITY), `${JSON.stringify(fields, undefined, 2)}\n`);
}

/** Takes the lock file. The lock of a dead process is taken over. */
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
 * Removes the lock of a dead process. A competing process may already have replaced that lock with its own.
 * So this function first takes a second lock, named after the dead owner.
 * It then removes the main lock only if its owner is unchanged.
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

/** Returns the text of a lock file. A missing file gives "", which counts as not held. */
function readLock(file: string): string {
  return readTextIfPresent(file) ?? "";
}

/** Whether the process that a lock names still runs. */
function isHeld(lockText: string): boolean {
  const [pid = "", startTime = ""] = lockText.trim().split(" ");
  return isRunning({ pid: Number(pid), startTime });
}

/** Creates a lock file and its content atomically. Returns false if the file already exists. */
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
