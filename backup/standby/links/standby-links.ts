/**
 * Calls the standby's slots over the links that the replicator dials. Each call goes to the leader in the latest topology.
 *
 * A call fails at once if there is no leader or link. Calls in flight fail when their link closes, which takes seconds if the
 * node is dead.
 * A call that a live node never answers fails after two minutes. `apply` and the end of a copy have no such timeout.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { type NodeId, tableId } from "../../../node/meta/ids.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import type { Channel } from "../../../node/replication/channel.ts";
import type { StandbySlot } from "../../../node/shard/standby/standby-slot.ts";
import type { HandlersOf } from "../../../node/wire/messages.ts";
import type { StandbyAddress } from "../../../node/wire/replication/standby.ts";
import { defaultHandlers, linkMissing, type Replies, SILENCE_MS } from "../../archiver/request-link.ts";
import type { StandbySlots } from "../ports.ts";
import { CopySender } from "./copy-sender.ts";
import { failureAt, NodeLink, type Reply } from "./node-link.ts";

const DONE = { reply: "done" } as const;
const STATUS = { reply: "status" } as const;

export interface StandbyLinksDeps {
  readonly clock: Clock;
  /** Says why there is no link to a node. */
  readonly explain: (node: NodeId) => string | undefined;
}

export class StandbyLinks implements StandbySlots {
  readonly #deps: StandbyLinksDeps;
  readonly #links = new Map<NodeId, NodeLink>();
  #topology: Topology | undefined;

  constructor(deps: StandbyLinksDeps) {
    this.#deps = deps;
  }

  readonly handlers: HandlersOf<"acceptor", Channel> = {
    ...defaultHandlers(),
    standbyDone: (channel, id) => this.#replies(channel, id)?.push({ kind: "done", value: { id } }),
    standbyStatus: (channel, id, value) => this.#replies(channel, id)?.push({ kind: "status", value }),
    standbyConfirmed: (channel, id, value) => this.#replies(channel, id)?.push({ kind: "confirmed", value }),
    standbyRetimed: (channel, id, value) => this.#replies(channel, id)?.push({ kind: "retimed", value }),
    standbyRefused: (channel, id, { code, text }) => this.#replies(channel, id)?.fail(new OperatingError(code, text)),
  };

  /** Later calls are routed by this topology. */
  apply(topology: Topology): void {
    this.#topology = topology;
  }

  onOpen(channel: Channel): void {
    const node = channel.peer as NodeId;
    this.#links.get(node)?.failAll();
    this.#links.set(node, new NodeLink(channel, this.#deps.clock, () => this.#nameOf(node)));
  }

  onClose(channel: Channel): void {
    const link = this.#links.get(channel.peer as NodeId);
    if (link?.channel !== channel) return;
    this.#links.delete(channel.peer as NodeId);
    link.failAll();
  }

  at(table: number, slot: number): StandbySlot {
    const at: StandbyAddress = { table: tableId(table), slot };
    const link = (): NodeLink => this.#linkToLeader(at);
    return {
      status: async () => await link().call("standbyStatusAsk", at, STATUS),
      claim: async (claim) => await link().call("standbyClaim", { ...at, claim }, STATUS),
      stage: async (piece) => {
        const message = { ...at, ...piece, end: piece.end };
        await link().call("standbyStage", message, { ...DONE, sizeBytes: piece.bytes.length });
      },
      stageCopy: async (claim, state) => await CopySender.begin(link(), { ...at, claim, state }),
      apply: async (claim, cutNumber) => {
        const options = { ...STATUS, silenceMs: Number.POSITIVE_INFINITY };
        return await link().call("standbyApply", { ...at, claim, cutNumber }, options);
      },
      discard: async (claim) => {
        await link().call("standbyDiscard", { ...at, claim }, DONE);
      },
      seal: async (claim, cut) => {
        await link().call("standbySeal", { ...at, claim, cut }, DONE);
      },
      retime: async (mode) => await link().call("standbyRetime", { ...at, mode }, { reply: "retimed" }),
      confirm: async (waitMs) => {
        const timeoutMs = Math.max(0, Math.ceil(waitMs));
        const options = { reply: "confirmed", silenceMs: timeoutMs + SILENCE_MS } as const;
        return await link().call("standbyConfirm", { ...at, timeoutMs }, options);
      },
    };
  }

  #linkToLeader({ table, slot }: StandbyAddress): NodeLink {
    const assignment = this.#topology?.assignments.get(table)?.[slot];
    const node = assignment?.replicas[assignment.leader]?.node;
    if (node === undefined) throw new OperatingError("NotLeading", `slot ${slot} has no leader`);
    const link = this.#links.get(node);
    if (link === undefined) throw failureAt(this.#nameOf(node), linkMissing(this.#deps.explain(node)));
    return link;
  }

  #nameOf(node: NodeId): string {
    return this.#topology?.nodes.get(node)?.name ?? node;
  }

  #replies(channel: Channel, id: number): Replies<Reply> | undefined {
    const link = this.#links.get(channel.peer as NodeId);
    return link?.channel === channel ? link.repliesTo(id) : undefined;
  }
}
