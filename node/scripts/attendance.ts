/**
 * How a script makes its call wait. The script records a ScriptNeed and throws LONG, which rolls back its transaction.
 * node/calls/scripts then meets the need and retries the call. Such a call is "attended": an Attendance carries results from one
 * attempt to the next.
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
  /** Compiles or loads the script in the sandbox, if needed. Returns its reference in the sandbox, or an error text. */
  readonly enter: (place: Workplace) => number | string;
}

export type ScriptNeed =
  /** The call waits for other nodes, or for a library to load. The promise resolves to an error text on failure. */
  | { readonly ready: Promise<string | undefined | void> }
  /** The call must run in time slices. `long` is the script that requested this, or undefined if an EXEC or a scan did. */
  | { readonly long: PreparedScript | undefined };

/**
 * A script can abort its call to wait for something, and the call is then retried.
 * This holds the state that survives those retries.
 */
export class Attendance {
  /** The SHA-1s of the scripts that were already requested from the other nodes. */
  readonly searched = new Set<string>();
  /** The result of each library load, by the library's SHA-1: the registered functions, or an error text (sliced-loads.ts). */
  readonly loads = new Map<string, RegisteredFunctions | string>();
  /** Whether the call runs in time slices. If so, every script in it runs in slices too. */
  isSliced = false;
  /** Pending notifications to other nodes about changed functions. The call's reply waits for them. */
  readonly announcements: Promise<unknown>[] = [];
}
