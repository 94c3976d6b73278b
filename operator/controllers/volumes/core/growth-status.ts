/**
 * Builds the condition `VolumeGrowthBlocked`, which lists the nodes that need more disk space
 * but whose volumes cannot grow. Pure.
 * The message omits usage figures, because each change of them would cause a status write.
 */

import { listSome } from "../../../../node/base/text/list-some.ts";
import { CLUSTER_ID, CLUSTER_LABEL, COMPONENT_LABEL } from "../../../resources/child-names.ts";
import type { Claim, ClusterObservation } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import { keepConditions, type Report } from "../../core/health/notices.ts";
import { claimNameOf, memberNamed } from "../../pods/core/node-places.ts";
import { measureDisk, NEED_SHARE, RELIEF_SHARE } from "./disk-need.ts";
import {
  EXPANSION_DEADLINE_MINUTES,
  findGrowthBlocker,
  findNodeClaim,
  findVolumeNeed,
  type GrowthBlocker,
} from "./volume-growth.ts";

const CONDITION = "VolumeGrowthBlocked";

interface Blocked {
  readonly node: string;
  readonly claim: Claim | undefined;
  readonly blocker: GrowthBlocker;
}

export function reportGrowth(observation: ClusterObservation): Report {
  const { live, spec, manager } = observation;
  if (spec.nodes.storage.maxSize === undefined || spec.suspend) return { conditions: [] };
  const reported = live.status?.reported?.filter(({ condition }) => condition === CONDITION) ?? [];
  const named = new Set(reported.flatMap(({ subjects }) => subjects));
  const isSilent = (name: string): boolean => {
    const node = memberNamed(observation, name);
    return node !== undefined && measureDisk(node) === undefined;
  };
  if (manager.kind === "Unavailable" || live.status?.clusterID === undefined || [...named].some(isSilent))
    return keepConditions(live.status, (one) => one === CONDITION);
  const blocked = manager.nodes.flatMap((node): Blocked[] => {
    const share = named.has(node.name) ? RELIEF_SHARE : NEED_SHARE;
    if (node.state !== "active" || !findVolumeNeed(observation, node, share)) return [];
    const claim = findNodeClaim(observation, node.name);
    const blocker = findGrowthBlocker(observation, claim);
    return blocker ? [{ node: node.name, claim, blocker }] : [];
  });
  blocked.sort((a, b) => (a.node < b.node ? -1 : 1));
  const notices = [...Map.groupBy(blocked, ({ blocker }) => blocker.reason)].flatMap(([reason, alike]) => {
    const subjects = alike.map(({ node }) => node);
    return alike.slice(0, 1).map((first) => {
      const message = `more disk space is needed on ${listSome(subjects)}, but ${explain(observation, first)}`;
      return { condition: CONDITION, reason, subjects, isOneEvent: true, message };
    });
  });
  const [first] = notices;
  if (first === undefined) return { conditions: [] };
  const message = notices.map((notice) => notice.message).join("\n");
  return { conditions: [makeCondition(CONDITION, true, { reason: first.reason, message })], notices };
}

function explain({ spec, live }: ClusterObservation, { node, claim, blocker }: Blocked): string {
  const name = claimNameOf(node);
  switch (blocker.reason) {
    case "ClaimNotManaged": {
      const label = `\`kubectl label pvc ${name} ${CLUSTER_LABEL}=${live.metadata.name} ${COMPONENT_LABEL}=node\` and `;
      const annotate = `\`kubectl annotate pvc ${name} ${CLUSTER_ID}=${live.status?.clusterID}\``;
      return `the claim ${name} is not marked as this cluster's, so the operator does not change it: expand it yourself, or run ${claim ? "" : label}${annotate}`;
    }
    case "MaxSizeReached":
      return `spec.nodes.storage.maxSize (${spec.nodes.storage.maxSize}) is reached: raise it, add nodes or delete data`;
    case "ExpansionRefused":
      return `the volume ${name} of StorageClass ${claim?.spec?.storageClassName ?? '""'} cannot be expanded (${blocker.refusal}): set allowVolumeExpansion: true in the StorageClass, raise the namespace's storage quota, or add nodes`;
    case "ExpansionDelayed":
      return `the expansion of ${name} to ${claim?.spec?.resources?.requests?.storage} has failed, or has not reached the node within ${EXPANSION_DEADLINE_MINUTES} minutes: read \`kubectl describe pvc ${name}\`, and delete the pod if it shows FileSystemResizePending`;
    case "SharedFileSystem":
      return `the volume ${name} is part of a larger file system, which an expansion does not enlarge: free space there, or add nodes`;
  }
}
