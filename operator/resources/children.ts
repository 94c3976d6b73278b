/** All child objects of a cluster, in the order in which they are applied: dependencies first. Pure. */

import type { Role } from "./child-names.ts";
import { type ClusterBlueprint, etcdIsManaged, type PlannedChild } from "./cluster-blueprint.ts";
import { managerConfig, type SecretChoice, secrets } from "./configuration.ts";
import { disruptionBudgets, networkPolicies, serviceAccounts, services } from "./network.ts";
import { nodeServices } from "./node-services.ts";
import type { NodePlace } from "./node-spread.ts";
import { etcdSet, managerSet, nodeSet, type SetChoice } from "./stateful-sets.ts";

/** The planner's decisions that `clusterChildren` needs in addition to the `ClusterBlueprint`. */
export interface ChildChoices {
  /** The values of the generated Secrets, in base64. `admin` is undefined if the user supplies that Secret. */
  readonly secrets: { readonly cluster: SecretChoice; readonly admin: SecretChoice | undefined };
  readonly etcd: SetChoice;
  readonly manager: SetChoice;
  /** The nodes' StatefulSets by zone, with the zone "" in a cluster without zones. Empty while no nodes should exist yet. */
  readonly nodes: ReadonlyMap<string, SetChoice>;
  /** The nodes that have their own Service. Defaults to none. */
  readonly announced?: readonly NodePlace[];
  readonly memberCounts: Readonly<Record<Role, number>>;
  /** Whether every slot has another replica that can take over. */
  readonly mayLoseNode: boolean;
  /** The roles whose StatefulSets may be deleted while their pods keep running. Defaults to none. */
  readonly mayBeOrphaned?: readonly Role[];
}

export function clusterChildren(blueprint: ClusterBlueprint, choices: ChildChoices): PlannedChild[] {
  return [
    ...secrets(blueprint, choices.secrets),
    managerConfig(blueprint),
    ...serviceAccounts(blueprint),
    ...services(blueprint),
    ...networkPolicies(blueprint),
    ...disruptionBudgets(blueprint, (role) => choices.memberCounts[role], choices),
    ...(etcdIsManaged(blueprint) ? [etcdSet(blueprint, choices.etcd)] : []),
    managerSet(blueprint, choices.manager),
    ...[...choices.nodes].map(([zone, choice]) => nodeSet(blueprint, zone, choice)),
    ...nodeServices(blueprint, choices.announced ?? []),
  ];
}
