/**
 * Where a local cluster keeps its things: `<data-dir>/<cluster>/` with
 *   cluster.json  which ports, who supervises it and which processes run (written anew on every change)
 *   secret        the cluster's secret, 64 hex digits, readable by the owner only
 *   read-only-token  derived from the secret; it allows only reading the cluster's state
 *   manifest.yaml the manifests that `up` or `apply` took last, joined
 *   tls/, tls-trial/, bindings/<name>/  the certificate for clients, the one that `up` made, and connection Secrets
 *   client-certificates/  the CAs that may issue client certificates, and the certificates of restores
 *   logs/         one file a process
 *   node-<i>/, manager-<i>/  data of the processes
 *   archiver/, restore-<table>/, replicator-<table>/  the CA certificates of their archive, and temporary data
 * Refuses to serve two supervisors at once.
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

const processRecord = z.object({ pid: z.int(), startTime: z.string() });
const clusterRecord = z.object({
  schema: z.literal("local-cluster"),
  version: z.literal(1),
  cluster: z.string(),
  /** The `pika up` that supervises the cluster. */
  supervisor: processRecord,
  portBase: z.int(),
  /** Absent in records of 0.2.0 and older, which ran on 127.0.0.1. */
  host: z.string().optional(),
  managers: z.array(z.string()),
  nodes: z.array(z.object({ name: z.string(), clientPort: z.int(), httpPort: z.int() })),
  tables: z.array(z.object({ name: z.string(), hasPassword: z.boolean() })),
  children: z.array(processRecord.extend({ name: z.string() })),
  /** What nodes are started with of `spec.nodes.config`, by flag. */
  startFlags: z.record(z.string(), z.string()).default({}),
  /** Number of the manifests that the supervisor was given: 1 from `up`, and one more with each `apply`. */
  generation: z.int(),
  /** What the supervisor has made of the newest manifest. */
  phase: z.enum(["starting", "ready", "failed", "stopping"]),
  message: z.string(),
  /** How far it is with that, for people; a moment old. */
  progress: z.string().optional(),
  /** Nodes are converting their data, which has no deadline. */
  isConverting: z.boolean().optional(),
  /** While it is ready and replicas move, nodes leave, or restores, standbys and held backups are not finished: how far that is, and what has brought it to a stop. */
  moves: z.object({ text: z.string(), obstacle: z.string().optional() }).optional(),
  /** The fields of the manifests that wait for a feature level. */
  deferred: z
    .array(
      z.object({
        table: z.string().optional(),
        field: z.string(),
        level: z.int(),
        rest: z.enum(["applied", "unchanged", "notCreated"]),
      }),
    )
    .optional(),
  /** One line for each table whose new quota waits for a confirmation. */
  heldQuotas: z.array(z.string()).optional(),
  /** The names of the PikaBackups in the manifests. */
  heldBackups: z.array(z.string()).optional(),
  /** The tables that were closed for a restore when the cluster became ready. */
  restoring: z.array(z.string()).optional(),
  /** The tables that are or were standbys: the slots that they took from their source, what to print, and whether the promotion in their manifest lacks data. */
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
  /** Why restores have given up. */
  failures: z.array(z.string()).optional(),
  /** How processes exited unexpectedly, the last time of each. */
  exits: z.array(z.object({ name: z.string(), how: z.string(), at: z.string() })).optional(),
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

  /** What to type for a verb on this cluster's directory: `pika down`, with --data-dir where it is not the default. */
  commandFor(verb: "up" | "apply" | "down" | "status"): string {
    const option = this.#dataDir === DEFAULT_DATA_DIR ? "" : ` --data-dir ${quote(this.#dataDir)}`;
    return `\`pika ${verb}${option}${verb === "up" || verb === "apply" ? " -f FILE" : ""}\``;
  }

  /** Makes the directory, for the owner only, and the secret where they do not exist. */
  prepare(): void {
    makeDirectory(join(this.path, "logs"));
    chmodSync(this.path, 0o700);
    if (!existsSync(this.secretFile)) {
      writeFileSync(this.secretFile, `${randomBytes(32).toString("hex")}\n`, { mode: 0o600, flag: "wx" });
    }
    this.updateReadOnlyToken();
  }

  /** Follows a rotation of the secret. The token stays while the secret's file is malformed, which the processes report. */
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

  /** Data directory of one process: `node-0`. */
  dataOf(process: string): string {
    return join(this.path, process);
  }

  removeDataOf(process: string): void {
    rmSync(this.dataOf(process), { recursive: true, force: true });
  }

  /** The record, or undefined where no cluster was started here. */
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

  /** Keeps manifests for the supervisor; whole or not at all. Each ends with "...", so that the next may begin as any file. */
  writeManifest(files: readonly { readonly text: string }[]): void {
    this.replace(this.manifestFile, files.map(({ text }) => text).join("\n...\n"));
  }

  /** Writes a file whole or not at all, for the owner only. */
  replace(file: string, text: string): void {
    const temporary = `${file}.${process.pid}.tmp`;
    writeFileSync(temporary, text, { mode: 0o600 });
    renameSync(temporary, file);
  }
}

/** Names of the clusters that have a state directory under `dataDir`. */
export function listClusters(dataDir: string): string[] {
  if (!existsSync(dataDir)) return [];
  return readdirSync(dataDir).filter((name) => existsSync(join(dataDir, name, "cluster.json")));
}

/** The same, and those that are stopped. */
export function listStoredClusters(dataDir: string): string[] {
  if (!existsSync(dataDir)) return [];
  const has = (name: string, file: string) => existsSync(join(dataDir, name, file));
  return readdirSync(dataDir).filter((name) => has(name, "cluster.json") || has(name, "manifest.yaml"));
}

/** A word as a shell takes it. */
export function quote(word: string): string {
  return /^[\w./:@%+=,-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
