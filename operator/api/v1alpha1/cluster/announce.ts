/** Defines the schema of `spec.service.announce`, expands its templates, and validates it. Pure. */

import { z } from "zod";
import { ATOMIC_LIST, boundedMap, withRules } from "../fields.ts";

export const ANNOUNCE_FIELD = "spec.service.announce";

const PLACEHOLDERS = ["pod", "ordinal", "zone", "cluster", "namespace", "machine"] as const;
const PLACEHOLDER = new RegExp(`\\{(${PLACEHOLDERS.join("|")})\\}`, "g");
const TEMPLATE_PATTERN = `^([-a-z0-9.]|[{](${PLACEHOLDERS.join("|")})[}])+$`;
const TEMPLATE_FAULT = `must be a host name without a port, in lower case, with the placeholders ${PLACEHOLDERS.map((name) => `{${name}}`).join(", ")} only, such as {pod}.redis.example.com`;
const LABEL = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/i;
const MAX_HOST_LENGTH = 253;

export const announceSpec = z
  .strictObject({
    type: z
      .enum(["LoadBalancer", "NodePort"])
      .optional()
      .describe("Type of each node's Service. The operator refuses announce without it."),
    hostTemplate: z
      .string()
      .max(MAX_HOST_LENGTH)
      .optional()
      .describe(
        "Host name that a node announces, such as {pod}.redis.example.com. It may contain {pod}, {ordinal}, {zone}, {cluster}, {namespace} and, for NodePort, {machine}. If unset, a node announces the address of its load balancer or machine.",
      ),
    annotations: boundedMap(z.string().max(4096), 64)
      .optional()
      .describe(
        "Annotations of each node's Service, for example for external-dns. Values may contain the placeholders of hostTemplate, except {machine}.",
      ),
    externalTrafficPolicy: z
      .enum(["Cluster", "Local"])
      .optional()
      .describe("As in a Kubernetes Service. Local keeps the clients' source addresses."),
    loadBalancerClass: z
      .string()
      .min(1)
      .max(317)
      .optional()
      .describe("As in a Kubernetes Service, where it cannot be changed. Only for LoadBalancer."),
    loadBalancerSourceRanges: z
      .array(z.string().max(64))
      .max(64)
      .meta(ATOMIC_LIST)
      .optional()
      .describe("CIDR ranges that may connect to the load balancers. Only for LoadBalancer."),
  })
  .meta(
    withRules([
      {
        rule: `!has(self.hostTemplate) || self.hostTemplate == '' || self.hostTemplate.matches('${TEMPLATE_PATTERN}')`,
        message: TEMPLATE_FAULT,
        fieldPath: ".hostTemplate",
      },
    ]),
  )
  .describe(
    "Creates a Service for each node, so that cluster and Sentinel clients outside Kubernetes get addresses that they can reach. A change restarts no pod.",
  );

export type Announce = z.infer<typeof announceSpec>;

/** The values of the placeholders for one node. Its machine is unknown until its pod is scheduled. */
export type TemplateValues = Readonly<Record<Exclude<(typeof PLACEHOLDERS)[number], "machine">, string>> & {
  readonly machine?: string | undefined;
};

/** Replaces the known placeholders. Other text in braces is left alone, so an annotation may hold JSON. */
export function expandTemplate(template: string, values: TemplateValues): string {
  return template.replace(PLACEHOLDER, (whole, name: keyof TemplateValues) => values[name] ?? whole);
}

export function isHostName(host: string): boolean {
  return host.length <= MAX_HOST_LENGTH && host.split(".").every((label) => LABEL.test(label));
}

/**
 * Returns an error message for the first invalid field of `announce`, or undefined.
 * @param nodes for each desired node, the values of template placeholders such as `{pod}`.
 * Pass at least two nodes per zone, so that a template that gives several nodes the same host is detected.
 */
export function findAnnounceFault(announce: Announce, nodes: readonly TemplateValues[]): string | undefined {
  const { type, annotations = {} } = announce;
  if (type === undefined) return `${ANNOUNCE_FIELD}.type is missing: set it to LoadBalancer or NodePort`;
  const misplaced = (["loadBalancerClass", "loadBalancerSourceRanges"] as const).find(
    (field) => type !== "LoadBalancer" && announce[field] !== undefined,
  );
  if (misplaced) return `${ANNOUNCE_FIELD}.${misplaced} needs the type LoadBalancer: remove it, or change the type`;
  const [moving] = Object.entries(annotations).find(([, value]) => value.includes("{machine}")) ?? [];
  if (moving !== undefined) {
    return `${ANNOUNCE_FIELD}.annotations: the value of ${moving} has {machine}, which only hostTemplate may have: use {pod}`;
  }
  const fault = findTemplateFault(announce, nodes);
  return fault && `${ANNOUNCE_FIELD}.hostTemplate ${fault}`;
}

function findTemplateFault({ type, hostTemplate }: Announce, nodes: readonly TemplateValues[]): string | undefined {
  if (!hostTemplate) return undefined;
  if (!new RegExp(TEMPLATE_PATTERN).test(hostTemplate)) return TEMPLATE_FAULT;
  if (type === "LoadBalancer" && hostTemplate.includes("{machine}")) {
    return "has {machine}, but a load balancer belongs to no machine: use {pod}";
  }
  if (hostTemplate.includes("{zone}") && nodes.some(({ zone }) => zone === "")) {
    return "has {zone}, but the cluster has no spec.nodes.zones: remove the placeholder";
  }
  const hosts = nodes.map((node) => expandTemplate(hostTemplate, { ...node, machine: "machine" }));
  const wrong = hosts.find((host) => !isHostName(host));
  if (wrong !== undefined) {
    return `gives ${wrong}, which is no host name: each part between dots must have 1 to 63 letters, digits and inner '-'`;
  }
  // With NodePort, each node has its own port, so nodes may share a host name.
  const shared = type === "LoadBalancer" ? hosts.find((host, index) => hosts.indexOf(host) !== index) : undefined;
  return shared && `gives ${shared} for several nodes, but each has its own load balancer: use {pod}`;
}
