/** `pika compare`: checks both ends, chooses the databases, compares them and the function libraries, and prints the result. */

import { delay } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { CompareOptions } from "../../operator/cli/compare-verb.ts";
import { readAddress } from "../../operator/redis/address.ts";
import { findNamespaces } from "../../operator/redis/kvrocks.ts";
import { labelWithLogin } from "../../operator/redis/login-label.ts";
import { type ImportDeps, Patience, type Printer } from "../../operator/redis/patience.ts";
import { Server } from "../../operator/redis/server.ts";
import { identify, surveyDatabases } from "../../operator/redis/survey.ts";
import { formatKeys, formatNumber, quote } from "../../operator/redis/writer/progress.ts";
import { describeUnchecked, hasDatabase, inDatabase, introduce } from "../import/import-steps.ts";
import { isSamePlace, refuseUnknownDatabase } from "../import/preflight.ts";
import { type CompareDeps, DatabaseComparison, type DatabaseResult } from "./database-comparison.ts";
import { Findings, formatCounts, type OtherFinding } from "./findings.ts";
import { compareFunctions } from "./function-comparison.ts";
import { askBoth, type Both, type CompareEnd, mapBoth, otherSide, SIDES } from "./sides.ts";

const SILENT: Printer = { line: () => {}, status: () => {} };

/**
 * Runs `pika compare`. Returns true if it found no difference, and nothing that it could not compare.
 * @throws OperatingError if the comparison could not begin or continue, or the signal's reason.
 */
export async function runCompare(options: CompareOptions, given: ImportDeps): Promise<boolean> {
  const { clock, signal } = given;
  signal.throwIfAborted();
  const output = options.isJson ? SILENT : given.output;
  const patience = new Patience(options.patienceSeconds, { ...given, output });
  const findings = new Findings(options.findingLimit, (line) => output.line(line));
  const deps = { ...given, output, patience, findings };
  const addresses = {
    source: await labelWithLogin(readAddress("source", options.source), deps),
    target: await labelWithLogin(readAddress("target", options.target), deps),
  };
  const servers: Server[] = [];
  const close = (reason: unknown) => {
    for (const server of servers.splice(0)) server.close(reason);
  };
  const open = (database: number) => {
    signal.throwIfAborted();
    // Close the previous database's connections first, because either server may limit connections.
    close(new OperatingError("Stopped", "the database is compared"));
    const pair = mapBoth((side) => new Server(inDatabase(addresses[side], database), clock));
    servers.push(pair.source, pair.target);
    return () => askBoth(async (side) => ({ server: pair[side], facts: await identify(pair[side]) }));
  };
  const abort = () => close(signal.reason);
  signal.addEventListener("abort", abort);
  try {
    const first = await open(0)();
    await checkEnds(first, output);
    const numbers = await patience.insist(() => chooseDatabases(first, findings));
    const equalLibraryCount = options.skipsFunctions ? null : await settleFunctions(first, options, deps);
    const databases: object[] = [];
    for (const number of numbers) {
      const ends = number === 0 ? first : await patience.insist(open(number));
      const result = await new DatabaseComparison(ends, options, deps).run();
      const pair = mapBoth((side) => ends[side].server.address.database ?? 0);
      output.line(describeDatabase(pair, result));
      databases.push({ ...pair, ...result });
    }
    if (findings.omittedCount > 0) output.line(`not shown: ${formatNumber(findings.omittedCount)} more; see --limit`);
    const isEqual = findings.isEmpty;
    const scope = options.sampleSize === undefined ? "the source and the target are" : "the sample is";
    output.line(
      isEqual ? `${scope} equal` : "the source and the target are not equal, or not everything could be compared",
    );
    if (options.isJson) {
      const ends = mapBoth((side) => {
        const { product, version } = first[side].facts;
        return { address: addresses[side].label, product, version };
      });
      const { listed, omittedCount } = findings;
      const summary = { isEqual, ...ends, sampleSize: options.sampleSize ?? null, databases, equalLibraryCount };
      given.output.line(JSON.stringify({ ...summary, findings: listed, omittedCount }, undefined, 2));
    }
    return isEqual;
  } finally {
    signal.removeEventListener("abort", abort);
    close(new OperatingError("Stopped", "the comparison has ended"));
  }
}

async function checkEnds(ends: Both<CompareEnd>, output: Printer): Promise<void> {
  const [servers, facts] = [mapBoth((side) => ends[side].server), mapBoth((side) => ends[side].facts)];
  if (isSamePlace(servers, facts)) throw new OperatingError("Unfit", "the source and the target are the same");
  for (const side of SIDES) {
    await refuseUnknownDatabase(servers[side], facts[side]);
    await introduce(servers[side], facts[side], output);
  }
}

/**
 * Returns the numbers of the databases to compare. It always includes 0, which means the database that each URL selects.
 * If neither URL names a database, it adds every database that has keys on either side.
 * Each is compared with the same number on the other side.
 */
async function chooseDatabases(ends: Both<CompareEnd>, findings: Findings): Promise<readonly number[]> {
  const named = mapBoth((side) => ends[side].server.address.database);
  const chosen = new Set([0]);
  // Collect the findings, and report them only at the end. This function is retried after a broken connection, which would
  // otherwise report them twice.
  const found: OtherFinding[] = [];
  for (const side of named.target === undefined ? SIDES : ["source" as const]) {
    if (named.source !== undefined) break;
    const { server, facts } = ends[side];
    const other = ends[otherSide(side)];
    const { counts, unchecked } = await surveyDatabases(server, facts);
    if (unchecked.length > 0)
      found.push({
        status: "unreadable",
        subject: "database",
        text: `not checked: ${describeUnchecked(side, unchecked)}`,
      });
    for (const [number, count] of counts) {
      if (chosen.has(number)) continue;
      const what = `the ${side}'s database ${number}${count > 0 ? ` (${formatKeys(count)})` : ""}`;
      if (named.target !== undefined) {
        const remedy = "end the source's URL with /N to compare database N, or with /0 if only that one is wanted";
        found.push({ status: "skipped", subject: "database", text: `${what}; ${remedy}` });
      } else if (await hasDatabase(other.server, other.facts, number)) chosen.add(number);
      else {
        const text = `${what}, which the ${otherSide(side)} does not have`;
        found.push({ status: side === "source" ? "missing" : "extra", subject: "database", text });
      }
    }
  }
  // Warn that the source's other Kvrocks namespaces are not compared.
  // The target's other namespaces need no warning, because they belong to other applications.
  const hasNamespaces = ends.source.facts.product === "Kvrocks" && named.source === undefined;
  for (const name of hasNamespaces ? await findNamespaces(ends.source.server) : []) {
    const remedy = "compare it with its token as the password, and end the source's URL with /0 to accept that";
    const text = `the source's namespace ${quote(Buffer.from(name))}; ${remedy}`;
    found.push({ status: "skipped", subject: "namespace", text });
  }
  for (const finding of found) findings.add(finding);
  return [...chosen].sort((one, other) => one - other);
}

/**
 * Compares the function libraries, and returns how many are equal.
 * If any differ, it waits and compares once more before it reports them, because a client may have been loading one just then.
 */
async function settleFunctions(
  ends: Both<CompareEnd>,
  { settleMs }: CompareOptions,
  deps: CompareDeps,
): Promise<number> {
  const compare = () => deps.patience.insist(() => compareFunctions(ends));
  let result = await compare();
  if (result.findings.length > 0) {
    await delay(deps.clock, settleMs, deps.signal);
    result = await compare();
  }
  for (const finding of result.findings) deps.findings.add(finding);
  if (result.equalCount > 0) deps.output.line(`function libraries: ${formatNumber(result.equalCount)} equal`);
  return result.equalCount;
}

function describeDatabase({ source, target }: Both<number>, { listed, keys }: DatabaseResult): string {
  const name = source === target ? `database ${source}` : `databases ${source} and ${target}`;
  return `${name}: ${formatKeys(listed.source)} in the source, ${formatNumber(listed.target)} in the target; ${formatCounts(keys)}`;
}
