/** The parts of the port Session by which a connection follows what others do: CLIENT TRACKING and MONITOR. */

import type { NodeId } from "../../../meta/ids.ts";

export interface TrackingOptions {
  readonly isBroadcast: boolean;
  readonly isOptIn: boolean;
  readonly isOptOut: boolean;
  readonly isNoLoop: boolean;
  /** One character a byte. */
  readonly prefixes: readonly string[];
}

export interface TrackingState extends TrackingOptions {
  /** 0 where invalidations go to the connection itself. */
  readonly redirectId: number;
  readonly isRedirectBroken: boolean;
  /** CLIENT CACHING was said for the next command. */
  isCachingSaid: boolean;
}

/** A connection that invalidations are redirected to. */
export interface RedirectTarget {
  readonly id: number;
  /** Undefined for this node. */
  readonly peer: NodeId | undefined;
}

/** Undefined or the error. It is a promise where other nodes have to know before the reply. */
export type Switched = string | undefined | Promise<string | undefined>;

export const NO_TARGET = "ERR The client ID you want redirect to does not exist";

export interface SessionTracking {
  /** Undefined while tracking is off. */
  readonly state: TrackingState | undefined;
  /** The connection of the same table that has this id, at any node. */
  findTarget(id: number): RedirectTarget | undefined | Promise<RedirectTarget | undefined>;
  /** Turns tracking on, or changes its options and adds prefixes. */
  enable(options: TrackingOptions, target: RedirectTarget | undefined): Switched;
  disable(): void;
}

export interface SessionMonitor {
  readonly isOn: boolean;
  /** Its lines follow the reply. */
  begin(): Switched;
  end(): void;
}
