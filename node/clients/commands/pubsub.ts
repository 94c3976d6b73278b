/**
 * SUBSCRIBE, PUBLISH, PUBSUB and their forms for patterns and shard channels. What they do is behind the port SessionPubSub.
 * Source: redis.io/docs/latest/commands, group pubsub.
 */

import type { Argv } from "../../base/argv.ts";
import type { CommandFlag, LaterReply } from "../../commands/table/command.ts";
import { ALL_KEYS, ONE_KEY } from "../../commands/table/command-rows.ts";
import { NEW_COMMANDS_LEVEL } from "../../meta/protocol-version.ts";
import { wrongSubcommandText } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { SubscriptionKind } from "../../wire/pubsub.ts";
import { answerHelp, summarize } from "./help-reply.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "./session-rows.ts";

function viewsFrom(argv: Argv, first: number): Buffer[] {
  return Array.from({ length: argv.count - first }, (_, i) => argv.view(first + i));
}

function subscribe(kind: SubscriptionKind): Execute {
  return (session, argv, reply) => {
    if (kind === "shard" && session.transaction.isExecuting) {
      return reply.error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
    }
    return session.pubsub.subscribe(kind, viewsFrom(argv, 1), reply);
  };
}

function unsubscribe(kind: SubscriptionKind): Execute {
  return (session, argv, reply) => session.pubsub.unsubscribe(kind, viewsFrom(argv, 1), reply);
}

function publish(isSharded: boolean): Execute {
  return (session, argv, reply) => {
    const result = session.pubsub.publish({ isSharded, channel: argv.view(1), message: argv.view(2) });
    if (typeof result !== "object") return replyCount(reply, result);
    return result.then((count) => (later) => replyCount(later, count));
  };
}

function replyCount(reply: ReplyWriter, count: number | string): void {
  if (typeof count === "string") reply.error(count);
  else reply.integer(count);
}

function listChannels(kind: SubscriptionKind): Execute {
  return (session, argv, reply) => {
    if (argv.count > 3) return reply.error(wrongSubcommandText(argv.text(1), "PUBSUB"));
    return session.pubsub.listNames(kind, argv.count === 3 ? argv.view(2) : undefined).then(replyNames);
  };
}

function replyNames(names: readonly string[] | string): LaterReply {
  return (reply) => {
    if (typeof names === "string") return reply.error(names);
    reply.array(names.length);
    for (const name of names) reply.bulk(Buffer.from(name, "latin1"));
  };
}

function countListeners(kind: SubscriptionKind): Execute {
  return (session, argv, reply) => {
    reply.array(2 * (argv.count - 2));
    for (const name of viewsFrom(argv, 2)) {
      reply.bulk(name);
      reply.integer(session.pubsub.countListeners(kind, name));
    }
  };
}

const FLAGS: readonly CommandFlag[] = ["pubsub", ...ANY_TIME];

const subcommands = defineSessionCommands(
  "pubsub",
  [
    ["pubsub|channels", -2, FLAGS, listChannels("channel")],
    ["pubsub|numpat", 2, FLAGS, (session, _argv, reply) => reply.integer(session.pubsub.countNames("pattern"))],
    ["pubsub|numsub", -2, FLAGS, countListeners("channel")],
    ["pubsub|shardchannels", -2, FLAGS, listChannels("shard")],
    ["pubsub|shardnumsub", -2, FLAGS, countListeners("shard")],
  ],
  NEW_COMMANDS_LEVEL,
);

const help = answerHelp(
  "PUBSUB",
  summarize(subcommands, {
    channels: "[<pattern>]",
    numsub: "[<channel> ...]",
    shardchannels: "[<pattern>]",
    shardnumsub: "[<shardchannel> ...]",
  }),
);

/** Cluster clients choose a node for a shard channel as they do for a key. Any node serves any of them. */
export const pubsubCommands = [
  ...subcommands,
  ...defineSessionCommands(
    "pubsub",
    [
      ["subscribe", -2, FLAGS, subscribe("channel")],
      ["psubscribe", -2, FLAGS, subscribe("pattern")],
      ["ssubscribe", -2, FLAGS, subscribe("shard"), ALL_KEYS],
      ["unsubscribe", -1, FLAGS, unsubscribe("channel")],
      ["punsubscribe", -1, FLAGS, unsubscribe("pattern")],
      ["sunsubscribe", -1, FLAGS, unsubscribe("shard"), ALL_KEYS],
      ["publish", 3, [...FLAGS, "fast"], publish(false)],
      ["spublish", 3, [...FLAGS, "fast"], publish(true), ONE_KEY],
      ["pubsub|help", 2, ANY_TIME, help],
    ],
    NEW_COMMANDS_LEVEL,
  ),
];
