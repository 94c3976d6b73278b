/**
 * A local cluster's state directory, `<data-dir>/<cluster>/`. Only one supervisor may use it at a time. It contains:
 * - `cluster.json`: the ports, the supervisor and the running processes. It is rewritten on every change.
 * - `secret`: the cluster secret as 64 hex digits, readable only by the owner.
 * - `read-only-token`: the read-only token, which is derived from the secret.
 * - `manifest.yaml`: the manifests of the last `pika up` or `pika apply`, in one file.
 * - `tls/`: the certificate that nodes present to clients.
 * - `tls-trial/`: the generated test certificate.
 * - `bindings/<name>/`: the connection Secrets.
 * - `client-certificates/`: the CAs that may issue client certificates, and the client certificates of restores.
 * - `logs/`: one log file per process.
 * - `node-<i>/`, `manager-<i>/`: the data directories.
 * - `archiver/`, `restore-<table>/`, `replicator-<table>/`: temporary data, and the CA certificates of the archive's store.
 */

import { randomBytes } from "node:crypto";
import { chmodSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { readSecrets } from "../../../node/base/auth/cluster-secret.ts";
import { readOnlyTokenOf } from "../../../node/base/auth/read-only-token.ts";
import { decodeJson } from "../../../node/base/decode.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { makeDirectory } from "../../../node/base/files/directories.ts";
import { quoteWord } from "../../../node/base/text/quote-word.ts";

const processRecord = z.object({ pid: z.int(), startTime: z.string() });
const clusterRecord = z.object({
  schema: z.literal("local-cluster"),
  version: z.literal(1),
  cluster: z.string(),
  /** The `pika up` that supervises the cluster. */
  supervisor: processRecord,
  portBase: z.int(),
  /** Absent if version 0.2.0 or older wrote the record. Those versions always listened on 127.0.0.1. */
  host: z.string().optional(),
  managers: z.array(z.string()),
  nodes: z.array(z.object({ name: z.string(), clientPort: z.int(), httpPort: z.int() })),
  tables: z.array(z.object({ name: z.string(), hasPassword: z.boolean() })),
  children: z.array(processRecord.extend({ name: z.string() })),
  /** The nodes' startup options from `spec.nodes.config`, by flag. */
  startFlags: z.record(z.string(), z.string()).default({}),
  /** The version of the supervisor's manifests: 1 after `up`, and incremented by each `apply`. */
  generation: z.int(),
  /** The supervisor's state in applying the newest manifests. */
  phase: z.enum(["starting", "ready", "failed", "stopping"]),
  message: z.string(),
  /** A progress message for the current phase. It can be slightly out of date. */
  progress: z.string().optional(),
  /** True while nodes convert their data from LevelDB, or a restart is delayed. `pika apply` does not time out meanwhile. */
  isConverting: z.boolean().optional(),
  /**
   * Background work that continues after the phase becomes "ready": replica moves, scale-in, restores, standbys and held backups.
   * `text` describes the progress, and `obstacle` the blocker, if any.
   */
  moves: z.object({ text: z.string(), obstacle: z.string().optional() }).optional(),
  /** One message for each table whose new quota could evict most of its data, and so waits for the user's confirmation. */
  heldQuotas: z.array(z.string()).optional(),
  /** The tables that keep a password which the manifests no longer have. */
  keptPasswords: z.array(z.string()).optional(),
  /** The names of the PikaBackups in the manifests. */
  heldBackups: z.array(z.string()).optional(),
  /** The tables that were still being restored, and so refused clients, when the cluster became ready. */
  restoring: z.array(z.string()).optional(),
  /**
   * The standby tables, including promoted ones.
   * - `slots`: the slot count, which a standby takes from its source.
   * - `lines`: the status text to print.
   * - `hasShortfall`: the promotion that the manifest requested may have missed some of the source's writes.
   */
  standbys: z
    .array(
      z.object({
        name: z.string(),
        slots: z.int().optional(),
        lines: z.array(z.string()),
        hasShortfall: z.boolean().optional(),
      }),
    )
    .optional(),
  /** The error messages of failed restores. */
  failures: z.array(z.string()).optional(),
  /** The last unexpected exit of each process. */
  exits: z.array(z.object({ name: z.string(), how: z.string(), at: z.string(), count: z.int().optional() })).optional(),
});

export type ClusterRecord = z.infer<typeof clusterRecord>;

export const DEFAULT_DATA_DIR = ".pika";

export class StateDirectory {
  readonly path: string;
  readonly #dataDir: string;

  /** @param dataDir as given with `--data-dir` */
  constructor(dataDir: string, cluster: string) {
    this.#dataDir = dataDir;
    this.path = join(dataDir, cluster);
  }

  /** Formats a command for this cluster, such as `pika down`, with --data-dir unless that is the default. */
  commandFor(verb: "up" | "apply" | "down" | "status"): string {
    const option = this.#dataDir === DEFAULT_DATA_DIR ? "" : ` --data-dir ${quoteWord(this.#dataDir)}`;
    return `\`pika ${verb}${option}${verb === "up" || verb === "apply" ? " -f FILE" : ""}\``;
  }

  /** Creates the state directory with owner-only access, and the cluster secret if it is missing. */
  prepare(): void {
    makeDirectory(join(this.path, "logs"));
    chmodSync(this.path, 0o700);
    if (!existsSync(this.secretFile)) {
      writeFileSync(this.secretFile, `${randomBytes(32).toString("hex")}\n`, { mode: 0o600, flag: "wx" });
    }
    this.updateReadOnlyToken();
  }

  /**
   * Rewrites the read-only token's file if the cluster secret, from which the token is derived, has changed.
   * If the secret's file is malformed, it silently keeps the old token. The nodes and managers report that error themselves.
   */
  updateReadOnlyToken(): void {
    let secret: string;
    try {
      [secret = ""] = readSecrets(this.secretFile);
    } catch {
      return;
    }
    const file = this.readOnlyTokenFile;
    const text = `${readOnlyTokenOf(secret)}\n`;
    if (!existsSync(file) || readFileSync(file, "utf8") !== text) this.replace(file, text);
  }

  get readOnlyTokenFile(): string {
    return join(this.path, "read-only-token");
  }

  get secretFile(): string {
    return join(this.path, "secret");
  }

  get manifestFile(): string {
    return join(this.path, "manifest.yaml");
  }

  get tlsDirectory(): string {
    return join(this.path, "tls");
  }

  get bindingsDirectory(): string {
    return join(this.path, "bindings");
  }

  logFile(process: string): string {
    return join(this.path, "logs", `${process}.log`);
  }

  /** Returns the data directory of a process, such as `node-0`. */
  dataOf(process: string): string {
    return join(this.path, process);
  }

  removeDataOf(process: string): void {
    rmSync(this.dataOf(process), { recursive: true, force: true });
  }

  /** Reads cluster.json. Returns undefined if the file does not exist. */
  readRecord(): ClusterRecord | undefined {
    const file = join(this.path, "cluster.json");
    if (!existsSync(file)) return undefined;
    const parsed = decodeJson(clusterRecord, readFileSync(file, "utf8"));
    if (parsed.ok) return parsed.value;
    throw new OperatingError(
      "InvalidState",
      `${file} is not a valid record of a local cluster for this release; stop any of its processes that still run, and delete that file: the data are kept`,
    );
  }

  writeRecord(record: ClusterRecord): void {
    this.replace(join(this.path, "cluster.json"), `${JSON.stringify(record, null, 2)}\n`);
  }

  removeRecord(): void {
    rmSync(join(this.path, "cluster.json"), { force: true });
  }

  /**
   * Saves all manifest files as one file, which `pika up` reads. The write is atomic.
   * The separator is YAML's document end marker "...", because any valid YAML file can follow it.
   */
  writeManifest(files: readonly { readonly text: string }[]): void {
    this.replace(this.manifestFile, files.map(({ text }) => text).join("\n...\n"));
  }

  /** Writes a file atomically, with owner-only access. */
  replace(file: string, text: string): void {
    const temporary = `${file}.${process.pid}.tmp`;
    writeFileSync(temporary, text, { mode: 0o600 });
    renameSync(temporary, file);
  }
}

/** Returns the names of the clusters under `dataDir` that have a cluster.json. */
export function listClusters(dataDir: string): string[] {
  if (!existsSync(dataDir)) return [];
  return readdirSync(dataDir).filter((name) => existsSync(join(dataDir, name, "cluster.json")));
}

/** Names of the clusters under `dataDir`, including stopped ones. */
export function listStoredClusters(dataDir: string): string[] {
  if (!existsSync(dataDir)) return [];
  const has = (name: string, file: string) => existsSync(join(dataDir, name, file));
  return readdirSync(dataDir).filter((name) => has(name, "cluster.json") || has(name, "manifest.yaml"));
}
