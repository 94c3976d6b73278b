/**
 * Finds the programs of the test cluster. The pinned version in the cache comes first. A program on the PATH is used
 * only if it reports a suitable version.
 */

import { spawnSync } from "node:child_process";
import { accessSync, constants, readFileSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";
import { cacheFolder, condaProgramPath } from "../support/conda.ts";

export const BINARIES = join(import.meta.dirname, "binaries");

/** A set of programs that are installed together from one pinned package. */
export interface ToolSet {
  /** The name of the conda-forge package, or of the Go program in test/kube/binaries/. */
  readonly name: string;
  readonly version: string;
  readonly source: "conda-forge" | "go";
  readonly programs: readonly string[];
  /** The version check for a program on the PATH. If this field is absent, the PATH is not searched. */
  readonly onPath?: {
    readonly versionArgs: readonly string[];
    /** The oldest suitable version. The major version must be the same. */
    readonly oldest: string;
  };
}

/** The package kubernetes-server depends on kubernetes-node of the same version, which has kubelet and kube-proxy. */
export const KUBERNETES: ToolSet = {
  name: "kubernetes-server",
  version: "1.34.3",
  source: "conda-forge",
  programs: ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"],
  onPath: { versionArgs: ["--version"], oldest: "1.34.0" },
};

const KUBECTL: ToolSet = {
  name: "kubernetes-client",
  version: KUBERNETES.version,
  source: "conda-forge",
  programs: ["kubectl"],
  onPath: { versionArgs: ["version", "--client"], oldest: "1.34.0" },
};

const HELM: ToolSet = {
  name: "kubernetes-helm",
  version: "4.2.0",
  source: "conda-forge",
  programs: ["helm"],
  onPath: { versionArgs: ["version", "--short"], oldest: "4.0.0" },
};

/** Versions before 1.8.4 watch a beta API of EndpointSlices that Kubernetes no longer serves. */
const COREDNS: ToolSet = {
  name: "coredns",
  version: "1.8.4",
  source: "conda-forge",
  programs: ["coredns"],
  onPath: { versionArgs: ["-version"], oldest: "1.8.4" },
};

/** The etcd version that the operator deploys. It is built with Go, because conda-forge and Debian have only older versions. */
export const ETCD: ToolSet = {
  name: "etcd",
  version: readEtcdVersion(),
  source: "go",
  programs: ["etcd"],
  onPath: { versionArgs: ["--version"], oldest: "3.6.0" },
};

/**
 * The program that keeps the Linux namespaces of a pod or of the test cluster alive.
 * Its version is the tag of `localhost/pause`.
 */
const PAUSE: ToolSet = { name: "pause", version: "1", source: "go", programs: ["pause"] };

export const TOOL_SETS: readonly ToolSet[] = [ETCD, PAUSE, KUBERNETES, KUBECTL, HELM, COREDNS];

function readEtcdVersion(): string {
  const file = join(BINARIES, "go.mod");
  const version = /go\.etcd\.io\/etcd\/server\/v3 v(\S+)/.exec(readFileSync(file, "utf8"))?.[1];
  if (version === undefined) throw new Error(`no version of etcd in ${file}`);
  return version;
}

function setOf(program: string): ToolSet {
  const set = TOOL_SETS.find(({ programs }) => programs.includes(program));
  if (set === undefined) throw new Error(`no tool set has a program ${program}`);
  return set;
}

/** The path of a program in the cache, whether or not it is there. */
export function cachedPath(program: string): string {
  const set = setOf(program);
  if (set.source === "conda-forge") return condaProgramPath(set, program);
  return join(cacheFolder(), `${set.name}-${set.version}`, program);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

function isSuitable(version: string, oldest: string): boolean {
  const isSameMajor = version.split(".")[0] === oldest.split(".")[0];
  return isSameMajor && version.localeCompare(oldest, "en", { numeric: true }) >= 0;
}

export interface PathSearch {
  /** The first suitable program. */
  readonly path: string | undefined;
  /** For each program that was skipped, a sentence that says why. */
  readonly skipped: readonly string[];
}

/** Searches the PATH for a suitable version of the program, by running each candidate to get its version. */
export function searchPath(program: string, folders: string = process.env.PATH ?? ""): PathSearch {
  const { onPath } = setOf(program);
  const skipped: string[] = [];
  if (onPath === undefined) return { path: undefined, skipped };
  const candidates = new Set(folders.split(delimiter).map((folder) => resolve(folder, program)));
  for (const path of [...candidates].filter(isExecutable)) {
    const { stdout } = spawnSync(path, onPath.versionArgs, { encoding: "utf8", timeout: 30_000 });
    const version = /\d+\.\d+\.\d+/.exec(stdout ?? "")?.[0];
    if (version !== undefined && isSuitable(version, onPath.oldest)) return { path, skipped };
    const needed = `${onPath.oldest} or a later ${onPath.oldest.split(".")[0]}.x`;
    skipped.push(`${path} is not used: its version is ${version ?? "unknown"}, and the tests need ${needed}`);
  }
  return { path: undefined, skipped };
}

const searches = new Map<string, PathSearch>();

/** The path of the program to run. If the program is missing, this is where `make test-tools` will put it. */
export function programPath(program: string): string {
  const cached = cachedPath(program);
  if (isExecutable(cached)) return cached;
  const search = searches.get(program) ?? searchPath(program);
  searches.set(program, search);
  return search.path ?? cached;
}

/** The programs that are neither in the cache nor on the PATH in a suitable version. */
export function missingPrograms(programs: readonly string[]): string[] {
  return programs.filter((program) => !isExecutable(programPath(program)));
}

/** The commands that are not on the PATH. */
export function missingCommands(names: readonly string[]): string[] {
  return names.filter((name) => spawnSync("sh", ["-c", `command -v ${name}`]).status !== 0);
}
