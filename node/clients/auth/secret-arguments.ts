/** Which arguments of a command may hold a password or its hash. MONITOR and SLOWLOG show neither. */

import type { Argv } from "../../base/argv.ts";

export const REDACTED = "(redacted)";

export function secretsOf(argv: Argv): (index: number) => boolean {
  const isWord = (index: number, word: string) =>
    index < argv.count && argv.lengthOf(index) === word.length && argv.text(index).toLowerCase() === word;
  if (isWord(0, "auth")) return (index) => index > 0;
  // A HELLO whose version or options are wrong may have a password in it all the same.
  if (isWord(0, "hello")) return (index) => [index - 1, index - 2].some((at) => at > 0 && isWord(at, "auth"));
  if (isWord(0, "acl") && isWord(1, "setuser")) return (index) => index > 1;
  return () => false;
}
