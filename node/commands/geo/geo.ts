/** The geo commands that work on given members of a sorted set. Searches are in geo-search.ts. */

import type { Argv } from "../../base/argv.ts";
import { type GeoPoint, geohashOf, metersBetween, pointOfScore, scoreOfPoint } from "../../datatypes/geo/point.ts";
import { missFrom, visitAhead } from "../../datatypes/lookahead.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord } from "../argument-reader.ts";
import { openCollection, openToPut } from "../elements/open-collection.ts";
import { when, written } from "../events/event-rules.ts";
import type { DataCommand, DataContext, ElementSlicing } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { READ, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { readPoint, readUnit, replyDistance, replyPoint } from "./geo-numbers.ts";
import { geoSearchCommands } from "./geo-search.ts";

const zset = new Zset();
const NX = optionWord("nx");
const XX = optionWord("xx");
const CH = optionWord("ch");

interface AddOptions {
  isNx: boolean;
  isXx: boolean;
  isCh: boolean;
  /** The index of the argument that holds the first longitude. */
  first: number;
}

/** Parses the options of GEOADD. Returns undefined for a syntax error. */
function readAddOptions(argv: Argv): AddOptions | undefined {
  const options = { isNx: false, isXx: false, isCh: false, first: 2 };
  for (; options.first < argv.count; options.first++) {
    if (isWord(argv, options.first, NX)) options.isNx = true;
    else if (isWord(argv, options.first, XX)) options.isXx = true;
    else if (isWord(argv, options.first, CH)) options.isCh = true;
    else break;
  }
  const rest = argv.count - options.first;
  return rest === 0 || rest % 3 !== 0 || (options.isNx && options.isXx) ? undefined : options;
}

/** Returns the scores of all points from argument `first` on, or the error text for the first invalid point. */
function readScores(argv: Argv, first: number): number[] | string {
  const scores: number[] = [];
  for (let at = first; at < argv.count; at += 3) {
    const point = readPoint(argv, at);
    if (typeof point === "string") return point;
    scores.push(scoreOfPoint(point));
  }
  return scores;
}

function executeGeoadd(context: DataContext): void {
  const { argv, reply } = context;
  const options = readAddOptions(argv);
  const scores = options === undefined ? ERRORS.syntax : readScores(argv, options.first);
  if (typeof scores === "string") {
    reply.error(scores);
    return;
  }
  if (!openToPut(context, zset)) return;
  const { isNx, isXx, isCh, first } = options as AddOptions;
  let count = 0;
  const lookUp = ([i, score]: [number, number]) =>
    zset.missAlsoToChange(argv.buf, argv.start(first + 3 * i + 2), argv.end(first + 3 * i + 2), score);
  visitAhead([...scores.entries()], { tx: context.tx, lookUp }, ([i, score]) => {
    const start = argv.start(first + 3 * i + 2);
    const end = argv.end(first + 3 * i + 2);
    const isThere = zset.find(argv.buf, start, end);
    if (isThere ? isNx || zset.score === score : isXx) return;
    if (isThere) zset.update(argv.buf, start, end, score);
    else zset.add(argv.buf, start, end, score);
    if (isCh || !isThere) count++;
  });
  zset.close();
  reply.integer(count);
}

/** Returns the coordinates of the member in argument `index`, or undefined if the set has no such member. */
function findPoint(argv: Argv, index: number, membersEnd = argv.count): GeoPoint | undefined {
  try {
    return zset.find(argv.buf, argv.start(index), argv.end(index)) ? pointOfScore(zset.score) : undefined;
  } catch (thrown) {
    const lookUp = (i: number) => zset.missAlso(argv.buf, argv.start(i), argv.end(i));
    throw missFrom(thrown, index + 1, { tx: zset.tx, from: 2, to: membersEnd, lookUp });
  }
}

function executeGeopos(context: DataContext): void {
  const { argv, reply } = context;
  if (!openCollection(context, zset)) return;
  reply.array(argv.count - 2);
  for (let i = 2; i < argv.count; i++) {
    const point = findPoint(argv, i);
    if (point === undefined) reply.nilArray();
    else replyPoint(reply, point);
  }
}

function executeGeohash(context: DataContext): void {
  const { argv, reply } = context;
  if (!openCollection(context, zset)) return;
  reply.array(argv.count - 2);
  for (let i = 2; i < argv.count; i++) {
    const point = findPoint(argv, i);
    if (point === undefined) reply.nil();
    else reply.bulkText(geohashOf(point));
  }
}

function executeGeodist(context: DataContext): void {
  const { argv, reply } = context;
  const metersPerUnit = argv.count === 4 ? 1 : argv.count === 5 ? readUnit(argv, 4) : ERRORS.syntax;
  if (typeof metersPerUnit === "string") {
    reply.error(metersPerUnit);
    return;
  }
  if (!openCollection(context, zset)) return;
  const from = findPoint(argv, 2, 4);
  const to = findPoint(argv, 3, 4);
  if (from === undefined || to === undefined) reply.nil();
  else replyDistance(reply, metersBetween(from, to) / metersPerUnit);
}

const GEOADD_SLICING: ElementSlicing = {
  width: 3,
  reply: "sum",
  findFirst: (argv) => readAddOptions(argv)?.first ?? argv.count,
};

export const geoCommands: readonly DataCommand[] = [
  ...defineCommands("geo", [
    {
      name: "geoadd",
      arity: -5,
      flags: ["write", "denyoom"],
      keys: oneKey(UPDATE),
      execute: executeGeoadd,
      slicing: GEOADD_SLICING,
      events: when(written, "z", "zadd"),
      docs: "3.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Adds members at a longitude and latitude to a sorted set, or moves them.",
    },
    {
      name: "geopos",
      arity: -2,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: executeGeopos,
      docs: "3.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Reads the longitudes and latitudes of members.",
    },
    {
      name: "geohash",
      arity: -2,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: executeGeohash,
      docs: "3.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Reads the places of members as geohash strings.",
    },
    {
      name: "geodist",
      arity: -4,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: executeGeodist,
      docs: "3.2.0 | O(log(N)) where N is the size of the set | The distance between two members.",
    },
  ]),
  ...geoSearchCommands,
];
