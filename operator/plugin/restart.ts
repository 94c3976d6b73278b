/**
 * `kubectl pika restart`: requests a rolling restart, like `kubectl rollout restart`, and shows its progress.
 * The operator restarts each pod when that is safe. Ctrl-C stops only this command, and not the restart.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import type { StepDeps } from "../cli/steps/at-epoch.ts";
import { RESTARTED_AT } from "../resources/child-names.ts";
import type { ClusterLink } from "./cluster-link.ts";
import {
  type ClusterObject,
  conditionOf,
  describeCondition,
  isReady,
  type NamedObject,
  type Pod,
} from "./cluster-objects.ts";
import { CLUSTERS } from "./find-cluster.ts";
import { awaitOperator } from "./object-wait.ts";

interface StatefulSet extends NamedObject {
  readonly spec: {
    readonly replicas?: number;
    readonly template: { readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> } };
  };
}

export interface RestartOptions {
  /** The roles to restart. Empty means etcd, managers and nodes. */
  readonly roles: readonly string[];
  readonly waits: boolean;
  readonly timeoutMs: number;
}

/**
 * Runs `kubectl pika restart`. @throws OperatingError `NotRestarted` if no pod would restart,
 * or `TimedOut` if the wait times out.
 */
export async function runRestart(link: ClusterLink, options: RestartOptions, deps: StepDeps): Promise<void> {
  const { kubectl, name } = link;
  const { output, clock } = deps;
  link.refuseOldCluster();
  const listSets = () => kubectl.list<StatefulSet>(["statefulsets.apps", link.selector(options.roles)]);
  const sets = await listSets();
  const blocker = findBlocker(link.object, sets, options.roles);
  if (blocker !== undefined) throw new OperatingError("NotRestarted", `${name} cannot be restarted: ${blocker}`);
  const annotations = { [RESTARTED_AT]: new Date(clock.wallMs()).toISOString() };
  const patch = JSON.stringify({ spec: { template: { metadata: { annotations } } } });
  const names = sets.map(({ metadata }) => metadata.name);
  await kubectl.run(["patch", "statefulsets.apps", ...names, "--field-manager=kubectl-rollout", `--patch=${patch}`]);
  const { maxUnavailable = 1 } = link.object.spec.update ?? {};
  const pace = maxUnavailable > 1 ? `up to ${maxUnavailable} nodes at a time` : "one at a time";
  output.line(`the operator restarts the ${countOf(listPodNames(sets).length, "pod")} of ${names.join(", ")}, ${pace}`);
  if (!options.waits) return;
  const printed = new Set<string>();
  const poll = async (): Promise<string | undefined> => {
    const [present, pods] = await Promise.all([listSets(), link.listPods()]);
    // Read the PikaCluster after the pods, so that its conditions are at least as recent as the pod list.
    const cluster = await kubectl.get<ClusterObject>(CLUSTERS, name);
    const wanted = listPodNames(present);
    const done = pods.filter((pod) => isRestarted(pod, present)).map(({ metadata }) => metadata.name);
    for (const pod of done.filter((one) => !printed.has(one))) {
      output.line(`${pod} has restarted (${printed.add(pod).size} of ${wanted.length})`);
    }
    const [ready, updating] = [conditionOf(cluster, "Ready"), conditionOf(cluster, "Updating")];
    if (wanted.every((pod) => done.includes(pod)) && ready?.status === "True") return undefined;
    const cause = updating?.status === "True" ? updating : ready?.status === "True" ? undefined : ready;
    return describeCondition(cause) || "waiting for the operator";
  };
  await awaitOperator(
    { timeoutMs: options.timeoutMs, lateText: "the restart has not finished, and goes on", poll },
    deps,
  );
  output.line(`${name} has restarted and is ready`);
}

function findBlocker(
  { spec }: ClusterObject,
  sets: readonly StatefulSet[],
  roles: readonly string[],
): string | undefined {
  if (spec.suspend) return "it is suspended (spec.suspend)";
  if (spec.update?.paused) return "its updates are paused (spec.update.paused)";
  if (sets.length === 0) return `it has no StatefulSet${roles.length > 0 ? ` for ${roles.join(" or ")}` : ""}`;
  return undefined;
}

function listPodNames(sets: readonly StatefulSet[]): string[] {
  return sets.flatMap(({ metadata, spec }) =>
    Array.from({ length: spec.replicas ?? 0 }, (_, index) => `${metadata.name}-${index}`),
  );
}

/**
 * Whether the pod has been restarted and is ready again.
 * A restarted pod has the same restart annotation as its StatefulSet's template.
 * The template's value is used instead of the one that we wrote, because someone may have requested another restart since.
 */
function isRestarted(pod: Pod, sets: readonly StatefulSet[]): boolean {
  const set = sets.find(({ metadata }) => metadata.name === pod.metadata.name.replace(/-\d+$/, ""));
  const wanted = set?.spec.template.metadata?.annotations?.[RESTARTED_AT];
  return wanted !== undefined && pod.metadata.annotations?.[RESTARTED_AT] === wanted && isReady(pod);
}
