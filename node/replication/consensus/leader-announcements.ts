/**
 * Who says that it leads which group. An elected leader notifies every node that has dialled it, whether or not that has a replica.
 * An announcement lasts until its leader ends it or its link closes, and does not count while its node is missed.
 * A node that is blocked by a command is not missed (blocked-peers.ts).
 */

import type { NodeId } from "../../meta/ids.ts";
import type { GroupTerm, LeaderAnnouncement, Leading } from "../../wire/replication/consensus.ts";
import { type Channel, slotKey } from "../channel.ts";
import type { GroupName } from "./core/electorate.ts";
import type { ElectedLeader, ElectedTopology } from "./elected-topology.ts";
import type { Links } from "./links.ts";

/** Announcements of one message: 23 bytes each, so that it stays within a frame. */
const MAX_PER_MESSAGE = 20_000;

export interface LeaderAnnouncementsDeps {
  readonly self: NodeId;
  readonly accepted: Links;
  readonly routes: ElectedTopology | undefined;
  readonly isMissed: (node: NodeId) => boolean;
  readonly onChange: (group: GroupName) => void;
}

/** A leader has stopped serving in this term, so its grants bind nobody. */
export interface EndedTerm {
  readonly term: number;
  /** See LeaderAnnouncement. */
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

  /** The announcement of the highest term that counts. */
  leaderOf({ table, slot }: GroupName): ElectedLeader | undefined {
    let leader: ElectedLeader | undefined;
    for (const [node, term] of this.#groups.get(slotKey(table, slot))?.terms ?? []) {
      if (term > (leader?.term ?? 0) && !this.#missed.has(node)) leader = { node, term };
    }
    return leader;
  }

  /** Whether the node was not missed in the last round. */
  isHeard(node: NodeId): boolean {
    return !this.#missed.has(node);
  }

  endedOf({ table, slot }: GroupName): EndedTerm {
    return this.#groups.get(slotKey(table, slot))?.ended ?? NONE_ENDED;
  }

  /** This node has begun or ceased to lead. */
  announce(announcement: LeaderAnnouncement): void {
    this.take(this.#deps.self, { announcements: [announcement] });
    if (this.#unsent.push(announcement) > 1) return;
    queueMicrotask(() => {
      const announcements = this.#unsent;
      this.#unsent = [];
      for (const channel of this.#deps.accepted.all()) send(channel, announcements);
    });
  }

  /** A node has dialled this one. */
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

  /** No leader of an earlier term can have grants either, since a majority has voted in this one. */
  noteEnded(ended: GroupTerm, successor: number): void {
    if (ended.term <= this.endedOf(ended).term) return;
    this.#change(ended, (group) => {
      group.ended = { term: ended.term, successor };
      for (const [node, term] of group.terms) if (term <= ended.term) group.terms.delete(node);
    });
  }

  /** The link to the node has closed. */
  forget(node: NodeId): void {
    this.#missed.delete(node);
    for (const group of this.#groups.values()) if (group.terms.delete(node)) this.#notify(group.name);
  }

  /** To be called once a round for each peer that has a link, and when such a peer is missed. */
  lookAt(node: NodeId): void {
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
