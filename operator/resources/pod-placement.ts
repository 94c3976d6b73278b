/**
 * Steers a pod that gets a new volume. A local or zonal volume is created where the scheduler puts its pod, and stays there. Pure.
 * The steering consists only of preferences, so it never keeps a pod from being scheduled.
 */

import { z } from "zod";
import { ZONE } from "./affinity.ts";
import { PLACEMENT } from "./child-names.ts";

type Fields = Readonly<Record<string, unknown>>;

const placementSchema = z.object({
  /** The name of the pod that gets a new volume. */
  pod: z.string(),
  /** The pod's former machine and that machine's zone, if they are known. */
  machine: z.string().optional(),
  zone: z.string().optional(),
  /** The machines of the StatefulSet's other pods, with one entry for each pod. The spare node is left out. */
  taken: z.array(z.string()),
  /** The pod of the temporary spare node, if there is one. */
  spare: z.string().optional(),
});

export type Placement = z.infer<typeof placementSchema>;

/**
 * The weights of the preferences, the best first. The scheduler scales the scores so that the best machine that fits gets the
 * maximum. With a factor of ten between the weights, that machine gets a large lead, whichever preference it meets.
 */
const WEIGHTS = [100, 10, 1] as const;

const PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution";
const POD_NAME_LABEL = "statefulset.kubernetes.io/pod-name";

const antiAffinityTermSchema = z.looseObject({
  podAffinityTerm: z.looseObject({
    labelSelector: z.looseObject({ matchExpressions: z.array(z.unknown()).optional() }).optional(),
  }),
});

/** The parts of a pod template that a placement extends. */
const templateSchema = z.looseObject({
  metadata: z.looseObject({ annotations: z.record(z.string(), z.unknown()).optional() }),
  spec: z.looseObject({
    affinity: z.looseObject({
      nodeAffinity: z.looseObject({ [PREFERRED]: z.array(z.unknown()).optional() }).optional(),
      podAntiAffinity: z.looseObject({ [PREFERRED]: z.array(antiAffinityTermSchema).optional() }).optional(),
    }),
  }),
});

/** Returns the pod template with the placement's preferences. A malformed affinity is kept, for the API server to refuse. */
export function withPlacement(template: Fields, placement: Placement): Fields {
  const { data } = templateSchema.safeParse(template);
  if (data === undefined) return template;
  const { metadata, spec } = data;
  const { nodeAffinity, podAntiAffinity } = spec.affinity;
  const { spare } = placement;
  const machines = listPreferences(placement).map((preference, rank) => ({ weight: WEIGHTS[rank], preference }));
  const avoided = podAntiAffinity?.[PREFERRED] ?? [];
  const repeated = spare === undefined ? [] : avoided.map((term) => repeatWithoutSpare(term, spare));
  const affinity = {
    ...spec.affinity,
    nodeAffinity: { ...nodeAffinity, [PREFERRED]: [...(nodeAffinity?.[PREFERRED] ?? []), ...machines] },
    ...(repeated.length > 0 && { podAntiAffinity: { ...podAntiAffinity, [PREFERRED]: [...avoided, ...repeated] } }),
  };
  const annotations = { ...metadata.annotations, [PLACEMENT]: JSON.stringify(placement) };
  return { metadata: { ...metadata, annotations }, spec: { ...spec, affinity } };
}

/**
 * Repeats a term of the anti-affinity for all pods but the spare node, so that those count more than the spare.
 * Exempting the spare from the original term would not be enough, because the scheduler also applies the spare's own terms.
 */
function repeatWithoutSpare({ podAffinityTerm }: z.infer<typeof antiAffinityTermSchema>, spare: string): Fields {
  const { labelSelector } = podAffinityTerm;
  const exemption = { key: POD_NAME_LABEL, operator: "NotIn", values: [spare] };
  // A term without a selector matches no pod.
  const selector = labelSelector && {
    labelSelector: { ...labelSelector, matchExpressions: [...(labelSelector.matchExpressions ?? []), exemption] },
  };
  return { weight: WEIGHTS[0], podAffinityTerm: { ...podAffinityTerm, ...selector } };
}

/**
 * Lists where the pod should run, the best first: on its former machine, on a free machine of its zone, and on any free machine.
 * A former machine that the pod has shared comes last, and only if no other taken machine has fewer pods.
 */
function listPreferences({ machine, zone, taken }: Placement): Fields[] {
  // Kubernetes allows only one value in each requirement on a field.
  const byName = (operator: string, name: string) => ({ key: "metadata.name", operator, values: [name] });
  const avoided = [...new Set(taken)].map((name) => byName("NotIn", name));
  const free = avoided.length === 0 ? [] : [{ matchFields: avoided }];
  const inZone = zone ? [{ matchExpressions: [{ key: ZONE, operator: "In", values: [zone] }], ...free[0] }] : [];
  if (machine === undefined) return [...inZone, ...free];
  const former = { matchFields: [byName("In", machine)] };
  const countOn = (name: string) => taken.filter((one) => one === name).length;
  if (countOn(machine) === 0) return [former, ...inZone, ...free];
  return [...inZone, ...free, ...(taken.every((name) => countOn(name) >= countOn(machine)) ? [former] : [])];
}

/** Returns the placement in the annotations of a pod or a pod template, or undefined if there is no valid one. */
export function readPlacement(annotations: Readonly<Record<string, string>> | undefined): Placement | undefined {
  const text = annotations?.[PLACEMENT];
  if (text === undefined) return undefined;
  try {
    return placementSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
