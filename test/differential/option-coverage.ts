/** Finds the Redis commands and options that the random rounds never send. The full list comes from Redis's COMMAND DOCS. */

import { dataCommands } from "../../node/commands/registry.ts";
import type { Decoded } from "../support/clients/reply-decoder.ts";
import type { RespClient } from "../support/clients/resp-client.ts";
import type { RedisVersion } from "../support/random-commands/family.ts";
import { Round, type Step } from "./round.ts";

/**
 * Returns each command and option that the first `seedCount` rounds never send, as `command` or `command option` in lower case.
 * Only data commands that Redis also has are considered.
 */
export async function findUnsent(redis: RespClient, seedCount: number, version: RedisVersion): Promise<string[]> {
  const names = dataCommands.filter(({ program }) => program === undefined).map(({ name }) => name);
  const docs = fieldsOf(await redis.call(["command", "docs", ...names]));
  const unsent = new Set(
    [...docs].flatMap(([name, doc]) => [name, ...tokensOf(doc).map((token) => `${name} ${token.toLowerCase()}`)]),
  );
  const note = ({ command, inner }: Step): void => {
    const words = command.slice(0, 40).map((word) => word.toLowerCase());
    const name = docs.has(words[0] ?? "") ? words[0] : `${words[0]}|${words[1]}`;
    unsent.delete(`${name}`);
    for (const word of words.slice(1)) unsent.delete(`${name} ${word}`);
    inner?.forEach(note);
  };
  for (let seed = 1; seed <= seedCount; seed++)
    for (const { steps } of new Round(seed, version).batches()) steps.forEach(note);
  return [...unsent];
}

function tokensOf(doc: Decoded | undefined): string[] {
  const fields = fieldsOf(doc);
  const token = fields.get("token");
  const inner = ((fields.get("arguments") ?? []) as Decoded[]).flatMap(tokensOf);
  return typeof token === "string" && token !== '""' ? [token, ...inner] : inner;
}

function fieldsOf(flat: Decoded | undefined): Map<string, Decoded> {
  const items = flat as Decoded[];
  return new Map(items.flatMap((item, i) => (i % 2 === 0 ? [[item as string, items[i + 1] as Decoded]] : [])));
}
