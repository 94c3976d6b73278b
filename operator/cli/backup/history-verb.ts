/** The command line of `pika backup history`. `kubectl pika` has the same options, and passes them on. */

import { type Command, InvalidArgumentError, Option } from "commander";
import { formatTypedTime, type TypedTime } from "../../../node/base/text/typed-time.ts";
import { DATABASE_COUNT } from "../../../node/meta/tables/databases.ts";
import { parseTimeOption } from "../time-option.ts";
import {
  type ArchiveDeps,
  type ArchiveFlags,
  type ArchiveLocation,
  addArchiveOptions,
  findArchive,
} from "./archive-flags.ts";

const DEFAULT_LIMIT = 100;
const MAX_LIMIT = 10_000;

export interface HistoryQuery {
  readonly location: ArchiveLocation;
  readonly clusterId: string | undefined;
  readonly table: string;
  readonly match: string | undefined;
  readonly isDeletesOnly: boolean;
  readonly database: number | undefined;
  readonly since: TypedTime | undefined;
  readonly until: TypedTime | undefined;
  readonly limit: number;
  readonly isJson: boolean;
}

export interface HistoryFunctions extends ArchiveDeps {
  /** Prints the history, and returns whether all archive objects that it needed were intact. */
  readonly showHistory: (query: HistoryQuery) => Promise<boolean>;
}

export interface HistoryFlags
  extends Partial<Pick<HistoryQuery, "clusterId" | "match" | "database" | "since" | "until">> {
  readonly table: string;
  readonly deletes: boolean;
  readonly limit: number;
  readonly output: string;
}

const HELP = `
Each line has a time for \`pika restore --time\` that gives the state just before the change.
It downloads the log of that span, so pass --since for a busy table. It exits with 1 if an object is missing or damaged.`;

/** Adds the `history` verb and its options, except those that locate the archive. */
export function addHistoryCommand(group: Command): Command {
  return group
    .command("history")
    .description("show when a table was flushed or swapped, and when keys were written or deleted")
    .requiredOption("--table <name>", "name of the table in the archive")
    .option("--match <pattern>", "also list the changes of the keys that match this glob, as in SCAN")
    .option("--deletes", "of the changes of keys, list only deletions; without --match, those of all keys", false)
    .option("--database <number>", "only changes of this database", (text) => parseNumber(text, 0, DATABASE_COUNT - 1))
    .option(
      "--since <time>",
      'such as 2026-12-27T09:30Z or "2h ago" (default: the first restorable moment)',
      parseTimeOption,
    )
    .option("--until <time>", "a time of the same forms (default: the end of the archive)", parseTimeOption)
    .addOption(
      new Option("--limit <count>", "of more changes than this, show only the earliest and the latest")
        .argParser((text) => parseNumber(text, 1, MAX_LIMIT))
        .default(DEFAULT_LIMIT),
    )
    .addOption(new Option("-o, --output <format>", "output format").choices(["text", "json"]).default("text"))
    .addHelpText("after", HELP);
}

export function addHistory(
  group: Command,
  deps: HistoryFunctions & { readonly setExitCode: (code: number) => void },
): void {
  addArchiveOptions(addHistoryCommand(group)).action(async (flags: HistoryFlags & ArchiveFlags) => {
    const { clusterId, table, match, database, since, until, limit } = flags;
    const isIntact = await deps.showHistory({
      location: await findArchive(flags, deps),
      clusterId,
      table,
      match,
      database,
      since,
      until,
      limit,
      isDeletesOnly: flags.deletes,
      isJson: flags.output === "json",
    });
    if (!isIntact) deps.setExitCode(1);
  });
}

/** Converts the flags back into the arguments that follow `pika backup`. */
export function formatHistoryWords(flags: HistoryFlags): string[] {
  const { table, match, database, limit, output } = flags;
  const [since, until] = [flags.since, flags.until].map((time) => time && formatTypedTime(time));
  const given = Object.entries({ table, match, database, since, until, limit, output, "cluster-id": flags.clusterId });
  const words = given.flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}=${value}`]));
  return ["history", ...words, ...(flags.deletes ? ["--deletes"] : [])];
}

function parseNumber(text: string, least: number, most: number): number {
  if (/^\d{1,9}$/.test(text) && Number(text) >= least && Number(text) <= most) return Number(text);
  throw new InvalidArgumentError(`expected a whole number from ${least} to ${most}.`);
}
