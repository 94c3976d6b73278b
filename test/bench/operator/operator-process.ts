/**
 * The operator process that the benchmark measures. It is wired like `pika operator`, with two differences:
 * - Its manager clients connect to the fake managers of fake-managers.ts.
 * - It prints each write to the API server on stdout as it is sent, as the line `<monotonic ns> <verb> <path>`.
 * Its only argument is an OperatorProcessOptions object in JSON.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { SystemClock } from "../../../node/base/clock.ts";
import { createLogger } from "../../../node/base/log.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { PikaOperator } from "../../../operator/controllers/pika-operator.ts";
import type { ApiEndpoint } from "../../../operator/kube/credentials.ts";
import type { ApiRequest, Transport } from "../../../operator/kube/transport.ts";
import { ManagerClient } from "../../../operator/manager/api/client.ts";
import { BENCH_SECRET } from "./fake-managers.ts";

export interface OperatorProcessOptions {
  readonly server: string;
  /** The directory that holds ca.crt, admin.crt and admin.key. */
  readonly certificates: string;
  readonly namespace: string;
  readonly httpPort: number;
  /** The port of the first cluster's fake manager. The manager of cluster `c-7` is on this port plus 7. */
  readonly managerPort: number;
}

const READS: ReadonlySet<string> = new Set(["get", "list", "watch"]);

function reportWrites(transport: Transport): Transport {
  return {
    send: (request: ApiRequest) => {
      if (!READS.has(request.verb) && request.resource !== "leases") {
        process.stdout.write(`${process.hrtime.bigint()} ${request.verb} ${request.path.split("?")[0]}\n`);
      }
      return transport.send(request);
    },
    open: (request) => transport.open(request),
    close: () => transport.close(),
  };
}

const options = JSON.parse(process.argv[2] ?? "{}") as OperatorProcessOptions;
const read = (file: string): string => readFileSync(join(options.certificates, file), "utf8");
/**
 * The credentials are read directly. Loading a kubeconfig needs a library that takes 80 MB, which the operator avoids in a pod.
 */
const endpoint: ApiEndpoint = {
  url: options.server,
  ca: read("ca.crt"),
  certificate: read("admin.crt"),
  key: read("admin.key"),
  serverName: undefined,
  isVerified: true,
  headers: {},
};
const clock = new SystemClock();
const metrics = new Metrics();
metrics.observeProcess("pika_operator_");
const operator = new PikaOperator(
  {
    watchNamespaces: [],
    image: "localhost/pika:test",
    etcdImage: "localhost/etcd:test",
    clusterDomain: "cluster.local",
    identity: `bench-${process.pid}`,
    leaseNamespace: options.namespace,
    leaseName: "pika-operator",
    httpHost: "127.0.0.1",
    httpPort: options.httpPort,
    programVersion: "0.1.0",
  },
  {
    credentials: { current: async () => endpoint, refuse: () => undefined },
    clock,
    random: Math.random,
    logger: createLogger({ level: "error" }),
    metrics,
    nodeOptions,
    connectManager: ({ managers }) => {
      const index = Number(/\/c-(\d+)-manager/.exec(managers[0] ?? "")?.[1] ?? 0);
      const url = `http://127.0.0.1:${options.managerPort + index}`;
      return new ManagerClient({ managers: [url], secret: BENCH_SECRET, caller: "operator" }, clock);
    },
    wrapTransport: reportWrites,
  },
);
await operator.start();
process.once("SIGTERM", () => void operator.stop().then(() => process.exit(0)));
