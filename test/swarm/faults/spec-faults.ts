/** Faults that are user actions on a running cluster: edits of the manifests, and deleting or flushing a table. */

import { CONFIRM_EVICTION } from "../../../operator/api/v1alpha1/table/eviction-guard.ts";
import { INTERRUPTED, type Situation, type TablePromise, UNDISTURBED } from "../checks/promises.ts";
import { askOnce } from "../clients/ask-once.ts";
import { applyEdit, type Edit, type Setup, specOf, tableSettings } from "../plan/setup.ts";
import type { Fault, Scene } from "./fault.ts";

/**
 * The far too small `quota.maxBytes` of the fault `quota-slip`. The product asks for a confirmation only if the table is more
 * than twice this size.
 */
const SLIPPED_BYTES = 20;
/** The manual's bound for the age of a read from a follower, with a margin. */
const FOLLOWER_LAG_MS = 1500;

const onlyTarget = ({ isTarget }: Situation): TablePromise => (isTarget ? INTERRUPTED : UNDISTURBED);
const allowsSizeLimit = (setup: Setup, table: string): boolean => !tableSettings(setup, table).isApproximate;

/** Returns edits that `pika apply` must reject, because each breaks a documented rule. */
function listInvalidEdits(table: string): Edit[] {
  return [
    { path: "backup", value: { url: "file:///run/other", schedule: "0 25 * * *" } },
    { path: "nodes.config.fsync", value: "sometimes" },
    { table, path: "minInSyncReplicas", value: 6 },
    { table, path: "passwordSecretRef", value: { name: "missing", key: "password" } },
    {
      table,
      path: "users",
      value: [{ name: "bad", passwordSecretRef: { name: "passwords", key: "first" }, rules: "+nothing" }],
    },
    { table, path: "quota", value: { evictionPolicy: "allkeys-lru" } },
  ];
}

async function apply({ cluster, fail }: Scene, setup = cluster.setup): Promise<void> {
  const { code, stderr } = await cluster.apply(setup);
  if (code !== 0) fail("apply", `pika apply exits with ${code}: ${stderr}`);
}

export const SPEC_FAULTS = {
  /** No fault. The step only applies its edit of the manifests. */
  edit: { promise: () => UNDISTURBED, begin: () => undefined },
  "invalid-edit": {
    promise: () => UNDISTURBED,
    async begin({ cluster, step, dice, note, fail }) {
      const edit = dice.pick(listInvalidEdits(step.table));
      note(`${edit.path} = ${JSON.stringify(edit.value)}`);
      const { code, stderr } = await cluster.apply(applyEdit(cluster.setup, edit), { isTemporary: true });
      const field = edit.path.split(".").at(-1) ?? "";
      if (code === 0 || !stderr.includes(field)) fail("diagnosis", `pika apply exits with ${code} and says: ${stderr}`);
    },
    end: (scene) => apply(scene),
  },
  /** The table is deleted and created again under its name, while its clients keep their connections. */
  recreate: {
    emptiesTable: true,
    promise: onlyTarget,
    errors: ["ERR table"],
    hidesOutcomes: "target",
    async begin(scene) {
      const { cluster, load, step } = scene;
      load.pause([step.table]);
      await scene.expect("reply", () => load.listBusy());
      const { name, owner, generation } = await cluster.manager.table(tableSettings(cluster.setup, step.table).name);
      await cluster.manager.deleteTable(name, { owner, generation });
      scene.forget(step.table);
      await scene.wait(step.delayMs);
      // The workloads were chosen for the old table's `leaders`, which the new table might not get by default.
      const value = specOf(cluster.setup, step.table).leaders ? undefined : cluster.setup.keptLeaders?.[step.table];
      await apply(scene, applyEdit(cluster.setup, value && { table: step.table, path: "leaders", value }));
      load.resume();
    },
  },
  /** Runs FLUSHALL on the step's table. None of the flushed data may reappear, in this step or a later one. */
  "flush-all": {
    emptiesTable: true,
    isPossible: (setup, table) => !tableSettings(setup, table).isRedirecting,
    promise: () => UNDISTURBED,
    async begin(scene) {
      const { cluster, load, step } = scene;
      load.pause([step.table]);
      await scene.expect("reply", () => load.listBusy());
      const table = tableSettings(cluster.setup, step.table);
      await scene.expect("flush", () => askOnce(table, ["FLUSHALL"]).then(() => []));
      scene.forget(step.table);
      await scene.wait(FOLLOWER_LAG_MS);
      load.resume();
    },
  },
  /** The table's quota is set below its size, without eviction. */
  "full-quota": {
    isPossible: allowsSizeLimit,
    promise: onlyTarget,
    errors: ["OOM"],
    async begin({ cluster, step, fail }) {
      const full = applyEdit(cluster.setup, { table: step.table, path: "quota", value: { maxBytes: "100" } });
      const { code, stderr } = await cluster.apply(full, { isTemporary: true });
      if (code !== 0) fail("apply", `pika apply exits with ${code}: ${stderr}`);
    },
    end: (scene) => apply(scene),
  },
  /**
   * Simulates a typo: `quota.maxBytes` lacks its unit, and the eviction policy would then empty the table. `pika apply` must
   * refuse the edit, because it has no confirmation.
   */
  "quota-slip": {
    isPossible: allowsSizeLimit,
    promise: () => UNDISTURBED,
    async begin({ cluster, step: { table }, expect, fail }) {
      const { name } = tableSettings(cluster.setup, table);
      const isLargeEnough = await expect("size report", async () => {
        const { bytes } = await cluster.manager.table(name);
        return bytes > 2 * SLIPPED_BYTES ? [] : [`the manager reports ${bytes} bytes for ${name}`];
      });
      if (!isLargeEnough) return;
      const limited = applyEdit(cluster.setup, { table, path: "quota.maxBytes", value: `${SLIPPED_BYTES}` });
      const slipped = applyEdit(limited, { table, path: "quota.evictionPolicy", value: "allkeys-lru" });
      const { code, stderr } = await cluster.apply(slipped, { isTemporary: true });
      if (code === 0 || !stderr.includes(CONFIRM_EVICTION))
        fail("diagnosis", `pika apply exits with ${code} and says: ${stderr}`);
    },
    end: (scene) => apply(scene),
  },
} as const satisfies Record<string, Fault>;
