/**
 * `make demo-kube` runs the product on a whole Kubernetes through updates, failures and scaling, while clients keep writing.
 * It prints what the clients saw in each step, and fails if a step breaks a guarantee. A run takes about eight minutes.
 *
 * The demo uses the test cluster, or the Kubernetes in KUBECONFIG (test/kube/stage/stage.ts). On the latter, it stays within two
 * namespaces that it deletes at the end, and injects no machine or disk faults. All traffic is between its own pods.
 */

import { setTimeout as pass } from "node:timers/promises";
import { describeMachine } from "../bench/harness/report.ts";
import type { Cluster } from "../kube/cluster/cluster.ts";
import type { ClientPod, FinishedLoad } from "../kube/stage/client-pod.ts";
import { Stage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { waitFor } from "../support/wait-for.ts";
import { formatSteps, listBrokenPromises, type Step } from "./step-table.ts";

const NAMESPACE = "pika-demo";
/** The total number of replicas in the quickstart's two tables. */
const REPLICAS = (64 + 16) * 2;
/** The length of a period in which the clients write and nothing else happens. */
const CALM_MS = 3000;
/** How long a lost machine stays down. This exceeds every pause limit, so a step can pass only if followers take over. */
const DOWNTIME_MS = 10_000;
/** The pause of each writer after a write, which leaves CPU time for starting pods. */
const REST_MS = 5;

type Promised = Pick<Step, "pauseLimitMs">;
const PLANNED: Promised = { pauseLimitMs: 1000 };
const LOST_PROCESS: Promised = { pauseLimitMs: 2000 };
const LOST_MACHINE: Promised = { pauseLimitMs: 7000 };

class Demo {
  readonly steps: Step[] = [];
  readonly #stage: Stage;
  readonly #place: StageNamespace;
  readonly #runs: FinishedLoad[] = [];
  #client: ClientPod | undefined;

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#place = new StageNamespace(stage, NAMESPACE);
  }

  async run(): Promise<void> {
    const place = this.#place;
    await this.#calm("helm install --wait", () => this.#stage.installFor());
    await this.#calm("kubectl apply -f quickstart.yaml, until Ready", async () => {
      await place.applySpreadQuickstart();
      await this.#ready();
    });
    await this.#loaded("nothing happens", PLANNED, () => pass(CALM_MS));
    await this.#loaded("kubectl delete pod", PLANNED, () =>
      this.#outlive(["demo-nodes-1"], () => place.kubectl(["delete", "pod", "demo-nodes-1"])),
    );
    const nodes = (await place.pods("node")).map(({ metadata }) => metadata.name);
    await this.#loaded("rolling update of 3 nodes", PLANNED, () =>
      this.#outlive(nodes, () => place.edit("demo", { nodes: { config: { cacheBytes: "65Mi" } } })),
    );
    if (this.#stage.cluster) await this.#disturbMachines(this.#stage.cluster);
    await this.#scale(5);
    await this.#scale(3);
    await this.#loaded("the table becomes consistent", PLANNED, async () => {
      const patch = JSON.stringify({ spec: { consistency: "Consistent" } });
      await place.kubectl(["patch", "pikatable/default", "--type=merge", "-p", patch]);
      await this.#ready();
      await this.#allLead();
    });
    if (this.#stage.cluster) await this.#loseMachineWithoutManagers(this.#stage.cluster);
    await this.#readBack();
  }

  /** Stops all managers and then kills a machine. The consistent table's replicas must elect new leaders on their own. */
  async #loseMachineWithoutManagers(cluster: Cluster): Promise<void> {
    const place = this.#place;
    const lost = await this.#chooseMachine();
    const managers = (await place.pods("manager")).map(({ metadata }) => metadata.name);
    const machines = (await cluster.kubectl("get", "nodes", "-o", "name")).trim().split("\n");
    const name = `all managers are stopped, then a machine with leaders is lost for ${DOWNTIME_MS / 1000} s`;
    await this.#loaded(name, LOST_MACHINE, () =>
      this.#outlive([...new Set([...managers, ...lost.pods])], async () => {
        // Cordon all machines, so that the deleted managers' new pods stay Pending until the end of the step.
        await cluster.kubectl("cordon", ...machines);
        await place.kubectl(["delete", "pod", ...managers]);
        await cluster.loseNode(lost.name);
        await pass(DOWNTIME_MS);
        await cluster.reviveNode(lost.name);
        await cluster.kubectl("uncordon", ...machines);
      }),
    );
  }

  /** Scales the cluster. The step lasts until every node holds its share of the replicas and leads slots. */
  async #scale(nodes: number): Promise<void> {
    const place = this.#place;
    const from = (await place.pods("node")).length;
    let held: readonly number[] = [];
    const seen = await this.#watch(async () => {
      await place.kubectl(["scale", "pikacluster/demo", `--replicas=${nodes}`]);
      await this.#ready();
      held = await place.balanced("demo", { nodes, replicas: REPLICAS });
      await this.#allLead();
    });
    this.#note({
      name: `kubectl scale: ${from} → ${nodes} nodes, which then hold ${held.join(", ")} replicas`,
      ...seen,
      ...PLANNED,
    });
  }

  async #disturbMachines(cluster: Cluster): Promise<void> {
    const drained = await this.#chooseMachine();
    await this.#loaded(`kubectl drain and uncordon${drained.remark}`, PLANNED, () =>
      this.#outlive(drained.pods, async () => {
        await cluster.kubectl("drain", drained.name, "--delete-emptydir-data", "--timeout=100s");
        await pass(CALM_MS);
        await cluster.kubectl("uncordon", drained.name);
      }),
    );
    await this.#loaded("a node is killed and its volume lost", LOST_PROCESS, () =>
      this.#outlive(["demo-nodes-0"], () => cluster.loseDisks([`${this.#place.name}/demo-nodes-0`])),
    );
    const lost = await this.#chooseMachine();
    await this.#loaded(`a machine is lost for ${DOWNTIME_MS / 1000} s${lost.remark}`, LOST_MACHINE, () =>
      this.#outlive(lost.pods, async () => {
        await cluster.loseNode(lost.name);
        await pass(DOWNTIME_MS);
        await cluster.reviveNode(lost.name);
      }),
    );
  }

  /** Chooses a machine that runs a Pika node but not the client. Prefers the machine of the leading manager. */
  async #chooseMachine(): Promise<{ name: string; pods: string[]; remark: string }> {
    const place = this.#place;
    const machineOf = async (pod: string) => (await place.pod(pod)).spec.nodeName;
    const spared = await machineOf("client");
    const leading = await machineOf((await place.status("demo")).managerLeader ?? "demo-manager-0");
    const names = (await place.pods("node")).map(({ spec }) => spec.nodeName).filter((name) => name !== spared);
    const name = names.includes(leading) ? leading : names[0];
    if (name === undefined) throw new Error(`all nodes are on the client's machine ${spared}`);
    const all = await Promise.all(["node", "manager", "etcd"].map((role) => place.pods(role)));
    const pods = all
      .flat()
      .filter(({ spec }) => spec.nodeName === name)
      .map(({ metadata }) => metadata.name);
    return { name, pods, remark: name === leading ? ", with the leading manager" : "" };
  }

  /**
   * Runs `act`, which must stop the processes of these pods.
   * Then waits until they have restarted and the cluster has recovered.
   */
  async #outlive(pods: readonly string[], act: () => Promise<unknown>): Promise<void> {
    const before = await Promise.all(pods.map((pod) => this.#place.pod(pod)));
    await act();
    for (const pod of before) await this.#place.startedAgain(pod);
    await this.#ready();
    await this.#allLead();
  }

  async #allLead(): Promise<void> {
    for (const { status } of await this.#place.pods("node")) {
      const isLeading = async (): Promise<boolean> => {
        // Pause between kubectl calls, to leave CPU time for the writers.
        await pass(500);
        const info = await (await this.#startClient()).redis("-h", status.podIP ?? "", "info", "replication");
        return /^led_replicas:[1-9]/m.test(info);
      };
      await waitFor(isLeading, { timeoutMs: 60_000, what: `the node at ${status.podIP} to lead slots` });
    }
  }

  async #calm(name: string, act: () => Promise<void>): Promise<void> {
    const fromMs = performance.now();
    await act();
    this.#note({ name, seconds: (performance.now() - fromMs) / 1000 });
  }

  async #loaded(name: string, promised: Promised, act: () => Promise<void>): Promise<void> {
    this.#note({ name, ...(await this.#watch(act)), ...promised });
  }

  /** Runs `act` while clients write. Returns their report, and the result of reading their writes back. */
  async #watch(act: () => Promise<void>): Promise<Omit<Step, "name">> {
    const client = await this.#startClient();
    const running = await client.load(`step${this.steps.length}`, { restMs: REST_MS });
    await act();
    const load = await running.stop();
    this.#runs.push(load);
    return { seconds: load.seconds, load, check: { checked: load.operations, faults: await client.faults(load) } };
  }

  /** Reads back the acknowledged writes of all steps once more, at the end of the demo. */
  async #readBack(): Promise<void> {
    const fromMs = performance.now();
    const check = { checked: 0, faults: [] as string[] };
    for (const run of this.#runs) {
      check.checked += run.operations;
      check.faults.push(...(await (await this.#startClient()).faults(run)));
    }
    const seconds = (performance.now() - fromMs) / 1000;
    this.#note({ name: "all that was ever acknowledged, read back", seconds, check });
  }

  async #startClient(): Promise<ClientPod> {
    this.#client ??= await this.#place.client("demo");
    return this.#client;
  }

  #note(step: Step): void {
    this.steps.push(step);
    process.stdout.write(`${step.seconds.toFixed(1).padStart(6)} s  ${step.name}\n`);
  }

  #ready(): Promise<void> {
    return this.#place.ready("demo", ["default", "orders"]);
  }
}

// The timers of `SystemClock` do not keep Node running, so this interval does.
const hold = setInterval(() => undefined, 60_000);
const stage = await Stage.openFor([NAMESPACE]);
// Clean up the cluster or the namespaces on Ctrl-C too.
process.once("SIGINT", () => void stage.stop().then(() => process.exit(130)));
const demo = new Demo(stage);
try {
  await demo.run();
  const table = formatSteps(demo.steps);
  process.stdout.write(`\n${table}\n\n${describeMachine()}\n`);
  for (const line of demo.steps.flatMap(listBrokenPromises)) {
    process.stderr.write(`broken promise: ${line}\n`);
    process.exitCode = 1;
  }
} finally {
  await stage.stop();
  clearInterval(hold);
}
