/** Finds the PikaCluster that a command refers to. */

import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { listSome } from "../../node/base/text/list-some.ts";
import type { ClusterObject } from "./cluster-objects.ts";
import type { Kubectl } from "./kubectl.ts";

export const CLUSTERS = "pikaclusters.pika.io";

interface KubeconfigView {
  readonly "current-context"?: string;
  readonly contexts?: readonly { readonly context?: { readonly namespace?: string } }[];
}

/**
 * Finds the PikaCluster, and makes all later kubectl calls pass its context and namespace explicitly.
 * `kubectl pika console` can run for hours, and must not switch clusters if the user runs `kubectl config use-context` meanwhile.
 * @throws OperatingError `NoCluster` or `WhichCluster`, or kubectl's error.
 */
export async function findCluster(kubectl: Kubectl, name: string | undefined): Promise<ClusterObject> {
  await pinContext(kubectl);
  const { context, namespace } = kubectl.scope;
  const place = `${namespace ? `namespace ${namespace}` : "this namespace"}${context ? ` of context ${context}` : ""}`;
  const options = { mayLogIn: true };
  try {
    const found = name
      ? [await kubectl.get<ClusterObject>(CLUSTERS, name, options)]
      : await kubectl.list<ClusterObject>([CLUSTERS], options);
    const [cluster] = found;
    if (found.length > 1) {
      const names = found.map(({ metadata }) => metadata.name).join(", ");
      throw new OperatingError(
        "WhichCluster",
        `${place} has several PikaClusters: choose one of ${names} with --cluster`,
      );
    }
    if (cluster) {
      kubectl.scope = { ...kubectl.scope, namespace: cluster.metadata.namespace };
      return cluster;
    }
  } catch (error) {
    if (codeOf(error) === "KubectlFailed" && String(error).includes("doesn't have a resource type")) {
      const text = `${context ? `context ${context}` : "this Kubernetes"} has no PikaClusters, because the operator is not installed`;
      throw new OperatingError("NoCluster", text, { cause: error });
    }
    if (codeOf(error) !== "NotFound") throw error;
  }
  const missing = `there is no PikaCluster ${name ? `${name} ` : ""}in ${place}`;
  throw new OperatingError("NoCluster", `${missing}; ${await suggestOthers(kubectl)}`);
}

async function pinContext(kubectl: Kubectl): Promise<void> {
  let view: KubeconfigView;
  try {
    view = JSON.parse(await kubectl.run(["config", "view", "--minify", "--output=json"]));
  } catch (error) {
    // In a pod, kubectl works without a kubeconfig. There is then no current context, and `kubectl.scope` stays as it is.
    if (codeOf(error) === "KubectlFailed" && String(error).includes("current-context must exist")) return;
    throw error;
  }
  const { context = view["current-context"], namespace } = kubectl.scope;
  kubectl.scope = {
    ...kubectl.scope,
    context,
    namespace: namespace || view.contexts?.[0]?.context?.namespace || "default",
  };
}

const MAX_SUGGESTED = 5;

async function suggestOthers(kubectl: Kubectl): Promise<string> {
  const all = await kubectl.list<ClusterObject>([CLUSTERS, "--all-namespaces"]).catch(() => []);
  const names = all.map(({ metadata }) => `${metadata.name} (-n ${metadata.namespace})`);
  if (names.length === 0) return "choose another namespace with -n, or another context with --context";
  return `found ${listSome(names, { max: MAX_SUGGESTED })}`;
}
