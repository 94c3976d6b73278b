/**
 * GEOSEARCH, GEOSEARCHSTORE and the four forms of GEORADIUS: one search for all. With COUNT it keeps only so many members
 * in memory. Members at the same distance stay in the order in which they were read.
 */

import { findCandidates, type GeoArea, metersWithin } from "../datatypes/geo-area.ts";
import { metersBetween, pointOfScore } from "../datatypes/geo-point.ts";
import { ScoredMembers } from "../datatypes/scored-members.ts";
import { NO_BYTES, Shortlist } from "../datatypes/shortlist.ts";
import { Zset } from "../datatypes/zset.ts";
import { NEW_COMMANDS_LEVEL } from "../meta/protocol-version.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type { DataCommand, DataContext } from "./command.ts";
import { defineCommands, ONE_KEY, TWO_KEYS } from "./command-rows.ts";
import { type Gathering, gather } from "./gathering.ts";
import { replyDistance, replyPoint } from "./geo-numbers.ts";
import { GeoRequest, radiusKeys, type SearchForm } from "./geo-request.ts";
import { openCollection } from "./open-collection.ts";

const zset = new Zset();
const result = new Zset();

interface Search {
  readonly request: GeoRequest;
  readonly area: GeoArea;
}

function executeSearch(context: DataContext, form: SearchForm): void {
  const { argv, reply } = context;
  if (!openCollection(context, zset, form.stores === "first" ? 2 : 1)) return;
  const request = new GeoRequest(argv, form, zset);
  const area = request.read();
  if (typeof area === "string") {
    reply.error(area);
    return;
  }
  const search = { request, area };
  // A command with the flag `write` cannot run in steps, even where it stores nothing.
  const found = gather(form.stores === "never" ? context : { reply }, zset, () => beginSearch(search, reply));
  if (found === undefined) return;
  if (request.storeIndex > 0) storeFound(context, search, found);
  else replyFound(reply, search, found);
}

/** A row has the member as its payload and the member's score as its note. */
function beginSearch({ request, area }: Search, reply: ReplyWriter): Gathering {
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

function replyFound(reply: ReplyWriter, { request, area }: Search, found: Shortlist): void {
  const { hasDistance, hasScore, hasPoint } = request;
  const fieldCount = 1 + Number(hasDistance) + Number(hasScore) + Number(hasPoint);
  reply.array(found.count);
  for (const index of found.order()) {
    found.stand(index);
    const { payload: member, note: score } = found;
    if (fieldCount > 1) reply.array(fieldCount);
    reply.bulk(member.buf, member.start, member.end);
    if (hasDistance) replyDistance(reply, distanceOf(area, score));
    if (hasScore) reply.integer(BigInt(Math.trunc(score)));
    if (hasPoint) replyPoint(reply, pointOfScore(score));
  }
}

function storeFound({ argv, reply, tx }: DataContext, { request, area }: Search, found: Shortlist): void {
  const members = new ScoredMembers();
  for (const index of found.order()) {
    found.stand(index);
    const { payload: member, note: score } = found;
    members.add(member.buf, member.start, member.end, request.storesDistance ? distanceOf(area, score) : score);
  }
  result.openEmpty(tx, argv, request.storeIndex);
  if (members.count > 0) result.fill(members);
  result.closeReplacing();
  reply.integer(members.count);
}

/** From the centre, in the unit of the search. */
function distanceOf(area: GeoArea, score: number): number {
  return metersBetween(area.centre, pointOfScore(score)) / area.metersPerUnit;
}

function makeSearch(head: SearchForm["head"], stores: SearchForm["stores"]): DataCommand["execute"] {
  return (context) => executeSearch(context, { head, stores });
}

export const geoSearchCommands = defineCommands(
  "geo",
  [
    ["geosearch", -7, ["readonly"], ONE_KEY, makeSearch("none", "never")],
    ["geosearchstore", -8, ["write", "denyoom"], TWO_KEYS, makeSearch("none", "first")],
    ["georadius", -6, ["write", "denyoom"], radiusKeys("point"), makeSearch("point", "option")],
    ["georadius_ro", -6, ["readonly"], ONE_KEY, makeSearch("point", "never")],
    ["georadiusbymember", -5, ["write", "denyoom"], radiusKeys("member"), makeSearch("member", "option")],
    ["georadiusbymember_ro", -5, ["readonly"], ONE_KEY, makeSearch("member", "never")],
  ],
  NEW_COMMANDS_LEVEL,
);
