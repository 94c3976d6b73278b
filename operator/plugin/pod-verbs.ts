/**
 * The `kubectl pika` verbs that run `pika` inside a pod, with `kubectl exec`.
 * Lost writes are read in a node's pod, because they are on its volume.
 * The archive is read in the archiver's pod, because only that pod has access to it.
 */

import { once } from "node:events";
import { OperatingError } from "../../node/base/errors.ts";
import { STORE_FLAGS } from "../api/v1alpha1/archive-location.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import { splitLines } from "../cli/text-lines.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { describePod, type Pod, roleOf } from "./cluster-objects.ts";
import { readFailure } from "./kubectl-failure.ts";

interface PodRun {
  readonly args: readonly string[];
  readonly onLine: (line: string) => string;
}

/**
 * Runs `pika` in the pod with `kubectl exec`, and prints its output. Returns its exit code and its standard error.
 * @throws OperatingError if it could not be run.
 */
async function runInPod(link: ClusterLink, pod: Pod, { args, onLine, stdio }: PodRun & { readonly stdio: Stdio }) {
  const { name } = pod.metadata;
  const running = link.kubectl.start(["exec", `pod/${name}`, `--container=${roleOf(pod)}`, "--", "pika", ...args]);
  try {
    // Do not limit the line length, because `pika lost-writes` prints whole values, which must not be truncated.
    for await (const line of splitLines(running.stdout, Number.POSITIVE_INFINITY)) {
      if (!stdio.stdout.write(`${onLine(line)}\n`)) await once(stdio.stdout, "drain");
    }
  } catch (error) {
    running.kill();
    await running.ended;
    throw error;
  }
  const { exitCode, stderr } = await running.ended;
  const podStderr = stderr.replace(/^command terminated with exit code \d+\n?/m, "");
  if (exitCode !== 0 && podStderr === stderr) throw readFailure(`exec ${name}`, stderr);
  return { exitCode, stderr: podStderr };
}

function isRunning(pod: Pod): boolean {
  return pod.status?.containerStatuses?.some(({ name, state }) => name === roleOf(pod) && state?.running) ?? false;
}

/**
 * Prints the lost writes of the nodes in `options.nodes`, or of all nodes if that list is empty.
 * Returns whether every node could be read.
 */
export async function runLostWrites(
  link: ClusterLink,
  options: { readonly nodes: readonly string[]; readonly isJson: boolean },
  stdio: Stdio,
): Promise<boolean> {
  link.refuseOldCluster();
  const pods = await link.listPods("node");
  const names = pods.map(({ metadata }) => metadata.name);
  const unknown = options.nodes.find((node) => !names.includes(node));
  if (unknown !== undefined || pods.length === 0)
    throw new OperatingError(
      "NoPod",
      `${link.name} has no node pod${unknown ? ` ${unknown}; it has ${names.join(", ") || "none"}` : ""}`,
    );
  let isComplete = true;
  for (const pod of pods.filter(
    ({ metadata }) => options.nodes.length === 0 || options.nodes.includes(metadata.name),
  )) {
    const { name } = pod.metadata;
    let lineCount = 0;
    const onLine = (line: string): string => {
      lineCount++;
      return options.isJson ? `{"node":"${name}",${line.slice(1)}` : `${name} ${line}`;
    };
    const args = ["lost-writes", "/data/lost-writes", "--allow-none", "--output", options.isJson ? "json" : "text"];
    const { exitCode, stderr } = isRunning(pod)
      ? await runInPod(link, pod, { args, onLine, stdio }).catch(toFailedRun)
      : { exitCode: 1, stderr: `not read, because it is not running (${describePod(pod)})` };
    const hasNone = exitCode === 0 && lineCount === 0;
    if (exitCode !== 0 || hasNone)
      stdio.stderr.write(`${name}: ${hasNone ? "no lost writes" : stderr.replace(/^pika: /, "").trim()}\n`);
    isComplete &&= exitCode === 0;
  }
  return isComplete;
}

/** Turns a failed `kubectl exec` into a result, so that one unreachable pod does not keep the other nodes from being read. */
function toFailedRun(error: unknown): { exitCode: number; stderr: string } {
  if (error instanceof OperatingError && ["KubectlFailed", "NotFound"].includes(error.code))
    return { exitCode: 1, stderr: error.message };
  throw error;
}

const ARCHIVE_FLAGS = STORE_FLAGS.map((flag) => `--${flag}`);

/** Maps the archiver's flags for reaching the managers to the matching flags of `pika backup verify` and `delete`. */
const MANAGER_FLAGS: Readonly<Record<string, string>> = {
  "--managers": "--manager",
  "--secret-file": "--secret-file",
  "--inner-tls-dir": "--inner-tls-dir",
};

/**
 * Runs `pika` in the archiver's pod, which has access to the archive. Returns the exit code.
 * @param words the arguments after `pika`.
 * @param deps.onLine is called with each line of the standard output.
 */
export async function runInArchiver(
  link: ClusterLink,
  words: readonly ["backup" | "changes", ...string[]],
  { stdio, onLine }: { readonly stdio: Stdio; readonly onLine?: (line: string) => void },
): Promise<number> {
  link.refuseOldCluster();
  const elsewhere = "to read an archive from this machine, pass --url";
  if (link.object.spec.backup === undefined)
    throw new OperatingError("NotSupported", `${link.name} has no spec.backup; ${elsewhere}`);
  const pods = await link.listPods("archiver");
  const pod = pods.find((one) => isRunning(one) && one.metadata.deletionTimestamp === undefined);
  if (pod === undefined) {
    const state = pods[0] ? ` (${describePod(pods[0])})` : "";
    throw new OperatingError("NoPod", `the archiver of ${link.name} is not running${state}; ${elsewhere}`);
  }
  const own = pod.spec.containers.find(({ name }) => name === "archiver")?.args ?? [];
  // Copy the archive's location from the archiver's own arguments. Kubernetes escapes `$` as `$$` there, so unescape it.
  const location = own.flatMap((flag, at) =>
    ARCHIVE_FLAGS.includes(flag) ? [flag, (own[at + 1] ?? "").replaceAll("$$", "$")] : [],
  );
  const managers = own.flatMap((flag, at) => (MANAGER_FLAGS[flag] ? [MANAGER_FLAGS[flag], own[at + 1] ?? ""] : []));
  // The managers cannot release another cluster's backup.
  const isOwnDeletion = words[1] === "delete" && !words.some((word) => word.startsWith("--cluster-id="));
  const args = [...words, ...location, ...(words[1] === "verify" || isOwnDeletion ? managers : [])];
  const pass = (line: string): string => {
    onLine?.(line);
    return line;
  };
  const { exitCode, stderr } = await runInPod(link, pod, { args, onLine: pass, stdio });
  stdio.stderr.write(stderr);
  return exitCode;
}
