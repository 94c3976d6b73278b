/**
 * Chooses the TLS mode of a cluster whose spec names none (docs/operator.md, "TLS for clients"). Pure.
 * Invariants:
 * - Once a cluster has run, only an explicit mode changes its mode. Removing the field does not.
 * - A cluster gets an address outside Kubernetes only with `Required` or with an explicit mode, unless it already had one.
 */

import { z } from "zod";
import { clientTlsOf, isExposed, TLS_MODES, type TlsMode } from "../../../api/v1alpha1/cluster/client-tls.ts";
import { readAcceptedSpec, valueAt } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { COMPONENT_LABEL } from "../../../resources/child-names.ts";
import { readAdoptionRecord } from "../../cluster/core/adoption-record.ts";
import type { ClusterObservation, LiveCluster } from "../../core/cluster-observation.ts";
import { type Blocker, fail } from "../../core/task.ts";

const tlsMode = z.enum(TLS_MODES);

export function chooseDefaultTlsMode(facts: Pick<ClusterObservation, "live" | "spec" | "claims">): TlsMode {
  const { live, spec, claims } = facts;
  const { epoch, tls, acceptedSpec } = live.status ?? {};
  if (epoch !== undefined && tls?.mode !== undefined) return tls.mode;
  const adopted = readAdoptionRecord(facts).tlsMode;
  if (adopted !== undefined) return adopted;
  if (tls?.mode === undefined && (epoch !== undefined || acceptedSpec !== undefined)) return modeOfOldStatus(live);
  // Nodes' claims without a record are from an earlier operator, whose default was Disabled.
  // They can also be this cluster's own, just before its status gets an epoch. That status already has the mode.
  const hasData = claims.some(({ metadata }) => metadata.labels?.[COMPONENT_LABEL] === "node");
  if (hasData) return tls?.mode ?? "Disabled";
  return isExposed(spec) ? "Required" : "Preferred";
}

/**
 * Returns the mode of a cluster whose status an earlier operator wrote.
 * The spec cannot tell, because Helm or server-side apply may have dropped a mode that was the CRD's default.
 */
function modeOfOldStatus(live: LiveCluster): TlsMode {
  const accepted = tlsMode.safeParse(valueAt(readAcceptedSpec(live), ["tls", "mode"])).data;
  return accepted ?? live.status?.tls?.clients?.mode ?? "Disabled";
}

/** Returns a blocker if the spec would let clients outside Kubernetes connect in clear text, and nobody has chosen that. */
export function findExposureFault(observation: ClusterObservation): Blocker | undefined {
  const { live, spec } = observation;
  const { mode } = clientTlsOf(observation);
  if (spec.tls.mode !== undefined || mode === "Required" || !isExposed(spec)) return undefined;
  const accepted = live.status?.epoch === undefined ? undefined : readAcceptedSpec(live);
  const wasExposed = accepted === undefined ? readAdoptionRecord(observation).wasExposed : isExposed(accepted);
  if (wasExposed !== false) return undefined;
  return fail(
    "TlsModeMissing",
    `spec.service: clients outside Kubernetes could connect in clear text, because the cluster's TLS mode is ${mode}: ` +
      `set spec.tls.mode to Required once all clients use TLS, or to ${mode} to accept that`,
  );
}
