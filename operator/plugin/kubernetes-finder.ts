/** Finds a cluster for `kubectl pika`, and owns the kubectl processes and relays that connect to it. */

import type { Command } from "commander";
import type { ClusterFinder } from "../cli/cluster-finder.ts";
import { addClusterName, readClusterName } from "../cli/cluster-flags.ts";
import type { NameLookup } from "../cli/completion/complete-line.ts";
import { ClusterLink } from "./cluster-link.ts";
import { type NamedObject, tableNameOf } from "./cluster-objects.ts";
import { CLUSTERS, findCluster } from "./find-cluster.ts";
import { type KubeScope, readScope } from "./kube-scope.ts";
import { Kubectl, type KubectlDeps } from "./kubectl.ts";
import { KubernetesCluster } from "./kubernetes-cluster.ts";

/** The timeout for looking up names during shell completion. */
const LOOKUP_MS = 3000;

export class KubernetesFinder implements ClusterFinder {
  readonly nameHelp = "name of the PikaCluster; required if the namespace has several";
  readonly #deps: KubectlDeps;
  #kubectl: Kubectl | undefined;
  #found: KubernetesCluster | undefined;

  constructor(deps: KubectlDeps) {
    this.#deps = deps;
  }

  /**
   * Adds `--cluster` to a verb, unless the verb already has that option.
   * kubectl's flags, such as `--namespace`, are not added here, because they are global options of `kubectl pika`.
   */
  addOptions(command: Command): Command {
    return addClusterName(command, this.nameHelp);
  }

  async find(name: string | undefined, command: Command): Promise<KubernetesCluster> {
    const { cluster: _, ...scope } = command.optsWithGlobals<KubeScope & { cluster?: string }>();
    const kubectl = new Kubectl(scope, this.#deps);
    this.#kubectl = kubectl;
    const object = await findCluster(kubectl, readClusterName(name, command));
    this.#found = new KubernetesCluster(new ClusterLink(object, kubectl, this.#deps.clock));
    return this.#found;
  }

  readonly lookUp: NameLookup = async (kind, walk) => {
    const kubectl = new Kubectl(readScope(walk), this.#deps);
    const timer = this.#deps.clock.after(LOOKUP_MS, () => kubectl.close());
    const namesOf = (objects: readonly NamedObject[]) => objects.map(({ metadata }) => metadata.name);
    try {
      if (kind === "context")
        return (await kubectl.run(["config", "get-contexts", "--output=name"])).match(/.+/g) ?? [];
      if (kind === "namespace" || kind === "cluster")
        return namesOf(await kubectl.list([kind === "cluster" ? CLUSTERS : "namespaces"]));
      if (!["table", "node", "target", "process"].includes(kind)) return [];
      const link = new ClusterLink(await findCluster(kubectl, walk.values.get("--cluster")), kubectl, this.#deps.clock);
      if (kind === "table") return (await link.listMembers("pikatables")).map(tableNameOf);
      return namesOf(await link.listPods(kind === "process" ? undefined : "node"));
    } finally {
      timer.cancel();
    }
  };

  /** Replaces the local addresses of port-forwards in a message with the names of their pods. */
  namePods(text: string): string {
    return this.#found?.namePods(text) ?? text;
  }

  close(): void {
    this.#found?.link.close();
    this.#kubectl?.close();
  }
}
