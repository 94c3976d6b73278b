/**
 * Builds the affinity of a role's pods. A malformed affinity in the user's template is passed through,
 * for the API server to refuse. Pure.
 */

import { isFields } from "../../node/base/plain-data.ts";
import { type Component, selectorOf } from "./child-names.ts";

type Fields = Readonly<Record<string, unknown>>;

const HOST = "kubernetes.io/hostname";
export const ZONE = "topology.kubernetes.io/zone";

/**
 * The user's affinity, or by default a preferred anti-affinity that spreads a role's pods over Kubernetes nodes and zones.
 * In both cases, a pod that belongs to a zone is required to run there.
 */
export function affinityOf(
  cluster: string,
  pod: { readonly role: Component; readonly zone?: string | undefined; readonly affinity: Fields | undefined },
): Fields {
  const { role, zone, affinity } = pod;
  const chosen = affinity ?? { podAntiAffinity: defaultAntiAffinity(selectorOf(cluster, role), zone) };
  return zone === undefined ? chosen : { ...chosen, nodeAffinity: inZone(zone, affinity?.nodeAffinity) };
}

/** Prefers the Kubernetes node of the cluster's archiver, where a ReadWriteOnce volume with the archive is attached. */
export function besideArchiver(cluster: string): Fields {
  const podAffinityTerm = { topologyKey: HOST, labelSelector: { matchLabels: selectorOf(cluster, "archiver") } };
  return { podAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm }] } };
}

function defaultAntiAffinity(matchLabels: Fields, zone: string | undefined): Fields {
  const avoid = (topologyKey: string, weight: number): Fields => ({
    weight,
    podAffinityTerm: { topologyKey, labelSelector: { matchLabels } },
  });
  const terms = [avoid(HOST, 100), ...(zone === undefined ? [avoid(ZONE, 50)] : [])];
  return { preferredDuringSchedulingIgnoredDuringExecution: terms };
}

/** Restricts the user's node affinity to a zone. Node selector terms are ORed, so the zone is added to each term. */
function inZone(zone: string, chosen: unknown): unknown {
  if (!isFields(chosen ?? {})) return chosen;
  const { requiredDuringSchedulingIgnoredDuringExecution: required, ...preferred } = (chosen ?? {}) as Fields;
  const terms = isFields(required) ? required.nodeSelectorTerms : [{}];
  if (!Array.isArray(terms) || !terms.every(isFields)) return chosen;
  const expression = { key: ZONE, operator: "In", values: [zone] };
  const nodeSelectorTerms = terms.map((term) => {
    const others = term.matchExpressions ?? [];
    return { ...term, matchExpressions: Array.isArray(others) ? [...others, expression] : others };
  });
  return { ...preferred, requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } };
}
