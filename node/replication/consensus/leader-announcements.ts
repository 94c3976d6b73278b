/**
 * Tracks which node has announced that it leads each consensus group. An elected leader notifies every node that has dialled it,
 * even a node without a replica. An announcement lasts until its leader ends it or its link closes.
 * It is ignored while its node is missed, which means silent for the detection time.
 * A node whose thread is blocked by a command is not missed (blocked-peers.ts).
 */

import type { NodeId } from "../../meta/ids.ts";
import type { GroupTerm, LeaderAnnouncement, Leading } from "../../wire/replication/consensus.ts";
import { type Channel, slotKey } from "../channel.ts";
import type { GroupName } from "./core/electorate.ts";
import type { ElectedLeader, ElectedTopology } from "./elected-topology.ts";
import type { Links } from "./links.ts";

/** The most announcements in one message. At 23 bytes each, they fit in one frame of the peer protocol. */
const MAX_PER_MESSAGE = 20_000;

export interface LeaderAnnouncementsDeps {
  readonly self: NodeId;
  readonly accepted: Links;
  readonly routes: ElectedTopology | undefined;
  readonly isMissed: (node: NodeId) => boolean;
  readonly onChange: (group: GroupName) => void;
}

/** A term whose leader has stepped down. Voters may elect a new leader at once, without waiting for their lease votes to expire. */
export interface EndedTerm {
  readonly term: number;
  /** The id of the replica that the former leader has chosen to campaign first, or 0 if it chose none. */
  readonly successor: number;
}

interface GroupAnnouncements {
  readonly name: GroupName;
  readonly terms: Map<NodeId, number>;
  ended: EndedTerm;
}

const NONE_ENDED: EndedTerm = { term: 0, successor: 0 };

export class LeaderAnnouncements {
  readonly #deps: LeaderAnnouncementsDeps;
  readonly #groups = new Map<number, GroupAnnouncements>();
  readonly #missed = new Set<NodeId>();
  #unsent: LeaderAnnouncement[] = [];

  constructor(deps: LeaderAnnouncementsDeps) {
    this.#deps = deps;
  }

  /** Returns the announced leader with the highest term. Nodes that have stopped answering are ignored. */
  leaderOf({ table, slot }: GroupName): ElectedLeader | undefined {
    let leader: ElectedLeader | undefined;
    for (const [node, term] of this.#groups.get(slotKey(table, slot))?.terms ?? []) {
      if (term > (leader?.term ?? 0) && !this.#missed.has(node)) leader = { node, term };
    }
    return leader;
  }

  /** Whether the node counted as responsive in the last round. */
  isHeard(node: NodeId): boolean {
    return !this.#missed.has(node);
  }

  endedOf({ table, slot }: GroupName): EndedTerm {
    return this.#groups.get(slotKey(table, slot))?.ended ?? NONE_ENDED;
  }

  /** Announces to all peers that this node has started or stopped leading a group. */
  announce(announcement: LeaderAnnouncement): void {
    this.take(this.#deps.self, { announcements: [announcement] });
    if (this.#unsent.push(announcement) > 1) return;
    queueMicrotask(() => {
      const announcements = this.#unsent;
      this.#unsent = [];
      for (const channel of this.#deps.accepted.all()) send(channel, announcements);
    });
  }

  /** Announces the groups that this node leads to a peer that has just connected. */
  greet(channel: Channel): void {
    const announcements = [...this.#groups.values()].flatMap(({ name, terms }) => {
      const term = terms.get(this.#deps.self);
      return term === undefined ? [] : [{ ...name, term, hasEnded: false, successor: 0 }];
    });
    send(channel, announcements);
  }

  take(node: NodeId, { announcements }: Leading): void {
    for (const announcement of announcements) {
      if (announcement.hasEnded) this.noteEnded(announcement, announcement.successor);
      else if (announcement.term > this.endedOf(announcement).term)
        this.#change(announcement, ({ terms }) => terms.set(node, announcement.term));
    }
  }

  /**
   * Records that a term has ended, and drops the leader announcements of that term and all earlier ones.
   * The earlier leaders cannot be serving either, because a majority had stopped supporting them when it voted in the ended term.
   */
  noteEnded(ended: GroupTerm, successor: number): void {
    if (ended.term <= this.endedOf(ended).term) return;
    this.#change(ended, (group) => {
      group.ended = { term: ended.term, successor };
      for (const [node, term] of group.terms) if (term <= ended.term) group.terms.delete(node);
    });
  }

  /** Drops all announcements from the node. Call it when the link to the node has closed. */
  forget(node: NodeId): void {
    this.#missed.delete(node);
    for (const group of this.#groups.values()) if (group.terms.delete(node)) this.#notify(group.name);
  }

  /** Rechecks whether a peer has stopped answering. Call it once a round for each linked peer, and as soon as a peer is missed. */
  recheckPeer(node: NodeId): void {
    const isMissed = this.#deps.isMissed(node);
    if (isMissed === this.#missed.has(node)) return;
    if (isMissed) this.#missed.add(node);
    else this.#missed.delete(node);
    for (const { name, terms } of this.#groups.values()) if (terms.has(node)) this.#notify(name);
  }

  #change({ table, slot }: GroupName, change: (group: GroupAnnouncements) => void): void {
    const key = slotKey(table, slot);
    const group = this.#groups.get(key) ?? { name: { table, slot }, terms: new Map(), ended: NONE_ENDED };
    this.#groups.set(key, group);
    change(group);
    this.#notify(group.name);
  }

  #notify(name: GroupName): void {
    const leader = this.leaderOf(name);
    if (leader !== undefined) this.#deps.routes?.note(name, leader);
    this.#deps.onChange(name);
  }
}

function send(channel: Channel, announcements: readonly LeaderAnnouncement[]): void {
  for (let at = 0; at < announcements.length; at += MAX_PER_MESSAGE) {
    channel.send("leading", 0, { announcements: announcements.slice(at, at + MAX_PER_MESSAGE) });
  }
}
