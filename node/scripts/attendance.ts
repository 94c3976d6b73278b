/**
 * How a script makes its call wait. It notes what it needs and throws LONG, which takes its transaction back. The call is
 * then attended (node/calls/scripts): the need is met, and the call is tried again with what has been learnt.
 */

import type { Argv } from "../base/argv.ts";
import type { RegisteredFunctions } from "../lua/registration.ts";
import type { ScriptKind } from "../lua/sandbox.ts";
import type { Workplace } from "./sandboxes.ts";

/** A script or function whose arguments were checked. */
export interface PreparedScript {
  readonly kind: ScriptKind;
  /** The SHA-1 or the function's name. */
  readonly name: string;
  readonly argv: Argv;
  readonly keyCount: number;
  readonly isReadOnly: boolean;
  /** Compiles or loads it where that is still to be done. Gives its reference, or the error. */
  readonly enter: (place: Workplace) => number | string;
}

export type ScriptNeed =
  /** Something from other nodes, or a library's functions. It resolves with an error text where that cannot be had. */
  | { readonly ready: Promise<string | undefined | void> }
  /** To run in slices. It names the script where one has asked for that, and not an EXEC or a scan. */
  | { readonly long: PreparedScript | undefined };

/** What lasts from one try of an attended call to the next. */
export class Attendance {
  /** Scripts that the other nodes were asked for. */
  readonly searched = new Set<string>();
  /** What the code of each library has registered, or its error, by its SHA-1 (sliced-loads.ts). */
  readonly loads = new Map<string, RegisteredFunctions | string>();
  /** The call runs in slices, so each of its scripts is handed over to be run that way. */
  isSliced = false;
  /** The reply waits for these. */
  readonly announcements: Promise<unknown>[] = [];
}
