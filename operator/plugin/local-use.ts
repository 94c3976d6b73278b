/**
 * Recognizes `kubectl pika` command lines that are meant for a cluster outside Kubernetes.
 * Only the command line decides that. A local cluster that happens to run never receives a command.
 */

import { existsSync } from "node:fs";
import type { Command } from "commander";
import { walkCommands } from "../cli/completion/command-walk.ts";
import { SCOPE_FLAGS } from "./kube-scope.ts";

const LOCAL_FLAGS = ["--data-dir", "--manager", "--url"];

/** Whether a `kubectl pika` command runs as plain `pika`, because of a verb such as `up` or an argument such as `--data-dir`. */
export function isLocalUse(
  words: readonly string[],
  trees: { readonly pika: Command; readonly plugin: Command },
): boolean {
  const onKubernetes = walkCommands(trees.plugin, words);
  if (SCOPE_FLAGS.some((flag) => onKubernetes.values.has(flag))) return false;
  const { path, operands, values } = walkCommands(trees.pika, words);
  if (path.length === 0) return false;
  if (path.join() !== onKubernetes.path.join() || LOCAL_FLAGS.some((flag) => values.has(flag))) return true;
  const [verb] = path;
  const url = verb === "import" ? operands[1] : verb === "export" || verb === "restore" ? operands[0] : undefined;
  if (url?.includes("://")) return true;
  if (verb === "compare") return operands.length === 2 && operands.every((word) => word.includes("://"));
  return verb === "lost-writes" && operands.some((word) => /[/.]/.test(word) || existsSync(word));
}

/** For each verb that only `pika` has, the advice on what to do on Kubernetes instead. */
const ON_KUBERNETES: Readonly<Record<string, string>> = {
  up: "apply the manifests with `kubectl apply`",
  apply: "use `kubectl apply`",
  down: "set spec.suspend of the PikaCluster",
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
