/**
 * Generates test/releases/surface.txt, the list of what the user docs promise to programs, manifests and dashboards.
 * Each item has its own line, so a diff shows what was added or removed.
 * The tests in test/releases/ check that the lines of the previous release are still there.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Command as CommandLine } from "commander";
import { parse } from "yaml";
import { archiverOptions } from "../../../backup/archiver/archiver-options.ts";
import { replicatorOptions } from "../../../backup/standby/replicator-options.ts";
import { type DescribedMetric, Metrics } from "../../../node/base/metrics.ts";
import { environmentName, type OptionTable } from "../../../node/base/options.ts";
import { sessionCommands } from "../../../node/clients/commands/session-commands.ts";
import { dataCommands } from "../../../node/commands/registry.ts";
import type { Command } from "../../../node/commands/table/command.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { customResourceDefinitions } from "../../../operator/api/v1alpha1/custom-resources.ts";
import { createProgram, type ProgramDeps } from "../../../operator/cli/program.ts";
import { etcdMemberOptions } from "../../../operator/etcd-member-options.ts";
import { makeOpenApi } from "../../../operator/manager/api/openapi.ts";
import { managerOptions } from "../../../operator/manager-options.ts";
import { operatorOptions } from "../../../operator/operator-options.ts";
import { listVerbs, nameOf } from "./cli-page.ts";
import { conditionLines } from "./surface-conditions.ts";
import { runningNodeLines } from "./surface-node.ts";
import { schemaLines } from "./surface-schemas.ts";

const CHARTS = join(import.meta.dirname, "../../../charts");

/** The options of each long-running process, by the `pika` subcommand that starts it. */
const PROCESSES: Readonly<Record<string, OptionTable>> = {
  node: nodeOptions,
  manager: managerOptions,
  operator: operatorOptions,
  "etcd-member": etcdMemberOptions,
  "backup run": archiverOptions,
  replicate: replicatorOptions,
};

/** The HTTP paths that the node, the manager and the operator all serve, outside the manager's API. */
const PLAIN_ROUTES = ["/healthz", "/readyz", "/metrics"];

/** The routes of the manager's API that the user docs show. Only our own processes and tools call the others. */
const DOCUMENTED_ROUTES = ["PUT /v1/cluster", "PUT /v1/tables/{name}"];

/** Returns the text of surface.txt, with sorted lines. @param metrics the metrics of each process, by the process's name. */
export async function surfaceText(metrics: Readonly<Record<string, readonly DescribedMetric[]>>): Promise<string> {
  const lines = [
    ...[...dataCommands, ...sessionCommands].flatMap(commandLines),
    ...verbLines(),
    ...Object.entries(PROCESSES).flatMap(environmentLines),
    ...Object.entries(metrics).flatMap(([process, all]) => all.flatMap((metric) => metricLines(process, metric))),
    ...(await processMetricLines()),
    ...routeLines(),
    ...customResourceDefinitions().flatMap((definition) => resourceLines(definition as unknown as Definition)),
    ...conditionLines(),
    ...readdirSync(CHARTS).flatMap(chartLines),
    ...(await runningNodeLines()),
  ];
  return `${[...new Set(lines)].sort().join("\n")}\n`;
}

function commandLines({ name, arity, flags, keys }: Command<never>): readonly string[] {
  const spoken = `command ${name.replace("|", " ")}`;
  const positions = keys.kind === "range" ? [`${spoken} keys ${keys.first} ${keys.last} ${keys.step}`] : [];
  return [`${spoken} arity ${arity}`, ...flags.map((flag) => `${spoken} is ${flag}`), ...positions];
}

/** Lists the subcommands of `pika` with their arguments and flags, as `--help` shows them. No subcommand is run. */
function verbLines(): readonly string[] {
  const processes = Object.entries(PROCESSES).map(([name, options]) => ({ name, summary: "", options }));
  const program = createProgram({ version: "", processes } as unknown as ProgramDeps);
  return listVerbs(program).flatMap((verb: CommandLine) => [
    `verb ${nameOf(verb)}`,
    ...verb.registeredArguments.map((argument) => `verb ${nameOf(verb)} takes ${argument.name()}`),
    ...verb.options.flatMap(({ short, long, argChoices }) => [
      ...[short, long].flatMap((flag) => (flag ? [`verb ${nameOf(verb)} ${flag}`] : [])),
      ...(argChoices ?? []).map((choice) => `verb ${nameOf(verb)} ${long} = ${choice}`),
    ]),
  ]);
}

function environmentLines([process, options]: [string, OptionTable]): readonly string[] {
  return Object.entries(options).flatMap(([name, spec]) => {
    const line = `environment ${process} ${environmentName(name)}`;
    const choices = spec.kind === "choice" || spec.kind === "list" ? (spec.choices ?? []) : [];
    return [line, ...choices.map((choice) => `${line} = ${choice}`)];
  });
}

function metricLines(process: string, { name, kind, labels = [] }: DescribedMetric): readonly string[] {
  const line = `metric ${process} ${name}`;
  return [`${line} ${kind}`, ...labels.map((label) => `${line} has ${label}`)];
}

/** Lists the metrics for memory, CPU, event loop and garbage collection that Node.js reports for each process. */
async function processMetricLines(): Promise<readonly string[]> {
  const lines = ["node", "manager", "operator"].map(async (process) => {
    const metrics = new Metrics();
    metrics.observeProcess(`pika_${process}_`);
    const text = await metrics.text();
    return [...text.matchAll(/^# TYPE (\w+) (\w+)$/gm)].map(([, name, kind]) => `metric ${process} ${name} ${kind}`);
  });
  return (await Promise.all(lines)).flat();
}

interface Operation {
  readonly parameters: readonly { readonly name: string; readonly in: string; readonly required: boolean }[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: unknown }>> };
}

const JSON_TYPE = "application/json";

function routeLines(): readonly string[] {
  const { paths } = makeOpenApi("") as { paths: Record<string, Record<string, Operation>> };
  const calls = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, { parameters, requestBody }]) => {
      const call = `${method.toUpperCase()} ${path}`;
      if (!DOCUMENTED_ROUTES.includes(call)) return [];
      const route = `http manager ${call}`;
      const query = parameters.filter((parameter) => parameter.in === "query");
      return [
        route,
        ...query.map(({ name, required }) => `${route} ${required ? "needs" : "takes"} ?${name}`),
        ...schemaLines(requestBody?.content[JSON_TYPE]?.schema ?? {}).map(taken(route)),
      ];
    }),
  );
  const plain = ["node", "manager", "operator"].flatMap((process) =>
    PLAIN_ROUTES.map((path) => `http ${process} GET ${path}`),
  );
  return [...calls, ...plain, "http node GET /servingz"];
}

/** Returns a function that prefixes the schema line of an input field with its owner, such as a route, a resource or a chart. */
function taken(owner: string): (line: string) => string {
  return (line) => (line.startsWith("needs ") ? `${owner} ${line}` : `${owner} takes ${line}`);
}

interface Definition {
  readonly spec: {
    readonly group: string;
    readonly names: { readonly kind: string; readonly plural: string; readonly shortNames: readonly string[] };
    readonly versions: readonly {
      readonly name: string;
      readonly schema: { readonly openAPIV3Schema: { readonly properties: Readonly<Record<string, unknown>> } };
      readonly additionalPrinterColumns: readonly { readonly name: string }[];
      readonly subresources: Readonly<Record<string, unknown>>;
    }[];
  };
}

function resourceLines({ spec: { group, names, versions } }: Definition): readonly string[] {
  return versions.flatMap(({ name, schema, additionalPrinterColumns, subresources }) => {
    const kind = `resource ${names.kind}`;
    const { spec, status } = schema.openAPIV3Schema.properties;
    return [
      `${kind} ${group}/${name}`,
      ...[names.plural, ...names.shortNames].map((alias) => `${kind} is called ${alias}`),
      ...additionalPrinterColumns.map((column) => `${kind} shows ${column.name}`),
      ...Object.keys(subresources).map((subresource) => `${kind} has /${subresource}`),
      ...schemaLines(spec, "spec").map(taken(kind)),
      ...schemaLines(status, "status")
        .filter((line) => !line.startsWith("needs "))
        .map((line) => `${kind} tells ${line}`),
    ];
  });
}

function chartLines(folder: string): readonly string[] {
  const schema: unknown = JSON.parse(readFileSync(join(CHARTS, folder, "values.schema.json"), "utf8"));
  const { name } = parse(readFileSync(join(CHARTS, folder, "Chart.yaml"), "utf8")) as { name: string };
  return [`chart ${name}`, ...schemaLines(schema).map(taken(`chart ${name}`))];
}
