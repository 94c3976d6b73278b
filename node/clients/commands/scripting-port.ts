/** The part of the Session interface for the scripts of the connection's table. Strings are latin1: one character per byte. */

export interface FunctionStatistics {
  readonly running:
    | { readonly name: string; readonly command: readonly string[]; readonly durationMs: number }
    | undefined;
  readonly libraryCount: number;
  readonly functionCount: number;
}

/** The operations behind SCRIPT and FUNCTION. A method that returns a string has failed, and the string is the error text. */
export interface SessionScripts {
  /** SCRIPT LOAD. Returns the script's SHA-1, or an error text. `sharing` resolves once all live nodes have the script. */
  load(body: string): { readonly sha: string; readonly sharing: Promise<void> | undefined } | string;
  exist(shas: readonly string[]): Promise<readonly boolean[]>;
  flush(): Promise<unknown>;
  /** Kills the running script or function. Resolves to undefined on success, or to an error text. */
  kill(kind: "eval" | "function"): Promise<string | undefined>;
  describeFunctions(): Promise<FunctionStatistics | string>;
}
