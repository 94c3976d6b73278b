/** Tests applying, pruning and waiting with Flux's engine on the control plane. The first build of sync/main.go takes minutes. */

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { hasControlPlane, type SharedCluster, shareControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import {
  CLUSTER,
  installAndRename,
  LONG_SECONDS,
  readTables,
  type Sync,
  table,
  toYaml,
} from "../kube/gitops/sync-scenario.ts";
import { OperatorGround, type OperatorPlace, readExample } from "../kube/ground/operator-ground.ts";
import { cacheFolder } from "../support/conda.ts";
import { makeFolder } from "../support/temporary-folder.ts";

const PROGRAM = join(cacheFolder(), "flux-sync");
const run = promisify(execFile);

/** Builds sync/main.go. The program mostly waits, so optimisation is turned off to shorten the build. */
async function buildProgram(): Promise<void> {
  const flags = ["-buildvcs=false", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w"];
  const env = { CGO_ENABLED: "0", GOGC: "400", ...process.env };
  await run("go", ["build", ...flags, "-o", PROGRAM, "."], { cwd: join(import.meta.dirname, "sync"), env });
}

describe.runIf(hasControlPlane())("Flux", () => {
  let plane: SharedCluster;
  let ground: OperatorGround;
  let place: OperatorPlace;
  beforeAll(async () => {
    await buildProgram();
    plane = await shareControlPlane();
    ground = await OperatorGround.open(plane);
  });
  beforeEach(async () => {
    place = await ground.place();
  });
  afterEach(() => ground.end());
  afterAll(() => ground?.close());

  function createSync(...flags: readonly string[]): Sync {
    const file = join(makeFolder(), "resources.yaml");
    const { namespace } = place;
    return async (manifests, timeoutSeconds) => {
      const placed = manifests.map((each) =>
        each.kind === "Namespace" ? each : { ...each, metadata: { ...each.metadata, namespace } },
      );
      writeFileSync(file, toYaml(placed));
      const args = [`-kubeconfig=${plane.kubeconfig}`, `-file=${file}`, `-timeout=${timeoutSeconds}s`, ...flags];
      return (await run(PROGRAM, args)).stdout;
    };
  }

  test("waits for an operator and a Secret, renames PikaTables, sees no drift, and fails on a lasting conflict", async () => {
    const sync = createSync();
    const manifests = await installAndRename(place, sync);
    expect((await sync(manifests, LONG_SECONDS)).match(/ unchanged$/gm)).toHaveLength(manifests.length);
    await place.edit("pikaclusters", "demo", { spec: { progressDeadlineSeconds: 10 } });
    const conflicting = sync([...manifests, table("twin", { tableName: "cache" })], LONG_SECONDS);
    await expect(conflicting).rejects.toThrow(/stalled resources.*twin/);
  });

  test("does not prune the Namespace of the example", async () => {
    const sync = createSync();
    const namespaces = readExample("gitops/flux/clusters.yaml")
      .filter(({ kind }) => kind === "Namespace")
      .map((each) => ({ ...each, metadata: { ...each.metadata, name: place.namespace } }));
    await sync(namespaces, LONG_SECONDS);
    expect(await sync([], LONG_SECONDS)).toContain(`Namespace/${place.namespace} skipped`);
  });

  test("deletes a table for a refused edit only with force, as the manual warns", async () => {
    await place.operator();
    const withSlots = (slots: number) => [CLUSTER, table("cache", { deletionPolicy: "Delete", slots })];
    const sync = createSync();
    await sync(withSlots(2), LONG_SECONDS);
    const id = (await readTables(place)).cache?.id;
    await expect(sync(withSlots(4), LONG_SECONDS)).rejects.toThrow(/Invalid.*slots/);
    expect((await readTables(place)).cache?.id).toBe(id);
    await createSync("-force")(withSlots(4), LONG_SECONDS);
    expect((await readTables(place)).cache?.id).not.toBe(id);
  });
});
