/** The parts of the Session interface for CLIENT TRACKING and MONITOR. */

import type { NodeId } from "../../../meta/ids.ts";

export interface TrackingOptions {
  readonly isBroadcast: boolean;
  readonly isOptIn: boolean;
  readonly isOptOut: boolean;
  readonly isNoLoop: boolean;
  /** The key prefixes of BCAST mode, as latin1 strings. */
  readonly prefixes: readonly string[];
}

export interface TrackingState extends TrackingOptions {
  /** The id of the client that receives the invalidations, or 0 for the connection itself. */
  readonly redirectId: number;
  readonly isRedirectBroken: boolean;
  /** Whether the client has sent CLIENT CACHING, which applies to its next command. */
  isCachingSaid: boolean;
}

/** A connection that invalidations are redirected to. */
export interface RedirectTarget {
  readonly id: number;
  /** The node that the target is connected to, or undefined for this node. */
  readonly peer: NodeId | undefined;
}

/**
 * The result of turning on tracking or MONITOR: undefined on success, or an error text.
 * It is a promise if the reply must wait until other nodes know of the change.
 */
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
  /** Turns MONITOR on. The first monitor line comes after the command's reply. */
  begin(): Switched;
  end(): void;
}
