/** Answers the managers' questions (meta/api/insight-relay.ts) from the parts of a node. */

import type { Clock } from "../../base/clock.ts";
import { escapeBytes } from "../../base/text/escape-bytes.ts";
import type { Calls } from "../../calls/calls.ts";
import type { ClientServer } from "../../clients/client-server.ts";
import type { DataPlane } from "../../data-plane.ts";
import { MAX_SLOW_COMMANDS } from "../../meta/api/insight-api.ts";
import type { AnswerOf, NodeAnswer, NodeQuestion } from "../../meta/api/insight-relay.ts";
import type { ReplicaId, TableId } from "../../meta/ids.ts";
import { drawKeys } from "./key-draw.ts";
import { surveyKeys } from "./key-survey.ts";
import { listLogEnds, skipHousekeeping } from "./log-ends.ts";
import { TrafficMeter } from "./traffic-meter.ts";

const MAX_CLIENT_NAME_BYTES = 128;

export interface AnswerSources {
  readonly clock: Clock;
  readonly plane: DataPlane;
  readonly calls: Calls;
  readonly server: ClientServer;
  /** Returns the commands per second of a leader replica. */
  readonly rateOf: (replica: ReplicaId) => number;
}

export class NodeAnswers {
  readonly #sources: AnswerSources;
  readonly #traffic: TrafficMeter;

  constructor(sources: AnswerSources) {
    const { clock, plane, calls, server } = sources;
    this.#sources = sources;
    this.#traffic = new TrafficMeter({
      clock,
      totals: server.statistics.totals,
      tables: () => calls.tables.all(),
      lookupsOf: (table) => plane.executors.keyspaceOf(table),
      clientsByTable: () => server.clients.countByTable(),
    });
  }

  readonly answer = async (question: NodeQuestion, signal: AbortSignal): Promise<NodeAnswer> => {
    const { clock, plane } = this.#sources;
    const world = { clock, shards: plane.executors, engine: plane.engine, random: Math.random };
    switch (question.kind) {
      case "live":
        return await this.#traffic.measure(signal);
      case "slots":
        return this.#listSlots(question.table);
      case "slow":
        return this.#listSlowCommands(question.table);
      case "keys":
        return await surveyKeys(world, question.table, signal);
      case "sample":
        return await drawKeys(world, question, signal);
      case "positions": {
        const ends = listLogEnds(plane.replicas.all(), question.tables);
        return question.skipsHousekeeping ? skipHousekeeping(ends, plane.executors) : ends;
      }
    }
  };

  #listSlots(wanted: TableId): AnswerOf<"slots"> {
    const { plane, rateOf } = this.#sources;
    const slots: AnswerOf<"slots">["slots"] = [];
    for (const { table, role, replica, shard, sizeBytes } of plane.replicas.all()) {
      if (table !== wanted || role !== "leader") continue;
      const lagEntries = Math.max(0, shard.log.index + 1 - shard.followersNeedFrom);
      slots.push([shard.slot, Math.max(0, shard.recordCount), sizeBytes, rateOf(replica), lagEntries]);
    }
    return { kind: "slots", slots };
  }

  #listSlowCommands(table: TableId): AnswerOf<"slow"> {
    const commands = this.#sources.server.slowLog.listOf(table, MAX_SLOW_COMMANDS).map((entry) => ({
      id: entry.id,
      atMs: 1000 * entry.timeSeconds,
      durationMicros: entry.durationMicros,
      args: entry.args.map((arg) => escapeBytes(Buffer.from(arg, "latin1"))),
      client: entry.address,
      clientName: escapeBytes(Buffer.from(entry.clientName.slice(0, MAX_CLIENT_NAME_BYTES), "latin1")),
    }));
    return { kind: "slow", commands };
  }
}
