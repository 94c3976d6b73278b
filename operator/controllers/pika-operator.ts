/**
 * The operator, put together: runtime, caches, controllers. What it asks of managers goes through a port, so that tests
 * run it in their process with managers of their own.
 */

import type { Service } from "../../node/base/lifecycle.ts";
import type { OptionTable } from "../../node/base/options.ts";
import { keyOf } from "../kube/core/api-object.ts";
import { ManagerClient } from "../manager/api/client.ts";
import type { Controller, Reconciler } from "../runtime/controller.ts";
import { OperatorRuntime, type OperatorRuntimeDeps } from "../runtime/operator-runtime.ts";
import { BackupReconciler } from "./backup/reconciler.ts";
import { Caches, type ReconciledKind } from "./caches.ts";
import { ClusterObserver, clusterCaller } from "./cluster/observer.ts";
import { ClusterReconciler } from "./cluster/reconciler.ts";
import { ManagerPoller } from "./manager-poller.ts";
import { type ConnectManager, ManagerConnections } from "./manager-port.ts";
import { MachineZoneReader } from "./pods/machine-zones.ts";
import { ClusterMetrics } from "./status/cluster-metrics.ts";
import { TableReconciler } from "./table/reconciler.ts";
import { OrphanVolumes } from "./volumes/orphan-volumes.ts";

export interface PikaOperatorOptions {
  /** None: all. */
  readonly watchNamespaces: readonly string[];
  readonly image: string;
  readonly etcdImage: string;
  readonly clusterDomain: string;
  /** Whether pods leave their user and groups to the platform. */
  readonly omitsUserIds?: boolean;
  /** False: it never asks for Kubernetes nodes, so a role without that permission causes no refused requests. */
  readonly readsNodes?: boolean;
  /** The start of each alert's `runbook_url`. */
  readonly runbookBaseUrl?: string;
  /** Unique to this process. */
  readonly identity: string;
  readonly leaseNamespace: string;
  readonly leaseName: string;
  readonly httpHost: string;
  readonly httpPort: number;
  readonly programVersion: string;
}

export interface PikaOperatorDeps extends OperatorRuntimeDeps {
  /** What `spec.nodes.config` may have. */
  readonly nodeOptions: OptionTable;
  /** Absent: over HTTP. */
  readonly connectManager?: ConnectManager;
}

/** Clusters at once: each waits for the API server and its managers most of the time. */
const CONCURRENCY = 8;

export class PikaOperator implements Service {
  readonly runtime: OperatorRuntime;
  readonly #connections: ManagerConnections;

  constructor(options: PikaOperatorOptions, deps: PikaOperatorDeps) {
    const { image, etcdImage, clusterDomain, omitsUserIds, programVersion, runbookBaseUrl } = options;
    const { clock, nodeOptions } = deps;
    this.runtime = new OperatorRuntime(
      {
        identity: options.identity,
        programVersion,
        namespace: options.leaseNamespace,
        leaseName: options.leaseName,
        host: options.httpHost,
        port: options.httpPort,
      },
      deps,
    );
    const connect =
      deps.connectManager ??
      (({ managers, secret, tls }) => new ManagerClient({ managers, secret, tls, caller: "operator" }, clock));
    this.#connections = new ManagerConnections(connect);
    const { runtime } = this;
    const connections = this.#connections;
    const poller = new ManagerPoller(clock);
    const caches = new Caches(runtime, options.watchNamespaces);
    const { client, reader } = runtime;
    const { readsNodes = true } = options;
    const machineZones = readsNodes ? new MachineZoneReader({ client, clock, logger: deps.logger }) : undefined;
    const observer = new ClusterObserver({ caches, reader, connections, poller, machineZones, clock, clusterDomain });
    const metrics = new ClusterMetrics(deps.metrics);
    const orphans = new OrphanVolumes(clock);
    const settings = { programVersion, image, etcdImage, clusterDomain, omitsUserIds, nodeOptions, runbookBaseUrl };
    const shared = { runtime, caches, observer, poller, settings, clock };
    const control = (name: string, kind: ReconciledKind, reconciler: Reconciler): Controller =>
      runtime.control(
        { name, concurrency: CONCURRENCY },
        { reconciler, keys: () => caches.keys(kind), has: (key) => caches.has(kind, key) },
      );
    const clusterDeps = { ...shared, connections, orphans, metrics, readsNodes };
    const clusters = control("pikacluster", "clusters", new ClusterReconciler(clusterDeps));
    const tables = control("pikatable", "tables", new TableReconciler(shared));
    const backups = control("pikabackup", "backups", new BackupReconciler(shared));
    const enqueue = (controller: Controller) => (key: string, isEdit: boolean) =>
      controller.add(key, isEdit ? "edit" : "change");
    caches.onBackupChange(enqueue(backups), enqueue(clusters));
    // Whether a pod may be renewed is judged by a look that is newer than what was seen of the pods.
    const invalidate = (key: string): void => {
      if (caches.has("clusters", key)) poller.invalidate(clusterCaller(key));
    };
    caches.onPodChange(invalidate);
    // An earlier answer may still list a table that was deleted with its PikaTable, which would look orphaned.
    caches.onTableGone(invalidate);
    // Who does not lead, and led once, reconciles nothing: what it measured would raise an alert one day.
    caches.onClusterGone((cluster) => {
      metrics.forget(keyOf(cluster));
      poller.forget(keyOf(cluster));
      orphans.note(cluster);
    });
    caches.onChange(enqueue(clusters), enqueue(tables));
  }

  start(): Promise<void> {
    return this.runtime.start();
  }

  async stop(): Promise<void> {
    await this.runtime.stop();
    this.#connections.close();
  }
}
