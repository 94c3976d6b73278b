/** Parses the coordinates, units and sizes in the arguments of geo commands, and formats the numbers in their replies. */

import type { Argv } from "../../base/argv.ts";
import type { GeoExtent } from "../../datatypes/geo/area.ts";
import { type GeoPoint, isOnMap } from "../../datatypes/geo/point.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { formatDouble, type ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord, readDouble } from "../argument-reader.ts";

const UNITS = Object.entries({ m: 1, km: 1000, ft: 0.3048, mi: 1609.34 }).map(([name, meters]) => ({
  word: optionWord(name),
  meters,
}));

/** Parses `longitude latitude` from argument `index` on. Returns the point or an error text. */
export function readPoint(argv: Argv, index: number): GeoPoint | string {
  const longitude = readDouble(argv, index);
  const latitude = readDouble(argv, index + 1);
  if (longitude === undefined || latitude === undefined) return ERRORS.notFloat;
  const point = { longitude, latitude };
  if (isOnMap(point)) return point;
  return `ERR invalid longitude,latitude pair ${formatFixed(longitude, 6)},${formatFixed(latitude, 6)}`;
}

/** Parses the unit in argument `index`. Returns its length in meters, such as 1000 for KM, or an error text. */
export function readUnit(argv: Argv, index: number): number | string {
  const unit = UNITS.find(({ word }) => isWord(argv, index, word));
  return unit?.meters ?? "ERR unsupported unit provided. please use M, KM, FT, MI";
}

/** Parses `radius unit` from argument `index` on. Returns the circle or an error text. */
export function readCircle(argv: Argv, index: number): GeoExtent | string {
  const radius = readDouble(argv, index);
  if (radius === undefined) return "ERR need numeric radius";
  if (radius < 0) return "ERR radius cannot be negative";
  const metersPerUnit = readUnit(argv, index + 1);
  if (typeof metersPerUnit === "string") return metersPerUnit;
  return { isBox: false, halfWidth: radius, halfHeight: radius, metersPerUnit };
}

/** Parses `width height unit` from argument `index` on. Returns the box or an error text. */
export function readBox(argv: Argv, index: number): GeoExtent | string {
  const width = readDouble(argv, index);
  const height = readDouble(argv, index + 1);
  if (width === undefined) return "ERR need numeric width";
  if (height === undefined) return "ERR need numeric height";
  if (width < 0 || height < 0) return "ERR height or width cannot be negative";
  const metersPerUnit = readUnit(argv, index + 2);
  if (typeof metersPerUnit === "string") return metersPerUnit;
  return { isBox: true, halfWidth: width / 2, halfHeight: height / 2, metersPerUnit };
}

/** Writes a point's longitude and latitude, each with up to 17 decimals. */
export function replyPoint(reply: ReplyWriter, { longitude, latitude }: GeoPoint): void {
  reply.array(2);
  for (const degrees of [longitude, latitude]) reply.double(degrees, formatFixed(degrees, 17).replace(/\.?0+$/, ""));
}

/**
 * Writes a distance with four decimals, as a string even in RESP3.
 * It multiplies by 10,000 and rounds to an integer, with ties going to the even one.
 */
export function replyDistance(reply: ReplyWriter, distance: number): void {
  const scaled = distance * 10_000;
  const rounded = Math.round(scaled);
  const digits = String(rounded - scaled === 0.5 ? rounded - (rounded % 2) : rounded).padStart(5, "0");
  reply.bulkText(`${digits.slice(0, -4)}.${digits.slice(-4)}`);
}

/** Formats like C's `%.Nf`. JavaScript's `toFixed` differs for large numbers and for negative zero, and it rounds ties up. */
function formatFixed(value: number, decimals: number): string {
  if (!Number.isFinite(value)) return formatDouble(value);
  if (value < 0 || Object.is(value, -0)) return `-${formatFixed(-value, decimals)}`;
  if (Number.isInteger(value)) return `${BigInt(value)}.${"0".repeat(decimals)}`;
  const isTie = (value * (2 << decimals)) % 2 === 1;
  if (!isTie) return value.toFixed(decimals);
  const cut = value.toFixed(decimals + 1).slice(0, -1);
  return Number(cut.at(-1)) % 2 === 0 ? cut : value.toFixed(decimals);
}
