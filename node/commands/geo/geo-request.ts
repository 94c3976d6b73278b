/**
 * Parses the arguments of GEOSEARCH, GEOSEARCHSTORE and the four forms of GEORADIUS.
 * Arguments are checked from left to right, so that a command with several errors reports the same one as in Redis.
 * For the same reason, a member that is given as the centre is looked up as soon as its argument is reached.
 */

import type { Argv } from "../../base/argv.ts";
import type { GeoArea, GeoExtent } from "../../datatypes/geo/area.ts";
import { type GeoPoint, pointOfScore } from "../../datatypes/geo/point.ts";
import type { Zset } from "../../datatypes/zset/zset.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { readClampedInteger } from "../argument-reader.ts";
import { OVERWRITE, READ } from "../table/key-access.ts";
import type { KeySpec } from "../table/keys.ts";
import { searchedKeys } from "../table/keys.ts";
import { readBox, readCircle, readPoint } from "./geo-numbers.ts";

export interface SearchForm {
  /** What follows the key: `longitude latitude radius unit`, `member radius unit`, or options alone. */
  readonly head: "point" | "member" | "none";
  /**
   * Where the command stores its result:
   * - `option`: in the key after STORE or STOREDIST, as with GEORADIUS.
   * - `first`: in the key in argument 1, as with GEOSEARCHSTORE. The key to search is then argument 2.
   */
  readonly stores: "never" | "option" | "first";
}

const OPTIONS_FROM = { point: 6, member: 5, none: 2 } as const;
/** The length of the longest option name. Longer arguments are never converted to strings. */
const MAX_WORD_BYTES = 10;
/** Placeholders for the centre and the extent, which are not read if the key is missing. */
const NOWHERE: GeoPoint = { longitude: 0, latitude: 0 };
const NO_EXTENT: GeoExtent = { isBox: false, halfWidth: 0, halfHeight: 0, metersPerUnit: 1 };

export class GeoRequest {
  hasDistance = false;
  hasScore = false;
  hasPoint = false;
  order: "asc" | "desc" | undefined;
  count = Number.POSITIVE_INFINITY;
  /** Whether the search ends with the first `count` members that it finds. */
  isAny = false;
  /** The index of the argument that holds the destination key, or 0 if the result is not stored. */
  storeIndex = 0;
  storesDistance = false;
  readonly #argv: Argv;
  readonly #form: SearchForm;
  readonly #zset: Zset;
  #centre: GeoPoint | undefined;
  #isFromMember = false;
  #extent: GeoExtent | undefined;
  #error: string | undefined;

  /** @param zset the key to search, opened. */
  constructor(argv: Argv, form: SearchForm, zset: Zset) {
    this.#argv = argv;
    this.#form = form;
    this.#zset = zset;
  }

  /** Parses all arguments into this object's fields. Returns the area to search, or an error text. */
  read(): GeoArea | string {
    const argv = this.#argv;
    const { head, stores } = this.#form;
    if (stores === "first") this.storeIndex = 1;
    let at = OPTIONS_FROM[head] + this.storeIndex;
    if (head === "point") this.#takeCentre(readPoint(argv, 2));
    if (head === "member") this.#takeCentre(this.#findMember(2));
    if (head === "member" && !this.#zset.exists()) this.#extent = NO_EXTENT;
    else if (head !== "none") this.#takeExtent(readCircle(argv, at - 2));
    while (at < argv.count && this.#error === undefined) at += this.#readOption(at);
    return this.#error ?? this.#finish();
  }

  #finish(): GeoArea | string {
    const name = this.#argv.text(0);
    if (this.storeIndex > 0 && (this.hasDistance || this.hasScore || this.hasPoint)) {
      const what = this.#form.stores === "first" ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS";
      return `ERR ${what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`;
    }
    if (this.#centre === undefined) return `ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ${name}`;
    if (this.#extent === undefined) return `ERR exactly one of BYRADIUS and BYBOX can be specified for ${name}`;
    const hasCount = Number.isFinite(this.count);
    if (this.isAny && !hasCount) return "ERR the ANY argument requires COUNT argument";
    if (hasCount && !this.isAny) this.order ??= "asc";
    const { isBox, halfWidth, halfHeight, metersPerUnit } = this.#extent;
    return { isBox, halfWidth, halfHeight, metersPerUnit, centre: this.#centre };
  }

  /** Parses the option at `at`. Returns the number of arguments consumed, including the option's name. */
  #readOption(at: number): number {
    const word = wordAt(this.#argv, at);
    if (word === "withdist") this.hasDistance = true;
    else if (word === "withhash") this.hasScore = true;
    else if (word === "withcoord") this.hasPoint = true;
    else if (word === "any") this.isAny = true;
    else if (word === "asc" || word === "desc") this.order = word;
    else if (word === "storedist" && this.#form.stores === "first") this.storesDistance = true;
    else return this.#readOptionWithValues(word, at + 1);
    return 1;
  }

  #readOptionWithValues(word: string, first: number): number {
    const argv = this.#argv;
    const left = argv.count - first;
    const isSearch = this.#form.head === "none";
    if (word === "count" && left >= 1) {
      const count = readClampedInteger(argv, first);
      if (count === undefined) this.#error = ERRORS.notInteger;
      else if (count <= 0) this.#error = "ERR COUNT must be > 0";
      else this.count = count;
      return 2;
    }
    if (isStoreWord(word) && left >= 1 && this.#form.stores === "option") {
      this.storeIndex = first;
      this.storesDistance = word === "storedist";
      return 2;
    }
    if (isSearch && word === "frommember" && left >= 1 && (this.#isFromMember || this.#centre === undefined)) {
      this.#isFromMember = true;
      this.#takeCentre(this.#findMember(first));
      return 2;
    }
    if (isSearch && word === "bybox" && left >= 3 && this.#extent?.isBox !== false) {
      this.#takeExtent(readBox(argv, first));
      return 4;
    }
    const hasTwo = isSearch && left >= 2;
    if (hasTwo && word === "fromlonlat" && !this.#isFromMember) this.#takeCentre(readPoint(argv, first));
    else if (hasTwo && word === "byradius" && !this.#extent?.isBox) this.#takeExtent(readCircle(argv, first));
    else this.#error = ERRORS.syntax;
    return 3;
  }

  #findMember(index: number): GeoPoint | string {
    const argv = this.#argv;
    const zset = this.#zset;
    if (!zset.exists()) return NOWHERE;
    const isFound = zset.find(argv.buf, argv.start(index), argv.end(index));
    return isFound ? pointOfScore(zset.score) : "ERR could not decode requested zset member";
  }

  #takeCentre(read: GeoPoint | string): void {
    if (typeof read === "string") this.#error ??= read;
    else this.#centre = read;
  }

  #takeExtent(read: GeoExtent | string): void {
    if (typeof read === "string") this.#error ??= read;
    else this.#extent = read;
  }
}

/** Returns the key spec of a GEORADIUS that may store: the key to search, and the key after the last STORE or STOREDIST. */
export function radiusKeys(head: SearchForm["head"]): KeySpec<true> {
  const find = (argv: Argv): readonly number[] => {
    let storeIndex = 0;
    for (let at = OPTIONS_FROM[head]; at + 1 < argv.count; at++) if (isStoreWord(wordAt(argv, at))) storeIndex = ++at;
    return storeIndex > 0 ? [1, storeIndex] : [1];
  };
  const first = OPTIONS_FROM[head];
  return searchedKeys({ find }, [
    { access: READ, first: 1, search: "index" },
    { access: OVERWRITE, first, search: { keyword: "STORE" } },
    { access: OVERWRITE, first, search: { keyword: "STOREDIST" } },
  ]);
}

function wordAt(argv: Argv, index: number): string {
  return argv.lengthOf(index) > MAX_WORD_BYTES ? "" : argv.text(index).toLowerCase();
}

function isStoreWord(word: string): boolean {
  return word === "store" || word === "storedist";
}
