/**
 * Builds the per-node Services of `spec.service.announce`.
 * Each is named after its pod, and targets the port for external clients. Pure.
 * A Service keeps routing to an unready pod, because a node that shuts down still answers while it hands over its slots.
 */

import { dropAbsent } from "../../node/base/plain-data.ts";
import { expandTemplate, type TemplateValues } from "../api/v1alpha1/cluster/announce.ts";
import { labelsOf, NODE_LABEL, nodeSetName, PORTS, selectorOf } from "./child-names.ts";
import { type ClusterBlueprint, childMetadata, type PlannedChild } from "./cluster-blueprint.ts";
import { SERVICES } from "./kinds.ts";
import type { NodePlace } from "./node-spread.ts";

/** Kubernetes sets this label on each pod of a StatefulSet. */
const POD_NAME_LABEL = "statefulset.kubernetes.io/pod-name";

type Cluster = Pick<ClusterBlueprint, "namespace" | "name">;

export function templateValuesOf({ namespace, name }: Cluster, { zone, ordinal }: NodePlace): TemplateValues {
  return { pod: `${nodeSetName(name, zone)}-${ordinal}`, ordinal: String(ordinal), zone, cluster: name, namespace };
}

export function nodeServices(blueprint: ClusterBlueprint, places: readonly NodePlace[]): PlannedChild[] {
  const { name, spec } = blueprint;
  if (!spec.service.announce) return [];
  const { type, annotations = {}, externalTrafficPolicy, loadBalancerClass } = spec.service.announce;
  const { loadBalancerSourceRanges } = spec.service.announce;
  return places.map((place) => {
    const values = templateValuesOf(blueprint, place);
    const expanded = Object.entries(annotations).map(([key, value]) => [key, expandTemplate(value, values)]);
    const metadata = childMetadata(blueprint, values.pod, { ...labelsOf(name, "node"), [NODE_LABEL]: values.pod });
    return {
      resource: SERVICES,
      object: {
        metadata: { ...metadata, ...(expanded.length > 0 && { annotations: Object.fromEntries(expanded) }) },
        spec: {
          type,
          publishNotReadyAddresses: true,
          selector: { ...selectorOf(name, "node"), [POD_NAME_LABEL]: values.pod },
          ports: [
            { name: "redis", port: PORTS.client, targetPort: PORTS.external, protocol: "TCP", appProtocol: "tcp" },
          ],
          ...dropAbsent({ externalTrafficPolicy, loadBalancerClass, loadBalancerSourceRanges }),
        },
      },
    };
  });
}
