/** The flags that select a verb's cluster, and the lookup of that cluster's managers. */

import { normalize } from "node:path";
import { type Command, Option } from "commander";
import { OperatingError } from "../../node/base/errors.ts";
import { DEFAULT_DATA_DIR, listClusters, StateDirectory } from "./local/state-directory.ts";

/** The managers' URLs, and the credentials for connecting to them. */
export interface ManagerAccess {
  readonly urls: readonly string[];
  /** The file with the cluster secret or the read-only token. */
  readonly secretFile: string;
  /** The fallback if `secretFile` cannot be read. */
  readonly readOnlyTokenFile?: string;
  /** The directory with ca.crt, tls.crt and tls.key, for HTTPS. */
  readonly innerTlsDir?: string;
  /** The file with the CA certificates, for HTTPS without a client certificate. */
  readonly caFile?: string;
}

/** The flags that select a cluster. */
export interface ClusterFlags {
  readonly dataDir: string;
  readonly manager: string[];
  readonly secretFile?: string;
  readonly innerTlsDir?: string;
  readonly caFile?: string;
}

/** Parses a list option, which can be comma-separated or repeated. */
export function collect(text: string, previous: readonly string[] = []): readonly string[] {
  const parts = text.split(",").map((part) => part.trim());
  return [...previous, ...parts.filter((part) => part !== "")];
}

export const dataDir = (): Option =>
  new Option("--data-dir <dir>", "directory for the data of local clusters")
    .default(DEFAULT_DATA_DIR)
    .argParser((text) => normalize(text));
export const clusterName = (): Option =>
  new Option("--cluster <name>", "name of a local cluster; required if several are running");

/** Adds `--cluster` to a verb, unless it has that option. Suggested commands select their cluster with it, whatever the verb. */
export function addClusterName(command: Command, help: string): Command {
  return command.options.some(({ long }) => long === "--cluster") ? command : command.option("--cluster <name>", help);
}

/** Returns the cluster that a verb's argument `name` or its `--cluster` names. It is a usage error if they differ. */
export function readClusterName(name: string | undefined, command: Command): string | undefined {
  const { cluster } = command.optsWithGlobals<{ cluster?: string }>();
  if (name !== undefined && cluster !== undefined && name !== cluster)
    command.error(`error: two clusters are named, ${name} and ${cluster}`);
  return name ?? cluster;
}

export function addClusterOptions(command: Command): Command {
  return command
    .addOption(dataDir())
    .addOption(
      new Option("--manager <url>", "manager URLs of a cluster that is not local").argParser(collect).default([]),
    )
    .option("--secret-file <file>", "file with the cluster's secret or its read-only token; required with --manager")
    .option(
      "--inner-tls-dir <dir>",
      "directory with the internal TLS files ca.crt, tls.crt and tls.key, for --manager https://…",
    )
    .option(
      "--ca-file <file>",
      "the cluster's CA certificates (PEM), without a client certificate, for --manager https://…",
    );
}

export function findManagers(cluster: string | undefined, flags: ClusterFlags): ManagerAccess {
  const { innerTlsDir, caFile } = flags;
  const hasTls = innerTlsDir !== undefined || caFile !== undefined;
  if (flags.manager.length > 0) {
    if (flags.secretFile === undefined) throw new OperatingError("MissingOption", "--manager also needs --secret-file");
    const wrong = flags.manager.find((url) => !url.startsWith(hasTls ? "https://" : "http://"));
    if (wrong !== undefined) {
      const remedy = hasTls ? "must begin with https://" : "needs --inner-tls-dir or --ca-file because it is https://";
      throw new OperatingError("InvalidOption", `--manager ${wrong} ${remedy}`);
    }
    return {
      urls: flags.manager,
      secretFile: flags.secretFile,
      ...(innerTlsDir === undefined ? {} : { innerTlsDir }),
      ...(caFile === undefined ? {} : { caFile }),
    };
  }
  if (hasTls) throw new OperatingError("MissingOption", "--inner-tls-dir and --ca-file require --manager");
  const state = new StateDirectory(flags.dataDir, cluster ?? onlyCluster(flags.dataDir));
  const record = state.readRecord();
  if (!record) throw new OperatingError("NotRunning", `no local cluster ${cluster ?? ""} runs from ${flags.dataDir}`);
  const urls = record.managers;
  if (flags.secretFile !== undefined) return { urls, secretFile: flags.secretFile };
  return { urls, secretFile: state.secretFile, readOnlyTokenFile: state.readOnlyTokenFile };
}

export function onlyCluster(directory: string): string {
  const names = listClusters(directory);
  const [first] = names;
  if (first === undefined) throw new OperatingError("NotRunning", `no local cluster runs from ${directory}`);
  if (names.length > 1)
    throw new OperatingError("WhichCluster", `several clusters run from ${directory}: name one of ${names.join(", ")}`);
  return first;
}
