/**
 * Decides which bound claims need a patch of `storage.volumeAttributesClassName`.
 * Also builds the blocker that the status shows until the CSI driver has modified their volumes. Pure.
 */

import type { Claim, ClusterObservation } from "../../core/cluster-observation.ts";
import { type Blocker, waitFor } from "../../core/task.ts";
import { roleOfClaim, storageOf } from "./volume-roles.ts";

/**
 * The gRPC codes after which a driver may still be modifying the volume. The CSI resizer records them as errors too, and asks
 * again. A modification that outlasts one call ends with `DeadlineExceeded`, and the next call may get `Aborted`.
 */
const STILL_RUNNING: ReadonlySet<string> = new Set(["DeadlineExceeded", "Canceled", "Aborted"]);

function wantedClass(observation: ClusterObservation, claim: Claim): string | undefined {
  if (claim.status?.phase !== "Bound") return undefined;
  return storageOf(observation, roleOfClaim(claim)).volumeAttributesClassName;
}

/**
 * Returns the `volumeAttributesClassName` that the claim must be patched to.
 * Returns undefined if the claim is unbound or already has that value, or if the spec sets none.
 */
export function findDueAttributes(observation: ClusterObservation, claim: Claim): string | undefined {
  const wanted = wantedClass(observation, claim);
  return wanted === claim.spec?.volumeAttributesClassName ? undefined : wanted;
}

export function findAttributesWait(observation: ClusterObservation, claim: Claim): Blocker | undefined {
  const wanted = wantedClass(observation, claim);
  const { currentVolumeAttributesClassName: current, modifyVolumeStatus: change } = claim.status ?? {};
  if (wanted === undefined || wanted === current) return undefined;
  const { name } = claim.metadata;
  const lack = `the volume ${name} does not have VolumeAttributesClass "${wanted}"`;
  switch (change?.targetVolumeAttributesClassName === wanted ? change.status : undefined) {
    case "Infeasible":
      return waitFor("VolumeNotModified", `${lack}, because its driver refuses it: read kubectl describe pvc ${name}`);
    case "Pending":
      return waitFor("VolumeNotModified", `${lack}: check that the class exists (kubectl get volumeattributesclass)`);
    case "InProgress": {
      // This state also stays while the driver keeps failing, as when a cloud allows only one modification in some hours.
      const error = claim.status?.conditions?.find(
        ({ type, status, reason = "" }) =>
          type === "ModifyVolumeError" && status === "True" && !STILL_RUNNING.has(reason),
      );
      if (error) return waitFor("VolumeNotModified", `${lack}, because its driver fails: ${error.message}`);
      return waitFor(
        "ModifyingVolumes",
        `${lack} yet: its driver is modifying it. If this lasts, read kubectl describe pvc ${name}`,
      );
    }
    default:
      return waitFor("ModifyingVolumes", `${lack} yet: if this lasts, check that its CSI driver can modify volumes`);
  }
}
