/**
 * Lists the parts of `kubectl pika report` that are specific to Kubernetes, such as pods, events and the operator's log.
 * Secrets are never included.
 */

import { parseObject } from "../cli/logs/log-line.ts";
import type { RawLine } from "../cli/logs/log-source.ts";
import { Output } from "../cli/output.ts";
import { logPart } from "../cli/report/log-part.ts";
import { redactText } from "../cli/report/redaction.ts";
import { dataPart, type ReportPart, readMetrics } from "../cli/report/report-part.ts";
import { splitLines } from "../cli/text-lines.ts";
import { PORTS } from "../resources/child-names.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { describePod, type NamedObject, type Pod, roleOf } from "./cluster-objects.ts";
import { LOOPBACK } from "./port-relay.ts";

const CHILDREN = [
  "statefulsets.apps",
  "deployments.apps",
  "jobs.batch",
  "services",
  "persistentvolumeclaims",
  "poddisruptionbudgets.policy",
  "networkpolicies.networking.k8s.io",
];

const METRICS_PORTS: Readonly<Record<string, number>> = {
  node: PORTS.nodeHttp,
  manager: PORTS.managerHttp,
  etcd: PORTS.etcdHttp,
  archiver: PORTS.archiverHttp,
  replicator: PORTS.archiverHttp,
};

interface KubeEvent extends NamedObject {
  readonly involvedObject: { readonly kind?: string; readonly name?: string };
  readonly type?: string;
  readonly reason?: string;
  readonly message?: string;
  readonly count?: number;
  readonly series?: { readonly count?: number; readonly lastObservedTime?: string };
  readonly lastTimestamp?: string | null;
  readonly eventTime?: string | null;
}

export async function listReportParts(link: ClusterLink): Promise<ReportPart[]> {
  const { kubectl } = link;
  const listing = link.listPods();
  const operators = kubectl.list<Pod>(["pods", "--all-namespaces", "--selector=app.kubernetes.io/name=pika-operator"]);
  // Errors are ignored here, because the report parts below await the same listings and record the failure.
  const [pods, operatorPods] = await Promise.all([listing.catch(() => []), operators.catch(() => [])]);
  const running = pods.filter((pod) => pod.status?.phase === "Running" && roleOf(pod) in METRICS_PORTS);
  return [
    dataPart("resources/pikacluster.yaml", async () => link.object),
    dataPart("resources/pikatables.yaml", () => link.listMembers("pikatables")),
    dataPart("resources/pikabackups.yaml", () => link.listMembers("pikabackups")),
    dataPart("resources/pods.yaml", () => listing),
    ...CHILDREN.map((resource) =>
      dataPart(`resources/${resource.split(".")[0]}.yaml`, (signal) =>
        kubectl.list([resource, link.selector()], { signal }),
      ),
    ),
    { path: "pods.txt", read: async () => describePods(await listing) },
    { path: "events.txt", read: (signal) => describeEvents(link, signal) },
    dataPart("versions.json", async (signal) =>
      JSON.parse(await kubectl.run(["version", "--output=json"], { signal })),
    ),
    { path: "operator.txt", read: async () => describePods(await operators) },
    ...operatorPods
      .filter(({ status }) => status?.phase === "Running")
      .map((pod) => logPart(pod.metadata.name, (signal) => readOperatorLog(link, pod, signal))),
    ...running.map((pod) => metricsPart(link, pod)),
  ];
}

function formatTable(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const parts: string[] = [];
  const redacted = rows.map((row) => row.map(redactText));
  new Output({ isTty: false, columns: 80, write: (text) => parts.push(text) }).table(headings, redacted);
  return parts.join("");
}

function describePods(pods: readonly Pod[]): string {
  const rows = pods.map((pod) => [
    pod.metadata.name,
    `${pod.status?.containerStatuses?.reduce((sum, { restartCount }) => sum + restartCount, 0) ?? 0}`,
    pod.spec.nodeName ?? "",
    pod.spec.containers[0]?.image ?? "",
    describePod(pod),
  ]);
  return formatTable(["POD", "RESTARTS", "MACHINE", "IMAGE", "STATE"], rows);
}

/**
 * Formats the Kubernetes Events of the cluster and its child objects.
 * It matches on `involvedObject.name`, so that it also finds the Events of objects that have been deleted.
 */
async function describeEvents(link: ClusterLink, signal: AbortSignal): Promise<string> {
  const [events, tables, backups] = await Promise.all([
    link.kubectl.list<KubeEvent>(["events"], { signal }),
    link.listMembers("pikatables").catch(() => []),
    link.listMembers("pikabackups").catch(() => []),
  ]);
  const members = new Set([...tables, ...backups].map(({ metadata }) => metadata.name));
  const child = new RegExp(`^(data-)?${link.name}(-(nodes|manager|etcd|archiver|restore)(-.*)?)?$`);
  const isOfTable = (name: string): boolean => members.has(/^(.+)-(?:restore|replicator)(?:-|$)/.exec(name)?.[1] ?? "");
  const rows = events
    .filter(({ involvedObject: { kind = "", name = "" } }) =>
      /^Pika(Table|Backup)$/.test(kind) ? members.has(name) : child.test(name) || isOfTable(name),
    )
    .map(({ involvedObject, series, ...event }) => [
      series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? "",
      event.type ?? "",
      `${involvedObject.kind}/${involvedObject.name}`,
      event.reason ?? "",
      `${series?.count ?? event.count ?? 1}`,
      // Omit the messages of exec probes and hooks, which quote the command and its output.
      /^(FailedP\w+Hook|Unhealthy)$/.test(event.reason ?? "") && /exec|command/i.test(event.message ?? "")
        ? ""
        : (event.message ?? ""),
    ]);
  rows.sort(([one = ""], [other = ""]) => one.localeCompare(other));
  return formatTable(["TIME", "TYPE", "OBJECT", "REASON", "COUNT", "MESSAGE"], rows);
}

/** Yields the operator's log without the lines about other namespaces, which may belong to other teams. */
async function* readOperatorLog(link: ClusterLink, { metadata }: Pod, signal: AbortSignal): AsyncGenerator<RawLine> {
  const args = ["logs", `pod/${metadata.name}`, `--namespace=${metadata.namespace}`];
  for await (const text of splitLines(link.kubectl.stream(args, { signal }))) {
    const { key, namespace } = parseObject(text) ?? {};
    const subject = typeof key === "string" ? key.split("/")[0] : namespace;
    if (subject === undefined || subject === link.namespace) yield { text };
  }
}

function metricsPart(link: ClusterLink, pod: Pod): ReportPart {
  const { name } = pod.metadata;
  return {
    path: `metrics/${name}.txt`,
    read: async (signal) => {
      const { relay, port } = await link.relay({ listPods: async () => [name], port: METRICS_PORTS[roleOf(pod)] ?? 0 });
      try {
        await relay.open();
        return await readMetrics(`${LOOPBACK}:${port}`, link.clock, signal);
      } finally {
        relay.close();
      }
    },
  };
}
