/**
 * Tests whether points are within a circle or a box on the earth, and finds the ranges of a sorted set that can hold such points.
 *
 * A search that is not sorted answers in the order in which it reads, and ANY stops early. To give Redis's results, it reads the
 * same map tiles in the same order: the centre's tile and up to eight neighbours.
 * In a tile with many members, only the parts that come near the area are read. That changes no result.
 */

import type { PositionRange } from "../zset/bounds.ts";
import type { Zset } from "../zset/zset.ts";
import {
  EARTH_RADIUS_METERS,
  edgeOf,
  type GeoPoint,
  GRID_BITS,
  MAX_LATITUDE,
  MAX_LONGITUDE,
  metersAlongMeridian,
  metersBetween,
  metersOfHaversine,
  RADIANS_PER_DEGREE,
  scoreOfCell,
  stripeOf,
} from "./point.ts";
import { cosine, sine } from "./portable-trigonometry.ts";

export interface GeoExtent {
  readonly isBox: boolean;
  /** Half the width, in the search's unit. For a circle, `halfWidth` and `halfHeight` both equal the radius. */
  readonly halfWidth: number;
  readonly halfHeight: number;
  readonly metersPerUnit: number;
}

export interface GeoArea extends GeoExtent {
  readonly centre: GeoPoint;
}

/** One cell of a grid that divides the map into 2^bits columns and 2^bits rows. */
interface Tile {
  readonly column: number;
  readonly row: number;
  readonly bits: number;
}

const HALF_EQUATOR_METERS = 20037726.37;
/** The [east, north] offsets of the centre tile and its neighbours, in the order in which they are read. */
const AROUND = [
  [0, 0],
  [0, 1],
  [0, -1],
  [1, 0],
  [-1, 0],
  [1, 1],
  [-1, 1],
  [1, -1],
  [-1, -1],
] as const;
/** A tile with more members than this (about one page) is split into quarters, recursively up to MAX_CUTS times. */
const CROWDED_MEMBERS = 128;
const MAX_CUTS = 3;
/** A tile whose resolution (`Tile.bits`) exceeds this is only a few meters wide, and is not split further. */
const MAX_CUT_BITS = 23;
/** A search skips a tile only if it is more than this far outside the area. That is far more than any rounding error. */
const MARGIN_METERS = 1;

/** Returns a point's distance from the centre, or undefined if the point is outside the area. */
export function metersWithin(area: GeoArea, point: GeoPoint): number | undefined {
  const { centre, metersPerUnit } = area;
  const halfWidthMeters = area.halfWidth * metersPerUnit;
  if (!area.isBox) {
    const meters = metersBetween(centre, point);
    return meters > halfWidthMeters ? undefined : meters;
  }
  if (metersAlongMeridian(point.latitude, centre.latitude) > area.halfHeight * metersPerUnit) return undefined;
  const onAxis = { longitude: centre.longitude, latitude: point.latitude };
  return metersBetween(point, onAxis) > halfWidthMeters ? undefined : metersBetween(centre, point);
}

/** Returns the rank ranges of `zset` that may hold points within `area`. They do not overlap, and must be read in this order. */
export function findCandidates(zset: Zset, area: GeoArea): PositionRange[] {
  const spans: PositionRange[] = [];
  const visit = (tile: Tile, cuts: number): void => {
    if (isOutOfReach(area, tile)) return;
    const { from, to } = positionsOf(zset, tile);
    const last = spans.at(-1);
    if (to - from > CROWDED_MEMBERS && cuts < MAX_CUTS && tile.bits <= MAX_CUT_BITS) {
      for (const quarter of quartersOf(tile)) visit(quarter, cuts + 1);
    } else if (last?.to === from) last.to = to;
    else if (from < to) spans.push({ from, to });
  };
  for (const tile of chooseTiles(area)) visit(tile, 0);
  return spans;
}

function positionsOf(zset: Zset, { column, row, bits }: Tile): PositionRange {
  const side = 1 << (GRID_BITS - bits);
  return {
    from: zset.rankOfScore(scoreOfCell(column * side, row * side, 0), false),
    to: zset.rankOfScore(scoreOfCell(column * side, row * side, side * side), false),
  };
}

/** Returns the four quarters of a tile, in the order of their scores. */
function quartersOf({ column, row, bits }: Tile): Tile[] {
  return [0, 1, 2, 3].map((i) => ({ column: 2 * column + (i >> 1), row: 2 * row + (i & 1), bits: bits + 1 }));
}

function chooseTiles(area: GeoArea): Tile[] {
  let middle = tileAt(area.centre, estimateBits(area));
  if (middle.bits === 1) return tilesAround(middle, undefined);
  const bounds = boundsOf(area);
  const isCovered =
    edgesOf(moved(middle, 0, 1)).north >= bounds.north &&
    edgesOf(moved(middle, 0, -1)).south <= bounds.south &&
    edgesOf(moved(middle, 1, 0)).east >= bounds.east &&
    edgesOf(moved(middle, -1, 0)).west <= bounds.west;
  if (!isCovered) middle = tileAt(area.centre, middle.bits - 1);
  return tilesAround(middle, middle.bits === 1 ? undefined : bounds);
}

/**
 * Returns the tile `middle` and its up to eight neighbours, without duplicates.
 * `bounds` is the bounding box of the search. Neighbours are omitted on each side where the box does not reach beyond `middle`.
 */
function tilesAround(middle: Tile, bounds: Edges | undefined): Tile[] {
  const { west, east, south, north } = edgesOf(middle);
  const tiles: Tile[] = [];
  for (const [eastward, northward] of AROUND) {
    if (bounds !== undefined) {
      if ((eastward < 0 && west < bounds.west) || (eastward > 0 && east > bounds.east)) continue;
      if ((northward < 0 && south < bounds.south) || (northward > 0 && north > bounds.north)) continue;
    }
    const tile = moved(middle, eastward, northward);
    if (!tiles.some(({ column, row }) => column === tile.column && row === tile.row)) tiles.push(tile);
  }
  return tiles;
}

/** Returns the grid resolution, in bits, at which a tile is about as wide as the area. Tiles get narrower towards the poles. */
function estimateBits({ isBox, halfWidth, halfHeight, metersPerUnit, centre }: GeoArea): number {
  const reachMeters = (isBox ? Math.sqrt(halfWidth * halfWidth + halfHeight * halfHeight) : halfWidth) * metersPerUnit;
  if (reachMeters === 0) return GRID_BITS;
  const latitude = Math.abs(centre.latitude);
  let bits = latitude > 80 ? -3 : latitude > 66 ? -2 : -1;
  for (let meters = reachMeters; meters < HALF_EQUATOR_METERS && bits < GRID_BITS; meters *= 2) bits++;
  return Math.max(1, bits);
}

/** The edges of a rectangle on the map, in degrees. */
interface Edges {
  readonly west: number;
  readonly east: number;
  readonly south: number;
  readonly north: number;
}

/**
 * Returns the area's bounding box in degrees. The area must reach less than an eighth of the way around the earth.
 * The same distance spans more degrees of longitude nearer a pole, so the width is computed at the area's poleward edge.
 */
function boundsOf({ centre: { longitude, latitude }, halfWidth, halfHeight, metersPerUnit }: GeoArea): Edges {
  const height = (metersPerUnit * halfHeight) / EARTH_RADIUS_METERS / RADIANS_PER_DEGREE;
  const shrinking = cosine((Math.abs(latitude) + height) * RADIANS_PER_DEGREE);
  const width = (metersPerUnit * halfWidth) / EARTH_RADIUS_METERS / shrinking / RADIANS_PER_DEGREE;
  return { west: longitude - width, east: longitude + width, south: latitude - height, north: latitude + height };
}

function tileAt({ longitude, latitude }: GeoPoint, bits: number): Tile {
  const count = 1 << bits;
  return { column: stripeOf(longitude, MAX_LONGITUDE, count), row: stripeOf(latitude, MAX_LATITUDE, count), bits };
}

/** Returns a neighbouring tile, wrapping around at the edges of the map. */
function moved({ column, row, bits }: Tile, eastward: number, northward: number): Tile {
  const mask = (1 << bits) - 1;
  return {
    column: eastward === 0 ? column : (column + eastward) & mask,
    row: northward === 0 ? row : (row + northward) & mask,
    bits,
  };
}

function edgesOf({ column, row, bits }: Tile): Edges {
  const count = 1 << bits;
  return {
    west: edgeOf(column, MAX_LONGITUDE, count),
    east: edgeOf(column + 1, MAX_LONGITUDE, count),
    south: edgeOf(row, MAX_LATITUDE, count),
    north: edgeOf(row + 1, MAX_LATITUDE, count),
  };
}

/**
 * Whether the whole tile is certainly outside the area. The test uses a lower bound for the tile's distance from the centre:
 * the haversine formula, with each term at its minimum within the tile.
 */
function isOutOfReach({ centre, isBox, halfWidth, halfHeight, metersPerUnit }: GeoArea, tile: Tile): boolean {
  const edges = edgesOf(tile);
  // Clamp the tile to the map, because a score beyond the map is decoded as a point on the map's edge.
  const [west, east] = [Math.min(edges.west, MAX_LONGITUDE), Math.min(edges.east, MAX_LONGITUDE)];
  const [south, north] = [Math.min(edges.south, MAX_LATITUDE), Math.min(edges.north, MAX_LATITUDE)];
  const { longitude, latitude } = centre;
  const latitudeGap = Math.max(0, south - latitude, latitude - north) * RADIANS_PER_DEGREE;
  if (EARTH_RADIUS_METERS * latitudeGap > halfHeight * metersPerUnit + MARGIN_METERS) return true;
  const directGap = Math.max(0, west - longitude, longitude - east);
  const gapAroundEarth = 360 - Math.max(east - longitude, longitude - west);
  const across = sine((Math.min(directGap, gapAroundEarth) * RADIANS_PER_DEGREE) / 2);
  const narrowest = cosine(Math.max(-south, north) * RADIANS_PER_DEGREE);
  const along = isBox ? 0 : sine(latitudeGap / 2);
  const shrinking = narrowest * (isBox ? narrowest : cosine(latitude * RADIANS_PER_DEGREE));
  return metersOfHaversine(along * along + shrinking * across * across) > halfWidth * metersPerUnit + MARGIN_METERS;
}
