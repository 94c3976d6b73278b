/**
 * A standby follows one of the tables during all steps, and its replicator is killed in some of them. It must follow again after
 * each step. At the end it is promoted, and must then equal its source and take writes.
 */

import { replicatorProcessOf } from "../../../operator/cli/backup/backup-processes.ts";
import { type CommandResult, run } from "../../support/processes/program.ts";
import { askOnce } from "../clients/ask-once.ts";
import { urlOf } from "../clients/connection-kinds.ts";
import { readSequences } from "../clients/read-sequence.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { Scene } from "../faults/fault.ts";
import { kill } from "../faults/process-faults.ts";
import { Dice } from "../plan/dice.ts";
import { STANDBY_BACKUP } from "../plan/fields.ts";
import { type Setup, type Spec, tableSettings, valueAt, withField, withSpec } from "../plan/setup.ts";
import { STANDBY_TABLE, type StandbyPlan } from "../plan/standby-plan.ts";
import { compareRestored } from "./checks.ts";
import type { Contents } from "./episode.ts";
import type { Ground } from "./final-checks.ts";
import { Stuck } from "./verdict.ts";

const REPLICATOR = replicatorProcessOf(STANDBY_TABLE);
const WRITE = ["SET", "b:standby-write", "1"] as const;

export class Standby {
  readonly #ground: Ground;
  readonly #plan: StandbyPlan;
  readonly #program: string;
  readonly #dice: Dice;
  #spec: Spec;

  /** @param program the path of `bin/pika`. */
  constructor(ground: Ground, plan: StandbyPlan, program: string) {
    this.#ground = ground;
    this.#plan = plan;
    this.#program = program;
    this.#dice = new Dice(ground.plan.seed);
    this.#spec = plan.spec;
  }

  /** Creates the standby table, and waits until it is filled from the archive. */
  async start(): Promise<void> {
    const { cluster, verdict } = this.#ground;
    verdict.stage = "standby";
    verdict.print(`a standby follows ${this.#plan.source}`);
    if (valueAt(this.#spec, "replicaOf.clusterID"))
      this.#spec = withField(this.#spec, "replicaOf.clusterID", (await cluster.manager.status()).clusterId);
    await this.#apply();
  }

  /** Kills the replicator in half of the steps. Call it after a step's fault has begun. */
  async disturb(scene: Scene): Promise<void> {
    if (this.#dice.chance(0.5)) await kill(scene, REPLICATOR);
  }

  /** Checks that the standby follows its source again and refuses writes. Call it after each step. */
  async watch(): Promise<void> {
    const { cluster, verdict } = this.#ground;
    await verdict.demand("following standby", async () => {
      const { standby } = await cluster.manager.table(STANDBY_TABLE);
      return standby?.state === "Following" && !standby.problem ? [] : [JSON.stringify(standby)];
    });
    await verdict.expect("refusal of a write to the standby", async () => {
      const reply = await this.#write().then(String, (error: Error) => error.message);
      return reply.startsWith("READONLY") ? [] : [reply];
    });
  }

  /**
   * Promotes the standby and compares it with its source. Call it while no client writes.
   * @param wanted the current contents of the sequences.
   */
  async finish(wanted: Contents): Promise<void> {
    const { plan, cluster, verdict } = this.#ground;
    const { source } = this.#plan;
    verdict.stage = "promotion";
    await this.#promote();
    const sequences = plan.sequences
      .filter(({ table }) => table === source)
      .map((one) => ({ ...one, table: STANDBY_TABLE, expiries: this.#plan.promote.expiries }));
    for (const [key, numbers] of await readSequences(sequences, this.#setup, verdict))
      verdict.fail("standby", ...compareRestored(key, wanted.get(key) ?? [], numbers));
    const urls = [source, STANDBY_TABLE].map((table) => urlOf(tableSettings(this.#setup, table), clientPortOf(0)));
    // Skip `pika compare` after `Shift` or `Drop`, because keys that have expired in the source then still exist in the standby.
    const isRetimed = this.#plan.promote.expiries === "Shift" || this.#plan.promote.expiries === "Drop";
    if (!isRetimed) verdict.fail("standby", ...listFailure("compare", await run(this.#program, ["compare", ...urls])));
    await verdict.expect("write to the promoted table", () => this.#write().then(() => []));
    await verdict.expect("end of the replicator", () =>
      cluster.record?.children.some(({ name }) => name === REPLICATOR) ? ["it still runs"] : [],
    );
  }

  async #promote(): Promise<void> {
    const { cluster, verdict } = this.#ground;
    const { source, promote, isByVerb } = this.#plan;
    const time = promote.time && new Date().toISOString();
    // Create a named backup, which advances the archive to the current time.
    const { name } = tableSettings(cluster.setup, source);
    this.#demand("backup create", await cluster.pika("backup", "create", STANDBY_BACKUP, "--table", name, "--wait"));
    verdict.print(`promoting the standby by ${isByVerb ? "pika promote" : "its manifest"}`);
    if (isByVerb) {
      const flags = [
        ...(promote.backup ? ["--backup", STANDBY_BACKUP] : []),
        ...(time ? ["--time", `${time}`] : []),
        ...(promote.expiries ? ["--expiries", `${promote.expiries}`.toLowerCase()] : []),
        ...(promote.acceptLoss ? ["--accept-loss"] : []),
      ];
      this.#demand("promote", await cluster.pika("promote", STANDBY_TABLE, ...flags));
    } else this.#spec = withField(this.#spec, "replicaOf.promote", withField(promote, "time", time));
    // If `pika promote` was used, this manifest has no `promote` field. Applying it must not undo the promotion.
    await this.#apply();
    const { standby } = await cluster.manager.table(STANDBY_TABLE);
    if (standby?.state !== "Promoted" || standby.shortfall) verdict.fail("promotion", JSON.stringify(standby));
  }

  get #setup(): Setup {
    return withSpec(this.#ground.cluster.setup, STANDBY_TABLE, this.#spec);
  }

  #write(): Promise<unknown> {
    return askOnce(tableSettings(this.#setup, STANDBY_TABLE), WRITE);
  }

  async #apply(): Promise<void> {
    const { cluster } = this.#ground;
    cluster.otherTables = { ...cluster.otherTables, [STANDBY_TABLE]: this.#spec };
    this.#demand("apply", await cluster.apply(cluster.setup));
  }

  #demand(verb: string, result: CommandResult): void {
    this.#ground.verdict.fail("standby", ...listFailure(verb, result));
    if (result.code !== 0) throw new Stuck();
  }
}

function listFailure(verb: string, { code, stdout, stderr }: CommandResult): string[] {
  return code === 0 ? [] : [`pika ${verb} exits with ${code}: ${stdout.slice(-2000)}${stderr}`];
}
