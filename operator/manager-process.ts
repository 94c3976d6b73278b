/**
 * The `pika manager` process: sets up the metadata store, logging and metrics, and runs a manager.
 * To start, it needs the cluster secret and exactly one store: either etcd or a data directory.
 */

import { SecretFile } from "../node/base/auth/cluster-secret.ts";
import { aborted, type Clock, SystemClock } from "../node/base/clock.ts";
import { OperatingError } from "../node/base/errors.ts";
import { makeDirectory } from "../node/base/files/directories.ts";
import { closeToOthers } from "../node/base/files/permissions.ts";
import { stopAll } from "../node/base/lifecycle.ts";
import { createLogger, type Logger } from "../node/base/log.ts";
import { Metrics } from "../node/base/metrics.ts";
import { AdminHttp } from "../node/base/network/admin-http.ts";
import { isConfinedToMachine, refuseClearText } from "../node/base/network/clear-text.ts";
import type { OptionValues } from "../node/base/options.ts";
import { InnerTls } from "../node/base/tls/inner-tls.ts";
import { refusalOfError } from "./manager/core/store-refusal.ts";
import { Manager } from "./manager/manager.ts";
import { watchMetadataFiles } from "./manager/store/embedded-check.ts";
import { EmbeddedMetadataStore } from "./manager/store/embedded-store.ts";
import { type EtcdCredentials, followEtcdCredentials, readEtcdCredentials } from "./manager/store/etcd-credentials.ts";
import type { MetadataStore } from "./manager/store/metadata-store.ts";
import type { StoreMembers } from "./manager/store/store-members.ts";
import type { managerOptions } from "./manager-options.ts";
import { mayUseProxy } from "./manager-proxy.ts";

/** An etcd member that does not report its status within this time counts as unhealthy. */
const MEMBER_TIMEOUT_MS = 2000;
/** The shortest lease TTL that etcd grants. If the leading manager is lost, no slot can fail over until its lease expires. */
const ETCD_LEASE_TTL_MS = 2000;
/** The files of the embedded store that hold its records, and so the hashes of passwords. */
const STORE_FILE = /^(\d+\.(ldb|log)|MANIFEST-\d+)$/;

/** Runs a manager until the signal aborts. @throws OperatingError if the manager cannot start, or hits a fatal error. */
export async function runManager(
  options: OptionValues<typeof managerOptions>,
  deps: {
    readonly signal: AbortSignal;
    readonly programVersion: string;
    /** The value of NO_PROXY: the hosts that bypass the environment's proxy. */
    readonly noProxy?: string;
  },
): Promise<void> {
  refuseClearText(options, { "--host": [options.host], "--announce-url": [options.announceUrl] });
  const clock = new SystemClock();
  const logger = createLogger({ level: options.logLevel, fields: { process: "manager" } });
  const secretFile = new SecretFile(options.secretFile, { clock, logger });
  const metrics = new Metrics();
  metrics.observeProcess("pika_manager_");
  const tls = await startTls(options.innerTlsDir, { clock, logger, metrics });
  const { store, members } = await openStore(options, { ...deps, clock, logger });
  const checks = options.dataDir === "" ? undefined : watchMetadataFiles(options.dataDir, clock, logger);
  const failed = Promise.withResolvers<never>();
  const manager = new Manager(
    {
      host: options.host,
      port: options.port,
      isConfined: isConfinedToMachine(options),
      prefix: options.prefix,
      get secrets() {
        return secretFile.secrets;
      },
      programVersion: deps.programVersion,
      raiseHeldLevel: options.raiseHeldLevel,
      ...(options.etcd.length > 0 && { leaseTtlMs: ETCD_LEASE_TTL_MS }),
      ...(options.announceUrl === "" ? {} : { announceUrl: options.announceUrl }),
      ...(options.clusterId === "" ? {} : { clusterId: options.clusterId }),
      ...(options.newClusterId === "" ? {} : { newClusterId: options.newClusterId }),
      ...(options.rebuildClusterId === "" ? {} : { rebuildClusterId: options.rebuildClusterId }),
    },
    {
      store,
      clock,
      logger,
      metrics,
      onFatal: (error) => failed.reject(error),
      ...(tls && { tls }),
      ...(members && { members }),
    },
  );
  const { metricsPort: port, host } = options;
  const unready = () => manager.unready;
  const http = port === 0 ? [] : [new AdminHttp({ host, port }, { log: logger, metrics, hanging: () => [], unready })];
  try {
    await secretFile.start();
    for (const server of http) await server.start();
    await manager.start();
    logger.info({ url: manager.url }, "manager listens");
    await Promise.race([aborted(deps.signal), failed.promise]);
  } catch (error) {
    const refusal = refusalOfError(error);
    if (refusal) logger.error(refusal, "the manager refuses the metadata");
    throw error;
  } finally {
    await manager.stop();
    await stopAll(http);
    await checks?.stop();
    await store.close();
    await tls?.stop();
    await secretFile.stop();
  }
}

async function startTls(
  directory: string,
  { clock, logger, metrics }: { readonly clock: Clock; readonly logger: Logger; readonly metrics: Metrics },
): Promise<InnerTls | undefined> {
  if (directory === "") return undefined;
  const tls = new InnerTls(directory, { clock, logger });
  tls.observe(metrics);
  await tls.start();
  return tls;
}

async function openStore(
  options: OptionValues<typeof managerOptions>,
  deps: {
    readonly clock: Clock;
    readonly logger: Logger;
    readonly signal: AbortSignal;
    readonly noProxy?: string;
  },
): Promise<{ readonly store: MetadataStore; readonly members?: StoreMembers }> {
  const hasEtcd = options.etcd.length > 0;
  if (hasEtcd === (options.dataDir !== "")) {
    throw new OperatingError("InvalidOption", "give either --etcd or --data-dir as the metadata store");
  }
  if (!hasEtcd) {
    makeDirectory(options.dataDir);
    closeToOthers(options.dataDir, (name) => STORE_FILE.test(name));
    return { store: await EmbeddedMetadataStore.open(options.dataDir, deps.clock) };
  }
  const credentials = readEtcdCredentials(options);
  // Imported lazily, because the etcd client would otherwise be a third of the code that every `pika` command loads.
  const { EtcdMetadataStore } = await import("./manager/store/etcd-store.ts");
  const { etcd: endpoints, etcdManaged: isManaged } = options;
  const usesProxy = (address: string) => mayUseProxy(address, { isManaged, noProxy: deps.noProxy ?? "" });
  const store = new EtcdMetadataStore({ endpoints, credentials, usesProxy }, deps.clock);
  const members = options.etcdManaged ? await openMembers(options.etcd, credentials, deps.clock) : undefined;
  const renewed = (now: EtcdCredentials) => {
    store.useCredentials(now);
    members?.useCredentials(now);
  };
  void followEtcdCredentials(options, { ...deps, renewed });
  return { store, ...(members ? { members } : {}) };
}

async function openMembers(endpoints: readonly string[], credentials: EtcdCredentials, clock: Clock) {
  const { EtcdMembers } = await import("./manager/store/etcd-members.ts");
  return new EtcdMembers({ endpoints, credentials, timeoutMs: MEMBER_TIMEOUT_MS }, clock);
}
