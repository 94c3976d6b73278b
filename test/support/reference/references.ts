/**
 * Generates the pages of docs/reference/ from the command table, the option tables, the metrics and a running node.
 * write-references.ts writes the pages, and references.test.ts checks that they are up to date.
 */

import { isDeepStrictEqual } from "node:util";
import { observeArchiver } from "../../../backup/archiver/archiver-metrics.ts";
import { archiverOptions } from "../../../backup/archiver/archiver-options.ts";
import { observeReplicator } from "../../../backup/standby/replicator-metrics.ts";
import { replicatorOptions } from "../../../backup/standby/replicator-options.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { type DescribedMetric, Metrics } from "../../../node/base/metrics.ts";
import { environmentName, flagName, type OptionSpec, type OptionTable } from "../../../node/base/options.ts";
import { InnerTls } from "../../../node/base/tls/inner-tls.ts";
import type { Session } from "../../../node/clients/commands/session.ts";
import { sessionCommands } from "../../../node/clients/commands/session-commands.ts";
import { dataCommands } from "../../../node/commands/registry.ts";
import type { Command } from "../../../node/commands/table/command.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { observeNode } from "../../../node/status/node-metrics.ts";
import { observeQuotas } from "../../../node/status/quota-metrics.ts";
import { crdDocuments } from "../../../operator/cli/crds.ts";
import { ClusterMetrics } from "../../../operator/controllers/status/cluster-metrics.ts";
import { Manager } from "../../../operator/manager/manager.ts";
import { managerOptions } from "../../../operator/manager-options.ts";
import { operatorOptions } from "../../../operator/operator-options.ts";
import { PORTS } from "../../../operator/resources/child-names.ts";
import { OperatorRuntime } from "../../../operator/runtime/operator-runtime.ts";
import manifest from "../../../package.json" with { type: "json" };
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { cliText } from "./cli-page.ts";
import { conditionsText } from "./conditions-page.ts";
import { findingsText } from "./findings-page.ts";
import { GENERATED_NOTE as NOTE, table } from "./markdown.ts";
import { resourcesText } from "./resources-page.ts";
import { surfaceText } from "./surface.ts";

/** Returns the text of each generated file that needs no running node, by its path. */
export function references(): ReadonlyMap<string, string> {
  return new Map([
    ["docs/reference/commands.md", commandsText()],
    ["docs/reference/options.md", optionsText()],
    ["docs/reference/metrics.md", metricsText()],
    ["docs/reference/resources.md", resourcesText()],
    ["docs/reference/conditions.md", conditionsText()],
    ["docs/reference/findings.md", findingsText()],
    ["docs/reference/cli.md", cliText()],
    // The files in crds/ are symlinks to these. The chart must contain the real files, so that it can be copied or packaged.
    ...definitionTexts("charts/pika-operator/files/crds"),
  ]);
}

/** Returns the path and the text of surface.txt. Generating it starts a node, so it is not part of `references`. */
export async function surfaceReference(): Promise<readonly [path: string, text: string]> {
  const [node, manager, shared] = [nodeMetrics(), managerMetrics(), innerTlsMetrics()];
  const metrics = {
    node: [...node, ...shared],
    manager: [...manager, ...shared],
    archiver: [...archiverMetrics(), ...shared],
    replicator: [...replicatorMetrics(), ...shared],
    operator: operatorMetrics(),
  };
  return ["test/releases/surface.txt", await surfaceText(metrics)];
}

function definitionTexts(folder: string): [string, string][] {
  const documents = crdDocuments(manifest.version);
  return [...documents].map(([name, text]) => [`${folder}/${name}`, `# ${NOTE}\n${text}`]);
}

/** For each command group, the usual meaning of N in a complexity such as O(N). The page states it once per group. */
const USUAL_N: Readonly<Record<string, string>> = {
  hash: "the number of fields",
  "sorted-set": "the size of the set",
  geo: "the size of the set",
  stream: "the length of the stream",
  json: "the size of the document",
};

function costOf({ group, complexity }: Command<Session>): string {
  const usual = `,? where N is ${USUAL_N[group]}`;
  const cost =
    group in USUAL_N
      ? complexity
          .replace(new RegExp(`${usual}$`), "")
          .replace(new RegExp(`${usual}(?:,| and) M the`), " where M is the")
      : complexity;
  // With a single count, "O(N) where N is the number of keys" becomes "O(N) for N keys".
  return cost.replace(/\) where (\w) is the number of ([a-z ]+)$/, ") for $1 $2");
}

function commandsText(): string {
  const all: readonly Command<Session>[] = [...dataCommands, ...sessionCommands];
  const groups = [...new Set(all.map(({ group }) => group))];
  const sorted = all.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const nameOf = ({ name }: Command<Session>): string => name.replace("|", " ").toUpperCase();
  const helps = sorted.filter(({ name }) => name.endsWith("|help"));
  const refused = sorted.filter(({ summary }) => summary.startsWith("Refused: "));
  const refusals = [...Map.groupBy(refused, ({ summary }) => summary)].map(([summary, commands]) => [
    commands.map(nameOf).join(", "),
    summary.replace("Refused: ", ""),
  ]);
  const sections = groups.map((group) => {
    const listed = sorted.filter((one) => one.group === group && !helps.includes(one) && !refused.includes(one));
    const ofData = listed
      .filter(({ scope }) => scope !== "session")
      .map((one) => [nameOf(one), costOf(one), one.summary]);
    const ofSession = listed.filter(({ scope }) => scope === "session").map((one) => [nameOf(one), one.summary]);
    const parts = [
      group in USUAL_N && `Unless a row says otherwise, N is ${USUAL_N[group]}.\n`,
      ofData.length > 0 && table(["command", "cost", "what it does"], ofData),
      ofSession.length > 0 && table(["command", "what it does"], ofSession),
    ];
    return `## ${group}\n${parts.filter(Boolean).join("\n")}`;
  });
  const namesOver = (isOverKeys: boolean): string =>
    sorted
      .filter(
        (one) => one.scope !== "session" && one.fanOut !== undefined && (one.fanOut.over === "keys") === isOverKeys,
      )
      .map(nameOf)
      .join(", ");
  return `# Commands
${NOTE} Syntax, options and error texts are those of Redis 7.0.
\`COMMAND INFO name\` shows a command's arity and flags, and \`COMMAND DOCS name\` its cost.
HELP lists the subcommands of ${helps.map((command) => nameOf(command).replace(" HELP", "")).join(", ")}.

In a [spread table](../concepts/leaders.md), the keys of a command must be in one slot, so use a hash tag. These commands differ:
- ${namesOver(true)} take keys of any slots, and combine the results. So do [blocking pops and stream reads](redis-compatibility.md#blocked-pops-over-several-slots).
- ${namesOver(false)} run on every slot.

${sections.join("\n")}
## Refused commands
${table(["commands", "reason"], refusals)}`;
}

function optionsText(): string {
  return `# Options
${NOTE} A flag overrides an environment variable, which overrides the default.
Each flag has a variable, such as \`${environmentName("cacheBytes")}\` for \`--cache-bytes\`.
Sizes in bytes can have a suffix: Ki, Mi, Gi, Ti, k, M, G or T, and then a fraction, as in 1.5Gi. A *live* option can be changed without a restart.

In a manifest, set a node option under \`spec.nodes.config\` by its name in camelCase: \`--cache-bytes\` is \`cacheBytes\`.

## pika node
${optionRows(nodeOptions)}
## pika manager
${optionRows(managerOptions)}
## pika backup run
${optionRows(archiverOptions)}
## pika replicate
${replicatorRows()}`;
}

/** The replicator shares most options with the archiver, so the page only names those. */
function replicatorRows(): string {
  const ofArchiver: OptionTable = archiverOptions;
  const all = Object.entries(replicatorOptions);
  const shared = all.filter(([name, spec]) => isDeepStrictEqual(spec, ofArchiver[name]));
  const flags = shared.map(([name]) => `\`--${flagName(name)}\``).join(", ");
  return `${optionRows(Object.fromEntries(all.filter((option) => !shared.includes(option))))}
It also takes these options of \`pika backup run\`: ${flags}.
`;
}

function optionRows(options: OptionTable): string {
  const rows = Object.entries(options).map(([name, spec]) => [
    `\`--${flagName(name)}\``,
    `${spec.kind}${spec.isLive ? ", live" : ""}`,
    allowedBy(spec),
    shownDefault(spec),
    spec.help,
  ]);
  return table(["flag", "kind", "allowed", "default", "what it is"], rows);
}

function allowedBy(spec: OptionSpec): string {
  if (spec.kind === "choice" || spec.kind === "list") return spec.choices?.join(", ") ?? "";
  if (spec.kind === "count") return `${spec.min} … ${spec.max}`;
  if (spec.kind === "bytes") return `${showBytes(spec.min)} … ${showBytes(spec.max)}`;
  return "";
}

function shownDefault(spec: OptionSpec): string {
  if (spec.kind === "bytes") return showBytes(spec.default);
  return spec.default.toString();
}

function showBytes(bytes: number): string {
  const suffixes = ["", "Ki", "Mi", "Gi"];
  let value = bytes;
  let index = 0;
  for (; value >= 1024 && value % 1024 === 0 && index < suffixes.length - 1; index++) value /= 1024;
  return `${value}${suffixes[index]}`;
}

/** The rows of the table of metrics ports: the process, its port on Kubernetes, and its port when started by hand. */
const METRICS_PORTS = [
  ["node", String(PORTS.nodeHttp), `${nodeOptions.httpPort.default} (\`--http-port\`)`],
  [
    "manager",
    String(PORTS.managerHttp),
    `${managerOptions.port.default} (\`--port\`), HTTPS with \`--inner-tls-dir\`; and \`--metrics-port\` where it is given`,
  ],
  ["archiver", String(archiverOptions.httpPort.default), `${archiverOptions.httpPort.default} (\`--http-port\`)`],
  ["replicator", String(replicatorOptions.httpPort.default), `${replicatorOptions.httpPort.default} (\`--http-port\`)`],
  ["etcd of a cluster", String(PORTS.etcdHttp), "–"],
  ["operator", String(operatorOptions.httpPort.default), `${operatorOptions.httpPort.default} (\`--http-port\`)`],
] as const;

function metricsText(): string {
  const rowsOf = (metrics: readonly DescribedMetric[]) =>
    table(
      ["metric", "kind", "labels", "what it says"],
      metrics.map(({ name, kind, labels, help }) => [`\`${name}\``, kind, (labels ?? []).join(", "), help]),
    );
  return `# Metrics
${NOTE} Scrape \`/metrics\` on these ports. They use plain HTTP unless the table says otherwise.

${table(["process", "on Kubernetes", "started by hand"], METRICS_PORTS)}
On Kubernetes, only the cluster's processes and the operator can reach a manager's port ${PORTS.manager}. etcd exports its own metrics.
All processes also export the metrics of Node.js (memory, CPU, event loop, garbage
collection), named \`pika_node_…\`, \`pika_manager_…\`, \`pika_archiver_…\`, \`pika_replicator_…\` and \`pika_operator_…\`.

## Node
[Metrics by table](../operations/monitoring.md#metrics-by-table) explains the labels of \`pika_table_…\`, and which tables get their own series.

${rowsOf(nodeMetrics())}
## Manager
${rowsOf(managerMetrics())}
## Archiver
${rowsOf(archiverMetrics())}
## Replicator
${rowsOf(replicatorMetrics())}
## Node, manager, archiver and replicator with \`--inner-tls-dir\`
${rowsOf(innerTlsMetrics())}
## Operator
${rowsOf(operatorMetrics())}`;
}

/** Lists a node's metrics. Empty stubs are enough, because registering a metric does not read its value. */
function nodeMetrics(): readonly DescribedMetric[] {
  const metrics = new Metrics();
  const nothing = { server: {}, plane: {}, peering: {}, figures: {} } as unknown as Parameters<typeof observeNode>[1];
  observeNode(metrics, nothing);
  observeQuotas(metrics, { tables: [] } as unknown as Parameters<typeof observeQuotas>[1]);
  return metrics.described;
}

/** Lists a manager's metrics. The constructor registers them, so the manager is never started. */
function managerMetrics(): readonly DescribedMetric[] {
  const metrics = new Metrics();
  const deps = { metrics, clock: new VirtualClock() } as unknown as ConstructorParameters<typeof Manager>[1];
  const secrets = ["0".repeat(64)];
  new Manager({ host: "", port: 0, prefix: "/pika/x/y", secrets, programVersion: "" }, deps);
  return metrics.described;
}

function archiverMetrics(): readonly DescribedMetric[] {
  const metrics = new Metrics();
  observeArchiver(metrics, { uploadedBytes: 0, backlogBytes: 0 });
  return metrics.described;
}

function replicatorMetrics(): readonly DescribedMetric[] {
  const metrics = new Metrics();
  observeReplicator(metrics, { report: {} });
  return metrics.described;
}

function innerTlsMetrics(): readonly DescribedMetric[] {
  const metrics = new Metrics();
  new InnerTls("", { clock: new VirtualClock(), logger: silentLogger }).observe(metrics);
  return metrics.described;
}

/** Lists the operator's metrics. The constructors register them, so the runtime is never started. */
function operatorMetrics(): readonly DescribedMetric[] {
  const metrics = new Metrics();
  const deps = { metrics, clock: new VirtualClock() } as unknown as ConstructorParameters<typeof OperatorRuntime>[1];
  const options = { identity: "", programVersion: "", namespace: "", leaseName: "", host: "", port: 0 };
  new OperatorRuntime(options, deps);
  new ClusterMetrics(metrics);
  return metrics.described;
}
