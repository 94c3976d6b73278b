/**
 * Kills a process during a restore that copies whole slots instead of single keys. The clients' tables are too small for that
 * code path, so this check fills a separate table before the archiver takes its base copy.
 */

import type { Words } from "../../support/clients/resp-client.ts";
import { type CommandResult, run } from "../../support/processes/program.ts";
import { waitFor } from "../../support/wait-for.ts";
import { logIn, urlOf } from "../clients/connection-kinds.ts";
import { clientPortOf } from "../cluster/ports.ts";
import { Dice } from "../plan/dice.ts";
import { allTableSettings, applyEdit, CLUSTER, type Setup, tableSettings, withSpec } from "../plan/setup.ts";
import type { Ground } from "./final-checks.ts";

const SOURCE = "bulk";
const COPY = "bulk-copy";
const RESTORE = `restore-${COPY}`;
/** This many keys make about 20 MB of data, which compresses well enough to fit on the small disks. */
const KEY_COUNT = 2000;
const TEXT = "x".repeat(1000);

const WRITES: readonly ((key: string, texts: readonly string[]) => Words)[] = [
  (key, texts) => ["SET", key, texts.join()],
  (key, texts) => ["SET", key, texts.join(), "EX", 3600],
  (key, texts) => ["RPUSH", key, ...texts],
  (key, texts) => ["SADD", key, ...texts],
  (key, texts) => ["HSET", key, ...texts.flatMap((text, at) => [at, text])],
  (key, texts) => ["ZADD", key, ...texts.flatMap((text, at) => [at, text])],
];

/** @param program the path of `bin/pika`. */
export async function checkSlotCopies({ plan, cluster, verdict }: Ground, program: string): Promise<void> {
  verdict.stage = "whole slots";
  if (cluster.setup.cluster.featureLevel || cluster.version.localeCompare("0.5.0", "en", { numeric: true }) < 0)
    return verdict.print("no restore of whole slots: it needs feature level 5");
  const dice = new Dice(plan.seed);
  const slots = dice.pick([1, 4, 8]);
  const drawSpec = () => ({
    clusterRef: { name: CLUSTER },
    slots,
    replicas: dice.between(1, 3),
    leaders: dice.pick(["Spread", "Together"]),
  });
  const archive = (setup: Setup, table: string | undefined) =>
    applyEdit(setup, { path: "backup.tables", value: [table] });
  const apply = (setup: Setup) =>
    verdict.demand("apply", async () => {
      const { code, stderr } = await cluster.apply(setup);
      return code === 0 ? [] : [stderr];
    });
  const succeed = async (running: Promise<CommandResult>) => {
    const { code, stdout, stderr } = await running;
    if (code !== 0) verdict.fail("restore", `pika exits with ${code}: ${stdout}${stderr}`);
  };
  const write = async (keyCount: number) => {
    const client = await logIn(clientPortOf(0), {
      table: tableSettings(cluster.setup, SOURCE),
      database: 0,
      kinds: [],
    });
    for (let key = 0; key < keyCount; key++) {
      const texts = Array.from({ length: dice.between(1, 19) }, () => `${dice.nextUint32()}${TEXT}`);
      await client.askAll([["DEL", `${key}`], dice.pick(WRITES)(`${key}`, texts)]);
    }
    client.close();
  };

  await apply(archive(withSpec(cluster.setup, SOURCE, drawSpec()), allTableSettings(cluster.setup)[0]?.name));
  await write(KEY_COUNT);
  await apply(archive(cluster.setup, SOURCE));
  await succeed(cluster.pika("backup", "create", "bulk-base", "--table", SOURCE, "--wait"));
  await write(dice.pick([0, 5, 200]));
  await succeed(cluster.pika("backup", "create", SOURCE, "--table", SOURCE, "--wait"));

  const victim = dice.pick([...cluster.nodes, RESTORE, await cluster.findLeadingManager()]);
  verdict.print(`restoring whole slots, and killing ${victim}`);
  const kill = async () => {
    const isChosen = () => /takes whole slots|key by key/.test(cluster.log(RESTORE));
    await waitFor(isChosen, { what: "the first slot", timeoutMs: 60_000 });
    if (!cluster.log(RESTORE).includes("takes whole slots")) verdict.fail("restore", cluster.log(RESTORE));
    await cluster.end([victim], "SIGKILL");
    cluster.heal();
  };
  const spec = { ...drawSpec(), restore: { table: SOURCE, backup: SOURCE } };
  await Promise.all([apply(withSpec(cluster.setup, COPY, spec)), kill()]);
  await verdict.demand("healing", () => cluster.listUnrest());
  const urls = [SOURCE, COPY].map((table) => urlOf(tableSettings(cluster.setup, table), clientPortOf(0)));
  await succeed(run(program, ["compare", ...urls]));
  await succeed(cluster.pika("verify", COPY));
}
