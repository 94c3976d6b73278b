/** The flags that a script or a function can declare, and the rule for function and library names. */

/** In the order in which FUNCTION LIST shows them. */
export const SCRIPT_FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"] as const;
export type ScriptFlag = (typeof SCRIPT_FLAGS)[number];

export function isScriptFlag(word: string): word is ScriptFlag {
  return (SCRIPT_FLAGS as readonly string[]).includes(word);
}

/** The error for an invalid library name. Redis uses the same text for an invalid function name. */
export const BAD_NAME =
  "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

export function isGoodName(name: string): boolean {
  return /^\w+$/.test(name);
}

/** A function of a library, without its code. */
export interface FunctionInfo {
  readonly name: string;
  readonly description: string | undefined;
  readonly flags: readonly ScriptFlag[];
}
