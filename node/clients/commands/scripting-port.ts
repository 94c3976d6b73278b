/** The part of the port Session that is about the scripts of the connection's table. Texts have one character for each byte. */

export interface FunctionStatistics {
  readonly running:
    | { readonly name: string; readonly command: readonly string[]; readonly durationMs: number }
    | undefined;
  readonly libraryCount: number;
  readonly functionCount: number;
}

/** A string in place of a result is the error. */
export interface SessionScripts {
  /** `sharing` resolves when all living nodes have the script. */
  load(body: string): { readonly sha: string; readonly sharing: Promise<void> | undefined } | string;
  exist(shas: readonly string[]): Promise<readonly boolean[]>;
  flush(): Promise<unknown>;
  /** Undefined where a script was ended. */
  kill(kind: "eval" | "function"): Promise<string | undefined>;
  describeFunctions(): Promise<FunctionStatistics | string>;
}
