/** Waits for StatefulSets to reach the state in which the standard alert KubeStatefulSetUpdateNotRolledOut does not fire. */

import { expect } from "vitest";
import type { StatefulSet } from "../../../operator/controllers/core/cluster-observation.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import type { OperatorPlace } from "./operator-ground.ts";

/** Waits until Kubernetes reports the rollout of every StatefulSet as complete. */
export async function untilRolledOut(place: OperatorPlace): Promise<void> {
  const isRolledOut = ({ metadata, spec, status }: StatefulSet): boolean =>
    status?.observedGeneration === metadata.generation &&
    status?.currentRevision === status?.updateRevision &&
    status?.updatedReplicas === spec?.replicas;
  const listUnfinished = async (): Promise<string[]> => {
    const sets = await place.list<KubeObject & StatefulSet>("apps/v1", "statefulsets");
    return sets.filter((set) => !isRolledOut(set)).map(({ metadata }) => metadata.name);
  };
  await expect.poll(listUnfinished, { timeout: 60_000, interval: 200 }).toEqual([]);
}
