/** The interface through which a reflector lists and watches the objects of one resource. */

import type { KubeObject } from "./core/api-object.ts";

export interface ObjectPage {
  readonly items: readonly KubeObject[];
  /** The version of the whole list: the same on each page. */
  readonly resourceVersion: string;
  /** The token for the next page; empty on the last page. */
  readonly continueToken: string;
}

export interface ObjectEvent {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK";
  readonly object: KubeObject;
}

/**
 * The events of a watch. The iteration ends when the server ends the watch.
 * It throws an ApiError for an ERROR event, and another error if the connection breaks.
 */
export interface ObjectEvents extends AsyncIterable<ObjectEvent> {
  /** Closes the watch. Idempotent. */
  close(): void;
}

export interface ListQuery {
  /** The page size; undefined for an unpaginated list. */
  readonly limit: number | undefined;
  /** Empty for the first page. */
  readonly continueToken: string;
  readonly signal: AbortSignal;
}

export interface WatchQuery {
  /** The watch starts after this version. Empty if `isInitialList` is set. */
  readonly resourceVersion: string;
  /** If true, the watch first sends all existing objects, then a bookmark, and then the changes (watch-list, KEP-3157). */
  readonly isInitialList: boolean;
  /** The server ends the watch after this many seconds. */
  readonly timeoutSeconds: number;
  readonly signal: AbortSignal;
}

export interface ObjectSource {
  list(query: ListQuery): Promise<ObjectPage>;
  watch(query: WatchQuery): Promise<ObjectEvents>;
}
