/** `pika backup run` as a process: the composition of store, links to the nodes, manager client, log and metrics. */

import { randomBytes } from "node:crypto";
import { SecretFile } from "../../node/base/auth/cluster-secret.ts";
import { type Clock, SystemClock } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { type Service, stopAll } from "../../node/base/lifecycle.ts";
import { createLogger, type Logger } from "../../node/base/log.ts";
import { Metrics } from "../../node/base/metrics.ts";
import { AdminHttp } from "../../node/base/network/admin-http.ts";
import type { ProxyEnvironment } from "../../node/base/network/proxy-choice.ts";
import type { OptionValues } from "../../node/base/options.ts";
import { parseSchedule, type Schedule } from "../../node/base/time/cron-schedule.ts";
import { InnerTls } from "../../node/base/tls/inner-tls.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import type { Topology } from "../../node/meta/topology/topology.ts";
import { PeerPool } from "../../node/peers/peer-pool.ts";
import { createPeerSecret } from "../../node/peers/peer-secret.ts";
import { ManagerClient } from "../../operator/manager/api/client.ts";
import { openStore } from "../store/open-store.ts";
import { Archiver } from "./archiver.ts";
import { observeArchiver } from "./archiver-metrics.ts";
import type { archiverOptions } from "./archiver-options.ts";
import { NodeLinks } from "./node-links.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Less than a supervisor waits before it kills the process. */
const FINISH_MS = 10_000;

/** Archives until the signal aborts. @throws OperatingError when it cannot start. */
export async function runArchiver(
  options: OptionValues<typeof archiverOptions>,
  deps: { readonly signal: AbortSignal; readonly proxies: ProxyEnvironment },
): Promise<void> {
  if (options.managers.length === 0)
    throw new OperatingError("InvalidOption", "give the managers' URLs with --managers");
  const nextCopyMs = readSchedule(options.schedule);
  const clock = new SystemClock();
  const logger = createLogger({ level: options.logLevel, fields: { process: "archiver" } });
  const secret = new SecretFile(options.secretFile, { clock, logger });
  const tls = options.innerTlsDir === "" ? undefined : new InnerTls(options.innerTlsDir, { clock, logger });
  const started: Service[] = [];
  const start = async (service: Service): Promise<void> => {
    started.push(service);
    await service.start();
  };
  const store = await openStore({ ...options, proxies: deps.proxies }, { clock });
  let manager: ManagerClient | undefined;
  try {
    await start(secret);
    if (tls !== undefined) await start(tls);
    manager = new ManagerClient({ managers: options.managers, secret, caller: "archiver" }, clock, tls);
    const nodes = new NodeDialer({ clock, logger, secret, tls });
    await start(nodes);
    const archiver = new Archiver(
      {
        run: randomBytes(8).toString("hex"),
        retentionMs: options.retentionDays * DAY_MS,
        verifyPeriodMs: options.verifyPeriodHours * HOUR_MS,
        finishMs: FINISH_MS,
        nextCopyMs,
      },
      { clock, logger, store, manager, links: nodes.links, onTopology: (topology) => nodes.apply(topology) },
    );
    const metrics = new Metrics();
    metrics.observeProcess("pika_archiver_");
    observeArchiver(metrics, archiver);
    tls?.observe(metrics);
    const health = { log: logger, metrics, hanging: () => [], unready: () => archiver.unready };
    await start(new AdminHttp({ host: options.host, port: options.httpPort }, health));
    logger.info({ url: store.label }, "archiver started");
    await archiver.run(deps.signal);
  } finally {
    await stopAll(started);
    manager?.close();
    store.close();
  }
}

function readSchedule(expression: string): Schedule {
  try {
    return parseSchedule(expression);
  } catch (error) {
    const text = `--schedule ${JSON.stringify(expression)} ${messageOf(error)}`;
    throw new OperatingError("InvalidOption", text, { cause: error });
  }
}

interface DialerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly secret: SecretFile;
  readonly tls: InnerTls | undefined;
}

/** Dials the nodes as a peer with an id of its own. The first topology says which cluster they belong to. */
class NodeDialer implements Service {
  readonly links: NodeLinks;
  readonly #deps: DialerDeps;
  #pool: PeerPool | undefined;

  constructor(deps: DialerDeps) {
    this.#deps = deps;
    this.links = new NodeLinks(deps.clock, (id) => this.#pool?.status().find(({ node }) => node === id)?.lastFailure);
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    await this.#pool?.stop();
  }

  apply(topology: Topology): void {
    if (this.#pool === undefined) {
      const { links } = this;
      const identity = { cluster: topology.clusterId, node: randomBytes(16).toString("hex") as NodeId };
      const wiring = { random: Math.random, atTurnEnd: queueMicrotask, handlers: links.handlers, listeners: [links] };
      this.#pool = new PeerPool(
        { identity },
        { ...this.#deps, ...wiring, secret: createPeerSecret(this.#deps.secret) },
      );
      void this.#pool.start();
    }
    this.#pool.apply(topology);
  }
}
