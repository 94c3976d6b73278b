/**
 * During all steps, `pika import --follow` copies a Redis that is being written into a spare database of a table. Even if the
 * faults made that table lose writes, `pika import finish` must succeed at the end, and the copy must equal the Redis.
 */

import { join } from "node:path";
import { Child } from "../../kube/control-plane/child.ts";
import { Application } from "../../migration/application.ts";
import { listDifferences, type Place, readContents } from "../../migration/checker.ts";
import { FollowingImport } from "../../migration/following-import.ts";
import { run } from "../../support/processes/program.ts";
import { urlOf } from "../clients/connection-kinds.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { FaultName } from "../faults/faults.ts";
import { type Plan, setupsOf } from "../plan/plan.ts";
import { tableSettings } from "../plan/setup.ts";
import type { Ground } from "./final-checks.ts";

const REDIS_PORT = 6379;
const SOURCE_URL = `redis://127.0.0.1:${REDIS_PORT}/0`;
const SOURCE: Place = { urls: [SOURCE_URL], databases: [0] };
/** The database number that receives the import. No sequence uses it. */
const DATABASE = 9;
/**
 * A seed with one of these faults runs no import. Skewed clocks change the target's expiries, and the import's writes would
 * distort the growth that `grow` measures. During `roll`, the import would need a client certificate.
 */
const EXCLUDING_FAULTS: readonly FaultName[] = ["clock", "all-clocks", "grow", "roll"];
/** A table that one of these faults targets cannot be the import's target. The manual says that the import then fails. */
const REFUSING_FAULTS: readonly FaultName[] = [
  "recreate",
  "flush-all",
  "full-quota",
  "read-only-kill",
  "read-only-restart",
];

/**
 * Chooses the table that receives the import, or undefined for no import. Two out of three seeds run an import if they have a
 * suitable table. The table that the most steps target is preferred.
 */
export function chooseFollowingTable(plan: Plan): string | undefined {
  const { seed, setup, steps, sequences } = plan;
  if (seed % 3 === 1 || steps.some(({ fault }) => EXCLUDING_FAULTS.includes(fault))) return undefined;
  const stepsAt = (table: string) => steps.filter((step) => step.table === table);
  // Exclude tables with a function library. A library belongs to the whole table, so `pika compare` would report it as extra.
  const hasLibrary = (table: string) => sequences.some((one) => one.table === table && one.workload === "function");
  return Object.keys(setup.tables)
    .filter((table) => !hasLibrary(table))
    .filter((table) => !setupsOf(plan).some((one) => tableSettings(one, table).isRedirecting))
    .filter((table) => !stepsAt(table).some(({ fault }) => REFUSING_FAULTS.includes(fault)))
    .toSorted((one, other) => stepsAt(other).length - stepsAt(one).length)[0];
}

export interface FollowedRedis {
  /** Checks that the import still runs, and restarts it if the table's password has changed. Call it after each step. */
  watch(): Promise<void>;
  /** Stops the writes, finishes the import, and compares. */
  finish(): Promise<void>;
}

/**
 * Starts a Redis, a writer and the import. Their processes end at the latest when the seed ends.
 * @param program the path of `bin/pika`.
 */
export async function followRedis(
  { cluster, verdict }: Ground,
  table: string,
  program: string,
): Promise<FollowedRedis> {
  verdict.print(`following a Redis into database ${DATABASE} of ${table}`);
  const findTarget = () => `${urlOf(tableSettings(cluster.setup, table), clientPortOf(0))}/${DATABASE}`;
  const command = ["redis-server", "--bind", "127.0.0.1", "--port", `${REDIS_PORT}`, "--save", ""];
  const redis = new Child(command, { name: "redis-server", log: join(cluster.directory, "redis.log") });
  await verdict.demand("Redis", () => readContents(SOURCE).then(() => []));
  const application = new Application(SOURCE, { pauseMs: 250 });
  await application.fill();
  application.start();
  let target = findTarget();
  const listArguments = () => [SOURCE_URL, target, "--patience", "600"];
  const following = new FollowingImport(listArguments(), { folder: cluster.directory, program: [program] });
  await following.inSync();
  return {
    async watch() {
      const hasNewLogin = target !== findTarget();
      if (!hasNewLogin && !following.hasEnded) return;
      if (!hasNewLogin) verdict.fail("import", `it has ended by itself: ${following.output.slice(-1000)}`);
      target = findTarget();
      await following.restart(listArguments());
      await following.inSync();
    },
    async finish() {
      verdict.stage = "import";
      await application.stop();
      const { finishCode, importCode, output } = await following.finish(program);
      verdict.print(`the import made ${following.passCount} full passes, and finish exits with ${finishCode}`);
      if (finishCode !== 0 || importCode !== 0) verdict.fail("finish", output.slice(0, 1000) + output.slice(-2000));
      else {
        const wanted = await readContents(SOURCE);
        const copied = await readContents({ urls: [target], databases: [DATABASE] });
        const renamed = new Map([...copied].map(([name, entry]) => [name.replace(`${DATABASE}`, "0"), entry]));
        verdict.fail("copy", ...listDifferences(wanted, renamed));
        const { code, stdout, stderr } = await run(program, ["compare", SOURCE_URL, target]);
        if (code !== 0) verdict.fail("copy", `pika compare exits with ${code}: ${stdout}${stderr}`);
      }
      await following.kill();
      await redis.end("SIGKILL");
    },
  };
}
