/**
 * Who may use a node on its own. Its password, where it has one, is in a file, which is read again while the node runs; without one
 * protected mode lets in connections from this machine alone, as Redis does.
 * Protected are only data directories that were made by a program that knows of it: `protected` is their mark. Older ones were
 * begun open, and who uses them from elsewhere goes on; the log says so.
 */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { sha256 } from "../base/auth/mac.ts";
import type { Clock } from "../base/clock.ts";
import { messageOf, OperatingError } from "../base/errors.ts";
import { FollowedFile } from "../base/files/followed-file.ts";
import { replaceFile } from "../base/files/whole-file.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { decodeText, hasUtf8Mark } from "../base/text/encoding.ts";
import type { DataDirectory } from "../engine/data-directory.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology } from "../meta/topology/topology.ts";

const MARK = "protected";

/**
 * Marks a directory that has no database yet. This comes before the database is made, because a first start may fail or be
 * killed at any point, and data without the mark are open to all.
 */
export function protectNewData(directory: DataDirectory): void {
  if (existsSync(directory.databasePath)) return;
  const text = "connections from other machines need a password, or --protected-mode false\n";
  replaceFile(join(directory.path, MARK), text);
}

/** Whether protected mode is on at the start. */
export function startsProtected(
  directory: DataDirectory,
  options: { readonly hasPassword: boolean },
  log: Logger,
): boolean {
  if (existsSync(join(directory.path, MARK))) return true;
  if (!options.hasPassword) {
    log.warn(
      {},
      "anybody who reaches this node can use it: give it a password by --password-file, or listen on --host 127.0.0.1",
    );
  }
  return false;
}

/** A topology whose table `default` has the passwords of a file, one a line. */
export class PasswordedTopology implements TopologySource, Service {
  readonly isConfirmed = true;
  readonly #inner: TopologySource;
  readonly #hashes: FollowedFile<readonly string[]>;
  readonly #listeners = new Set<() => void>();
  #changeCount = 0;

  /** @throws OperatingError `InvalidOption` where the file cannot be read or has no password. */
  constructor(inner: TopologySource, file: string, deps: { readonly clock: Clock; readonly log: Logger }) {
    this.#inner = inner;
    const onChange = (hashes: readonly string[]): void => {
      this.#changeCount++;
      deps.log.info({ count: hashes.length }, "the password has changed");
      for (const changed of [...this.#listeners]) changed();
    };
    const onFault = (fault: string) =>
      deps.log.warn({ fault }, "the password cannot be read: the current one stays in use");
    this.#hashes = new FollowedFile({ read: () => readHashes(file), onChange, onFault }, deps.clock);
  }

  current(): Topology | undefined {
    const topology = this.#inner.current();
    if (topology === undefined) return undefined;
    const passwordHashes = this.#hashes.value;
    const tables = [...topology.tables].map(
      ([id, table]) => [id, table.name === "default" ? { ...table, passwordHashes } : table] as const,
    );
    return { ...topology, epoch: topology.epoch + this.#changeCount, tables: new Map(tables) };
  }

  onChange(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  start(): Promise<void> {
    return this.#hashes.start();
  }

  stop(): Promise<void> {
    return this.#hashes.stop();
  }
}

function readHashes(file: string): readonly string[] {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (cause) {
    throw new OperatingError("InvalidOption", `--password-file cannot be read: ${messageOf(cause)}`, { cause });
  }
  const passwords = decodeText(bytes)
    .split("\n")
    .filter((line) => line !== "");
  if (passwords.length === 0) {
    throw new OperatingError(
      "InvalidOption",
      `--password-file ${file} is empty: it holds a password, or several, one a line`,
    );
  }
  // Earlier releases took a byte-order mark as part of the first password, and clients may send it.
  return [...passwords, ...(hasUtf8Mark(bytes) ? [`\uFEFF${passwords[0]}`] : [])].map(sha256);
}
