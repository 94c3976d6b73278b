/**
 * Recognizes `kubectl pika` command lines that are meant for a cluster outside Kubernetes.
 * In 0.1.0 and 0.2.0, `kubectl pika` was only an alias of `pika`. A script written for those versions must still act on the same
 * cluster, and not on one that the kubeconfig points to.
 */

import { existsSync } from "node:fs";
import type { Command } from "commander";
import { isRunning } from "../../node/base/process/process-mark.ts";
import { walkCommands } from "../cli/completion/command-walk.ts";
import { listClusters, StateDirectory } from "../cli/local/state-directory.ts";
import { SCOPE_FLAGS } from "./kube-scope.ts";

const LOCAL_FLAGS = ["--data-dir", "--manager", "--url"];

/**
 * Whether a `kubectl pika` command runs as plain `pika`, without Kubernetes.
 * - `no`: it uses Kubernetes.
 * - `explicit`: it runs as `pika`, because of a verb such as `up` or an argument such as `--data-dir`.
 * - `ifRunning`: it runs as `pika` only if a local cluster is running in the working directory.
 */
export type LocalUse = "no" | "explicit" | "ifRunning";

export function findLocalUse(
  words: readonly string[],
  trees: { readonly pika: Command; readonly plugin: Command },
): LocalUse {
  const onKubernetes = walkCommands(trees.plugin, words);
  if (SCOPE_FLAGS.some((flag) => onKubernetes.values.has(flag))) return "no";
  const { path, operands, values, command } = walkCommands(trees.pika, words);
  if (path.length === 0) return "no";
  if (path.join() !== onKubernetes.path.join() || LOCAL_FLAGS.some((flag) => values.has(flag))) return "explicit";
  const [verb] = path;
  const url = verb === "import" ? operands[1] : verb === "export" ? operands[0] : undefined;
  if (url?.includes("://")) return "explicit";
  if (verb === "compare" && operands.length === 2 && operands.every((word) => word.includes("://"))) return "explicit";
  if (verb === "lost-writes" && operands.some((word) => /[/.]/.test(word) || existsSync(word))) return "explicit";
  const isHelp = words.includes("--help") || words.includes("-h");
  return command.options.some(({ long }) => long === "--data-dir") && !isHelp ? "ifRunning" : "no";
}

/** For each verb that only `pika` has, the advice on what to do on Kubernetes instead. */
const ON_KUBERNETES: Readonly<Record<string, string>> = {
  up: "apply the manifests with `kubectl apply`",
  apply: "use `kubectl apply`",
  down: "set spec.suspend of the PikaCluster",
  restore: "create a PikaTable with spec.restore",
};

/**
 * Returns a usage error if the command line points both at Kubernetes and away from it, as in `--namespace` with `--data-dir`, or
 * with the verb `up`.
 * Guessing which one the user meant could send the command to the wrong cluster.
 */
export function explainMixedUse(
  words: readonly string[],
  trees: { readonly pika: Command; readonly plugin: Command },
): string | undefined {
  const { values, path, operands } = walkCommands(trees.plugin, words);
  const scope = SCOPE_FLAGS.filter((flag) => values.has(flag)).join(" and ");
  if (scope === "") return undefined;
  const verb = walkCommands(trees.pika, [...path, ...operands]).path;
  if (verb.length > path.length) {
    const remedy = ON_KUBERNETES[verb.join(" ")];
    return `${verb.join(" ")} does not use Kubernetes, so leave out ${scope}${remedy ? `; on Kubernetes, ${remedy}` : ""}`;
  }
  const flags = words
    .slice(0, words.includes("--") ? words.indexOf("--") : undefined)
    .map((word) => word.split("=")[0]);
  const local = LOCAL_FLAGS.find((flag) => flags.includes(flag));
  return local && `with ${local} the command does not use Kubernetes: leave out either ${local} or ${scope}`;
}

/** Whether a local cluster runs from `dataDir`. Also true if a cluster.json is unreadable, so that `pika` reports that error. */
export function hasRunningCluster(dataDir: string): boolean {
  try {
    return listClusters(dataDir).some((name) => {
      const record = new StateDirectory(dataDir, name).readRecord();
      return record !== undefined && [record.supervisor, ...record.children].some(isRunning);
    });
  } catch {
    return true;
  }
}
