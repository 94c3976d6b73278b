/** The `pika operator` process: sets up credentials, logging and metrics, and runs a PikaOperator. */

import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import { randomHex } from "../node/base/auth/mac.ts";
import { aborted, type Clock, SystemClock } from "../node/base/clock.ts";
import { OperatingError } from "../node/base/errors.ts";
import { createLogger } from "../node/base/log.ts";
import { Metrics } from "../node/base/metrics.ts";
import type { ProxyEnvironment } from "../node/base/network/proxy-choice.ts";
import type { OptionTable, OptionValues } from "../node/base/options.ts";
import { PikaOperator } from "./controllers/pika-operator.ts";
import type { Credentials } from "./kube/credentials.ts";
import { InClusterCredentials } from "./kube/in-cluster-credentials.ts";
import type { operatorOptions } from "./operator-options.ts";

/** Where a pod finds its account's token and the name of its own namespace. */
const ACCOUNT_DIRECTORY = "/var/run/secrets/kubernetes.io/serviceaccount";

/**
 * Matches a valid base URL for runbook links. Braces are not allowed, because the URL goes into alert annotations, which
 * Prometheus evaluates as templates. The Helm chart's schema has the same pattern.
 */
const RUNBOOK_BASE_URL = /^(https?:\/\/[-A-Za-z0-9._~:/?=&%@+]+)?$/;

export interface RunOperatorDeps {
  readonly signal: AbortSignal;
  readonly programVersion: string;
  readonly nodeOptions: OptionTable;
  /** KUBERNETES_SERVICE_HOST and _PORT; empty outside of a pod. */
  readonly apiServer: { readonly host: string; readonly port: string };
  /** The proxy settings for reaching the API server of a kubeconfig. In-cluster access never uses a proxy. */
  readonly proxies: ProxyEnvironment;
}

/** Runs the operator until the signal aborts. @throws OperatingError when it cannot start. */
export async function runOperator(options: OptionValues<typeof operatorOptions>, deps: RunOperatorDeps): Promise<void> {
  if (options.image === "") {
    throw new OperatingError("InvalidOption", "--image is missing: the image of nodes and managers");
  }
  if (!RUNBOOK_BASE_URL.test(options.runbookBaseUrl)) {
    const example = "https://git.example.com/pika/blob/v0.3.0";
    throw new OperatingError(
      "InvalidOption",
      `--runbook-base-url must be a URL without a fragment, such as ${example}`,
    );
  }
  const clock = new SystemClock();
  const metrics = new Metrics();
  metrics.observeProcess("pika_operator_");
  const logger = createLogger({ level: options.logLevel, fields: { process: "operator" } });
  const operator = new PikaOperator(
    {
      watchNamespaces: options.watchNamespace,
      image: options.image,
      etcdImage: options.etcdImage,
      clusterDomain: options.clusterDomain,
      omitsUserIds: options.omitUserIds,
      readsNodes: options.readNodes === "auto" ? options.watchNamespace.length === 0 : options.readNodes === "true",
      monitoring: { serviceMonitor: options.clusterServiceMonitors, prometheusRule: options.clusterPrometheusRules },
      runbookBaseUrl: options.runbookBaseUrl,
      identity: `${hostname()}_${randomHex(4)}`,
      leaseNamespace: options.leaseNamespace || ownNamespace(),
      leaseName: options.leaseName,
      httpHost: options.httpHost,
      httpPort: options.httpPort,
      programVersion: deps.programVersion,
    },
    {
      credentials: await findCredentials(options.kubeconfig, deps, clock),
      clock,
      random: Math.random,
      logger,
      metrics,
      nodeOptions: deps.nodeOptions,
    },
  );
  try {
    await operator.start();
    logger.info({ port: operator.runtime.port }, "operator works");
    await aborted(deps.signal);
  } finally {
    await operator.stop();
  }
}

async function findCredentials(
  kubeconfig: string,
  { apiServer, proxies }: Pick<RunOperatorDeps, "apiServer" | "proxies">,
  clock: Clock,
): Promise<Credentials> {
  if (kubeconfig !== "") {
    // Imported lazily, because the kubeconfig library takes 80 MB, and an operator in a pod does not need it.
    const { KubeconfigCredentials } = await import("./kube/kubeconfig-credentials.ts");
    return new KubeconfigCredentials({ file: kubeconfig, context: "", proxies });
  }
  if (apiServer.host === "") {
    throw new OperatingError("InvalidOption", "--kubeconfig is missing, and the operator is not running in a pod");
  }
  return new InClusterCredentials({ ...apiServer, directory: ACCOUNT_DIRECTORY }, clock);
}

function ownNamespace(): string {
  try {
    return readFileSync(`${ACCOUNT_DIRECTORY}/namespace`, "utf8").trim();
  } catch (error) {
    throw new OperatingError("InvalidOption", "--lease-namespace is missing: outside of a pod there is no default", {
      cause: error,
    });
  }
}
