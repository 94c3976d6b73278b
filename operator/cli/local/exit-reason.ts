/** Describes the unexpected exit of a process, with advice on what to do. */

export interface ProcessExit {
  readonly code: number | null;
  readonly signal: string | null;
}

/** The usual cause and remedy of each fatal signal. */
const MEANINGS: Readonly<Record<string, string>> = {
  SIGBUS:
    "the disk gave a read error, or a data file was truncated: check `dmesg`; at its next start the node checks its files and logs " +
    "any lost data",
  SIGKILL:
    "it was killed, often by the kernel because memory ran out: check `dmesg`; lower cacheBytes in spec.nodes.config, or run fewer nodes",
  SIGABRT: "it aborted, often because its heap was full: check the end of its log",
  SIGSEGV: "it crashed: please report it with the end of its log",
};

export function describeExit({ code, signal }: ProcessExit): string {
  if (signal === null) return `exit code ${code}`;
  const meaning = MEANINGS[signal];
  return meaning === undefined ? signal : `${signal}: ${meaning}`;
}
