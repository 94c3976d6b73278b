/** Finds the arguments of a command that may hold a password or its hash, so that MONITOR and SLOWLOG can redact them. */

import type { Argv } from "../../base/argv.ts";

export const REDACTED = "(redacted)";

export function secretsOf(argv: Argv): (index: number) => boolean {
  const isWord = (index: number, word: string) =>
    index < argv.count && argv.lengthOf(index) === word.length && argv.text(index).toLowerCase() === word;
  if (isWord(0, "auth")) return (index) => index > 0;
  // Redact the two arguments after any AUTH without parsing HELLO, because even an invalid HELLO may contain a password.
  if (isWord(0, "hello")) return (index) => [index - 1, index - 2].some((at) => at > 0 && isWord(at, "auth"));
  if (isWord(0, "acl") && isWord(1, "setuser")) return (index) => index > 1;
  return () => false;
}
