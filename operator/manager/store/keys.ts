/** Builds the names of all keys in the metadata store. No other file builds them (docs/formats/metadata.md, "Keys"). */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";

/** Table ids in keys are padded to this many digits, so that the keys sort numerically. */
const TABLE_ID_DIGITS = 10;

export class MetadataKeys {
  readonly #prefix: string;

  /** @param prefix the prefix of all keys, such as `/pika/<namespace>/<name>`. A trailing slash is dropped. */
  constructor(prefix: string) {
    this.#prefix = prefix.replace(/\/+$/, "");
  }

  /** The common prefix of all keys. */
  get all(): string {
    return `${this.#prefix}/`;
  }
  get cluster(): string {
    return `${this.#prefix}/cluster`;
  }
  get epoch(): string {
    return `${this.#prefix}/epoch`;
  }
  get counters(): string {
    return `${this.#prefix}/counters`;
  }
  /** The key that lists the skipped epochs and table ids. */
  get gaps(): string {
    return `${this.#prefix}/gaps`;
  }
  get settings(): string {
    return `${this.#prefix}/settings`;
  }
  get nodes(): string {
    return `${this.#prefix}/nodes/`;
  }
  node(id: NodeId): string {
    return `${this.nodes}${id}`;
  }
  get tables(): string {
    return `${this.#prefix}/tables/`;
  }
  table(id: TableId): string {
    return `${this.tables}${padId(id)}`;
  }
  get assignments(): string {
    return `${this.#prefix}/assignments/`;
  }
  assignment(id: TableId): string {
    return `${this.assignments}${padId(id)}`;
  }
  /** The key of a change that is appended to a table's slot assignment. `index` counts from 0. */
  assignmentChange(id: TableId, index: number): string {
    return `${this.assignment(id)}/${index}`;
  }
  /** Requests for named backups. */
  get backups(): string {
    return `${this.#prefix}/backups/`;
  }
  backup(id: string): string {
    return `${this.backups}${id}`;
  }
  /** The pages of the time line. */
  get events(): string {
    return `${this.#prefix}/events/`;
  }
  eventPage(page: number): string {
    return `${this.events}${page}`;
  }
  /** The prefix of the keys that hold the managers' addresses. Each key is attached to its manager's lease. */
  get managers(): string {
    return `${this.#prefix}/managers/`;
  }
  manager(id: string): string {
    return `${this.managers}${id}`;
  }
  /** The key that lists the managers that were running while the metadata were known to be current. */
  get continuity(): string {
    return `${this.#prefix}/continuity`;
  }
  /** The key that records the last replacement of an etcd member that lost its volume. */
  member(name: string): string {
    return `${this.#prefix}/members/${name}`;
  }
  /** The leader's key: its creation revision is the fencing token. */
  get leader(): string {
    return `${this.#prefix}/leader`;
  }
}

function padId(id: TableId): string {
  return String(id).padStart(TABLE_ID_DIGITS, "0");
}
