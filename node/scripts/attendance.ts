/**
 * The types with which a script command waits for something, such as a script that must be fetched from another node.
 * It cannot wait inside its transaction.
 * So it records what it needs (a ScriptNeed), and throws LONG to roll the transaction back.
 * The code in node/calls/scripts waits for that, and then runs the command again.
 * An Attendance keeps state between those attempts.
 */

import type { Argv } from "../base/argv.ts";
import type { RegisteredFunctions } from "../lua/registration.ts";
import type { ScriptKind } from "../lua/sandbox.ts";
import type { Workplace } from "./sandboxes.ts";

/** A script or function whose arguments were checked. */
export interface PreparedScript {
  readonly kind: ScriptKind;
  /** The script's SHA-1, or the function's name. */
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
  /**
   * The call must be restarted to run in time slices. `long` is the script that needs this.
   * It is undefined if the cause is not a script, but an EXEC or a scan.
   */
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
