/**
 * `make bench PART=operator` runs the operator in its own process against a real API server.
 * The StatefulSet controller is off. pod-maker.ts creates the pods, and fake-managers.ts plays the managers.
 * `--clusters 200,1000` lists the cluster counts to measure. Each step adds clusters to those of the previous step.
 */

import { parseArgs } from "node:util";
import { ControlPlane } from "../../kube/control-plane/control-plane.ts";
import { freePort } from "../../support/free-port.ts";
import { describeMachine } from "../harness/report.ts";
import { formatMeasured, judgeOperator } from "./report-rows.ts";
import { BenchScene } from "./scene.ts";

const { values } = parseArgs({
  options: {
    clusters: { type: "string", default: "200,1000" },
    edits: { type: "string", default: "200" },
    rest: { type: "string", default: "60" },
  },
});

const METHOD = `Each cluster has three nodes, three managers, three etcd members and one table. The API server, its etcd and the other controllers are real,
and share the cores with the operator. Pods, volumes and managers are simulated, and the managers answer without TLS.`;

/**
 * Disables the controllers that would interfere with the fake pods and volumes.
 * The disruption controller and the garbage collector still run.
 */
const CONTROLLERS = "*,-statefulset-controller,-persistentvolume-binder-controller,-node-lifecycle-controller";

// Keep the process alive, because the clock's timers are unref'd.
const hold = setInterval(() => undefined, 60_000);
const plane = new ControlPlane({
  hasControllers: true,
  controllers: CONTROLLERS,
  // Each cluster's Service needs an IP address. This range is reserved for benchmarks (RFC 2544).
  apiServerFlags: ["--service-cluster-ip-range=198.18.0.0/16"],
});
await plane.start();
let scene: BenchScene | undefined;
try {
  scene = await BenchScene.open(plane, { httpPort: await freePort() });
  const rows = [];
  for (const count of values.clusters.split(",").map(Number)) {
    const row = await scene.measure({ count, edits: Number(values.edits), restSeconds: Number(values.rest) });
    rows.push(row);
  }
  process.stdout.write(`${[METHOD, formatMeasured(rows), judgeOperator(rows), describeMachine()].join("\n\n")}\n`);
} finally {
  await scene?.close();
  await plane.stop();
  clearInterval(hold);
}
