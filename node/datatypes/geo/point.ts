/**
 * Points on the earth as the scores of a sorted set, bit for bit as Redis has them, and the distances between them.
 *
 * The map is a grid of 2^26 columns and rows. A score interleaves a point's column (odd bits) and row (even bits), so each square
 * of 2^k × 2^k cells is one range of scores. A score stands for the middle of its cell. Worked example: longitude 0, latitude 0
 * is column and row 2^25, and has the score 2^51 + 2^50. The eastern and the northern edge lie in a column and a row of their
 * own, number 2^26.
 */

import { arcsine, cosine, sine } from "./portable-trigonometry.ts";

/** A point on the earth, in degrees. */
export interface GeoPoint {
  readonly longitude: number;
  readonly latitude: number;
}

export const MAX_LONGITUDE = 180;
/** The latitude limit of the Web Mercator projection. */
export const MAX_LATITUDE = 85.05112878;
export const GRID_BITS = 26;
export const EARTH_RADIUS_METERS = 6372797.560856;
export const RADIANS_PER_DEGREE = Math.PI / 180;

const GRID_SIZE = 1 << GRID_BITS;
const TWO_32 = 0x1_0000_0000;
const TWO_63 = TWO_32 * 0x8000_0000;
const GEOHASH_LETTERS = "0123456789bcdefghjkmnpqrstuvwxyz";

export function isOnMap({ longitude, latitude }: GeoPoint): boolean {
  return Math.abs(longitude) <= MAX_LONGITUDE && Math.abs(latitude) <= MAX_LATITUDE;
}

/** Divides the range from `-max` to `max` into `count` equal stripes, and returns the index of the stripe that contains `degrees`. */
export function stripeOf(degrees: number, max: number, count: number): number {
  return Math.floor(((degrees + max) / (2 * max)) * count);
}

/** Divides the degrees from `-max` to `max` into `count` equal stripes, and returns the lower edge of the given stripe. */
export function edgeOf(stripe: number, max: number, count: number): number {
  return -max + (stripe / count) * (2 * max);
}

/**
 * Returns the sorted-set score of a grid cell, plus `offset`.
 * At longitude 180° a score has 54 bits, one more than a double holds. The small terms are added first, to round only once.
 */
export function scoreOfCell(column: number, row: number, offset: number): number {
  return interleave(column >>> 16, row >>> 16) * TWO_32 + (interleave(column, row) + offset);
}

/** The score of a point that is on the map. */
export function scoreOfPoint({ longitude, latitude }: GeoPoint): number {
  return scoreOfCell(stripeOf(longitude, MAX_LONGITUDE, GRID_SIZE), stripeOf(latitude, MAX_LATITUDE, GRID_SIZE), 0);
}

/** Decodes any score into a point on the map. A score that GEOADD cannot produce is decoded as Redis on x86-64 decodes it. */
export function pointOfScore(score: number): GeoPoint {
  const bits = Math.trunc(Math.max(score, -TWO_63));
  const high = bits >= 2 * TWO_63 ? 0 : Math.floor(bits / TWO_32) >>> 0;
  const low = bits >>> 0;
  return {
    longitude: middleOf(evenBits(high >>> 1) * 0x10000 + evenBits(low >>> 1), MAX_LONGITUDE),
    latitude: middleOf(evenBits(high) * 0x10000 + evenBits(low), MAX_LATITUDE),
  };
}

/**
 * Returns the standard 11-character geohash, as GEOHASH does. Unlike a score, it uses the full latitude range of ±90°.
 * The 52 bits of a position fill only ten characters, so the last one is always `0`.
 */
export function geohashOf({ longitude, latitude }: GeoPoint): string {
  const column = stripeOf(longitude, MAX_LONGITUDE, GRID_SIZE) % GRID_SIZE;
  let rest = Math.floor(scoreOfCell(column, stripeOf(latitude, 90, GRID_SIZE), 0) / 4);
  let text = "0";
  for (; text.length < 11; rest = Math.floor(rest / 32)) text = GEOHASH_LETTERS.charAt(rest % 32) + text;
  return text;
}

/**
 * Returns the great-circle distance by the haversine formula.
 * The operations are in Redis's order, so that the last digit matches.
 */
export function metersBetween(from: GeoPoint, to: GeoPoint): number {
  const across = sine((to.longitude * RADIANS_PER_DEGREE - from.longitude * RADIANS_PER_DEGREE) / 2);
  if (across === 0) return metersAlongMeridian(from.latitude, to.latitude);
  const fromRadians = from.latitude * RADIANS_PER_DEGREE;
  const toRadians = to.latitude * RADIANS_PER_DEGREE;
  const along = sine((toRadians - fromRadians) / 2);
  return metersOfHaversine(along * along + cosine(fromRadians) * cosine(toRadians) * across * across);
}

export function metersAlongMeridian(fromLatitude: number, toLatitude: number): number {
  return EARTH_RADIUS_METERS * Math.abs(toLatitude * RADIANS_PER_DEGREE - fromLatitude * RADIANS_PER_DEGREE);
}

/**
 * Converts the haversine of an angle to a distance on the earth, in meters.
 * The input is capped at 1, because rounding errors can push it above 1 for antipodal points.
 */
export function metersOfHaversine(haversine: number): number {
  return 2 * EARTH_RADIUS_METERS * arcsine(Math.min(1, Math.sqrt(haversine)));
}

function middleOf(stripe: number, max: number): number {
  const middle = (edgeOf(stripe, max, GRID_SIZE) + edgeOf((stripe + 1) >>> 0, max, GRID_SIZE)) / 2;
  return Math.min(middle, max);
}

/** Interleaves the low 16 bits of `odd` and `even`. */
function interleave(odd: number, even: number): number {
  return 2 * spreadBits(odd) + spreadBits(even);
}

function spreadBits(value: number): number {
  let bits = value & 0xffff;
  bits = (bits | (bits << 8)) & 0x00ff00ff;
  bits = (bits | (bits << 4)) & 0x0f0f0f0f;
  bits = (bits | (bits << 2)) & 0x33333333;
  return (bits | (bits << 1)) & 0x55555555;
}

function evenBits(value: number): number {
  let bits = value & 0x55555555;
  bits = (bits | (bits >>> 1)) & 0x33333333;
  bits = (bits | (bits >>> 2)) & 0x0f0f0f0f;
  bits = (bits | (bits >>> 4)) & 0x00ff00ff;
  return (bits | (bits >>> 8)) & 0xffff;
}
