/**
 * `make test-long PART=apps`: real clients and frameworks do their ordinary jobs against three nodes.
 * Halfway through, the table's leader is killed while each application has a write in flight.
 * No surviving node may give an application an error, or close its connection. An application that the balancer connects
 * therefore runs twice: with connections to all nodes, and then only to the surviving nodes, where it must see no error at all.
 * The applications of the Standalone table run in separate clusters, because that table has its own leader to kill.
 * Each client that reads in its zone also gets a separate cluster (zones.ts).
 *
 * `node test/apps/run.ts celery rq` runs only the named applications. The flags are:
 *   --redis        runs against a redis-server instead
 *   --consistent   makes the table consistent
 *   --survivors    skips the runs with connections to the leader
 *   --install      only installs the applications
 *   --verbose      also prints the output of the applications that pass
 *   --first 1|2    shifts the node that gets an application's first connection; later ones go to the nodes in turn
 */

import { parseArgs } from "node:util";
import { messageOf } from "../../node/base/errors.ts";
import { say } from "../support/say.ts";
import { waitFor } from "../support/wait-for.ts";
import { ApplicationProcess } from "./application-process.ts";
import { APPLICATIONS, type Application } from "./applications.ts";
import { Balancer } from "./balancer.ts";
import { folderOf, install, launcherOf } from "./languages.ts";
import { APP_LOGIN, OneRedis, type Servers, type Setup, ThreeNodes } from "./servers.ts";
import { ZoneRun } from "./zones.ts";

interface Run {
  readonly name: string;
  readonly application: Application;
  readonly balancer: Balancer;
  readonly child: ApplicationProcess;
}

const { values: options, positionals: names } = parseArgs({
  allowPositionals: true,
  options: {
    redis: { type: "boolean", default: false },
    consistent: { type: "boolean", default: false },
    survivors: { type: "boolean", default: false },
    install: { type: "boolean", default: false },
    verbose: { type: "boolean", default: false },
    first: { type: "string", default: "0" },
  },
});
const SIGNALS = ["SIGINT", "SIGTERM"];
const failed = new Set<string>();
const runs: Run[] = [];
let passedCount = 0;

function fail(name: string, error: unknown, output = ""): void {
  failed.add(name);
  say(`FAILED ${name}: ${messageOf(error)}${indent(output)}`);
}

function indent(output: string): string {
  return output && `\n${output.trimEnd().replace(/^/gm, "    ")}`;
}

function choose(): readonly Application[] {
  const known = APPLICATIONS.map(({ name }) => name);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`no application ${unknown}; there are ${known.join(", ")}`);
  if (!/^[012]$/.test(options.first)) throw new Error("--first takes 0, 1 or 2");
  if (options.redis && options.survivors) throw new Error("--survivors needs a cluster, so it excludes --redis");
  const chosen = APPLICATIONS.filter(({ name }) => names.length === 0 || names.includes(name));
  const unfit = chosen.filter(({ finds }) => options.redis && (finds === "sentinel" || finds === "zone"));
  for (const { name } of unfit) say(`NOT RUN ${name}: a single redis-server has neither Sentinel nor zones`);
  return chosen.filter((application) => !unfit.includes(application));
}

/** Installs the applications, and returns those that can run. The others are recorded as failed. */
function installAll(chosen: readonly Application[]): Application[] {
  for (const [language, applications] of Map.groupBy(chosen, ({ language }) => language)) {
    try {
      install(language, say);
    } catch (error) {
      for (const { name } of applications) fail(name, error);
    }
  }
  for (const { name, installProgram } of chosen) {
    try {
      installProgram?.();
    } catch (error) {
      fail(name, error);
    }
  }
  return chosen.filter(({ name }) => !failed.has(name));
}

/** @param all the nodes' client ports, the leader's first. */
async function launch(application: Application, all: readonly number[], avoidsLeader: boolean): Promise<Run> {
  const name = avoidsLeader ? `${application.name} at the surviving nodes` : application.name;
  const ports = avoidsLeader ? all.slice(1) : all;
  const { language, main, database, finds, installProgram } = application;
  const first = (APPLICATIONS.indexOf(application) + Number(options.first)) % ports.length;
  const inTurn = [...ports.slice(first), ...ports.slice(0, first)];
  const balancer = new Balancer(inTurn);
  const login = finds === undefined ? "" : `${APP_LOGIN.user}:${APP_LOGIN.password}@`;
  const url = `redis://${login}127.0.0.1:${await balancer.start()}${database === undefined ? "" : `/${database}`}`;
  const variables = { REDIS_URL: url, SENTINEL_PORTS: inTurn.join(), PROGRAM: installProgram?.() ?? "" };
  return {
    name,
    application,
    balancer,
    child: new ApplicationProcess([...launcherOf(language), main], folderOf(language), variables),
  };
}

async function finish({ name, application, balancer, child }: Run, ports: readonly number[]): Promise<void> {
  const startMs = performance.now();
  await child.runSecondHalf();
  const isBalanced = application.finds !== "sentinel";
  if (isBalanced && balancer.counts.size < Math.min(2, ports.length)) throw new Error("it has used only one node");
  const isForwarded = isBalanced && balancer.heldWrite?.port !== ports[0];
  const outcome = child.writeOutcome ?? "";
  const isAtSurvivors = isBalanced && !balancer.counts.has(ports[0] as number);
  if ((isAtSurvivors || (isForwarded && !application.storesNothing)) && outcome !== "ok")
    throw new Error(`a write at a surviving node must succeed, but it ${outcome}`);
  const disturbance = balancer.disturbances.find(({ port }) => port !== ports[0]);
  if (disturbance) throw new Error(`a surviving node has disturbed it: ${disturbance.text}`);
  if (isAtSurvivors && child.firstError) throw new Error(`it has seen an error: ${child.firstError}`);
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  const counts = ports.map((port) => balancer.counts.get(port) ?? 0).join(" + ");
  say(`ok ${name}: ${isBalanced ? `${counts} connections` : "by Sentinel"}, second half in ${seconds} s`);
  say(
    `    its ${isForwarded ? "forwarded" : "direct"} write in flight: ${outcome}${options.verbose ? indent(child.output) : ""}`,
  );
  passedCount++;
}

/** Kills the leader while every application has an unanswered write. An application whose write returns earlier fails. */
async function strikeDuringWrites(going: readonly Run[], servers: Servers): Promise<void> {
  const send = async ({ name, child, balancer }: Run) => {
    child.beginWrite();
    await waitFor(() => balancer.heldWrite, { what: "its write" }).catch((error) => fail(name, error, child.output));
  };
  const { balanced = [], direct = [] } = Object.groupBy(going, ({ application }) =>
    application.finds === "sentinel" ? "direct" : "balanced",
  );
  await Promise.all(balanced.map(send));
  const balancers = balanced.map(({ balancer }) => balancer);
  // A Sentinel client bypasses the balancer that holds writes back, so its write begins only once the leader is paused.
  await servers.stall(() => {
    for (const balancer of balancers) balancer.heldWrite?.release();
    for (const { child } of direct) child.beginWrite();
  });
  for (const { name, child } of going.filter(({ child }) => child.writeOutcome !== undefined)) {
    fail(name, new Error("its write returned before the kill"), child.output);
  }
  say(options.redis ? "breaking all connections" : "killing the leader");
  await servers.strike(balancers);
}

async function runAll(applications: readonly Application[], servers: Servers, avoidsLeader: boolean): Promise<void> {
  const ports = await servers.start();
  // The applications start one after another, so that a busy machine does not trigger a library's timeout.
  for (const application of applications) {
    const run = await launch(application, ports, avoidsLeader);
    runs.push(run);
    await run.child.awaitFirstHalf().catch((error) => {
      fail(run.name, error, run.child.output);
      run.child.stop();
    });
  }
  await strikeDuringWrites(
    runs.filter(({ name }) => !failed.has(name)),
    servers,
  );
  const going = runs.filter(({ name }) => !failed.has(name));
  await Promise.all(going.map((run) => finish(run, ports).catch((error) => fail(run.name, error, run.child.output))));
  await servers.verify().catch((error) => fail("the cluster", error));
}

function setupOf({ finds, needsNoAuth = false }: Application): Setup {
  return { isConsistent: options.consistent, isStandalone: finds !== undefined, hasDefault: !needsNoAuth };
}

async function removeAll(servers: Servers): Promise<void> {
  for (const { child, balancer } of runs.splice(0)) {
    child.stop();
    balancer.stop();
  }
  await servers.remove();
}

/** Runs the applications that need the same setup together, each such group against new servers. */
async function runInGroups(all: readonly Application[], avoidsLeader: boolean): Promise<void> {
  for (const applications of Map.groupBy(all, (one) => JSON.stringify(setupOf(one))).values()) {
    const setup = setupOf(applications[0] as Application);
    const servers = options.redis ? new OneRedis(setup) : await ThreeNodes.create(setup);
    const abort = () => void removeAll(servers).finally(() => process.exit(1));
    for (const signal of SIGNALS) process.once(signal, abort);
    await runAll(applications, servers, avoidsLeader).finally(() => removeAll(servers));
    for (const signal of SIGNALS) process.off(signal, abort);
  }
}

async function runInZones(application: Application): Promise<void> {
  const run = await ZoneRun.create();
  const abort = () => void run.remove().finally(() => process.exit(1));
  for (const signal of SIGNALS) process.once(signal, abort);
  try {
    const stages = await run.run(application, options.consistent);
    say(`ok ${application.name}: the reads that each node executed for each zone's client${indent(stages.join("\n"))}`);
    passedCount++;
  } catch (error) {
    fail(application.name, error);
  } finally {
    await run.remove();
    for (const signal of SIGNALS) process.off(signal, abort);
  }
}

const installed = installAll(choose());
if (!options.install) {
  const { zoned = [], others = [] } = Object.groupBy(installed, ({ finds }) => (finds === "zone" ? "zoned" : "others"));
  if (!options.survivors) {
    for (const application of zoned) await runInZones(application);
    await runInGroups(others, false);
  }
  const balanced = others.filter(({ finds }) => finds !== "sentinel");
  if (!options.redis) await runInGroups(balanced, true);
  say(`${passedCount} passed, ${failed.size} failed`);
}
process.exitCode = failed.size > 0 ? 1 : 0;
