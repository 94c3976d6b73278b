/**
 * Finds out whether a cluster's `networkPolicy.clients` admits pods of a namespace. Pure.
 * A peer that selects only some pods of the namespace counts as admitting it.
 * Source: Kubernetes, "Network Policies" and "Labels and Selectors".
 */

import { z } from "zod";

/** Kubernetes gives every namespace this label, with the namespace's name. */
const NAME_LABEL = "kubernetes.io/metadata.name";

const requirementSchema = z.object({ key: z.string(), operator: z.string(), values: z.array(z.string()).optional() });
type Requirement = z.infer<typeof requirementSchema>;

const peerSchema = z.object({
  ipBlock: z.unknown().optional(),
  namespaceSelector: z
    .object({
      matchLabels: z.record(z.string(), z.string()).optional(),
      matchExpressions: z.array(requirementSchema).optional(),
    })
    .optional(),
});

export interface ClientNamespace {
  readonly name: string;
  /** Undefined if they have not been read. */
  readonly labels?: Readonly<Record<string, string>> | undefined;
}

/**
 * - `NeedsLabels`: the answer depends on labels that have not been read.
 * - `OnlyByAddress`: no selector admits the namespace, but an `ipBlock` may cover its pods.
 */
export type Admission = "Admitted" | "NeedsLabels" | "OnlyByAddress" | "Excluded";

/** @param clusterNamespace the namespace of the policy, to which a peer without a `namespaceSelector` refers. */
export function judgeAdmission(
  clients: readonly unknown[],
  clusterNamespace: string,
  namespace: ClientNamespace,
): Admission {
  const answers = clients.map((client): Admission => {
    const peer = peerSchema.safeParse(client).data;
    if (!peer) return "Excluded";
    if (peer.ipBlock !== undefined) return "OnlyByAddress";
    if (!peer.namespaceSelector) return namespace.name === clusterNamespace ? "Admitted" : "Excluded";
    const { matchLabels = {}, matchExpressions = [] } = peer.namespaceSelector;
    const equalities = Object.entries(matchLabels).map(([key, value]) => ({ key, operator: "In", values: [value] }));
    const results = [...equalities, ...matchExpressions].map((requirement) => meets(namespace, requirement));
    if (results.includes(false)) return "Excluded";
    return results.includes(undefined) ? "NeedsLabels" : "Admitted";
  });
  return (["Admitted", "NeedsLabels", "OnlyByAddress"] as const).find((each) => answers.includes(each)) ?? "Excluded";
}

/** Returns undefined if the label is unknown. */
function meets({ name, labels }: ClientNamespace, { key, operator, values = [] }: Requirement): boolean | undefined {
  if (!labels && key !== NAME_LABEL) return undefined;
  const value = new Map(Object.entries({ ...labels, [NAME_LABEL]: name })).get(key);
  if (operator === "Exists") return value !== undefined;
  if (operator === "DoesNotExist") return value === undefined;
  const isListed = value !== undefined && values.includes(value);
  return operator === "In" ? isListed : !isListed;
}
