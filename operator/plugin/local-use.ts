/**
 * Recognizes the command lines of `kubectl pika` that do not mean Kubernetes. In 0.1.0 and 0.2.0, kubectl-pika was only another
 * name of pika. What worked then still reaches the same cluster, and never a cluster of the kubeconfig instead.
 */

import { existsSync } from "node:fs";
import type { Command } from "commander";
import { isRunning } from "../../node/base/process/process-mark.ts";
import { walkCommands } from "../cli/completion/command-walk.ts";
import { listClusters, StateDirectory } from "../cli/local/state-directory.ts";
import { SCOPE_FLAGS } from "./kube-scope.ts";

const LOCAL_FLAGS = ["--data-dir", "--manager", "--url"];

/** `explicit`: the line says so. `ifRunning`: it would mean a local cluster that runs from the working directory. */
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

/** Where Kubernetes has its own way to do what a verb of `pika` does. */
const ON_KUBERNETES: Readonly<Record<string, string>> = {
  up: "apply the manifests with `kubectl apply`",
  apply: "use `kubectl apply`",
  down: "set spec.suspend of the PikaCluster",
  restore: "create a PikaTable with spec.restore",
};

/**
 * What is wrong with a line that has one of kubectl's flags, and a verb or a flag that does not use Kubernetes.
 * Neither side is ignored, since the command would then reach a cluster that the user did not mean.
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

/** Also true if a record cannot be read: `pika` then says what is wrong with it. */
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
