/** Runs a real local cluster and its console, for the browser tests, the screenshots and the benchmark. */

import assert from "node:assert/strict";
import type { Redis } from "ioredis";
import type { Locator, Page } from "playwright-core";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PikaProcess } from "../support/processes/pika-process.ts";
import { waitFor } from "../support/wait-for.ts";

const LINKS = /http:\/\/127\.0\.0\.1:\d+\/#token=[\w-]+/g;
const PASSWORD = "for-tests-only";

export interface Layout {
  readonly nodes: number;
  /** The nodes' options, as in `spec.nodes.config`. */
  readonly nodeConfig?: object;
  /** More fields of the PikaCluster's spec. */
  readonly spec?: object;
  /** The tables to archive. */
  readonly archived?: readonly string[];
  /** The tables without a password. */
  readonly open?: readonly string[];
  /** The spec of each PikaTable, by the table's name. */
  readonly tables: Readonly<Record<string, object>>;
}

function declare({ nodes, nodeConfig, spec, archived, open, tables }: Layout, cluster: LocalClusterProcess): string {
  const backup = archived && { url: cluster.archiveUrl, tables: archived };
  const zones = ["a", "b", "c"].map((name) => ({ name }));
  cluster.spec = { nodes: { replicas: nodes, zones, config: nodeConfig }, backup, ...spec };
  cluster.secrets.set("shop", { password: PASSWORD });
  for (const [name, table] of Object.entries(tables))
    cluster.edit(name, {
      ...(!open?.includes(name) && { passwordSecretRef: { name: "shop", key: "password" } }),
      ...table,
    });
  return cluster.declare();
}

export class ConsoleGround {
  readonly cluster: LocalClusterProcess;
  readonly console: PikaProcess;
  readonly #taken = new Set<string>();
  #resumeSupervisor: (() => void) | undefined;

  private constructor(cluster: LocalClusterProcess) {
    this.cluster = cluster;
    this.console = new PikaProcess(["console", "--data-dir", cluster.dataDir]);
    process.once("exit", this.#abandon);
  }

  /** Stops the console and the detached cluster if this process exits without `stop`, for example after Ctrl-C. */
  readonly #abandon = (): void => {
    this.revive();
    this.console.signal("SIGTERM");
    process.kill(this.cluster.record.supervisor.pid, "SIGTERM");
  };

  static async start(layout: Layout): Promise<ConsoleGround> {
    const cluster = await LocalClusterProcess.create("shop", layout.nodes);
    const { code, stdout, stderr } = await cluster.up(declare(layout, cluster));
    if (code !== 0) await cluster.remove();
    assert.equal(code, 0, stdout + stderr);
    return new ConsoleGround(cluster);
  }

  /** Returns an unused login link. A console without a terminal prints a new link whenever the previous one is used. */
  async nextLink(): Promise<string> {
    const find = () => {
      const link = this.console.output.match(LINKS)?.find((one) => !this.#taken.has(one));
      assert(link, `the console said: ${this.console.output}`);
      return link;
    };
    const link = await waitFor(find, { what: "a new link" });
    this.#taken.add(link);
    return link;
  }

  connect(table: string, node = 0): Redis {
    return this.cluster.client(node, { username: table, password: PASSWORD, retryStrategy: () => 100 });
  }

  /** Kills a process, and keeps it down until `revive` by suspending the supervisor that would restart it. */
  kill(name: string): void {
    this.#resumeSupervisor = this.cluster.keepDown(name);
  }

  revive(): void {
    this.#resumeSupervisor?.();
  }

  async stop(): Promise<void> {
    process.off("exit", this.#abandon);
    await this.console.stop();
    await this.cluster.remove();
  }
}

/** Locates the console's card that has this heading. */
export function cardOf(page: Page, name: string): Locator {
  return page.getByRole("region", { name, exact: true });
}

/** Locates a node's row in the overview. The locator matches only while the row's text matches `state`. */
export function nodeRowOf(page: Page, node: string, state: RegExp): Locator {
  return cardOf(page, "Nodes").getByRole("row").filter({ hasText: node }).filter({ hasText: state });
}
