/**
 * A test fixture: a Kubernetes with the operator, the quickstart's cluster with leaders on all nodes, and a client pod that
 * writes through the Service. The client runs on the operator's Kubernetes node, so both survive faults on the other nodes.
 */

import { expect } from "vitest";
import type { ClientPod, FinishedLoad } from "./client-pod.ts";
import { type OwnStage, Stage, SYSTEM } from "./stage.ts";
import { StageNamespace, type StagePod } from "./stage-namespace.ts";

const NAME = "shop";

interface Pods {
  readonly items: readonly StagePod[];
}

export class Shop<S extends Stage = OwnStage> {
  readonly stage: S;
  readonly namespace: StageNamespace;
  readonly client: ClientPod;
  readonly operator: StagePod;

  private constructor(parts: Pick<Shop<S>, "stage" | "namespace" | "client" | "operator">) {
    this.stage = parts.stage;
    this.namespace = parts.namespace;
    this.client = parts.client;
    this.operator = parts.operator;
  }

  /** Sets up the fixture on a new test cluster, where tests can inject node faults. */
  static async open(): Promise<Shop> {
    return await Shop.#openOn(await Stage.openInstalled());
  }

  /** Sets up the fixture on the Kubernetes in KUBECONFIG if that is set, and otherwise on a new test cluster. */
  static async openAnywhere(): Promise<Shop<Stage>> {
    const stage = await Stage.openFor([NAME]);
    return await Shop.#openOn(stage, () => stage.installFor());
  }

  static async #openOn<S extends Stage>(stage: S, prepare?: () => Promise<void>): Promise<Shop<S>> {
    try {
      await prepare?.();
      const namespace = await new StageNamespace(stage, NAME).create();
      await namespace.applySpreadQuickstart();
      const { items } = await stage.get<Pods>(`/api/v1/namespaces/${stage.namespaceOf(SYSTEM)}/pods`);
      const [operator] = items;
      if (!operator) throw new Error("the operator has no pod");
      await namespace.ready("demo", ["default", "orders"]);
      const client = await namespace.client("demo", operator.spec.nodeName);
      return new Shop({ stage, namespace, client, operator });
    } catch (error) {
      await stage.stop();
      throw error;
    }
  }

  close(): Promise<void> {
    return this.stage.stop();
  }

  /** Returns a Kubernetes node that runs a Pika node, but neither the operator nor the client. */
  async victim(): Promise<string> {
    const names = (await this.namespace.pods("node")).map(({ spec }) => spec.nodeName ?? "");
    const found = names.find((name) => name !== this.operator.spec.nodeName);
    if (found === undefined) throw new Error(`all nodes are on ${this.operator.spec.nodeName}`);
    return found;
  }

  /** Runs `act` while clients write, and then checks that every acknowledged write is still there. */
  async underLoad(run: string, act: () => Promise<void>): Promise<FinishedLoad> {
    const load = await this.client.load(run);
    await act();
    const report = await load.stop();
    expect(await this.client.faults(report)).toEqual([]);
    expect(report.operations).toBeGreaterThan(0);
    return report;
  }
}
