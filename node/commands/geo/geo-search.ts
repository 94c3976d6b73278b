/**
 * The shared search of GEOSEARCH, GEOSEARCHSTORE and the four forms of GEORADIUS. With COUNT, it keeps at most that many members
 * in memory. Members at the same distance stay in the order in which they were read.
 */

import { finishSteps, isPauseDue, type Steps } from "../../base/steps.ts";
import { findCandidates, type GeoArea, metersWithin } from "../../datatypes/geo/area.ts";
import { metersBetween, pointOfScore } from "../../datatypes/geo/point.ts";
import { ScoredMembers } from "../../datatypes/zset/scored-members.ts";
import { NO_BYTES, Shortlist } from "../../datatypes/zset/shortlist.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { openCollection, openToReplace } from "../elements/open-collection.ts";
import { missesFirstKey, missesSources, storeEvents } from "../events/event-rules.ts";
import { type Gathering, gather, gatherInSteps } from "../steps/gathering.ts";
import { inSteps } from "../steps/in-steps.ts";
import { roomCheckOf } from "../steps/work-memory.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { OVERWRITE, READ } from "../table/key-access.ts";
import { joinKeys, oneKey } from "../table/keys.ts";
import { replyDistance, replyPoint } from "./geo-numbers.ts";
import { GeoRequest, radiusKeys, type SearchForm } from "./geo-request.ts";

/**
 * The reusable `Zset` object for all geo searches that store no result.
 * A long search reads from a snapshot of its key (gathering.ts), so it does not block writes.
 */
const shared = new Zset();

interface Search {
  readonly zset: Zset;
  readonly request: GeoRequest;
  readonly area: GeoArea;
}

/** Opens the key and parses the arguments. Returns undefined after an error reply. */
function readSearch(context: DataContext, form: SearchForm, zset: Zset): Search | undefined {
  if (!openCollection(context, zset, form.stores === "first" ? 2 : 1)) return undefined;
  const request = new GeoRequest(context.argv, form, zset);
  const area = request.read();
  if (typeof area !== "string") return { zset, request, area };
  context.reply.error(area);
  return undefined;
}

function executeRead(context: DataContext, form: SearchForm): void {
  const { reply } = context;
  const search = readSearch(context, form, shared);
  const found = search && gather(context, shared, () => beginSearch(search, reply));
  if (search !== undefined && found !== undefined) finishSteps(replyFound(reply, search, found));
}

function* executeWrite(context: DataContext, form: SearchForm, { zset, result }: { zset: Zset; result: Zset }): Steps {
  const { reply } = context;
  const search = readSearch(context, form, zset);
  if (search === undefined) return;
  const found = yield* gatherInSteps(zset, beginSearch(search, reply));
  if (search.request.storeIndex === 0) return yield* replyFound(reply, search, found);
  const members = yield* scoreFound(context, search, found);
  openToReplace(context, result, search.request.storeIndex);
  if (members.count > 0) yield* result.fill(members);
  result.closeReplacing();
  reply.integer(members.count);
}

/** Prepares a search. In each row of its result list, `payload` is the member and `note` is the member's score. */
function beginSearch({ zset, request, area }: Search, reply: ReplyWriter): Gathering {
  const { count, order, isAny } = request;
  const list = new Shortlist({ limit: count, isDescending: order === "desc", checkRoom: reply.checkRoom });
  const take = () => {
    const meters = metersWithin(area, pointOfScore(zset.score));
    if (meters === undefined) return true;
    list.offer({ score: order === undefined ? 0 : meters, name: NO_BYTES, payload: zset.element, note: zset.score });
    return !isAny || list.count < count;
  };
  return { spans: findCandidates(zset, area), list, take };
}

function* replyFound(reply: ReplyWriter, { request, area }: Search, found: Shortlist): Steps {
  const { hasDistance, hasScore, hasPoint } = request;
  const fieldCount = 1 + Number(hasDistance) + Number(hasScore) + Number(hasPoint);
  reply.array(found.count);
  for (const index of yield* found.orderInSteps()) {
    found.stand(index);
    const { payload: member, note: score } = found;
    if (fieldCount > 1) reply.array(fieldCount);
    reply.bulk(member.buf, member.start, member.end);
    if (hasDistance) replyDistance(reply, distanceOf(area, score));
    if (hasScore) reply.integer(BigInt(Math.trunc(score)));
    if (hasPoint) replyPoint(reply, pointOfScore(score));
    if (isPauseDue(member.end - member.start)) yield;
  }
}

function* scoreFound(context: DataContext, { request, area }: Search, found: Shortlist): Steps<ScoredMembers> {
  const members = new ScoredMembers(roomCheckOf(context));
  for (const index of yield* found.orderInSteps()) {
    found.stand(index);
    const { payload: member, note: score } = found;
    members.add(member.buf, member.start, member.end, request.storesDistance ? distanceOf(area, score) : score);
    if (isPauseDue(member.end - member.start)) yield;
  }
  return members;
}

/** Returns the distance from the centre to the point that `score` encodes, in the unit of the search. */
function distanceOf(area: GeoArea, score: number): number {
  return metersBetween(area.centre, pointOfScore(score)) / area.metersPerUnit;
}

function makeSearch(head: SearchForm["head"], stores: SearchForm["stores"]): DataCommand["execute"] {
  if (stores === "never") return (context) => executeRead(context, { head, stores });
  const makeTools = () => ({ zset: new Zset(), result: new Zset() });
  return inSteps(makeTools, (context, tools) => executeWrite(context, { head, stores }, tools));
}

export const geoSearchCommands = defineCommands("geo", [
  {
    name: "geosearch",
    arity: -7,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeSearch("none", "never"),
    docs: "6.2.0 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds the members within a circle or a box.",
  },
  {
    name: "geosearchstore",
    arity: -8,
    flags: ["write", "denyoom"],
    keys: joinKeys(oneKey(OVERWRITE), oneKey(READ, 2)),
    execute: makeSearch("none", "first"),
    events: storeEvents("z", "geosearchstore"),
    misses: missesSources,
    docs: "6.2.0 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Stores the members within a circle or a box, with their places or their distances.",
  },
  {
    name: "georadius",
    arity: -6,
    flags: ["write", "denyoom"],
    keys: radiusKeys("point"),
    execute: makeSearch("point", "option"),
    events: storeEvents("z", "georadiusstore"),
    misses: missesFirstKey,
    docs: "3.2.0 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds or stores the members within a distance of a point.",
  },
  {
    name: "georadius_ro",
    arity: -6,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeSearch("point", "never"),
    docs: "3.2.10 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds the members within a distance of a point.",
  },
  {
    name: "georadiusbymember",
    arity: -5,
    flags: ["write", "denyoom"],
    keys: radiusKeys("member"),
    execute: makeSearch("member", "option"),
    events: storeEvents("z", "georadiusstore"),
    misses: missesFirstKey,
    docs: "3.2.0 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds or stores the members within a distance of a member.",
  },
  {
    name: "georadiusbymember_ro",
    arity: -5,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeSearch("member", "never"),
    docs: "3.2.10 | O(log(N)+M+R*log(R)) where N is the size of the set, M the number of members near the area and R of the result | Finds the members within a distance of a member.",
  },
]);
