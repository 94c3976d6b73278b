/**
 * Access control for a standalone node. Its optional passwords are in a file, which is polled for changes.
 * Without a password, protected mode accepts only local connections, as in Redis.
 */

import { readFileSync } from "node:fs";
import { sha256 } from "../base/auth/mac.ts";
import type { Clock } from "../base/clock.ts";
import { messageOf, OperatingError } from "../base/errors.ts";
import { FollowedFile } from "../base/files/followed-file.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { isLoopback } from "../base/network/host-port.ts";
import { decodeText } from "../base/text/encoding.ts";
import { PROTECTED_REMEDY } from "../clients/connection/protected-mode.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { NodeOptions } from "../options/node-options.ts";

/** Logs who can use a node that has no password, if it listens beyond loopback. */
export function logExposure(options: Pick<NodeOptions, "host" | "passwordFile" | "protectedMode">, log: Logger): void {
  if (options.passwordFile !== "" || isLoopback(options.host)) return;
  if (options.protectedMode) log.info({}, `protected mode accepts only local clients: ${PROTECTED_REMEDY}`);
  else {
    log.warn(
      {},
      "anybody who reaches this node can use it: give it a password by --password-file, or listen on --host 127.0.0.1",
    );
  }
}

/** Wraps a topology source, and gives the table `default` the passwords from a file, one per line. */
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
  const passwords = decodeText(bytes, `--password-file ${file}`)
    .split("\n")
    .filter((line) => line !== "");
  if (passwords.length === 0) {
    throw new OperatingError(
      "InvalidOption",
      `--password-file ${file} is empty: it holds a password, or several, one a line`,
    );
  }
  return passwords.map(sha256);
}
