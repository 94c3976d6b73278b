/**
 * Tests `helm upgrade --wait` on a chart with Pika's resources. test/flux/flux.test.ts runs the same scenario with Flux's engine.
 */

import { execFile } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { onTestFinished, test } from "vitest";
import { hasHelm } from "../../chart/helm.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { hasControlPlane, shareControlPlane } from "../control-plane/shared-control-plane.ts";
import { OperatorGround } from "../ground/operator-ground.ts";
import { programPath } from "../tool-cache.ts";
import { installAndRename, toYaml } from "./sync-scenario.ts";

test.runIf(hasHelm() && hasControlPlane())(
  "`helm upgrade --wait` succeeds only once the resources are ready, and renaming a PikaTable keeps its table",
  async () => {
    const plane = await shareControlPlane();
    const ground = await OperatorGround.open(plane);
    onTestFinished(() => ground.close(), 60_000);
    const place = await ground.place();
    const chart = makeFolder();
    mkdirSync(join(chart, "templates"));
    writeFileSync(join(chart, "Chart.yaml"), toYaml([{ apiVersion: "v2", name: "shop", version: "1.0.0" }]));
    await installAndRename(place, async (manifests, timeoutSeconds) => {
      writeFileSync(join(chart, "templates/resources.yaml"), toYaml(manifests));
      const target = ["--kubeconfig", plane.kubeconfig, "--namespace", place.namespace];
      const flags = ["--install", "--wait", `--timeout=${timeoutSeconds}s`, "--disable-openapi-validation"];
      // Run Helm asynchronously, because the operator runs in this process and must not be blocked.
      return (await promisify(execFile)(programPath("helm"), ["upgrade", "shop", chart, ...target, ...flags])).stdout;
    });
  },
  400_000,
);
