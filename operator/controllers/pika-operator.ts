/**
 * Assembles the operator from its runtime, caches and controllers.
 * Calls to managers go through `ManagerPort`, so that tests can run the operator in-process with their own managers.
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
import type { OperatorSettings } from "./core/settings.ts";
import { ManagerPoller } from "./manager-poller.ts";
import { type ConnectManager, ManagerConnections } from "./manager-port.ts";
import { MachineZoneReader } from "./pods/machine-zones.ts";
import { ClusterMetrics } from "./status/cluster-metrics.ts";
import { TableReconciler } from "./table/reconciler.ts";
import { OrphanVolumes } from "./volumes/orphan-volumes.ts";

export interface PikaOperatorOptions {
  /** An empty list means all namespaces. */
  readonly watchNamespaces: readonly string[];
  readonly image: string;
  readonly etcdImage: string;
  readonly clusterDomain: string;
  /** Whether pod specs omit user and group ids, so that the platform assigns them. */
  readonly omitsUserIds?: boolean;
  /** If false, the operator never reads Kubernetes Nodes. That avoids 403 errors where its RBAC role lacks this permission. */
  readonly readsNodes?: boolean;
  readonly monitoring?: OperatorSettings["monitoring"];
  /** The start of each alert's `runbook_url`. */
  readonly runbookBaseUrl?: string;
  /** The name of this operator process in the leader election. It must be unique. */
  readonly identity: string;
  readonly leaseNamespace: string;
  readonly leaseName: string;
  readonly httpHost: string;
  readonly httpPort: number;
  readonly programVersion: string;
}

export interface PikaOperatorDeps extends OperatorRuntimeDeps {
  /** The node's options, against which `spec.nodes.config` is validated. */
  readonly nodeOptions: OptionTable;
  /** Creates the client for a cluster's managers. The default is the HTTP client. */
  readonly connectManager?: ConnectManager;
}

/** Concurrent reconciles per controller. A reconcile spends most of its time waiting for the API server and the managers. */
const CONCURRENCY = 8;

export class PikaOperator implements Service {
  readonly runtime: OperatorRuntime;
  readonly #connections: ManagerConnections;

  constructor(options: PikaOperatorOptions, deps: PikaOperatorDeps) {
    const { image, etcdImage, clusterDomain, omitsUserIds, programVersion, monitoring, runbookBaseUrl } = options;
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
    const settings = {
      programVersion,
      image,
      etcdImage,
      clusterDomain,
      omitsUserIds,
      nodeOptions,
      monitoring,
      runbookBaseUrl,
    };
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
    caches.onLimitsChange((key) => clusters.add(key, "change"));
    // Discard the cached poll of the managers when a pod changes, so that the next restart is not decided on outdated data.
    const invalidate = (key: string): void => {
      if (caches.has("clusters", key)) poller.invalidate(clusterCaller(key));
    };
    caches.onPodChange(invalidate);
    // Discard the cached poll when a PikaTable is deleted. That poll may still list the deleted table, which would then be
    // reported as orphaned.
    caches.onTableGone(invalidate);
    // Drop a deleted cluster's metrics, because stale metrics would eventually raise an alert.
    // Do this on the watch event, because an operator that has lost the leadership no longer reconciles.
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
