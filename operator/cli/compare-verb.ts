/** The command line of `pika compare`. The work is done in migrate/compare, which is loaded only when the verb runs. */

import { type Command, InvalidArgumentError, Option } from "commander";
import type { Address, GivenEnd, Side } from "../redis/address.ts";
import type { ImportDeps } from "../redis/patience.ts";
import { outputFormat } from "./cluster-verbs.ts";
import {
  addEndOptions,
  type CopyVerbDeps,
  createPatienceOption,
  type EndFlags,
  INCOMPLETE,
  readEnd,
  type TableEnd,
  URL_HELP,
} from "./import-verb.ts";
import { addVerb } from "./verb-groups.ts";

export interface CompareOptions {
  readonly source: GivenEnd | Address;
  readonly target: GivenEnd | Address;
  /** How many keys to sample from each database of the source and of the target. If undefined, all keys are compared. */
  readonly sampleSize: number | undefined;
  readonly expiryToleranceMs: number;
  /** How long to keep rechecking a key that differs, before it is reported as a difference. */
  readonly settleMs: number;
  /** The maximum number of keys that the output lists. */
  readonly findingLimit: number;
  readonly skipsFunctions: boolean;
  readonly isJson: boolean;
  readonly patienceSeconds: number;
}

export interface CompareVerbDeps extends CopyVerbDeps {
  /** Compares the two servers. Returns true if all selected data is equal. */
  readonly compareServers: (options: CompareOptions, deps: ImportDeps) => Promise<boolean>;
}

interface CompareFlags extends EndFlags {
  readonly sample?: number;
  readonly expiryTolerance: number;
  readonly settle: number;
  readonly limit: number;
  readonly functions: boolean;
  readonly output: string;
  readonly patience: number;
}

const MAX_SAMPLE_SIZE = 1_000_000;
const MAX_FINDING_LIMIT = 100_000;
const URL_FORM = "redis[s]://[user[:password]@]host[:port][/database]";

const MORE_HELP = `
It only reads, and both sides may take writes meanwhile.
Exit codes: 0 all that was compared is equal, 3 something differs, keeps changing or cannot be read, 1 the comparison failed.`;

export function addCompare(program: Command, deps: CompareVerbDeps, table?: TableEnd): void {
  const form = table ? "table" : "url";
  const command: Command = addVerb(program, "compare", "data")
    .description("compare the keys and functions of two servers or tables, and name what differs")
    .argument(`<source-${form}>`, table ? `${table.help}, or ${URL_FORM}` : URL_FORM)
    .argument(`<target-${form}>`, "the other side, in the same form")
    .option(
      "--sample <count>",
      "compare only this many random keys of each database and side",
      createCountParser(1, MAX_SAMPLE_SIZE),
    )
    .addOption(createSecondsOption("--expiry-tolerance", "how far two expiries may be apart").default(2))
    .addOption(createSecondsOption("--settle", "how long to compare a differing key again").default(3))
    .option("--limit <count>", "name at most this many keys", createCountParser(0, MAX_FINDING_LIMIT), 100)
    .option("--no-functions", "do not compare function libraries")
    .addOption(outputFormat())
    .addOption(createPatienceOption("the source or the target"))
    .addHelpText("after", table ? MORE_HELP : URL_HELP + MORE_HELP);
  addEndOptions(command, ["source", "target"]);
  table?.addOptions(command);
  command.action(async (source: string, target: string, flags: CompareFlags) => {
    const open = async (side: Side, text: string) => {
      if (table === undefined || text.includes("://")) return readEnd(side, text, { flags, deps });
      const { url: _url, passwordVariable: _variable, ...given } = readEnd(side, text, { flags, deps });
      if (Object.values(given).some((value) => value !== undefined))
        command.error(`error: the options for the ${side}'s password and TLS need a URL as the ${side}`);
      return await table.open(side, text, command);
    };
    const options = {
      source: await open("source", source),
      target: await open("target", target),
      sampleSize: flags.sample,
      expiryToleranceMs: 1000 * flags.expiryTolerance,
      settleMs: 1000 * flags.settle,
      findingLimit: flags.limit,
      skipsFunctions: !flags.functions,
      isJson: flags.output === "json",
      patienceSeconds: flags.patience,
    };
    if (!(await deps.compareServers(options, deps))) deps.setExitCode(INCOMPLETE);
  });
}

function createSecondsOption(flag: string, help: string): Option {
  return new Option(`${flag} <seconds>`, help).argParser((text) => {
    if (!/^\d{1,6}(\.\d{1,3})?$/.test(text)) throw new InvalidArgumentError("expected seconds, such as 5 or 0.5.");
    return Number(text);
  });
}

function createCountParser(least: number, most: number): (text: string) => number {
  return (text) => {
    if (!/^\d+$/.test(text) || Number(text) < least || Number(text) > most)
      throw new InvalidArgumentError(`expected a whole number from ${least} to ${most}.`);
    return Number(text);
  };
}
