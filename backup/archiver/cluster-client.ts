/**
 * Connects an archiver or a replicator to its cluster.
 * It provides the cluster secret, internal TLS, the manager client, the links to the nodes,
 * and the HTTP server for health and metrics.
 */

import { randomBytes } from "node:crypto";
import { present } from "../../node/base/assert.ts";
import { SecretFile } from "../../node/base/auth/cluster-secret.ts";
import { SystemClock } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { type Service, stopAll } from "../../node/base/lifecycle.ts";
import { createLogger, type Logger } from "../../node/base/log.ts";
import { Metrics } from "../../node/base/metrics.ts";
import { AdminHttp } from "../../node/base/network/admin-http.ts";
import { isConfinedToMachine, refuseClearText } from "../../node/base/network/clear-text.ts";
import type { OptionValues } from "../../node/base/options.ts";
import { InnerTls } from "../../node/base/tls/inner-tls.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import type { Topology } from "../../node/meta/topology/topology.ts";
import type { PeerLinkEvents } from "../../node/peers/peer-link.ts";
import { PeerPool, type PeerPoolDeps } from "../../node/peers/peer-pool.ts";
import { createPeerSecret } from "../../node/peers/peer-secret.ts";
import { ManagerClient } from "../../operator/manager/api/client.ts";
import type { archiverOptions } from "./archiver-options.ts";

type ClusterClientOptions = Pick<
  OptionValues<typeof archiverOptions>,
  "managers" | "secretFile" | "innerTlsDir" | "trustedNetwork" | "host" | "httpPort" | "logLevel"
>;

type Links = PeerLinkEvents & Pick<PeerPoolDeps, "handlers">;

export class ClusterClient implements Service {
  readonly clock = new SystemClock();
  readonly logger: Logger;
  readonly metrics = new Metrics();
  readonly #role: string;
  readonly #options: ClusterClientOptions;
  readonly #secret: SecretFile;
  readonly #tls: InnerTls | undefined;
  readonly #started: Service[] = [];
  #manager: ManagerClient | undefined;
  #pool: PeerPool | undefined;
  #dials = true;

  /** @throws OperatingError `InvalidOption` without managers, or if their traffic would leave the machine unencrypted. */
  constructor(role: "archiver" | "replicator", options: ClusterClientOptions) {
    if (options.managers.length === 0)
      throw new OperatingError("InvalidOption", "give the managers' URLs with --managers");
    refuseClearText(options, { "--managers": options.managers });
    this.#role = role;
    this.#options = options;
    this.logger = createLogger({ level: options.logLevel, fields: { process: role } });
    const deps = { clock: this.clock, logger: this.logger };
    this.#secret = new SecretFile(options.secretFile, deps);
    this.#tls = options.innerTlsDir === "" ? undefined : new InnerTls(options.innerTlsDir, deps);
  }

  get manager(): ManagerClient {
    return present(this.#manager, "the managers' client after the start");
  }

  /** Reads the secret and the certificates. It sends nothing. */
  async start(): Promise<void> {
    await this.#start(this.#secret);
    if (this.#tls !== undefined) await this.#start(this.#tls);
    const access = { managers: this.#options.managers, secret: this.#secret, caller: this.#role };
    this.#manager = new ManagerClient(access, this.clock, this.#tls);
  }

  async stop(): Promise<void> {
    await this.stopDialing();
    await stopAll(this.#started.splice(0));
    this.#manager?.close();
  }

  /** Serves /healthz, /readyz and /metrics. @returns the port. */
  async serveHealth(unready: () => readonly string[]): Promise<number> {
    const { metrics, logger } = this;
    metrics.observeProcess(`pika_${this.#role}_`);
    this.#tls?.observe(metrics);
    const { host, httpPort: port } = this.#options;
    const http = new AdminHttp({ host, port }, { log: logger, metrics, hanging: () => [], unready });
    await this.#start(http);
    return http.port;
  }

  /** Connects to the nodes as a peer with its own random id. The cluster id comes from the first topology. */
  dial(topology: Topology, links: Links): void {
    if (!this.#dials) return;
    if (this.#pool === undefined) {
      const identity = { cluster: topology.clusterId, node: randomBytes(16).toString("hex") as NodeId };
      const wiring = { random: Math.random, atTurnEnd: queueMicrotask, handlers: links.handlers, listeners: [links] };
      const access = { secret: createPeerSecret(this.#secret), tls: this.#tls };
      const options = { identity, isConfined: isConfinedToMachine(this.#options) };
      this.#pool = new PeerPool(options, { clock: this.clock, logger: this.logger, ...access, ...wiring });
      void this.#pool.start();
    }
    this.#pool.apply(topology);
  }

  /** Closes all links for good, which fails the requests that are in flight. */
  async stopDialing(): Promise<void> {
    this.#dials = false;
    await this.#pool?.stop();
  }

  /** Returns the reason why there is no link to a node, if known. */
  readonly explain = (id: NodeId): string | undefined =>
    this.#pool?.status().find(({ node }) => node === id)?.lastFailure;

  async #start(service: Service): Promise<void> {
    this.#started.push(service);
    await service.start();
  }
}
