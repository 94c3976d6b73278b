/**
 * Publishes `+switch-master` when a Standalone table gets a new master. Without it, Jedis, rueidis and Lettuce (in master/replica
 * mode) keep using a dead node. Like a Sentinel, each node notifies only its own subscribers, based on its own view.
 *
 * Two groups get the message:
 * - The table's own subscribers, by channel or by pattern.
 * - Subscribers in the table `default` that have access to the table, because Sentinel connections without a login land in
 *   `default`. They must subscribe to the exact channel, so that an application's patterns there get no unexpected messages.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { isSameData } from "../../base/plain-data.ts";
import { renderShort } from "../../calls/replies/replies.ts";
import { DEFAULT_TABLE, type TableView } from "../../calls/tables.ts";
import type { TopologyNode } from "../../meta/topology/topology.ts";
import type { ClientList } from "../admin/client-list.ts";
import { addressFor } from "../commands/cluster/announced-addresses.ts";
import type { Audience } from "../pubsub/audience.ts";
import type { Interests } from "../pubsub/interests.ts";
import { MAX_MATCH_STEPS } from "../pubsub/publisher.ts";
import type { ClientSession } from "../state/session.ts";
import { SWITCH_CHANNEL } from "./channels.ts";
import { type Cluster, findMaster } from "./masters.ts";

/** How often the masters are polled. A lost peer link can change a master without a new topology. */
const CHECK_MS = 500;
const CHANNEL = Buffer.from(SWITCH_CHANNEL);

interface MasterSwitchesDeps {
  readonly clock: Clock;
  readonly calls: Cluster;
  readonly clients: ClientList;
  readonly interests: Interests;
}

interface Listener {
  readonly session: ClientSession;
  readonly audience: Audience;
}

/** A master's `host port`, as announced to internal and to external connections. */
interface Addresses {
  readonly internal: string;
  readonly external: string;
}

export class MasterSwitches {
  readonly #deps: MasterSwitchesDeps;
  /** The last master of each Standalone table. */
  #addresses = new Map<TableView, Addresses>();
  #timer: Timer | undefined;
  #isRunning = false;

  constructor(deps: MasterSwitchesDeps) {
    this.#deps = deps;
    // Defer the check, because it reads the routes, and they receive a new topology after the tables do.
    deps.calls.tables.onUpdate(() => queueMicrotask(this.#check));
  }

  start(): void {
    this.#isRunning = true;
    this.#check();
  }

  stop(): void {
    this.#isRunning = false;
    this.#timer?.cancel();
  }

  readonly #check = (): void => {
    const { calls, clock } = this.#deps;
    this.#timer?.cancel();
    if (!this.#isRunning) return;
    const before = this.#addresses;
    this.#addresses = new Map();
    let listeners: readonly Listener[] | undefined;
    for (const table of calls.tables.all().filter(({ isStandalone }) => isStandalone)) {
      const master = findMaster(calls, table);
      const from = before.get(table);
      // While no leader is up, keep the previous master. Clients would gain nothing by switching to another dead node.
      const to = master === undefined || (master.isDown && from !== undefined) ? from : addressesOf(master.node, calls);
      if (to !== undefined) this.#addresses.set(table, to);
      if (from === undefined || to === undefined || isSameData(from, to)) continue;
      listeners ??= this.#findListeners();
      for (const listener of listeners) {
        const side = listener.session.isExternal ? "external" : "internal";
        if (from[side] !== to[side] && hears(listener, table))
          send(listener, `${table.name} ${from[side]} ${to[side]}`);
      }
    }
    if (this.#addresses.size > 0) this.#timer = clock.after(CHECK_MS, this.#check);
  };

  #findListeners(): Listener[] {
    const { clients, interests } = this.#deps;
    const audiences = new Map<TableView, readonly Audience[]>();
    const listeners: Listener[] = [];
    for (const { session } of clients.all()) {
      if (!session.isSubscribed) continue;
      const { table } = session.access;
      const matching =
        audiences.get(table) ?? interests.of(table.id)?.match(CHANNEL, false, { leftSteps: MAX_MATCH_STEPS }) ?? [];
      audiences.set(table, matching);
      for (const audience of matching) if (audience.local?.has(session.pubsub)) listeners.push({ session, audience });
    }
    return listeners;
  }
}

function addressesOf(node: TopologyNode, { routes }: Cluster): Addresses {
  const cluster = { self: routes.self, current: () => routes.topology };
  const addressOf = (isExternal: boolean): string => {
    const { host, port } = addressFor({ isExternal, cluster }, node);
    return `${host} ${port}`;
  };
  return { internal: addressOf(false), external: addressOf(true) };
}

function hears({ session: { access }, audience }: Listener, table: TableView): boolean {
  if (access.table === table) return true;
  return audience.kind === "channel" && access.table.name === DEFAULT_TABLE && access.couldEnter(table);
}

function send({ session, audience }: Listener, message: string): void {
  const isPattern = audience.kind === "pattern";
  const bytes = renderShort(session.protocol, (out) => {
    out.push(isPattern ? 4 : 3);
    out.bulkText(isPattern ? "pmessage" : "message");
    if (isPattern) out.bulk(Buffer.from(audience.name, "latin1"));
    out.bulk(CHANNEL);
    out.bulkText(message);
  });
  session.pubsub.push(bytes);
}
